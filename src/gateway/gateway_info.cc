// INFO of a gateway: its own figures, and the totals of the nodes behind it.
#include "gateway/gateway_info.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <map>

#include "base/text/quoted.h"
#include "gateway/commands/families.h"
#include "gateway/gateway.h"
#include "resp/acl/hidden_password.h"
#include "resp/largest_clients.h"
#include "resp/protocol/reply_framer.h"
#include "server/metrics/health.h"
#include "server/metrics/info_sections.h"
#include "server/metrics/memory_report.h"
#include "server/metrics/notice_figures.h"
#include "server/metrics/server_metrics.h"
#include "server/server.h"

namespace holdfast {
namespace {

// What the nodes say, added up.
struct Totals {
  size_t nodes = 0;
  // The fields of some sections, in the order of the first node that has them.
  std::vector<std::pair<std::string, std::string>> memory, persistence;
  std::map<std::string, std::array<uint64_t, 3>> keyspace;  // keys, expires, avg_ttl weighted
  std::vector<Problem> problems;
  std::vector<std::string> notes;
};

// `value`: "keys=1,expires=0,avg_ttl=0"
void add_keyspace(std::string_view db, std::string_view value, Totals* totals) {
  std::array<uint64_t, 3> figures{};
  constexpr std::string_view kNames[] = {"keys=", "expires=", "avg_ttl="};
  for (size_t i = 0; i < figures.size(); ++i) {
    const size_t at = value.find(kNames[i]);
    if (at != std::string_view::npos)
      figures[i] = leading_number(value.substr(at + kNames[i].size()));
  }
  auto& sum = totals->keyspace[std::string(db)];
  sum[0] += figures[0];
  sum[1] += figures[1];
  sum[2] += figures[2] * figures[1];
}

bool is_count(std::string_view value) {
  return !value.empty() && value.find_first_not_of("0123456789") == std::string_view::npos;
}

// The fields of one section of a node's INFO.
auto section_of(std::string_view info, std::string_view title) {
  const size_t at = info.find("# " + std::string(title) + "\r\n");
  const std::string_view rest = at == std::string_view::npos ? "" : info.substr(at);
  return info_fields(rest.substr(0, rest.find("\r\n#")));
}

// Amounts are added up. Of times and flags the largest holds, and of words any that tells of
// eviction or of an error.
void add_field(std::string_view name, std::string_view value, bool is_amount,
               std::vector<std::pair<std::string, std::string>>* fields) {
  const auto known = std::ranges::find(
      *fields, name, [](const auto& each) { return std::string_view(each.first); });
  if (known == fields->end()) {
    fields->emplace_back(name, value);
  } else if (is_count(value) && is_count(known->second)) {
    const uint64_t one = leading_number(known->second), other = leading_number(value);
    known->second = std::to_string(is_amount ? one + other : std::max(one, other));
  } else if (known->second == "noeviction" || value == "err") {
    known->second = value;
  }
}

void add_node(const std::string& node, std::string_view text, bool is_single, Totals* totals) {
  ++totals->nodes;
  for (const auto& [name, value] : section_of(text, "Memory")) {
    const bool is_same = name == "total_system_memory" || name.starts_with("number_of_");
    add_field(name, value, !is_same, &totals->memory);
  }
  for (const auto& [name, value] : section_of(text, "Persistence")) {
    if (is_single && name == "store_format") add_field(name, value, false, &totals->persistence);
    const bool of_redis =
        name.starts_with("rdb_") || name.starts_with("aof_") || name.ends_with("loading");
    if (!of_redis && name != "engine" && name != "durability") continue;
    const bool is_flag = name.ends_with("loading") || name.ends_with("_in_progress") ||
                         name.ends_with("_scheduled") || name.ends_with("_enabled");
    add_field(name, value, !is_flag && name.find("_time") == name.npos, &totals->persistence);
  }
  for (const auto& [name, value] : info_fields(text)) {
    if (name.starts_with("db")) add_keyspace(name.substr(2), value, totals);
    if (name.starts_with("note")) totals->notes.push_back(node + ": " + std::string(value));
  }
  for (const Problem& problem : info_problems(text)) {
    totals->problems.push_back({problem.name, node + ": " + problem.text});
  }
}

void memory_section(Totals& totals, MetricSheet& t) {
  for (const char* name : {"used_memory", "maxmemory"}) add_field(name, "0", true, &totals.memory);
  add_field("maxmemory_policy", "noeviction", false, &totals.memory);
  for (const auto& [name, value] : totals.memory) {
    const auto amount = std::ranges::find_if(
        totals.memory, [&name = name](const auto& each) { return name == each.first + "_human"; });
    t.line(name,
           amount == totals.memory.end() ? value : human_bytes(leading_number(amount->second)));
  }
}

// These figures of the gateway's own INFO are increased by those of the nodes,
constexpr std::string_view kOfNodes[] = {"expired_keys",
                                         "evicted_keys",
                                         "keyspace_hits",
                                         "keyspace_misses",
                                         "migrate_cached_sockets",
                                         "active_defrag_hits",
                                         "active_defrag_misses",
                                         "tracking_total_keys",
                                         "tracking_total_items",
                                         "acl_access_denied_auth",
                                         "acl_access_denied_cmd",
                                         "acl_access_denied_key",
                                         "acl_access_denied_channel",
                                         "acl_access_denied_db"};
// and these by those of the other gateways.
constexpr std::string_view kOfGateways[] = {"evicted_clients",
                                            "client_query_buffer_limit_disconnections",
                                            "client_output_buffer_limit_disconnections",
                                            "connected_clients",
                                            "blocked_clients",
                                            "tracking_clients",
                                            "pubsub_clients",
                                            "total_connections_received",
                                            "total_commands_processed",
                                            "instantaneous_ops_per_sec",
                                            "total_net_input_bytes",
                                            "total_net_output_bytes",
                                            "rejected_connections",
                                            "total_error_replies",
                                            "keyspace_hits",
                                            "keyspace_misses",
                                            "acl_access_denied_auth",
                                            "acl_access_denied_cmd",
                                            "acl_access_denied_key",
                                            "acl_access_denied_channel",
                                            "acl_access_denied_db"};

void add_figures(std::string_view other, std::span<const std::string_view> names,
                 std::string* info) {
  for (const auto& [name, value] : info_fields(other)) {
    if (std::ranges::find(names, name) == names.end()) continue;
    const size_t line = info->find("\n" + std::string(name) + ":");
    if (line == std::string::npos) continue;
    const size_t at = line + name.size() + 2, size = info->find('\r', at) - at;
    info->replace(at, size,
                  std::to_string(leading_number(info->substr(at, size)) + leading_number(value)));
  }
}

// `answers`: those of the nodes to INFO, in the order of Topology::slots_of_all().
Totals totals_of(Gateway& gateway, std::span<const std::string_view> answers) {
  Totals totals;
  const std::vector<SlotId> slots = gateway.topology().slots_of_all();
  for (size_t i = 0; i < answers.size(); ++i) {
    const GatewayNode* owner = i < slots.size() ? gateway.topology().owner(slots[i]) : nullptr;
    const std::string node =
        owner == nullptr ? "a node" : "node " + gateway.context().current_address(owner->address);
    ReplyElement element;
    if (ReplyCursor(answers[i]).next(&element) && element.is_string()) {
      add_node(node, element.text, gateway.context().is_in_single_server(), &totals);
    } else {
      totals.problems.push_back({"silent", node + " does not say how it is"});
    }
  }
  return totals;
}

struct NodeLinks {
  std::string address;
  uint64_t connections = 0, unanswered = 0, unanswered_bytes = 0;
};

struct GatewayFigures {
  uint64_t map_revision = 0;
  bool map_is_told = false, all_slots = false;
  size_t answering = 0, retrying = 0;
  std::vector<NodeLinks> nodes = {};
};

void gateway_section(const GatewayFigures& own, const GatewayStats& stats, MetricSheet& t) {
  const auto seconds = [](uint64_t us) { return MetricValue::scaled(us, 1e-6); };
  t.gauge("gateway_map_revision", "holdfast_gateway_map_revision", own.map_revision,
          "Revision of the cluster map that the gateway has.");
  t.line("gateway_map_from", own.map_is_told ? "coordinator" : "seeds");
  t.gauge("gateway_all_slots", "holdfast_gateway_all_slots", own.all_slots,
          "1 if the gateway knows a primary for every slot.");
  t.gauge("gateway_nodes", "holdfast_gateway_nodes", own.nodes.size(),
          "Storage nodes that the gateway knows as primaries.");
  t.gauge("gateway_nodes_answering", "", own.answering, "Primaries that answered this INFO.");
  t.counter("gateway_forwarded", "holdfast_gateway_forwarded_total", stats.forwarded,
            "Commands sent to nodes.");
  t.counter("gateway_split", "holdfast_gateway_split_total", stats.splits,
            "Commands that were split among several nodes.");
  t.counter("gateway_retries", "holdfast_gateway_retries_total", stats.retries,
            "Commands sent to nodes again.");
  t.counter("gateway_moved", "holdfast_gateway_moved_total", stats.moved,
            "MOVED replies from nodes.");
  t.counter("gateway_asked", "holdfast_gateway_asked_total", stats.asked,
            "ASK replies from nodes.");
  t.counter("gateway_joint_reads", "holdfast_gateway_joint_reads_total", stats.joint_reads,
            "Reads over several shards that went together with those of other clients.");
  t.counter("gateway_direct", "holdfast_gateway_direct_total", stats.direct,
            "Forwarded commands that the node of this process has run without a message.");
  t.counter("gateway_taken_back", "holdfast_gateway_taken_back_total", stats.taken_back,
            "Such commands that were not committed when that node ceased to be the primary.");
  t.counter("gateway_sent_to_primary", "holdfast_gateway_sent_to_primary_total",
            stats.sent_to_primary, "Reads that the nearest copy has left to the primary.");
  t.counter("gateway_given_up", "holdfast_gateway_given_up_total", stats.given_up,
            "Commands that failed because no node took them in time.");
  t.counter("gateway_unknown_outcomes", "holdfast_gateway_unknown_outcomes_total", stats.unknown,
            "Writes that may or may not have happened.");
  t.counter("gateway_suspects", "holdfast_gateway_suspects_total", stats.suspects,
            "Reports of silent nodes to the coordinators.");
  t.counter("gateway_connections_lost", "holdfast_gateway_connections_lost_total",
            stats.backend_breaks, "Connections to nodes that broke.");
  t.counter("gateway_throttled", "holdfast_gateway_throttled_total", stats.throttled,
            "Times that reading from a client paused because a node was behind.");
  t.gauge("gateway_retrying_clients", "holdfast_gateway_retrying_clients", own.retrying,
          "Clients that wait for a node.");
  t.gauge("gateway_answer_us_p50", "holdfast_gateway_answer_median_seconds",
          seconds(stats.answer_us.percentile(0.5)), "Median time from a command to its reply.");
  t.gauge("gateway_answer_us_p99", "holdfast_gateway_answer_p99_seconds",
          seconds(stats.answer_us.percentile(0.99)),
          "99th percentile of the time from a command to its reply.");
  t.gauge("gateway_answer_us_max", "holdfast_gateway_answer_longest_seconds",
          seconds(stats.answer_us.max()), "Longest time from a command to its reply.");
  t.keep_place("holdfast_gateway_node_connections");
  t.keep_place("holdfast_gateway_node_unanswered");
  t.keep_place("holdfast_gateway_node_unanswered_bytes");
  t.counter("gateway_node_input_bytes", "holdfast_gateway_node_input_bytes_total",
            stats.backend_input_bytes, "Bytes received from nodes.");
  t.counter("gateway_node_output_bytes", "holdfast_gateway_node_output_bytes_total",
            stats.backend_output_bytes, "Bytes sent to nodes.");
  for (int i = 0; const NodeLinks& node : t.each(own.nodes)) {
    t.begin_row("gateway_node", std::to_string(i++), {{"address", node.address}});
    t.line("address", node.address);
    t.gauge("connections", "holdfast_gateway_node_connections", node.connections,
            "Connections to the node.");
    t.gauge("unanswered", "holdfast_gateway_node_unanswered", node.unanswered,
            "Commands that the node has not answered yet.");
    t.gauge("unanswered_bytes", "holdfast_gateway_node_unanswered_bytes", node.unanswered_bytes,
            "Bytes of commands that the node has not answered yet.");
    t.end_row();
  }
}

void own_memory_figure(uint64_t bytes, MetricSheet& t) {
  t.gauge("gateway_used_memory", "", bytes,
          "Memory of the gateway itself. In its INFO, used_memory is the sum of the nodes.");
}

void port_figures(const Options& options, MetricSheet& t) {
  t.gauge("sentinel_port", "", options.sentinel_port, "The gateway's sentinel.port; 0: none.");
  t.gauge("read_port", "", options.gateway_read_port, "The gateway's read port; 0: none.");
}

void replica_section(const Address& master, MetricSheet& t) {
  t.line("role", "slave");
  t.line("master_host", master.host);
  t.line("master_port", master.port);
  t.line("master_link_status", "up");
  t.line("master_sync_in_progress", 0);
  t.line("slave_repl_offset", 0);
  t.line("slave_priority", 0);
  t.line("slave_read_only", 1);
}

void sentinel_section(const GatewaySession& asker, MetricSheet& t) {
  const SentinelView& view = asker.gateway.sentinel().view();
  t.line("sentinel_masters", 1);
  t.line("sentinel_tilt", 0);
  t.line("master0",
         fmt::format("name={},status={},address={},slaves={},sentinels={}",
                     asker.nodes.options().sentinel_name, view.master.is_down ? "odown" : "ok",
                     shown_address(asker, view.master.address).to_redis(), view.replicas.size(),
                     view.sentinels.size() + 1));
}

}  // namespace

MetricSheet metrics_reference() {
  MetricSheet sheet(MetricSheet::Form::kReference);
  add_server_metrics(nullptr, sheet, [&sheet] {
    sheet.section("Gateway");
    own_memory_figure(0, sheet);
    port_figures({}, sheet);
    gateway_section({}, {}, sheet);
  });
  return sheet;
}

void Gateway::add_own_section(MetricSheet& t, size_t answering) {
  if (!t.section("Gateway")) return;
  GatewayFigures own{nodes_.topology.map().revision, nodes_.map_is_told(),
                     nodes_.topology.complete(), answering, retrying_.size()};
  for (const GatewayNode* node : nodes_.topology.primaries()) {
    NodeLinks& links =
        own.nodes.emplace_back(NodeLinks{nodes_.context.current_address(node->address)});
    links.connections = nodes_.context.link_to(node->address).is_open() ? 1 : 0;
    for (const Backend* backend : nodes_.context.backends) {
      if (backend->address() != node->address || !backend->connected()) continue;
      links.connections += backend->is_stream() ? 0 : 1;
      links.unanswered += backend->unanswered();
      links.unanswered_bytes += backend->unanswered_bytes();
    }
  }
  gateway_section(own, nodes_.context.stats, t);
}

// A gateway inside a node has the node's certificate, users and memory, on which the node reports.
std::vector<Problem> Gateway::own_problems() {
  std::vector<Problem> found;
  if (const std::string_view refusal = context().deployment.refusal(); !refusal.empty()) {
    found.push_back({"deployment", std::string(refusal)});
  }
  const std::string tls =
      hooks_.change_tls && hooks_.certificate ? hooks_.certificate().problem : "";
  if (!tls.empty()) found.push_back({"tls-files", tls});
  if (options_.mode != Mode::kGateway) return found;
  const auto hidden = password_hidden_by_shared(options_, front_.access().shared());
  if (hidden) found.push_back(*hidden);
  if (!hooks_.memory_used) return found;
  const auto large = largest_clients({&clients()}, options_.memory_limit_or_default(),
                                     hooks_.memory_used(), false);
  if (large) found.push_back(*large);
  return found;
}

// In INFO a gateway poses as a server that has the data of all nodes. /metrics leaves that out,
// because the nodes are scraped themselves.
void Gateway::add_sections(MetricSheet& t, std::span<const std::string_view> answers,
                           const GatewaySession* asker) {
  const GatewayPort port = asker == nullptr ? GatewayPort::kData : asker->port;
  const bool is_sentinel = port == GatewayPort::kSentinel;
  const bool poses = t.is_info();
  const bool is_cluster =
      !nodes_.topology.unsharded && !options_.gateway_standalone && port == GatewayPort::kData;
  const uint64_t own_memory = hooks_.memory_used ? hooks_.memory_used() : 0;
  Totals totals = totals_of(*this, answers);
  if (t.section("Server")) {
    const uint16_t number = port == GatewayPort::kData ? uint16_t{0} : asker->conn().local().port;
    server_section({&clients(), hooks_.process, run_id_, start_wall_ms_, is_cluster, "gateway",
                    is_sentinel, number},
                   t);
    port_figures(options_, t);
  }
  if (is_sentinel) {
    if (t.section("Sentinel")) sentinel_section(*asker, t);
    return;
  }
  if (poses && t.section("Health")) {
    const std::string why = why_not_ready();
    t.line("readiness", readiness(why));
    if (!why.empty()) totals.problems.push_back({"not-ready", "commands of clients wait: " + why});
    totals.problems.append_range(own_problems());
    problem_figures(totals.problems, t);
    notice_figures(front_.access().shared(), clock().wall_ms(), t);
    for (size_t i = 0; const std::string& note : totals.notes)
      t.line("note" + std::to_string(i++), note);
  }
  if (t.section("Clients")) {
    InfoClients counts{.limit = options_.resp_max_clients};
    for (const GatewaySession& session : sessions()) {
      counts.add(session);
      counts.blocked += session.is_blocked() ? 1 : 0;
      counts.tracking += session.tracking != nullptr ? 1 : 0;
    }
    clients_section(counts, t);
  }
  if (!poses) used_memory_figure(own_memory, t);
  if (poses && t.section("Memory")) {
    memory_section(totals, t);
    own_memory_figure(own_memory, t);
  }
  if (poses && t.section("Persistence")) {
    t.line("identity", hex16(context().deployment.identity()));
    for (const char* name : {"loading", "rdb_changes_since_last_save", "rdb_bgsave_in_progress",
                             "aof_rewrite_in_progress"}) {
      add_field(name, "0", false, &totals.persistence);
    }
    for (const auto& [name, value] : totals.persistence) t.line(name, value);
  }
  if (t.section("Stats")) {
    // Only primaries are asked for their figures, so a replica's reads count at its gateway.
    const bool is_replica =
        own_node != nullptr &&
        std::ranges::count(topology().primaries(), options_.cluster_node, &GatewayNode::id) == 0 &&
        !context().is_in_single_server();
    front_.stats().keyspace_hits = is_replica ? own_node->stats().keyspace_hits : 0;
    front_.stats().keyspace_misses = is_replica ? own_node->stats().keyspace_misses : 0;
    stats_section(front_.stats(),
                  {.clients = clients().stats, .errors = front_.stats().calls.error_replies()}, t);
  }
  if (poses && t.section("Replication")) {
    if (port == GatewayPort::kRead) {
      replica_section(shown_address(*asker, sentinel_.named().address), t);
    } else {
      t.line("role", "master");
    }
    t.line("connected_slaves", 0);
  }
  usage_sections(hooks_.process_usage, front_.stats().calls, t);
  add_own_section(t, totals.nodes);
  if (t.section("Cluster")) t.line("cluster_enabled", is_cluster);
  if (!t.section("Keyspace")) return;
  for (const auto& [db, sum] : totals.keyspace) {
    database_row(db, sum[0], sum[1], sum[1] == 0 ? 0 : sum[2] / sum[1], t);
  }
}

std::string Gateway::info_text(const GatewaySession& asker,
                               const std::vector<std::string>& sections,
                               std::span<const std::string_view> answers,
                               std::span<const std::string> of_gateways) {
  MetricSheet sheet(MetricSheet::Form::kInfo, {sections.begin(), sections.end()});
  add_sections(sheet, answers, &asker);
  std::string text = sheet.text();
  for (const std::string_view answer : answers) add_figures(answer, kOfNodes, &text);
  for (const std::string& other : of_gateways) add_figures(other, kOfGateways, &text);
  if (edit_info) edit_info(&text);
  return text;
}

std::string Gateway::own_info(std::vector<std::string_view> sections) {
  MetricSheet sheet(MetricSheet::Form::kInfo, std::move(sections));
  add_sections(sheet, {});
  return sheet.text();
}

void Gateway::add_metrics(MetricSheet& t) {
  const bool ready = why_not_ready().empty();
  add_sections(t, {});
  instance_metrics(start_wall_ms_, t);
  state_metrics(ready, own_problems(),
                hooks_.certificate ? hooks_.certificate() : CertificateLife(), clock().wall_ms(),
                t);
}

}  // namespace holdfast
