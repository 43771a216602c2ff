// See info_sections.h.
#include "resp/info_sections.h"

#include <algorithm>
#include <cstdio>

#include "base/version.h"
#include "front/client_conn.h"
#include "resp/memory_report.h"

namespace holdfast {

void InfoText::section(std::string_view title) {
  if (!text_.empty()) text_ += "\r\n";
  text_.append("# ").append(title).append("\r\n");
}

void InfoText::bytes(std::string_view name, uint64_t value) {
  number(name, value);
  line(std::string(name) + "_human", human_bytes(value));
}

std::string InfoText::fixed(double value, int digits) {
  char text[64];
  std::snprintf(text, sizeof text, "%.*f", digits, value);
  return text;
}

void server_section(const InfoServer& s, InfoText& t) {
  const int64_t now_us = s.clients.clock().wall_us();
  const int64_t up = (now_us / 1000 - s.start_wall_ms) / 1000;
  t.section("Server");
  t.line("redis_version", kRedisVersion);
  const bool known = revision() != "unknown";
  t.line("redis_git_sha1", known ? revision().substr(0, 8) : "00000000");
  t.line("redis_git_dirty", revision().ends_with("-dirty") ? "1" : "0");
  t.line("redis_build_id", "0");
  t.line("redis_mode", s.cluster ? "cluster" : "standalone");
  t.line("server_name", "holdfast");
  t.line("holdfast_version", kHoldfastVersion);
  t.line("holdfast_revision", revision());
  t.line("holdfast_role", s.role);
  t.line("os", s.process.operating_system);
  t.number("arch_bits", sizeof(void*) * 8);
  t.line("monotonic_clock", "POSIX clock_gettime");
  t.line("multiplexing_api", "epoll");
  t.line("gcc_version", __VERSION__);
  t.number("process_id", s.process.id);
  t.line("process_supervised", "no");
  t.line("run_id", s.run_id);
  const auto addresses = s.clients.addresses();
  t.number("tcp_port", addresses.empty() ? 0 : addresses[0].port);
  t.number("server_time_usec", now_us);
  t.number("uptime_in_seconds", up);
  t.number("uptime_in_days", up / 86400);
  t.line("hz", "10");
  t.line("configured_hz", "10");
  t.number("lru_clock", now_us / 1000000 & 0xffffff);
  t.line("executable", s.process.executable);
  t.line("config_file", s.clients.options().config_file);
  t.line("io_threads_active", "0");
  for (size_t i = 0; i < addresses.size(); ++i) {
    const Address& at = addresses[i];
    t.line("listener" + std::to_string(i),
           at.is_unix() ? "name=unix,bind=" + at.path
                        : "name=tcp,bind=" + at.host + ",port=" + std::to_string(at.port));
  }
}

void InfoClients::add_buffers(const ClientConn& client) {
  largest_input = std::max(largest_input, client.query_buffer_bytes());
  largest_output = std::max<size_t>(largest_output, client.output.unsent_bytes());
}

void clients_section(const Clients& clients, const InfoClients& counts, InfoText& t) {
  t.section("Clients");
  t.number("connected_clients", clients.all().size());
  t.line("cluster_connections", "0");
  t.number("maxclients", clients.options().resp_max_clients);
  t.number("client_recent_max_input_buffer", counts.largest_input);
  t.number("client_recent_max_output_buffer", counts.largest_output);
  t.number("blocked_clients", counts.blocked);
  t.number("tracking_clients", counts.tracking);
  t.number("pubsub_clients", counts.listening);
  t.number("clients_in_timeout_table", counts.with_timeout);
  t.number("total_blocking_keys", counts.blocking_keys);
  t.number("total_blocking_keys_on_nokey", counts.blocking_keys_or_gone);
}

void stats_section(const Clients& clients, const CallStats& calls, const InfoStats& stats,
                   InfoText& t) {
  t.section("Stats");
  t.number("total_connections_received", clients.stats.connections_received);
  t.number("total_commands_processed", stats.commands);
  t.number("instantaneous_ops_per_sec", static_cast<int64_t>(clients.stats.ops_per_second));
  t.number("total_net_input_bytes", clients.stats.input_bytes);
  t.number("total_net_output_bytes", clients.stats.output_bytes);
  t.real("instantaneous_input_kbps", clients.stats.input_kbps);
  t.real("instantaneous_output_kbps", clients.stats.output_kbps);
  t.number("rejected_connections", clients.stats.connections_rejected);
  t.zeros({"sync_full", "sync_partial_ok", "sync_partial_err"});
  t.number("expired_keys", stats.expired_keys);
  t.number("evicted_keys", stats.evicted_keys);
  t.zeros({"evicted_clients", "total_eviction_exceeded_time", "current_eviction_exceeded_time"});
  t.number("keyspace_hits", stats.keyspace_hits);
  t.number("keyspace_misses", stats.keyspace_misses);
  t.number("pubsub_channels", stats.channels);
  t.number("pubsub_patterns", stats.patterns);
  t.number("pubsubshard_channels", stats.shard_channels);
  t.zeros({"latest_fork_usec", "total_forks"});
  t.number("migrate_cached_sockets", stats.kept_targets);
  t.zeros({"slave_expires_tracked_keys", "active_defrag_hits", "active_defrag_misses",
           "active_defrag_key_hits", "active_defrag_key_misses"});
  t.number("tracking_total_keys", stats.tracked_keys);
  t.number("tracking_total_items", stats.tracked_items);
  t.number("tracking_total_prefixes", stats.tracked_prefixes);
  t.number("unexpected_error_replies", stats.unexpected_errors);
  t.number("total_error_replies", calls.error_replies());
  t.number("acl_access_denied_auth", stats.denied_auth);
  t.number("acl_access_denied_cmd", stats.denied_command);
  t.number("acl_access_denied_key", stats.denied_key);
  t.number("acl_access_denied_channel", stats.denied_channel);
  t.number("client_query_buffer_limit_disconnections", clients.stats.query_buffer_closed);
  t.number("client_output_buffer_limit_disconnections", clients.stats.output_buffer_closed);
}

void cpu_section(const ProcessUsage& usage, InfoText& t) {
  t.section("CPU");
  t.real("used_cpu_sys", usage.system_seconds, 6);
  t.real("used_cpu_user", usage.user_seconds, 6);
  t.line("used_cpu_sys_children", "0.000000");
  t.line("used_cpu_user_children", "0.000000");
}

void modules_section(InfoText& t) { t.section("Modules"); }

namespace {

template <typename Visit>
void visit_called(const CommandTable& table, const CallStats& calls, Visit visit) {
  const auto one = [&](const Command& command) {
    const CallStats::OfCommand& stats = calls.of(command);
    if (stats.calls + stats.rejected > 0) visit(command, stats);
  };
  for (const auto& command : table.commands()) {
    one(*command);
    for (const auto& sub : command->subcommands) one(*sub);
  }
}

}  // namespace

void commandstats_section(const CommandTable& table, const CallStats& calls, InfoText& t) {
  t.section("Commandstats");
  visit_called(table, calls, [&t](const Command& command, const CallStats::OfCommand& stats) {
    const double usec = double(stats.nanoseconds) / 1000;
    t.line("cmdstat_" + command.full_name,
           "calls=" + std::to_string(stats.calls) +
               ",usec=" + std::to_string(stats.nanoseconds / 1000) + ",usec_per_call=" +
               InfoText::fixed(stats.calls == 0 ? 0 : usec / double(stats.calls), 2) +
               ",rejected_calls=" + std::to_string(stats.rejected) +
               ",failed_calls=" + std::to_string(stats.failed));
  });
}

void errorstats_section(const CallStats& calls, InfoText& t) {
  t.section("Errorstats");
  for (const auto& [code, count] : calls.errors()) {
    t.line("errorstat_" + code, "count=" + std::to_string(count));
  }
}

void latencystats_section(const CommandTable& table, const CallStats& calls, InfoText& t) {
  t.section("Latencystats");
  visit_called(table, calls, [&t](const Command& command, const CallStats::OfCommand& stats) {
    const Histogram* histogram = stats.latency_ns.get();
    if (histogram == nullptr) return;
    const auto usec = [histogram](double fraction) {
      return InfoText::fixed(double(histogram->percentile(fraction)) / 1000, 3);
    };
    t.line("latency_percentiles_usec_" + command.full_name,
           "p50=" + usec(0.5) + ",p99=" + usec(0.99) + ",p99.9=" + usec(0.999));
  });
}

bool info_wanted(std::string_view section, bool in_default, bool in_all,
                 const std::vector<std::string_view>& asked) {
  if (asked.empty()) return in_default;
  return std::ranges::any_of(asked, [&](std::string_view name) {
    if (equals_ignoring_case(name, "everything")) return true;
    if (equals_ignoring_case(name, "all")) return in_all;
    if (equals_ignoring_case(name, "default")) return in_default;
    return equals_ignoring_case(name, section);
  });
}

}  // namespace holdfast
