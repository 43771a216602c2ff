// See survey.h.
#include "cli/survey/survey.h"

#include <algorithm>
#include <utility>

#include "base/text/parse_number.h"
#include "node/info_reply.h"
#include "options/option_lists.h"
#include "options/option_table.h"
#include "resp/protocol/refusals.h"

namespace holdfast {
namespace {

using ShardPrimaries = std::vector<Survey::Primary>;

// --- a glance ---

Result<ShardPrimaries> primaries_in(const RespValue& map, std::vector<Address>* servers) {
  ShardPrimaries found;
  for (const RespValue& view : map.field("views").elements) {
    if (!view.field("device").text.empty()) continue;  // It has no keys.
    for (const RespValue& member : view.field("members").elements) {
      add_address(member.field("address").text, servers);
    }
    const Result<Address> primary = Address::parse(view.field("address").text);
    if (!primary.ok()) return Status::unavailable("a shard has no primary now");
    found.push_back({static_cast<ShardId>(view.field("shard").number), primary.value(),
                     !view.field("slots").text.empty()});
  }
  if (found.empty()) return Status::unavailable("the cluster has no shards yet");
  return found;
}

// A gateway may pose as a single server, and one without a primary refuses as a cluster does.
bool fronts_cluster(RespClient& gateway, std::string_view info, Code refusal) {
  if (refusal == Code::kOk || refusal == Code::kInvalid) return refusal == Code::kOk;
  return info_field(info, "cluster_enabled") == "1" ||
         (refusal == Code::kUnavailable && !told_setting(gateway, "cluster.coordinators").empty());
}

void glance_at_cluster(RespClient& server, const RespValue& map, Survey* survey) {
  survey->shape = Survey::Shape::kCluster;
  if (!map.error()) {
    survey->primaries = primaries_in(map, &survey->servers);
  } else if (map.status().code() == Code::kDenied) {
    survey->primaries = map.status();
  } else {
    survey->primaries = Status::unavailable(map.text);
    if (survey->is_at_gateway) survey->servers = nodes_of_slots(server, SlotNodes::kAll);
    if (const std::optional<Redirect> leader = parse_redirect(map.text)) {
      survey->servers.push_back(leader->address);
    }
  }
}

void glance_at_group(RespClient& server, std::string_view info, Survey* survey) {
  for (const auto member : kinds::split_words(info_field(info, "group_members"))) {
    add_address(member.substr(0, member.find('/')), &survey->servers);
  }
  if (const auto behind = survey->is_at_gateway ? ask_roster(server) : Roster(); behind.ok()) {
    for (const auto& member : behind.value().members) add_address(member.address, &survey->servers);
  }
  if (!survey->servers.empty()) survey->shape = Survey::Shape::kGroup;
  Result<Address> primary = server.address();
  // A server that follows a Redis has all of its own data, too.
  if (info_field(info, "role") == "slave" && info_field(info, "master_sync_left_out").empty()) {
    primary = Address::parse(std::string(info_field(info, "master_host")) + ":" +
                             std::string(info_field(info, "master_port")));
  }
  if (primary.ok()) {
    survey->primaries = ShardPrimaries(1, {0, primary.value()});
  } else {
    survey->primaries = Status::unavailable("the group has no primary now");
  }
}

// --- the whole survey ---
//
// Each read_ function takes in what one server knows, and returns whether that server leads. It
// adds to `route` the servers that may know more.

NodeStatus node_of(const RespValue& told) {
  const RespValue& silent = told.field("silent_ms");
  return {.id = told.field("node").number,
          .state = told.field("state").text,
          .address = told.field("address").text,
          .primaries = told.field("primaries").number,
          .copies = told.field("copies").number,
          .silent_ms = silent.type == ':' ? silent.number : -1,
          .link = told.field("link").text};
}

ClusterStatus::Shard shard_of(const RespValue& view) {
  ClusterStatus::Shard shard{.id = view.field("shard").number,
                             .slots = view.field("slots").text,
                             .phase = view.field("phase").text,
                             .epoch = view.field("epoch").number,
                             .primary = view.field("primary").number,
                             .write_quorum = view.field("write_quorum").number,
                             .copies = {},
                             .device = view.field("device").text};
  for (const RespValue& member : view.field("members").elements) {
    shard.copies.push_back({.node = member.field("node").number});
  }
  return shard;
}

// Adds what the nodes have reported of their copies. Returns false if the leader does not tell.
bool add_reports(RespClient& leader, ClusterStatus* cluster) {
  std::map<std::pair<int64_t, int64_t>, RespValue> reports;  // by shard and node
  for (const NodeStatus& node : cluster->nodes) {
    const Result<RespValue> info = leader.ask_ok({"NODE", "INFO", std::to_string(node.id)});
    if (!info.ok()) return false;
    for (const RespValue& replica : info.value().field("replicas").elements) {
      reports[{replica.field("shard").number, node.id}] = replica;
    }
  }
  for (ClusterStatus::Shard& shard : cluster->shards) {
    const auto primary = reports.find({shard.id, shard.primary});
    for (ClusterStatus::Copy& copy : shard.copies) {
      const auto found = reports.find({shard.id, copy.node});
      if (found == reports.end()) continue;
      const auto told = [&found](std::string_view name) {
        return found->second.field(name).number;
      };
      copy.stalled = told("stalled") != 0;
      copy.accepts_writes = told("accepting") != 0;
      if (told("epoch") == shard.epoch) copy.commit = told("commit");
      if (primary == reports.end()) continue;
      copy.behind = std::max<int64_t>(0, primary->second.field("last").number - told("last"));
    }
  }
  return true;
}

// Returns whether the map is that of the leading coordinator.
Result<bool> ask_map(RespClient& server, ClusterStatus* cluster) {
  const Result<RespValue> map = server.ask_ok({"VIEW", "LIST"});
  const Result<RespValue> nodes = map.ok() ? server.ask_ok({"NODE", "LIST"}) : map.status();
  if (!nodes.ok()) return nodes.status();
  cluster->more->kind = "cluster";
  cluster->revision = map.value().field("revision").number;
  cluster->nodes.clear();
  cluster->shards.clear();
  for (const RespValue& node : nodes.value().elements) cluster->nodes.push_back(node_of(node));
  for (const RespValue& view : map.value().field("views").elements) {
    cluster->shards.push_back(shard_of(view));
  }
  for (const RespValue& problem : map.value().field("problems").elements) {
    cluster->problems.push_back({"", problem.text});  // Only the coordinator's INFO has its name.
  }
  return map.value().field("waits_for").type != 0;
}

void note_obstacle(const Status& why, Survey* survey) {
  if (survey->obstacle.ok() || why.code() == Code::kDenied) survey->obstacle = why;
}

bool read_cluster(RespClient& server, Survey* survey, std::vector<Address>* route) {
  std::vector<NodeStatus>& coordinators = survey->all.more->coordinators;
  const Result<bool> leads = ask_map(server, &survey->all);
  note_obstacle(leads.status(), survey);
  if (std::vector<NodeStatus> listed = listed_coordinators(server); !listed.empty()) {
    coordinators = std::move(listed);
  } else if (coordinators.empty()) {
    for (const GroupMember& each : configured_members(server, "cluster.coordinators")) {
      coordinators.push_back(configured_node(each));
    }
  }
  // A dead machine takes seconds to time out, so it is asked last.
  for (const bool is_down : {false, true}) {
    for (const NodeStatus& each : coordinators) {
      if ((each.state == "down") == is_down) add_address(each.address, route);
    }
  }
  if (!leads.ok() || !leads.value()) return false;
  survey->knows_copies = add_reports(server, &survey->all);
  if (const Result<RespValue> balance = server.ask_ok({"SHARD", "BALANCE", "STATUS"});
      balance.ok()) {
    survey->has_preferred_nodes = balance.value().field("has_preferred_nodes").number > 0;
    for (const RespValue& note : balance.value().field("notes").elements) {
      survey->all.notes.push_back(note.text);
    }
  }
  // A gateway would pass the question on to a storage node.
  if (told_setting(server, "mode") != "coordinator") return true;
  if (const Result<Roster> roster = ask_roster(server); roster.ok())
    survey->roster = roster.value();
  return true;
}

// Nodes go on serving by their own map when the coordinators are down, or have lost theirs.
void take_newer_map(RespClient& node, ClusterStatus* cluster) {
  ClusterStatus own = Survey().all;
  if (!ask_map(node, &own).ok() || own.revision <= cluster->revision) return;
  const bool is_forgotten = !std::exchange(cluster->more->kind, "cluster").empty();
  for (NodeStatus& coordinator : cluster->more->coordinators) {
    if (is_forgotten && coordinator.state != "down") coordinator.state = "empty";
  }
  cluster->revision = own.revision;
  cluster->nodes = std::move(own.nodes);
  cluster->shards = std::move(own.shards);
}

// A server that is single again may still list its former group, so no list can tell this.
bool is_of_group(RespClient& server) {
  return told_setting(server, "cluster.replication") == "raft";
}

bool read_group(RespClient& server, Survey* survey, std::vector<Address>* route) {
  if (!is_of_group(server)) return false;
  survey->shape = Survey::Shape::kGroup;
  // With cluster.first_nodes, cluster.members may list nodes that have yet to be started.
  const bool grows = told_setting(server, "cluster.first_nodes") != "0";
  const std::vector<GroupMember> configured = configured_members(server, "cluster.members");
  const Result<Roster> told = ask_roster(server);
  note_obstacle(told.status(), survey);
  const Roster roster = told.ok() ? told.value() : Roster();
  const Roster& held = survey->roster;
  std::vector<NodeStatus>& nodes = survey->all.nodes;
  // The member that was asked first may be the one that is cut off, or that was taken out.
  const bool knows_more = held.primary == 0 && roster.primary != 0;
  const auto first = std::ranges::find(nodes, held.told_by, &NodeStatus::id);
  if (knows_more && held.has(held.told_by) && !roster.has(held.told_by)) survey->former = *first;
  if (knows_more || roster.is_from_primary || held.members.empty()) {
    survey->roster = roster;
    nodes.clear();
    for (const GroupMember& member : configured) {
      if (!grows || !told.ok() || roster.has(member.node)) nodes.push_back(configured_node(member));
    }
    for (const Roster::Member& member : roster.members) {
      if (std::ranges::contains(nodes, member.node, &NodeStatus::id)) continue;
      nodes.push_back({member.node, "up", member.address});
    }
  }
  for (const NodeStatus& node : nodes) {
    if (node.id == roster.primary) add_address(node.address, route);
  }
  for (const NodeStatus& node : nodes) {
    if (roster.members.empty() || roster.has(node.id)) add_address(node.address, route);
  }
  return roster.is_from_primary;
}

}  // namespace

bool Roster::has(int64_t node) const { return std::ranges::contains(members, node, &Member::node); }

bool Roster::is_connected(int64_t node) const {
  return std::ranges::any_of(
      members, [node](const Member& each) { return each.node == node && each.is_connected; });
}

Result<Survey> glance_at(RespClient& server) {
  Result<RespValue> told = server.ask({"INFO", "server", "replication", "cluster"});
  // Redis takes only one section before version 7.
  if (told.ok() && told.value().status().code() == Code::kInvalid) told = server.ask({"INFO"});
  if (!told.ok() || told.value().error()) return told.ok() ? told.value().status() : told.status();
  const std::string& info = told.value().text;
  const std::string_view role = info_field(info, "holdfast_role");
  Survey survey;
  survey.is_at_gateway = role == "gateway";
  if (!role.empty() && role != "standalone") {
    const Result<RespValue> map = server.ask({"VIEW", "LIST"});
    if (!map.ok() && !survey.is_at_gateway) return map.status();
    // A gateway holds the question for as long as its server or group has no primary.
    if (!map.ok()) {
      survey.primaries = map.status();
      return survey;
    }
    if (!survey.is_at_gateway || fronts_cluster(server, info, map.value().status().code())) {
      glance_at_cluster(server, map.value(), &survey);
      return survey;
    }
  }
  glance_at_group(server, info, &survey);
  return survey;
}

Result<Survey> take_survey(const Address& server, const Credentials& credentials,
                           Survey::Depth depth, const std::string& client_name) {
  auto first = connect_to(server, credentials, client_name);
  if (!first.ok()) return first.status();
  // A member's gateway would hold the questions of a glance for as long as there is no primary.
  const bool is_member = depth == Survey::Depth::kWhole && is_of_group(*first.value());
  Result<Survey> glanced = is_member ? Survey() : glance_at(*first.value());
  if (!glanced.ok() || depth == Survey::Depth::kGlance) return glanced;
  Survey& survey = glanced.value();
  // A question that is still held blocks its connection.
  if (survey.is_at_gateway && !survey.primaries.ok()) {
    first = connect_to(server, credentials, client_name);
    if (!first.ok()) return first.status();
  }
  RespClient& given = *first.value();
  const bool is_cluster = survey.shape == Survey::Shape::kCluster;
  const auto read = is_cluster ? read_cluster : read_group;
  std::vector<Address> route = {server};
  // A coordinator that follows has named its leader.
  if (is_cluster && !survey.is_at_gateway && !survey.primaries.ok()) {
    route.append_range(survey.servers);
  }
  const bool is_led_here = read(given, &survey, &route);
  if (!is_led_here && !is_cluster && survey.is_at_gateway) {
    // A single server's gateway reports store_format itself, so the password need not go further.
    const Result<RespValue> info = given.ask_ok({"INFO", "persistence", "gateway"});
    if (info.ok() && info_field(info.value().text, "store_format").empty()) {
      route.append_range(nodes_behind(info.value().text));
    }
  }
  const auto visit = [&](const Address& at) -> std::unique_ptr<RespClient> {
    if (survey.unreached.contains(at.to_string())) return nullptr;
    auto client = connect_to(at, credentials, client_name);
    const Status answers =
        (client.ok() ? client.value()->ask({"INFO", "server"}) : client.status()).status();
    if (answers.ok()) return std::move(client.value());
    survey.unreached.emplace(at.to_string(), answers);
    note_obstacle(answers, &survey);
    return nullptr;
  };
  for (size_t i = 1; i < route.size() && !is_led_here && !survey.leader; ++i) {
    std::unique_ptr<RespClient> next = visit(route[i]);
    if (next && read(*next, &survey, &route)) survey.leader = std::move(next);
  }
  if (is_cluster && survey.all.shards.empty()) {
    for (const Address& at : nodes_of_slots(given, SlotNodes::kAll)) {
      const std::unique_ptr<RespClient> node = survey.all.shards.empty() ? visit(at) : nullptr;
      if (node) take_newer_map(*node, &survey.all);
    }
  }
  if (is_led_here) survey.leader = std::move(first.value());
  for (const auto* nodes : {&survey.all.nodes, &survey.all.more->coordinators}) {
    for (const NodeStatus& node : *nodes) {
      if (is_cluster || survey.roster.members.empty() || survey.roster.has(node.id))
        add_address(node.address, &survey.servers);
    }
  }
  return glanced;
}

// Unlike CLIENT SETNAME, HELLO is allowed to every user.
Result<std::unique_ptr<RespClient>> connect_to(const Address& server,
                                               const Credentials& credentials,
                                               const std::string& client_name) {
  auto client = std::make_unique<RespClient>(credentials);
  Status status = client->connect(server);
  if (status.ok() && !client_name.empty()) {
    const Result<RespValue> named = client->ask({"HELLO", "2", "SETNAME", client_name});
    status = named.ok() ? named.value().status() : named.status();
  }
  if (!status.ok()) return status;
  return client;
}

Result<Roster> ask_roster(RespClient& member) {
  const Result<RespValue> answer = member.ask_ok({"SHARD", "INFO"});
  if (!answer.ok()) return answer.status();
  const RespValue& told = answer.value();
  Roster roster{.told_by = told.field("node").number,
                .is_from_primary = told.field("role").text == "primary",
                .epoch = told.field("epoch").number,
                .last = told.field("last").number,
                .commit = told.field("commit").number};
  for (const RespValue& each : told.field("members").elements) {
    roster.members.push_back({.node = each.field("node").number,
                              .address = each.field("address").text,
                              .store = each.field("store").text,
                              .votes = each.field("kind").text == "voter",
                              .is_connected = each.field("connected").number == 1,
                              .durable = each.field("durable").number,
                              .silent_ms = each.field("heard_ms").number,
                              .sent_bytes = each.field("bytes_out").number});
  }
  std::ranges::stable_sort(roster.members, {}, &Roster::Member::node);
  if (roster.is_connected(told.field("leader").number))
    roster.primary = told.field("leader").number;
  return roster;
}

std::vector<NodeStatus> listed_coordinators(RespClient& server) {
  std::vector<NodeStatus> coordinators;
  const Result<RespValue> list = server.ask_ok({"COORDINATOR", "LIST"});
  if (!list.ok()) return coordinators;
  for (const RespValue& each : list.value().elements) coordinators.push_back(node_of(each));
  return coordinators;
}

std::string told_setting(RespClient& server, const std::string& name) {
  const Result<RespValue> told = server.ask_ok({"CONFIG", "GET", name});
  return told.ok() ? told.value().field(name).text : "";
}

std::vector<GroupMember> configured_members(RespClient& server, const std::string& name) {
  Options options;
  if (!find_option(name)->set(options, told_setting(server, name)).ok()) return {};
  return name == "cluster.members" ? options.cluster_members : options.cluster_coordinators;
}

NodeStatus configured_node(const GroupMember& member) {
  return {member.node, "up", Address::tcp(member.host, member.resp_port).to_string()};
}

std::vector<Address> nodes_behind(std::string_view info) {
  std::vector<Address> nodes;
  for (const std::string& row : info_list(info, "gateway_node")) {  // address=HOST:PORT,...
    add_address(row.substr(0, row.find(',')).substr(row.find('=') + 1), &nodes);
  }
  return nodes;
}

uint64_t info_figure(std::string_view info, std::string_view name) {
  uint64_t number = 0;
  return parse_number(info_field(info, name), &number) == std::errc() ? number : 0;
}

Result<std::vector<ServedSlots>> ask_slots(RespClient& server) {
  constexpr size_t kPrimary = 2;  // The first and the last slot stand before the nodes.
  const Result<RespValue> answer = server.ask_ok({"CLUSTER", "SLOTS"});
  if (!answer.ok()) return answer.status();
  std::vector<ServedSlots> ranges;
  for (const RespValue& range : answer.value().elements) {
    const std::vector<RespValue>& parts = range.elements;
    if (parts.size() <= kPrimary) continue;
    const int64_t first = parts[0].number, last = parts[1].number;
    if (first < 0 || first > last || last >= int64_t{kSlotCount}) continue;
    ServedSlots served{static_cast<SlotId>(first), static_cast<SlotId>(last)};
    for (size_t i = kPrimary; i < parts.size() && parts[i].elements.size() >= 2; ++i) {
      // A node without a host is at the host that was asked.
      const std::string& host = parts[i].elements[0].text;
      served.nodes.push_back(Address::tcp(host.empty() ? server.address().host : host,
                                          static_cast<uint16_t>(parts[i].elements[1].number)));
    }
    if (!served.nodes.empty()) ranges.push_back(std::move(served));
  }
  return ranges;
}

std::vector<Address> nodes_of_slots(RespClient& server, SlotNodes which) {
  std::vector<Address> nodes;
  const Result<std::vector<ServedSlots>> ranges = ask_slots(server);
  if (!ranges.ok()) return nodes;
  for (const ServedSlots& range : ranges.value()) {
    const size_t count = which == SlotNodes::kAll ? range.nodes.size() : 1;
    for (size_t i = 0; i < count; ++i) add_address(range.nodes[i].to_string(), &nodes);
  }
  return nodes;
}

void add_address(std::string_view text, std::vector<Address>* all) {
  const Result<Address> address = Address::parse(text);
  if (!address.ok()) return;
  if (std::ranges::contains(*all, address.value().to_string(), &Address::to_string)) return;
  all->push_back(address.value());
}

}  // namespace holdfast
