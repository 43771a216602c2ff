// See info_sections.h.
#include "server/metrics/info_sections.h"

#include <fmt/format.h>

#include <algorithm>
#include <fstream>

#include "base/version.h"
#include "options/redis_settings.h"
#include "resp/client_conn.h"
#include "resp/modules.h"
#include "server/all_commands.h"

namespace holdfast {
namespace {

void command_row(std::string_view name, const CallStats::OfCommand& stats, MetricSheet& t) {
  if (!t.shows(stats.calls + stats.rejected > 0)) return;
  const double each_us =
      stats.calls == 0 ? 0 : double(stats.nanoseconds) / 1000 / double(stats.calls);
  t.begin_row("cmdstat_", name, {{"cmd", name}});
  t.counter("calls", "redis_commands_total", stats.calls, "Calls of the command.");
  t.counter("usec", "redis_commands_duration_seconds_total",
            MetricValue::scaled(stats.nanoseconds / 1000, 1e-6), "Time spent in the command.");
  t.line("usec_per_call", MetricValue::fixed(each_us, 2));
  t.counter("rejected_calls", "redis_commands_rejected_calls_total", stats.rejected,
            "Calls that were refused before they ran.");
  t.counter("failed_calls", "redis_commands_failed_calls_total", stats.failed,
            "Calls that ran and returned an error.");
  t.end_row();
}

void latency_row(std::string_view name, const CallStats::OfCommand& stats, MetricSheet& t) {
  constexpr std::pair<std::string_view, double> kParts[] = {
      {"p50", 0.5}, {"p99", 0.99}, {"p99.9", 0.999}};
  if (!t.shows(stats.latency != nullptr)) return;
  t.begin_row("latency_percentiles_usec_", name, {{"cmd", name}});
  for (const auto& [part, fraction] : kParts) {
    const uint64_t ns = stats.latency == nullptr ? 0 : stats.latency->percentile(fraction);
    t.add(MetricKind::kSummary, part, "redis_latency_percentiles_usec",
          MetricValue::fixed(double(ns) / 1000, 3),
          "Percentiles of the command's run time, in microseconds.",
          {{"quantile", part.substr(1)}});
  }
  t.end_row();
}

void command_rows(const CallStats& calls, decltype(command_row) row, MetricSheet& t) {
  for (const auto& command : all_commands().commands()) {
    row(command->full_name, calls.of(*command), t);
    for (const auto& sub : command->subcommands) row(sub->full_name, calls.of(*sub), t);
  }
}

// All containers of a machine read the same one.
const std::string& boot_id() {
  static const std::string id = [] {
    std::string word;
    std::ifstream("/proc/sys/kernel/random/boot_id") >> word;
    return word;
  }();
  return id;
}

}  // namespace

void server_section(const InfoProcess& process, MetricSheet& t) {
  const Clients* clients = process.clients;
  const int64_t now_us = clients == nullptr ? 0 : clients->clock().wall_us();
  const int64_t up = (now_us / 1000 - process.start_wall_ms) / 1000;
  const auto addresses = clients == nullptr ? std::vector<Address>() : clients->addresses();
  constexpr std::string_view kNoRate = "Always 10; background work has no fixed rate here.";
  t.line("redis_version", kRedisVersion);
  t.line("redis_git_sha1", revision() != "unknown" ? revision().substr(0, 8) : "00000000");
  t.gauge("redis_git_dirty", "", revision().ends_with("-dirty"),
          "1 if the program was built with uncommitted changes.");
  t.zero("redis_build_id");
  t.line("redis_mode", process.is_sentinel ? "sentinel"
                       : process.cluster   ? "cluster"
                                           : "standalone");
  t.line("server_name", "holdfast");
  t.line("holdfast_version", kHoldfastVersion);
  t.line("holdfast_revision", revision());
  t.line("holdfast_role", process.role);
  t.line("os", process.facts.operating_system);
  t.line("boot_id", boot_id());
  t.gauge("arch_bits", "", sizeof(void*) * 8, "Width of a pointer in bits.");
  t.line("monotonic_clock", "POSIX clock_gettime");
  t.line("multiplexing_api", "epoll");
  t.line("gcc_version", __VERSION__);
  t.gauge("process_id", "redis_process_id", process.facts.id, "ID of the process.");
  t.line("process_supervised", "no");
  t.line("run_id", process.run_id);
  const uint16_t port = process.port != 0 || addresses.empty() ? process.port : addresses[0].port;
  t.gauge("tcp_port", "", port, "First port for clients.");
  t.gauge("server_time_usec", "", now_us, "Unix time in microseconds.");
  t.gauge("uptime_in_seconds", "redis_uptime_in_seconds", up, "Seconds since the process started.");
  t.gauge("uptime_in_days", "", up / 86400, "Days since the process started.");
  t.gauge("hz", "", 10, kNoRate);
  t.gauge("configured_hz", "", 10, kNoRate);
  t.gauge("lru_clock", "", now_us / 1000000 & 0xffffff, "Low 24 bits of the Unix time in seconds.");
  t.line("executable", process.facts.executable);
  if (clients != nullptr) {
    t.line("config_file", clients->options().config_file);
    t.line("availability_zone", clients->options().cluster_zone);
    t.line("ignored_settings",
           fmt::to_string(fmt::join(ignored_settings(clients->options()), ",")));
  }
  const size_t threads = clients == nullptr ? 0 : clients->network_threads();
  t.gauge("io_threads_active", "redis_io_threads_active", threads > 0 ? 1 : 0,
          "1 if network threads are in use.");
  t.gauge("network_threads", "holdfast_network_threads", threads,
          "Network threads in use; see threads.network.");
  for (size_t i = 0; i < addresses.size(); ++i) {
    const Address& at = addresses[i];
    t.line("listener" + std::to_string(i),
           at.is_unix() ? "name=unix,bind=" + at.path
                        : "name=tcp,bind=" + at.host + ",port=" + std::to_string(at.port));
  }
}

void problem_figures(const std::vector<Problem>& problems, MetricSheet& t) {
  t.gauge("problems", "holdfast_problems", problems.size(),
          "Problems that need an operator; INFO health and holdfast status describe them.");
  for (size_t i = 0; i < problems.size(); ++i) {
    const std::string field = "problem" + std::to_string(i);
    t.line(field, problems[i].text);
    if (!problems[i].name.empty()) t.line("name_of_" + field, problems[i].name);
  }
}

std::vector<Problem> info_problems(std::string_view info) {
  std::vector<Problem> problems;
  for (const auto& [field, value] : info_fields(info)) {
    if (field.starts_with("problem") && field != "problems")
      problems.push_back({"", std::string(value)});
    if (field.starts_with("name_of_problem") && !problems.empty()) problems.back().name = value;
  }
  return problems;
}

void InfoClients::add(const FrontClient& client) {
  connected += client.is_gateway() ? 0 : 1;
  listening += !client.is_gateway() && client.subscribed() ? 1 : 0;
  largest_input =
      std::max(largest_input, client.query_buffer_bytes() + client.conn().queued().input);
  largest_output = std::max<size_t>(largest_output, client.unsent_bytes());
}

void clients_section(const InfoClients& counts, MetricSheet& t) {
  t.gauge("connected_clients", "redis_connected_clients", counts.connected, "Connected clients.");
  t.zero("cluster_connections");
  t.gauge("maxclients", "redis_max_clients", counts.limit, "The setting resp.max_clients.");
  t.gauge("client_recent_max_input_buffer", "redis_client_recent_max_input_buffer_bytes",
          counts.largest_input, "Bytes of the longest request that is still arriving.");
  t.gauge("client_recent_max_output_buffer", "redis_client_recent_max_output_buffer_bytes",
          counts.largest_output, "Most bytes that wait to be sent to one client.");
  t.gauge("blocked_clients", "redis_blocked_clients", counts.blocked,
          "Clients that wait for keys (as in BLPOP) or for copies (WAIT).");
  t.gauge("tracking_clients", "redis_tracking_clients", counts.tracking,
          "Clients with CLIENT TRACKING on.");
  t.gauge("pubsub_clients", "redis_pubsub_clients", counts.listening, "Subscribed clients.");
  t.gauge("clients_in_timeout_table", "redis_clients_in_timeout_table", counts.with_timeout,
          "Blocked clients that have a timeout.");
  t.gauge("total_blocking_keys", "redis_total_blocking_keys", counts.blocking_keys,
          "Keys that clients wait for.");
  t.gauge("total_blocking_keys_on_nokey", "redis_total_blocking_keys_on_nokey",
          counts.blocking_keys_or_gone, "Keys whose deletion would wake a blocked client.");
}

void used_memory_figure(uint64_t bytes, MetricSheet& t) {
  t.gauge("used_memory", "redis_memory_used_bytes", bytes, "Memory in use, with large values.");
}

void stats_section(const ServerStats& stats, const InfoStats& more, MetricSheet& t) {
  constexpr MetricKind kCounter = MetricKind::kCounter;
  const ClientStats& clients = more.clients;
  const auto denied = [&](Counter ServerStats::* count) {
    return stats.*count + (more.gateway == nullptr ? 0 : more.gateway->*count);
  };
  t.counter("total_connections_received", "redis_connections_received_total",
            clients.connections_received, "Connections that clients opened.");
  t.counter("total_commands_processed", "redis_commands_processed_total", stats.commands_processed,
            "Commands that ran.");
  t.gauge("instantaneous_ops_per_sec", "", static_cast<int64_t>(clients.ops_per_second),
          "Commands in the last second.");
  t.counter("total_net_input_bytes", "redis_net_input_bytes_total", clients.input_bytes,
            "Bytes received from clients.");
  t.counter("total_net_output_bytes", "redis_net_output_bytes_total", clients.output_bytes,
            "Bytes sent to clients.");
  t.gauge("instantaneous_input_kbps", "", MetricValue::fixed(clients.input_kbps, 2),
          "KiB received from clients in the last second.");
  t.gauge("instantaneous_output_kbps", "", MetricValue::fixed(clients.output_kbps, 2),
          "KiB sent to clients in the last second.");
  t.counter("rejected_connections", "redis_rejected_connections_total",
            clients.connections_rejected, "Connections refused because of resp.max_clients.");
  t.zero("sync_full", "redis_replica_resyncs_full", kCounter);
  t.zero("sync_partial_ok", "redis_replica_partial_resync_accepted", kCounter);
  t.zero("sync_partial_err", "redis_replica_partial_resync_denied", kCounter);
  t.counter("expired_keys", "redis_expired_keys_total", stats.expired_keys, "Keys that expired.");
  t.counter("evicted_keys", "redis_evicted_keys_total", stats.evicted_keys,
            "Keys deleted because memory was short.");
  t.counter("evicted_clients", "redis_evicted_clients_total", clients.evicted,
            "Clients disconnected because all clients together took too much memory.");
  t.zero("total_eviction_exceeded_time", "", kCounter);
  t.zero("current_eviction_exceeded_time");
  t.counter("keyspace_hits", "redis_keyspace_hits_total", stats.keyspace_hits,
            "Reads that found their key.");
  t.counter("keyspace_misses", "redis_keyspace_misses_total", stats.keyspace_misses,
            "Reads that did not find their key.");
  t.counter("replica_reads", "holdfast_replica_reads_total", stats.replica_reads,
            "Reads that this node has answered as a replica, in place of the primary.");
  t.gauge("pubsub_channels", "redis_pubsub_channels", more.channels, "Channels with subscribers.");
  t.gauge("pubsub_patterns", "redis_pubsub_patterns", more.patterns, "Patterns with subscribers.");
  t.gauge("pubsubshard_channels", "redis_pubsubshard_channels", more.shard_channels,
          "Shard channels with subscribers.");
  t.zero("latest_fork_usec", "redis_latest_fork_seconds");
  t.zero("total_forks", "", kCounter);
  t.gauge("migrate_cached_sockets", "redis_migrate_cached_sockets_total", more.kept_targets,
          "Connections kept open for the next MIGRATE.");
  t.zero("slave_expires_tracked_keys", "redis_slave_expires_tracked_keys");
  t.counter("active_defrag_hits", "redis_defrag_hits", stats.blocks_moved,
            "Blocks of memory that compaction has moved.");
  t.counter("active_defrag_misses", "redis_defrag_misses", stats.blocks_left,
            "Blocks of memory that compaction has looked at and left in place.");
  t.zero("active_defrag_key_hits", "redis_defrag_key_hits", kCounter);
  t.zero("active_defrag_key_misses", "redis_defrag_key_misses", kCounter);
  t.gauge("tracking_total_keys", "redis_tracking_total_keys", more.tracked_keys,
          "Keys tracked for client-side caches.");
  t.gauge("tracking_total_items", "redis_tracking_total_items", more.tracked_items,
          "Pairs of a tracked key and a client that caches it.");
  t.gauge("tracking_total_prefixes", "redis_tracking_total_prefixes", more.tracked_prefixes,
          "Prefixes tracked with CLIENT TRACKING BCAST.");
  t.counter("unexpected_error_replies", "redis_unexpected_error_replies", more.unexpected_errors,
            "Commands from a followed Redis (REPLICAOF) that failed here.");
  t.counter("total_error_replies", "redis_total_error_replies", more.errors,
            "Errors returned to clients.");
  t.counter("acl_access_denied_auth", "redis_acl_access_denied_auth_total",
            denied(&ServerStats::acl_denied_auth), "Logins with a wrong user name or password.");
  t.counter("acl_access_denied_cmd", "redis_acl_access_denied_cmd_total",
            denied(&ServerStats::acl_denied_command),
            "Calls refused because the user may not run the command.");
  t.counter("acl_access_denied_key", "redis_acl_access_denied_key_total",
            denied(&ServerStats::acl_denied_key),
            "Calls refused because the user may not access a key.");
  t.counter("acl_access_denied_channel", "redis_acl_access_denied_channel_total",
            denied(&ServerStats::acl_denied_channel),
            "Calls refused because the user may not access a channel.");
  t.counter("acl_access_denied_db", "holdfast_acl_access_denied_db_total",
            denied(&ServerStats::acl_denied_database),
            "Calls refused because the user may not access a database.");
  t.counter("client_query_buffer_limit_disconnections",
            "redis_client_query_buffer_limit_disconnections_total", clients.query_buffer_closed,
            "Clients disconnected for exceeding resp.query_buffer_bytes.");
  t.counter("client_output_buffer_limit_disconnections",
            "redis_client_output_buffer_limit_disconnections_total", clients.output_buffer_closed,
            "Clients disconnected for exceeding resp.output_limits.");
}

void usage_sections(const std::function<ProcessUsage()>& usage, const CallStats& calls,
                    MetricSheet& t) {
  using Shown = MetricSheet::Part;
  if (t.section("CPU")) {
    constexpr std::string_view kNoChildren = "Always 0; there are no child processes.";
    const ProcessUsage used = usage ? usage() : ProcessUsage{};
    t.counter("used_cpu_sys", "redis_cpu_sys_seconds_total",
              MetricValue::fixed(used.system_seconds, 6), "Processor seconds used in the kernel.");
    t.counter("used_cpu_user", "redis_cpu_user_seconds_total",
              MetricValue::fixed(used.user_seconds, 6), "Processor seconds used in user mode.");
    t.counter("used_cpu_sys_children", "redis_cpu_sys_children_seconds_total", "0.000000",
              kNoChildren);
    t.counter("used_cpu_user_children", "redis_cpu_user_children_seconds_total", "0.000000",
              kNoChildren);
  }
  if (t.section("Modules", Shown::kDefaultButNotAll)) {
    for (const auto& [name, version] : kBuiltInModules) {
      t.line("module", fmt::format("name={},ver={},api=1,filters=0,usedby=[],using=[],options=[]",
                                   name, version));
    }
  }
  if (t.section("Commandstats", Shown::kAll)) command_rows(calls, command_row, t);
  if (t.section("Errorstats")) {
    for (const auto& [code, count] : t.each(calls.errors())) {
      t.begin_row("errorstat_", code, {{"err", code}});
      t.counter("count", "redis_errors_total", count, "Errors returned, by their first word.");
      t.end_row();
    }
  }
  if (t.section("Latencystats", Shown::kAll)) command_rows(calls, latency_row, t);
}

void database_row(std::string_view number, uint64_t keys, uint64_t expires, int64_t average_ttl_ms,
                  MetricSheet& t) {
  t.begin_row("db", number, {{"db", "db" + std::string(number)}});
  t.gauge("keys", "redis_db_keys", keys, "Keys in the database.");
  t.gauge("expires", "redis_db_keys_expiring", expires, "Keys that have a time to live.");
  t.gauge("avg_ttl", "redis_db_avg_ttl_seconds", MetricValue::scaled(average_ttl_ms, 1e-3),
          "Average time to live of the keys that have one.");
  t.end_row();
}

void instance_metrics(int64_t start_wall_ms, MetricSheet& t) {
  t.section("Not in INFO");
  t.gauge("", "redis_up", 1, "Always 1.");
  MetricSheet::Labels labels;
  for (const std::string_view name :
       {"role", "redis_version", "redis_build_id", "redis_mode", "os", "maxmemory_policy",
        "tcp_port", "run_id", "process_id", "master_replid"}) {
    labels.emplace_back(name, t.value_of(name));
  }
  t.gauge("", "redis_instance_info", 1, "Always 1; the labels describe the server.", labels);
  if (t.shows(t.value_of("role") == "slave")) {
    t.gauge("", "redis_slave_info", 1, "Always 1; the labels name this server's primary.",
            {{"master_host", t.value_of("master_host")},
             {"master_port", t.value_of("master_port")},
             {"read_only", t.value_of("slave_read_only")}});
  }
  t.gauge("", "redis_start_time_seconds", double(start_wall_ms) / 1e3,
          "Unix time at which the process started.");
}

void state_metrics(bool ready, const std::vector<Problem>& problems,
                   const CertificateLife& certificate, int64_t now_ms, MetricSheet& t) {
  t.gauge("", "holdfast_info", 1, "Always 1; the labels give version, revision and role.",
          {{"version", kHoldfastVersion},
           {"revision", revision()},
           {"role", t.value_of("holdfast_role")}});
  t.gauge("", "holdfast_ready", ready, "1 if /ready answers that the process is ready.");
  for (const Problem& problem : t.each(problems)) {
    t.gauge("", "holdfast_problem", 1, "1 for each problem that INFO health lists.",
            {{"name", problem.name}});
  }
  if (!t.shows(certificate.ends_s != 0)) return;
  t.gauge("", "holdfast_certificate_left_seconds",
          double(certificate.ends_s) - double(now_ms) / 1e3,
          "Seconds until the certificate in tls.cert_file expires.");
}

}  // namespace holdfast
