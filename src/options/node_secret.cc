// See node_secret.h.
#include "options/node_secret.h"

#include <string>

#include "options/client_listeners.h"

namespace holdfast {

// Encrypted links are no substitute for the secret, because the authority that has signed the
// nodes' certificates may sign those of clients too.
bool is_open_to_any_node(const Options& options) {
  const Address link = link_address(options);
  if (link.host.empty() || link.host == "localhost" || link.is_loopback()) return false;
  return options.cluster_secret.empty() || !options.cluster_require_secret;
}

Status check_secret(const Options& options) {
  if (!options.cluster_require_secret || !is_open_to_any_node(options)) return {};
  return Status::invalid(
      "cluster.secret: empty, so anyone who reaches the port for nodes could read and write all "
      "data without a password. Give all nodes one secret, such as that of `openssl rand -hex 32`. "
      "To add it one node at a time, also set cluster.require_secret: no until all have it");
}

}  // namespace holdfast
