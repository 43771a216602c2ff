// See machine_options.h.
#include "node/machine/machine_options.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "base/io/real_disk.h"
#include "base/net/net.h"
#include "node/child_server.h"
#include "resp/acl/acl.h"
#include "resp/command_table.h"
#include "server/all_commands.h"

namespace holdfast {
namespace {

constexpr uint32_t kMachineCoordinator = 100;  // its node number, above all others

Status not_with_processes(std::string_view option, std::string_view advice) {
  return Status::invalid(fmt::format("{}: with machine.processes above 1, {}", option, advice));
}

// Loads the users as each node will (resp/acl/access.cc).
Status load_users_into(Acl& acl, const Options& options) {
  std::string text;
  if (!options.resp_acl_file.empty()) {
    const Result<std::string> read = RealDisk().read_file(options.resp_acl_file);
    if (!read.ok()) return Status::invalid("resp.acl_file: " + read.status().message());
    text = read.value();
  } else {
    for (const std::string& user : options.users) text += "user " + user + "\n";
  }
  const std::string& file = options.users.empty() ? options.resp_acl_file : options.config_file;
  acl.set_default_password(options.resp_password);
  const std::string errors = acl.load(text, file, [](AclUser&) {});
  if (!errors.empty()) return Status::invalid("resp.acl_file: " + errors);
  return {};
}

bool may_check_rights(const AclUser& user) {
  const std::string_view words[] = {"ACL", "DRYRUN", "default", "PING"};
  return std::ranges::any_of(all_commands().find("acl")->subcommands, [&](const auto& command) {
    return command->full_name == "acl|dryrun" && user.check(*command, words).allowed();
  });
}

// A gateway admits the user "default" by resp.password, and then acts for it as gateway.user. Sets
// both so that nobody gets more rights at the common port than the nodes would grant.
Status choose_gateway_user(Options* options) {
  Acl acl(all_commands());
  acl.set_all_channels_by_default(options->resp_acl_all_channels);
  if (const Status loaded = load_users_into(acl, *options); !loaded.ok()) return loaded;
  const AclUser* user = &acl.default_user();
  if (user->enabled()) {
    options->gateway_user = options->gateway_password = "";
    if (user->no_password()) options->resp_password.clear();
    if (!user->no_password() &&
        (options->resp_password.empty() || !user->accepts(options->resp_password))) {
      return not_with_processes("resp.password", "set it to the password of the user default");
    }
  } else {
    options->resp_password = random_secret();
    options->resp_previous_password.clear();
    user = acl.authenticate(options->gateway_user, options->gateway_password);
    if (user == nullptr) {
      return not_with_processes("gateway.user",
                                "and the user default off, set gateway.user and gateway.password "
                                "to a user that has the rules: on ~* &* +@all");
    }
  }
  if (may_check_rights(*user)) return {};
  return not_with_processes("resp.acl_file",
                            "the user " + user->name() + " needs the rule +acl|dryrun");
}

// The port that clients are told of.
uint16_t main_port(const Options& options) {
  return !options.resp_plain && options.tls.port != 0 ? options.tls.port : options.resp_port;
}

// Takes the next `count` ports after `port` that are not in `taken`.
Result<std::vector<uint16_t>> ports_after(std::string_view option, uint16_t port, size_t count,
                                          std::set<uint16_t>* taken) {
  std::vector<uint16_t> ports;
  while (ports.size() < count) {
    if (++port == 0) return not_with_processes(option, "each needs a port above it; lower it");
    if (taken->insert(port).second) ports.push_back(port);
  }
  return ports;
}

// The address at which cluster clients reach the common port.
Address announced_address(const Options& options) {
  if (!options.cluster_announce.empty()) return Address::parse(options.cluster_announce).value();
  std::string host = options.resp_bind.front();
  if (host.starts_with('-')) host.erase(0, 1);
  if (listens_everywhere(host)) {
    host = host.find(':') == host.npos ? "127.0.0.1" : "::1";
    log_warning("cluster clients on other hosts cannot reach the nodes; set cluster.announce");
  }
  return Address::tcp(host, main_port(options));
}

// What all processes have in common.
Options options_of_any_process(Options options) {
  options.config_file.clear();  // CONFIG REWRITE would save the options of one process
  options.cluster_announce = options.cluster_announce_links = "";
  options.cluster_secret = random_secret();
  options.cluster_previous_secret.clear();
  options.cluster_require_secret = true;
  options.cluster_founding = Founding::kAuto;
  options.tls.port = 0;  // resp.port takes TLS as well
  options.tls.links = Demand::kNo;
  options.resp_unix_socket.clear();
  options.network_threads = options.network_threads.value_or(0);  // the processes use the cores
  return options;
}

Options coordinator_options(Options options, const std::string& directory) {
  options.mode = Mode::kCoordinator;
  options.cluster_node = kMachineCoordinator;
  options.cluster_shards = options.cluster_first_nodes = options.machine_processes;
  options.cluster_replicas = 1;
  options.resp_bind = {"127.0.0.1"};
  options.resp_port = options.cluster_coordinators.front().resp_port;
  options.data_dir = directory + "/coordinator";
  options.engine_wal_bytes = 4 << 20;
  options.checkpoint_log_bytes = 1 << 20;
  options.memory_limit = 0;
  options.network_threads = 0;
  return options;
}

// What all nodes have in common. Together they take as much memory and log as one server would.
Options node_options(Options options) {
  const auto share = [&options](uint64_t bytes, uint64_t least) {
    return std::max(bytes / options.machine_processes, std::min(bytes, least));
  };
  options.mode = Mode::kStorage;
  options.resp_unix_socket_mode = 0700;
  options.memory_limit = share(options.memory_limit, 1);
  options.engine_wal_bytes = share(options.engine_wal_bytes, 1 << 20);
  options.checkpoint_log_bytes = share(options.checkpoint_log_bytes, 1024);
  return options;
}

}  // namespace

Status check_machine(const Options& options) {
  if (options.machine_processes == 1) return {};
  if (options.mode != Mode::kStandalone) {
    return not_with_processes("mode", "it must be standalone; give each node of a cluster a file");
  }
  if (options.replication != Replication::kNone) {
    return not_with_processes("cluster.replication", "there is one copy; for more, use a cluster");
  }
  if (options.engine_type == EngineType::kMem) {
    return not_with_processes("engine.type", "it must be disk or rocks");
  }
  if (options.durability != Durability::kAlways) {
    return not_with_processes("durability", "it must be always");
  }
  if (options.engine_accept_uncertain_tail) {
    return not_with_processes("engine.accept_uncertain_tail", "it is not supported; remove it");
  }
  if (!options.cluster_label_copy.empty()) {
    return not_with_processes("cluster.label_copy", "it is not supported; remove it");
  }
  if (options.gateway_port != 0) {
    return not_with_processes("gateway.port", "resp.port is the gateway's port; remove this one");
  }
  if (options.gateway_read_port != 0)
    return not_with_processes("gateway.read_port", "it must be 0");
  if (options.sentinel_port != 0) return not_with_processes("sentinel.port", "it must be 0");
  if (options.nbd_port != 0) return not_with_processes("nbd.port", "it must be 0");
  if (options.resp_bind.empty()) {
    return not_with_processes("resp.bind", "it needs an address, such as 127.0.0.1");
  }
  return {};
}

Result<MachineOptions> machine_options(Options options, const std::string& directory,
                                       const std::string& sockets, ReservedPorts& ports) {
  const size_t count = options.machine_processes;
  if (const Status chosen = choose_gateway_user(&options); !chosen.ok()) return chosen;
  std::set<uint16_t> taken = {options.resp_port, options.tls.port, options.http_port};
  auto resp = main_port(options) == 0 ? ports.reserve(count + 1)
                                      : ports_after("resp.port", main_port(options), count, &taken);
  const auto http = options.http_port == 0
                        ? std::vector<uint16_t>(count)
                        : ports_after("http.port", options.http_port, count, &taken);
  const auto links = ports.reserve(count + 2);
  for (const Status& status : {resp.status(), http.status(), links.status()}) {
    if (!status.ok()) return status;
  }
  if (main_port(options) == 0) options.resp_port = resp.value().back();
  options.cluster_coordinators = {
      {kMachineCoordinator, "127.0.0.1", links.value()[count], links.value()[count + 1]}};

  const Options any = options_of_any_process(options);
  const Address announced = announced_address(options);
  MachineOptions all{coordinator_options(any, directory), {count, node_options(any)}, {}};
  MachineNode place;
  for (size_t i = 0; i < count; ++i) {
    Options& node = all.nodes[i];
    node.cluster_node = static_cast<uint32_t>(i + 1);
    node.data_dir = fmt::format("{}/node-{}", directory, i + 1);
    node.resp_port = resp.value()[i];
    node.resp_unix_socket = fmt::format("{}/node-{}.sock", sockets, i + 1);
    node.gateway_port = main_port(options);
    node.http_port = http.value()[i];
    node.cluster_listen = fmt::format("127.0.0.1:{}", links.value()[i]);
    const auto port = static_cast<uint16_t>(announced.port + node.resp_port - node.gateway_port);
    node.cluster_announce = Address::tcp(announced.host, port).to_string();
    place.sockets[node.cluster_announce] = node.resp_unix_socket;
  }
  place.common = options;
  for (; place.index < count; ++place.index) {
    all.places.push_back(place);
    place.common.resp_unix_socket.clear();  // only one process can listen on a path
  }
  return all;
}

}  // namespace holdfast
