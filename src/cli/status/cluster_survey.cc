// See cluster_survey.h.
#include "cli/status/cluster_survey.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "base/net/net.h"
#include "base/text/parse_number.h"
#include "cli/shard_finder.h"
#include "node/info_reply.h"
#include "resp/protocol/refusals.h"
#include "server/metrics/info_sections.h"

namespace holdfast {
namespace {

using ShardStatus = ClusterStatus::Shard;

NodeStatus node_of(const RespValue& told) {
  const RespValue& silent = told.field("silent_ms");
  return {.id = told.field("node").number,
          .state = told.field("state").text,
          .address = told.field("address").text,
          .primaries = told.field("primaries").number,
          .copies = told.field("copies").number,
          .silent_ms = silent.type == ':' ? silent.number : -1};
}

std::vector<NodeStatus> listed_coordinators(RespClient& server) {
  std::vector<NodeStatus> coordinators;
  const Result<RespValue> list = server.ask_ok({"COORDINATOR", "LIST"});
  if (!list.ok()) return coordinators;
  for (const RespValue& each : list.value().elements) coordinators.push_back(node_of(each));
  return coordinators;
}

ShardStatus shard_of(const RespValue& told) {
  ShardStatus shard;
  shard.id = told.field("shard").number;
  shard.slots = told.field("slots").text;
  shard.device = told.field("device").text;
  shard.phase = told.field("phase").text;
  shard.epoch = told.field("epoch").number;
  shard.primary = told.field("primary").number;
  shard.write_quorum = told.field("write_quorum").number;
  for (const RespValue& member : told.field("members").elements) {
    shard.copies.push_back({.node = member.field("node").number});
  }
  return shard;
}

// What the nodes reported of their copies to the coordinator that is asked. False: it is none.
bool ask_copies(RespClient& server, ClusterStatus* cluster) {
  std::map<std::pair<int64_t, int64_t>, RespValue> reports;  // of shard and node
  for (const NodeStatus& node : cluster->nodes) {
    const Result<RespValue> info = server.ask({"NODE", "INFO", std::to_string(node.id)});
    if (!info.ok() || info.value().error()) return false;
    for (const RespValue& replica : info.value().field("replicas").elements) {
      reports[{replica.field("shard").number, node.id}] = replica;
    }
  }
  for (ShardStatus& shard : cluster->shards) {
    const auto primary = reports.find({shard.id, shard.primary});
    for (ClusterStatus::Copy& copy : shard.copies) {
      const auto found = reports.find({shard.id, copy.node});
      if (found == reports.end()) continue;
      copy.stalled = found->second.field("stalled").number != 0;
      if (primary == reports.end()) continue;
      const int64_t lacks =
          primary->second.field("last").number - found->second.field("last").number;
      copy.behind = std::max<int64_t>(0, lacks);
    }
  }
  return true;
}

std::string or_dash(int64_t number) { return number < 0 ? "-" : std::to_string(number); }

// What the server knows, or the one that it names in its place.
Result<ClusterStatus> ask_one(RespClient& server, bool* copies_known) {
  Result<RespValue> views = server.ask({"VIEW", "LIST"});
  if (!views.ok()) return views.status();
  if (const std::optional<Redirect> leader = parse_redirect(views.value().text)) {
    RespClient other(server.credentials());
    const Status connected = other.connect(leader->address);
    if (!connected.ok()) return connected;
    return ask_one(other, copies_known);
  }
  if (views.value().error()) return Status::unavailable(views.value().text);
  const Result<RespValue> nodes = server.ask({"NODE", "LIST"});
  if (!nodes.ok()) return nodes.status();
  ClusterStatus cluster;
  for (const RespValue& problem : views.value().field("problems").elements) {
    cluster.problems.push_back({"", problem.text});  // ask_health() learns its name.
  }
  cluster.more.emplace().kind = "cluster";
  cluster.more->coordinators = listed_coordinators(server);
  cluster.revision = views.value().field("revision").number;
  for (const RespValue& node : nodes.value().elements) cluster.nodes.push_back(node_of(node));
  for (const RespValue& view : views.value().field("views").elements) {
    cluster.shards.push_back(shard_of(view));
  }
  if (copies_known == nullptr) return cluster;
  *copies_known = ask_copies(server, &cluster);
  cluster.notes = balance_notes(server);
  return cluster;
}

Result<ClusterStatus> ask_first(const std::vector<Address>& servers, const Credentials& credentials,
                                bool* copies_known) {
  if (servers.empty()) return Status::unavailable("no node is known");
  KnownServers known(servers.front());
  for (const Address& server : servers) known.add(server);
  return known.ask_any<ClusterStatus>([&](const Address& server) {
    RespClient client(credentials);
    const Status connected = client.connect(server);
    return connected.ok() ? ask_one(client, copies_known) : connected;
  });
}

// Nodes go on serving by their own map when the coordinators have lost theirs.
void take_forgotten_map(ClusterStatus of_node, ClusterStatus* cluster) {
  cluster->revision = of_node.revision;
  cluster->nodes = std::move(of_node.nodes);
  cluster->shards = std::move(of_node.shards);
  for (NodeStatus& coordinator : cluster->more->coordinators) {
    if (coordinator.state != "down") coordinator.state = "empty";
  }
}

// Adds the problems and notes of a node, and returns why it does not tell them.
Status ask_health(const std::string& who, NodeStatus* node, const Credentials& credentials,
                  ClusterStatus* all) {
  RespClient client(credentials);
  const Result<Address> at = Address::parse(node->address);
  const Status status = at.ok() ? client.connect(at.value()) : at.status();
  const Result<RespValue> reply =
      status.ok() ? client.ask({"INFO", "health", "server", "persistence", "memory"}) : status;
  if (!reply.ok()) return reply.status();
  const std::string& info = reply.value().text;
  if (reply.value().error()) return {Code::kDenied, info};
  all->releases.push_back(release_in_info(who, info));
  (void)parse_number(info_field(info, "maxmemory"), &node->memory_limit);
  for (auto [name, text] : info_problems(info)) {
    const auto known = std::ranges::find(all->problems, text, &Problem::text);  // Several see it.
    if (known == all->problems.end()) {
      text = fmt::format("{}: {}", who, text);
      add_problem(&all->problems, {name, text});
    } else if (known->name.empty()) {
      known->name = name;
    }
    all->reporters.emplace(text, node->id);
  }
  add_notices(info, all);
  for (const std::string& note : info_list(info, "note")) {
    all->notes.push_back(fmt::format("{}: {}", who, note));
  }
  return {};
}

void add_silence(const std::string& who, int64_t node, const Status& why, ClusterStatus* all) {
  const std::string text = who + " does not say how it is: " + why.message();
  add_problem(&all->problems, {"silent", text});
  all->reporters.emplace(text, node);
}

// A node that is silent here may still reach the others. So it counts as down only if no
// coordinator leads, which would know better.
void ask_nodes(const Credentials& credentials, ClusterStatus* cluster) {
  std::vector<NodeStatus>& coordinators = cluster->more->coordinators;
  const bool is_led = std::ranges::count(coordinators, "leads", &NodeStatus::state) > 0;
  const auto ask = [&](const std::string& who, NodeStatus& node) {
    const Status told = ask_health(who, &node, credentials, cluster);
    if (told.ok()) return;
    add_silence(who, node.id, told, cluster);
    if (!is_led && told.code() != Code::kDenied) node.state = "down";
  };
  for (NodeStatus& node : coordinators) ask("coordinator " + node.address, node);
  for (NodeStatus& node : cluster->nodes) {
    // A node that is down is among the problems already.
    if (node.state != "down") ask(fmt::format("node {}", node.id), node);
  }
}

}  // namespace

NodeRelease release_in_info(std::string who, std::string_view info) {
  const auto field = [info](std::string_view name) { return std::string(info_field(info, name)); };
  NodeRelease release{std::move(who), field("holdfast_version"), field("holdfast_revision"),
                      field("engine")};
  (void)parse_number(info_field(info, "store_format"), &release.format);
  return release;
}

std::vector<std::string> balance_notes(RespClient& coordinator) {
  std::vector<std::string> notes;
  const Result<RespValue> status = coordinator.ask_ok({"SHARD", "BALANCE", "STATUS"});
  if (!status.ok()) return notes;  // Released versions do not know the question.
  for (const RespValue& note : status.value().field("notes").elements) notes.push_back(note.text);
  return notes;
}

Result<ClusterStatus> ask_cluster(RespClient& server) {
  const Result<RespValue> told = server.ask({"CONFIG", "GET", "mode"});
  const bool known = told.ok() && told.value().elements.size() == 2;
  const std::string mode = known ? told.value().elements[1].text : std::string();
  if (mode == "standalone") return Status::not_found("a server of no cluster");
  std::vector<Address> coordinators = coordinators_of(server);
  if (coordinators.empty()) return Status::not_found("a server of no cluster with coordinators");
  // A dead machine takes seconds to time out, so it is asked last.
  const std::vector<NodeStatus> listed = listed_coordinators(server);
  std::ranges::stable_partition(coordinators, [&listed](const Address& each) {
    const auto found = std::ranges::find(listed, each.to_string(), &NodeStatus::address);
    return found == listed.end() || found->state != "down";
  });
  bool copies_known = false;
  // Nodes know what was decided, and only the coordinator that leads how the copies are.
  Result<ClusterStatus> cluster =
      mode == "coordinator" ? ask_one(server, &copies_known)
                            : ask_first(coordinators, server.credentials(), &copies_known);
  if (!cluster.ok() && mode != "coordinator") cluster = ask_one(server, nullptr);
  if (!cluster.ok() || cluster.value().shards.empty()) {
    // A gateway knows where the nodes are, and they know more.
    auto behind = ask_first(nodes_of_slots(server, SlotNodes::kAll), server.credentials(), nullptr);
    if (behind.ok() && !cluster.ok()) {
      cluster = std::move(behind);
    } else if (behind.ok() && behind.value().revision > cluster.value().revision) {
      take_forgotten_map(std::move(behind.value()), &cluster.value());
    }
  }
  if (!cluster.ok()) return cluster;
  ClusterStatus& all = cluster.value();
  if (!copies_known) {
    add_problem(&all.problems, {"copies-unknown", "no coordinator tells how the copies are"});
  }
  if (all.more->coordinators.empty()) {
    for (const GroupMember& each : configured_members(server, "cluster.coordinators")) {
      all.more->coordinators.push_back(configured_node(each));
    }
  }
  ask_nodes(server.credentials(), &all);
  return cluster;
}

void add_notices(std::string_view info, ClusterStatus* all) {
  const std::vector<std::string> texts = info_list(info, "notice");
  for (size_t i = 0; i < texts.size(); ++i) {
    const auto part = [&](std::string_view name) {
      return std::string(info_field(info, fmt::format("{}_of_notice{}", name, i)));
    };
    if (std::ranges::count(all->notices, part("name"), &NoticeReport::name) > 0) continue;
    all->notices.push_back({part("name"), texts[i], part("purpose"), part("command")});
  }
  int64_t ms = 0;
  (void)parse_number(info_field(info, "restorable_to_ms"), &ms);
  all->restore_ms = std::max(all->restore_ms, ms);
}

ClusterStatus::Node configured_node(const GroupMember& member) {
  return {member.node, "up", Address::tcp(member.host, member.resp_port).to_string()};
}

const RespValue* listed_member(const RespValue& shard_info, int64_t node) {
  for (const RespValue& member : shard_info.field("members").elements) {
    if (member.field("node").number == node) return &member;
  }
  return nullptr;
}

void ask_group(RespClient& server, ClusterStatus* group) {
  // A server that is single again may still list its former group.
  const Result<RespValue> mode = server.ask_ok({"CONFIG", "GET", "cluster.replication"});
  if (mode.ok() && mode.value().field("cluster.replication").text == "none") return;
  // With cluster.first_nodes, cluster.members may list nodes that have yet to be started.
  const Result<RespValue> first = server.ask_ok({"CONFIG", "GET", "cluster.first_nodes"});
  const Result<RespValue> shard = server.ask_ok({"SHARD", "INFO"});
  const bool grows =
      first.ok() && shard.ok() && first.value().field("cluster.first_nodes").text != "0";
  const bool has_begun = shard.ok() && !shard.value().field("members").elements.empty();
  for (const GroupMember& member : configured_members(server, "cluster.members")) {
    const bool belongs = shard.ok() && listed_member(shard.value(), member.node) != nullptr;
    if (grows && !belongs) continue;
    const std::string who = fmt::format("node {}", member.node);
    NodeStatus node = configured_node(member);
    const Status told = ask_health(who, &node, server.credentials(), group);
    // A member that was removed stays in the setting, and nobody misses it.
    if (!told.ok() && has_begun && !belongs) continue;
    if (!told.ok()) add_silence(who, node.id, told, group);
    if (!told.ok() && told.code() != Code::kDenied) node.state = "down";
    group->nodes.push_back(std::move(node));
  }
}

std::string painted(const std::string& text, bool bad, bool colours) {
  if (!colours) return text;
  return (bad ? "\033[31m" : "\033[32m") + text + "\033[0m";
}

std::string format_cluster(const ClusterStatus& cluster, bool colours) {
  std::string out = fmt::format("cluster   revision {}\n", cluster.revision);
  out += fmt::format("\n{:>5}  {:<9} {:<22} {:>9} {:>6} {:>10}\n", "node", "state", "address",
                     "primaries", "copies", "silent ms");
  for (const NodeStatus& node : cluster.nodes) {
    out += fmt::format("{:>5}  {} {:<22} {:>9} {:>6} {:>10}\n", node.id,
                       painted(fmt::format("{:<9}", node.state), node.state == "down", colours),
                       node.address, node.primaries, node.copies, or_dash(node.silent_ms));
  }
  out += fmt::format("\n{:>5}  {:<9} {:>6} {:>8}  {:<24} {}\n", "shard", "view", "epoch", "primary",
                     "copies (entries behind)", "slots");
  for (const ShardStatus& shard : cluster.shards) {
    std::string copies;
    for (const ClusterStatus::Copy& copy : shard.copies) {
      copies +=
          fmt::format("{}{} ({})", copies.empty() ? "" : " ", copy.node, or_dash(copy.behind));
    }
    out += fmt::format("{:>5}  {} {:>6} {:>8}  {:<24} {}\n", shard.id,
                       painted(fmt::format("{:<9}", shard.phase), shard.phase != "active", colours),
                       shard.epoch, shard.primary, copies,
                       shard.device.empty() ? shard.slots : shard.device);
  }
  return out;
}

std::string format_problems(const std::vector<Problem>& problems, bool colours) {
  std::string out;
  for (const Problem& problem : problems) out += painted(problem.text, true, colours) + "\n";
  return problems.empty() ? painted("all is well", false, colours) + "\n" : out;
}

}  // namespace holdfast
