// See steps.h.
#include "node/dashboard/steps.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "base/net/net.h"
#include "base/text/shell_word.h"

namespace holdfast {
namespace {

// These repeat the layout that src/cli/init/deployment.cc writes.
constexpr std::string_view kInitDataFolder = "/var/lib/holdfast/";
constexpr int64_t kInitStorageNumbersFrom = 10, kInitLaterCoordinatorsFrom = 10'000;

constexpr std::string_view kInSetupFolder = "in the folder that has holdfast-setup";

Address address_in(const ClusterStatus::Node& node) {
  const Result<Address> address = Address::parse(node.address);
  return address.ok() ? address.value() : Address();
}

}  // namespace

bool is_from_init(std::string_view data_dir) {
  if (!data_dir.starts_with(kInitDataFolder)) return false;
  const std::string_view name = data_dir.substr(kInitDataFolder.size());
  const std::string_view role = name.substr(0, name.find_last_not_of("0123456789") + 1);
  return role != name && (role == "member" || role == "s" || role == "c");
}

std::string machine_of(const ClusterStatus::Node& node) { return address_in(node).host; }

bool RepairSteps::is_coordinator(const Node& node) const {
  return std::ranges::count(all_.more->coordinators, node.address, &Node::address) > 0;
}

std::string RepairSteps::name_of(const Node& node) const {
  const char* role = all_.more->kind == "group" ? "member" : "storage node";
  return fmt::format("{} {}", is_coordinator(node) ? "coordinator" : role, node.id);
}

std::string RepairSteps::service_of(const Node& node) const {
  if (all_.more->kind == "group") return fmt::format("member{}", node.id);
  if (is_coordinator(node)) return fmt::format("c{}", node.id % kInitLaterCoordinatorsFrom);
  return fmt::format("s{}", node.id - kInitStorageNumbersFrom);
}

// The remote shell reads the command again, so one that has quotes needs a second layer of them.
std::string RepairSteps::on(const Node& node, const std::string& command) const {
  const std::string machine = machine_of(node);
  if (machine == reach_.own_host) return command;
  const bool has_quotes = command.find('\'') != command.npos;
  return fmt::format("ssh -t {} {}", shell_word(machine),
                     has_quotes ? shell_word(command) : command);
}

// On a machine from `init`, a tool finds its login itself.
std::string RepairSteps::tool(const Node& node, std::string_view verb,
                              std::string_view arguments) const {
  const Address at = address_in(node);
  if (reach_.from_init) {
    return on(node, fmt::format("sudo holdfast {} --host {} --port {} {}", verb,
                                shell_word(at.host), at.port, arguments));
  }
  return fmt::format("holdfast {} --host {} --port {}{} {}", verb, shell_word(at.host), at.port,
                     reach_.flags, arguments);
}

const RepairSteps::Node* RepairSteps::running_node(const std::string& but_machine) const {
  const Node* found = nullptr;
  for (const Node& node : all_.nodes) {
    const std::string machine = machine_of(node);
    if (node.state != "up" || machine == but_machine) continue;
    if (found == nullptr || machine == reach_.own_host) found = &node;
  }
  return found;
}

// A restart also ends a process that hangs. But where no majority is seen, it may be the viewer who
// is cut off, and a restart would then stop the nodes that serve.
std::vector<RepairStep> RepairSteps::to_bring_back(const std::vector<const Node*>& down,
                                                   bool can_decide) const {
  HF_ASSERT(!down.empty());
  if (!reach_.from_init) return {};
  std::string units, logs;
  for (const Node* node : down) {
    units += " holdfast@" + service_of(*node);
    logs += " -u holdfast@" + service_of(*node);
  }
  const Node& first = *down.front();
  const std::string verb = can_decide ? "restart" : "start";
  std::vector<RepairStep> steps = {
      {"Start it", on(first, "sudo systemctl " + verb + units)},
      {"If that does not help, see why", on(first, "sudo journalctl -n 30" + logs)}};
  const std::string machine = machine_of(first);
  const Notice replacement{std::string(Notice::kReplace), machine, {}};
  const auto begun = std::ranges::find(all_.notices, replacement.name(), &NoticeReport::name);
  if (begun != all_.notices.end()) {
    steps.push_back({"If the machine will not return, finish its replacement", begun->command});
  } else if (const Node* other = running_node(machine); other != nullptr && can_decide) {
    steps.push_back({fmt::format("If the machine will not return, run this {}. NEW stands for "
                                 "the new machine",
                                 kInSetupFolder),
                     fmt::format("holdfast replace {} NEW --host {}", shell_word(machine),
                                 shell_word(machine_of(*other)))});
  }
  return steps;
}

std::vector<RepairStep> RepairSteps::to_mend(std::string_view kind, const Node* node) const {
  const auto is = [kind](auto... kinds) { return ((kind == kinds) || ...); };
  if (reach_.from_init && is("certificate")) {
    return {{fmt::format("Make new certificates, {}", kInSetupFolder), "holdfast init renew"}};
  }
  if (reach_.from_init && is("unfounded")) return to_mount_disks();
  if (node == nullptr || address_in(*node).host.empty()) return {};
  if (is("memory", "sorted-set-size", "sorted-set-reads") && node->memory_limit != 0) {
    return to_raise_memory(*node);
  }
  if (!reach_.from_init) return {};
  const std::string service = service_of(*node);
  if (is("retired node ")) {
    std::string units = "holdfast@" + service;
    if (all_.more->kind == "cluster") units += " holdfast@c" + service.substr(1);
    return {{"Stop them", on(*node, "sudo systemctl disable --now " + units)}};
  }
  if (is("device-full", "log-full", "set-aside")) {
    return {{"See how full it is",
             on(*node, fmt::format("sudo df -h {}{}", kInitDataFolder, service))}};
  }
  if (is("stalled", "store-failed", "log", "records")) {
    return {{"Look for errors of the disk", on(*node, "sudo dmesg --level=err,warn")}};
  }
  if (is("tls-files")) {
    return {{"Check them", on(*node, "sudo holdfast check /etc/holdfast/" + service + ".yaml")}};
  }
  if (kind.starts_with("clock")) {
    return {{"Switch NTP on", on(*node, "sudo timedatectl set-ntp true")}};
  }
  return {{"Read its messages", on(*node, "sudo journalctl -n 30 -u holdfast@" + service)}};
}

// A shared limit wins over the nodes' own, so only a shared one is sure to help and to last.
std::vector<RepairStep> RepairSteps::to_raise_memory(const Node& node) const {
  uint64_t limit = node.memory_limit;
  for (const Node& each : all_.nodes) limit = std::max<uint64_t>(limit, each.memory_limit);
  const std::string setting =
      fmt::format("config set memory.limit {}mb", (limit * 3 / 2 >> 20) + 1);
  if (all_.more->kind == "server") {
    return {{"If the machine has the memory, raise the limit by half", tool(node, "cli", setting)},
            {"Keep that over a restart", tool(node, "cli", "config rewrite")}};
  }
  const auto primary =
      std::ranges::find(all_.nodes, all_.shards.empty() ? 0 : all_.shards[0].primary, &Node::id);
  return {{"If all machines have the memory, raise the limit by half",
           tool(primary == all_.nodes.end() ? node : *primary, "cli", "share " + setting)}};
}

std::vector<RepairStep> RepairSteps::to_mount_disks() const {
  std::map<std::string, std::pair<const Node*, std::string>> units;  // by machine
  for (const std::vector<Node>* nodes : {&all_.more->coordinators, &all_.nodes}) {
    for (const Node& node : *nodes) {
      auto& [any, names] = units[machine_of(node)];
      any = &node;
      names += " holdfast@" + service_of(node);
    }
  }
  std::vector<RepairStep> steps;
  for (const auto& [machine, of] : units) {
    steps.push_back(
        {fmt::format("Mount the disk of {} at {}, and then run", machine, kInitDataFolder),
         on(*of.first, "sudo systemctl restart" + of.second)});
  }
  return steps;
}

// A replacement brings a coordinator with it while there are too few.
std::vector<RepairStep> RepairSteps::to_get_a_third() const {
  if (!reach_.from_init) return {};
  const std::string purpose =
      fmt::format("Run this {}. NEW stands for the new machine", kInSetupFolder);
  if (all_.more->kind == "group") return {{purpose, "holdfast init add NEW"}};
  for (const Node& node : all_.nodes) {
    const std::string machine = machine_of(node);
    if (std::ranges::count(all_.more->coordinators, machine, machine_of) > 0) continue;
    return {{purpose, fmt::format("holdfast replace {} NEW", shell_word(machine))}};
  }
  return {};
}

std::vector<RepairStep> RepairSteps::to_forget(const Node& removed) const {
  const Node* node = running_node({});
  if (node == nullptr) return {};
  return {{"Take it off the list",
           tool(*node, "remove", fmt::format("{} --forget --wait", removed.id))}};
}

std::vector<RepairStep> RepairSteps::to_end(const NoticeReport& notice) const {
  std::vector<RepairStep> steps;
  if (!notice.command.empty()) steps.push_back({notice.purpose, notice.command});
  if (const Node* node = running_node({})) {
    steps.push_back({"Only if you have given that work up, dismiss the notice",
                     tool(*node, "dismiss", shell_word(notice.name))});
  }
  return steps;
}

}  // namespace holdfast
