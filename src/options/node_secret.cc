// See node_secret.h.
#include "options/node_secret.h"

#include <algorithm>
#include <optional>
#include <string>

#include "base/net/net.h"

namespace holdfast {
namespace {

std::optional<std::string> host_for_nodes(const Options& options) {
  if (options.mode == Mode::kStorage) {
    const Result<Address> listen = Address::parse(options.cluster_listen);
    return listen.ok() ? std::optional(listen.value().host) : std::nullopt;
  }
  const bool coordinates = options.mode == Mode::kCoordinator;
  const bool is_member =
      options.mode == Mode::kStandalone && options.replication != Replication::kNone;
  if (!coordinates && !is_member) return std::nullopt;
  const auto& members = coordinates ? options.cluster_coordinators : options.cluster_members;
  const auto own = std::ranges::find(members, options.cluster_node, &GroupMember::node);
  return own == members.end() ? std::nullopt : std::optional(own->host);
}

}  // namespace

// Encrypted links stand in for the secret, because each side then needs a certificate.
bool is_open_to_any_node(const Options& options) {
  const std::optional<std::string> host = host_for_nodes(options);
  if (!host || *host == "localhost" || Address::tcp(*host, 0).is_loopback()) return false;
  if (options.tls.links == Demand::kYes) return false;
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
