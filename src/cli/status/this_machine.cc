// See this_machine.h.
#include "cli/status/this_machine.h"

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <optional>

#include "base/io/real_disk.h"
#include "node/config/config.h"
#include "node/dashboard/steps.h"
#include "resp/acl/access.h"
#include "server/gateways/shared_keeper.h"

namespace holdfast {
namespace {

// `init` names the file of a node after its data.dir.
bool is_data_node_file(const std::filesystem::path& file) {
  const std::string name = file.stem();
  return file.extension() == ".yaml" && is_from_init("/var/lib/holdfast/" + name) && name[0] != 'c';
}

bool serves_at(const ThisMachine& machine, const std::string& host, uint16_t port) {
  const Options& node = machine.node;
  const std::vector<GroupMember>& peers = machine.peers();
  const bool has_host =
      host == machine.host() || std::ranges::count(peers, host, &GroupMember::host) > 0;
  return has_host &&
         (port == node.resp_port || port == node.gateway_port || port == node.gateway_read_port ||
          std::ranges::count(peers, port, &GroupMember::resp_port) > 0);
}

// The password in the file may have been revoked since. The user "default" is shared then, and the
// proof of the secret stands in for its password, at all nodes.
std::string own_password(const Options& node) {
  RealDisk disk;
  const Result<SharedState> shared = SharedKeeper::read(disk, node.data_dir);
  const bool is_shared = shared.ok() && shared.value().users.contains("default");
  if (!is_shared || node.cluster_secret.empty()) return node.resp_password;
  const std::string& previous = node.cluster_previous_secret;
  return Access::password_of_gateway(previous.empty() ? node.cluster_secret : previous);
}

}  // namespace

// A machine that was set up anew may have kept a file, which has a lower number.
Result<ThisMachine> ThisMachine::read() {
  const Status denied(Code::kDenied, std::string(kFolder) + " cannot be read without sudo");
  std::optional<ThisMachine> found;
  std::error_code error;
  for (std::filesystem::directory_iterator at(kFolder, error), end; at != end;
       at.increment(error)) {
    if (!is_data_node_file(at->path())) continue;
    const Result<std::string> text = read_config_file(at->path());
    if (!text.ok()) return denied;
    const Result<Config> config = read_config_values(text.value(), at->path());
    if (!config.ok()) continue;
    const Options& node = config.value().options;
    if (!is_from_init(node.data_dir) || node.resp_bind.empty()) continue;
    if (!found || found->node.cluster_node < node.cluster_node) found = ThisMachine{node};
  }
  if (found) return std::move(*found);
  return error == std::errc::permission_denied ? denied : Status::not_found("no files of init");
}

void complete_from_this_machine(bool has_host, ServerChoice* server) {
  const Result<ThisMachine> read = ThisMachine::read();
  if (!read.ok()) return;
  const ThisMachine& machine = read.value();
  if (!serves_at(machine, has_host ? server->host : machine.host(), server->port)) return;
  if (!has_host) {
    if (RespClient({}).connect(server->host, server->port).ok()) return;
    server->host = machine.host();
  }
  if (!machine.node.resp_plain && server->ca_file.empty()) {
    server->ca_file = machine.node.tls.ca_file;
  }
  const char* given = std::getenv("HOLDFAST_PASSWORD");
  if (!server->user.empty() || !server->password.empty() || given != nullptr) return;
  server->password = own_password(machine.node);
}

}  // namespace holdfast
