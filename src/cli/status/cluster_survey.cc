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

using NodeStatus = ClusterStatus::Node;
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

std::string painted(const std::string& text, bool bad, bool colours) {
  if (!colours) return text;
  return (bad ? "\033[31m" : "\033[32m") + text + "\033[0m";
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

// Adds the problems and notes of the server at that address. A failure to report is a problem too.
void ask_health(const std::string& who, const Result<Address>& at, const Credentials& credentials,
                std::vector<Problem>* problems, std::vector<std::string>* notes,
                std::vector<NodeRelease>* releases) {
  RespClient client(credentials);
  Status status = at.status();
  if (at.ok()) status = client.connect(at.value().host, at.value().port);
  Result<RespValue> info =
      status.ok() ? client.ask({"INFO", "health", "server", "persistence"}) : status;
  if (info.ok() && info.value().error()) info = Status::unavailable(info.value().text);
  if (!info.ok())
    return add_problem(problems,
                       {"silent", who + " does not say how it is: " + info.status().message()});
  releases->push_back(release_in_info(who, info.value().text));
  for (const auto& [name, text] : info_problems(info.value().text)) {
    const auto known = std::ranges::find(*problems, text, &Problem::text);  // Several may see it.
    if (known == problems->end()) {
      add_problem(problems, {name, fmt::format("{}: {}", who, text)});
    } else if (known->name.empty()) {
      known->name = name;
    }
  }
  for (const std::string& note : info_list(info.value().text, "note")) {
    notes->push_back(fmt::format("{}: {}", who, note));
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
  const std::vector<Address> coordinators = coordinators_of(server);
  if (coordinators.empty()) return Status::not_found("a server of no cluster with coordinators");
  bool copies_known = false;
  // Nodes know what was decided, and only the coordinator that leads how the copies are.
  Result<ClusterStatus> cluster =
      mode == "coordinator" ? ask_one(server, &copies_known)
                            : ask_first(coordinators, server.credentials(), &copies_known);
  if (!cluster.ok() && mode != "coordinator") cluster = ask_one(server, nullptr);
  if (!cluster.ok()) {
    // A gateway knows where the nodes are, and they know more.
    auto behind = ask_first(nodes_of_slots(server, SlotNodes::kAll), server.credentials(), nullptr);
    if (behind.ok()) cluster = std::move(behind);
  }
  if (!cluster.ok()) return cluster;
  std::vector<Problem>& problems = cluster.value().problems;
  std::vector<std::string>& notes = cluster.value().notes;
  if (!copies_known)
    add_problem(&problems, {"copies-unknown", "no coordinator tells how the copies are"});
  for (const Address& each : coordinators) {
    ask_health("coordinator " + each.to_string(), each, server.credentials(), &problems, &notes,
               &cluster.value().releases);
  }
  for (const NodeStatus& node : cluster.value().nodes) {
    if (node.state == "down") continue;  // already among the problems
    ask_health(fmt::format("node {}", node.id), Address::parse(node.address), server.credentials(),
               &problems, &notes, &cluster.value().releases);
  }
  return cluster;
}

const RespValue* listed_member(const RespValue& shard_info, int64_t node) {
  for (const RespValue& member : shard_info.field("members").elements) {
    if (member.field("node").number == node) return &member;
  }
  return nullptr;
}

void ask_group(RespClient& server, std::vector<Problem>* problems, std::vector<std::string>* notes,
               std::vector<NodeRelease>* releases) {
  // A server that is single again may still list its former group.
  const Result<RespValue> mode = server.ask_ok({"CONFIG", "GET", "cluster.replication"});
  if (mode.ok() && mode.value().field("cluster.replication").text == "none") return;
  // With cluster.first_nodes, cluster.members may list nodes that have yet to be started.
  const Result<RespValue> first = server.ask_ok({"CONFIG", "GET", "cluster.first_nodes"});
  const Result<RespValue> shard = server.ask_ok({"SHARD", "INFO"});
  const bool grows =
      first.ok() && shard.ok() && first.value().field("cluster.first_nodes").text != "0";
  for (const GroupMember& member : configured_members(server, "cluster.members")) {
    if (grows && listed_member(shard.value(), member.node) == nullptr) continue;
    ask_health(fmt::format("node {}", member.node), Address::tcp(member.host, member.resp_port),
               server.credentials(), problems, notes, releases);
  }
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
