// INFO of a gateway: its own figures, and the totals of the nodes behind it.
#include <algorithm>
#include <array>
#include <charconv>
#include <map>

#include "gateway/gateway.h"
#include "gateway/reply_framer.h"
#include "resp/info_sections.h"

namespace holdfast {
namespace {

// What the nodes say, added up.
struct Totals {
  size_t nodes = 0;
  uint64_t memory = 0, max_memory = 0;
  std::string policy = "noeviction";                        // unless any node evicts
  std::map<std::string, std::array<uint64_t, 3>> keyspace;  // keys, expires, avg_ttl weighted
  std::vector<std::string> problems;
};

uint64_t number(std::string_view text) {
  uint64_t value = 0;
  std::from_chars(text.data(), text.data() + text.size(), value);
  return value;
}

// "db0:keys=1,expires=0,avg_ttl=0"
void add_keyspace(std::string_view name, std::string_view value, Totals* totals) {
  std::array<uint64_t, 3> figures{};
  constexpr std::string_view kNames[] = {"keys=", "expires=", "avg_ttl="};
  for (size_t i = 0; i < figures.size(); ++i) {
    const size_t at = value.find(kNames[i]);
    if (at != std::string_view::npos) figures[i] = number(value.substr(at + kNames[i].size()));
  }
  auto& sum = totals->keyspace[std::string(name)];
  sum[0] += figures[0];
  sum[1] += figures[1];
  sum[2] += figures[2] * figures[1];
}

void add_node(const std::string& node, std::string_view text, Totals* totals) {
  ++totals->nodes;
  while (!text.empty()) {
    const size_t end = std::min(text.find('\n'), text.size());
    std::string_view line = text.substr(0, end);
    text.remove_prefix(std::min(end + 1, text.size()));
    if (!line.empty() && line.back() == '\r') line.remove_suffix(1);
    const size_t colon = line.find(':');
    if (colon == std::string_view::npos) continue;
    const std::string_view name = line.substr(0, colon), value = line.substr(colon + 1);
    if (name == "used_memory") totals->memory += number(value);
    if (name == "maxmemory") totals->max_memory += number(value);
    if (name == "maxmemory_policy" && value != "noeviction") totals->policy = value;
    if (name.starts_with("db")) add_keyspace(name, value, totals);
    if (name.starts_with("problem") && name != "problems") {
      totals->problems.push_back(node + ": " + std::string(value));
    }
  }
}

// `nodes`: who gave each answer.
Totals totals_of(const std::vector<std::string>& nodes, std::span<const std::string_view> answers) {
  Totals totals;
  for (size_t i = 0; i < answers.size(); ++i) {
    const std::string node = i < nodes.size() ? nodes[i] : "a node";
    ReplyElement element;
    if (ReplyCursor(answers[i]).next(&element) && element.is_string()) {
      add_node(node, element.text, &totals);
    } else {
      totals.problems.push_back(node + " does not say how it is");
    }
  }
  return totals;
}

}  // namespace

std::string Gateway::info_text(const std::vector<std::string>& sections,
                               std::span<const std::string_view> answers) {
  std::vector<std::string> nodes;
  for (const SlotId slot : slots_of_all()) {  // which were asked
    const GatewayNode* node = topology_.owner(slot);
    nodes.push_back(node == nullptr ? "a node" : "node " + node->address);
  }
  Totals totals = totals_of(nodes, answers);
  const GatewayStats& stats = context_.stats;
  InfoText text;
  const std::vector<std::string_view> asked(sections.begin(), sections.end());
  const auto wants = [&asked](std::string_view name, bool in_default = true) {
    return info_wanted(name, in_default, true, asked);
  };
  if (wants("server")) {
    server_section({.clients = clients(),
                    .process = hooks_.process,
                    .run_id = run_id_,
                    .start_wall_ms = start_wall_ms_,
                    .cluster = !topology_.unsharded,
                    .role = "gateway"},
                   text);
  }
  if (wants("health")) {
    if (const std::string why = why_not_ready(); !why.empty()) {
      totals.problems.push_back("commands of clients wait: " + why);
    }
    text.section("Health");
    text.number("problems", totals.problems.size());
    for (size_t i = 0; i < totals.problems.size(); ++i) {
      text.line("problem" + std::to_string(i), totals.problems[i]);
    }
  }
  if (wants("clients")) {
    InfoClients counts;
    for (const GatewaySession& session : sessions()) {
      counts.add_buffers(session);
      counts.blocked += session.wants_idle_ && !session.idle() ? 1 : 0;
      counts.listening += session.subscribed() ? 1 : 0;
      counts.tracking += session.tracking != nullptr ? 1 : 0;
    }
    clients_section(clients(), counts, text);
  }
  if (wants("memory")) {
    text.section("Memory");
    text.number("used_memory", totals.memory);
    text.number("maxmemory", totals.max_memory);
    text.line("maxmemory_policy", totals.policy);
    text.number("gateway_used_memory", hooks_.memory_used ? hooks_.memory_used() : 0);
  }
  if (wants("persistence")) {
    text.section("Persistence");
    text.number("loading", 0);
    text.number("rdb_changes_since_last_save", 0);
    text.number("rdb_bgsave_in_progress", 0);
    text.number("aof_rewrite_in_progress", 0);
  }
  if (wants("stats")) {
    stats_section(clients(), calls(), {.commands = front_.stats().commands_processed}, text);
  }
  if (wants("replication")) {
    text.section("Replication");
    text.line("role", "master");
    text.number("connected_slaves", 0);
  }
  if (wants("cpu")) {
    cpu_section(hooks_.process_usage ? hooks_.process_usage() : ProcessUsage{}, text);
  }
  if (info_wanted("modules", true, false, asked)) modules_section(text);
  if (wants("commandstats", false)) commandstats_section(commands_, calls(), text);
  if (wants("errorstats")) errorstats_section(calls(), text);
  if (wants("latencystats", false)) latencystats_section(commands_, calls(), text);
  if (wants("gateway")) {
    text.section("Gateway");
    text.number("gateway_map_revision", topology_.map().revision);
    text.line("gateway_map_from", map_is_told_ ? "coordinator" : "seeds");
    text.number("gateway_all_slots", topology_.complete() ? 1 : 0);
    text.number("gateway_nodes", topology_.primaries().size());
    text.number("gateway_nodes_answering", totals.nodes);
    text.number("gateway_forwarded", stats.forwarded);
    text.number("gateway_split", stats.splits);
    text.number("gateway_retries", stats.retries);
    text.number("gateway_moved", stats.moved);
    text.number("gateway_asked", stats.asked);
    text.number("gateway_given_up", stats.given_up);
    text.number("gateway_unknown_outcomes", stats.unknown);
    text.number("gateway_suspects", stats.suspects);
    text.number("gateway_connections_lost", stats.backend_breaks);
    text.number("gateway_throttled", stats.throttled);
    text.number("gateway_retrying_clients", retrying_.size());
    text.number("gateway_answer_us_p50", stats.answer_us.percentile(0.5));
    text.number("gateway_answer_us_p99", stats.answer_us.percentile(0.99));
    text.number("gateway_answer_us_max", stats.answer_us.max());
    text.number("gateway_node_input_bytes", stats.backend_input_bytes);
    text.number("gateway_node_output_bytes", stats.backend_output_bytes);
    size_t i = 0;
    for (const GatewayNode* node : topology_.primaries()) {
      size_t connections = 0, waiting = 0;
      uint64_t bytes = 0;
      for (const Backend* backend : context_.backends) {
        if (backend->address() != node->address || !backend->connected()) continue;
        ++connections;
        waiting += backend->unanswered();
        bytes += backend->unanswered_bytes();
      }
      text.line("gateway_node" + std::to_string(i++),
                "address=" + node->address + ",connections=" + std::to_string(connections) +
                    ",unanswered=" + std::to_string(waiting) +
                    ",unanswered_bytes=" + std::to_string(bytes));
    }
  }
  if (wants("cluster")) {
    text.section("Cluster");
    text.number("cluster_enabled", topology_.unsharded ? 0 : 1);
  }
  if (wants("keyspace")) {
    text.section("Keyspace");
    for (const auto& [name, sum] : totals.keyspace) {
      text.line(name, "keys=" + std::to_string(sum[0]) + ",expires=" + std::to_string(sum[1]) +
                          ",avg_ttl=" + std::to_string(sum[1] == 0 ? 0 : sum[2] / sum[1]));
    }
  }
  return text.take();
}

// Nothing of the nodes: they have figures of their own.
void Gateway::add_metrics(MetricsText* text) {
  text->add_info(info_text({"server", "clients", "stats", "cpu", "commandstats", "errorstats",
                            "latencystats", "gateway"},
                           {}));
  text->add("redis_up", 1);
  text->add("redis_start_time_seconds", double(start_wall_ms_) / 1e3);
  text->add("redis_memory_used_bytes", double(hooks_.memory_used ? hooks_.memory_used() : 0));
}

namespace here {

// Nodes are asked only for what comes from them, and a node that is down is left out.
void info(GatewaySession& session, CommandArgs args) {
  const std::vector<std::string> sections(args.begin() + 1, args.end());
  const std::vector<std::string_view> asked(args.begin() + 1, args.end());
  const bool of_nodes = std::ranges::any_of(
      std::array<std::string_view, 4>{"health", "memory", "keyspace", "gateway"},
      [&](std::string_view name) { return info_wanted(name, true, true, asked); });
  if (!of_nodes) {
    const std::string text = session.gateway().info_text(sections, {});
    return session.answer([&](ReplyWriter& reply) { reply.verbatim("txt", text); });
  }
  static constexpr CommandPlan kPlan{
      .route = CommandRoute::kAll, .merge = Merge::kInfo, .writes = false};
  session.forward_to_all("*1\r\n$4\r\nINFO\r\n", kPlan, true).words = sections;
}

}  // namespace here
}  // namespace holdfast
