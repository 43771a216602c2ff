// See info_text.h.
#include "server/metrics/info_text.h"

#include <algorithm>

#include "base/text/quoted.h"
#include "options/option_table.h"
#include "options/redis_settings.h"
#include "replica/repairs.h"
#include "replica/set_aside.h"
#include "script/functions.h"
#include "script/scripts.h"
#include "server/copies.h"
#include "server/cross_shard/cross_shard.h"
#include "server/metrics/health.h"
#include "server/metrics/info_sections.h"
#include "server/metrics/memory_report.h"
#include "server/metrics/notice_figures.h"
#include "server/server.h"
#include "server/sync/failover.h"
#include "server/sync/followers.h"
#include "server/sync/migration.h"
#include "server/sync/redis_source.h"

namespace holdfast {
namespace {

constexpr std::string_view kMinusOne = "Always -1; present for tools that expect Redis.";
constexpr std::string_view kAlwaysOne = "Always 1; present for tools that expect Redis.";
constexpr std::string_view kUncommitted = "Bytes logged and not yet committed.";

InfoProcess process_of(Server& server) {
  return {.clients = &server.front().clients(),
          .facts = server.hooks().process,
          .run_id = server.run_id(),
          .start_wall_ms = server.start_wall_ms(),
          .cluster = server.shards().in_cluster(),
          .role = server.options().mode == Mode::kStorage       ? "storage"
                  : server.options().mode == Mode::kCoordinator ? "coordinator"
                                                                : "standalone"};
}

void health_section(const FigureSource& s, MetricSheet& t) {
  if (const CertificateLife life = s.hooks.certificate(); t.shows(life.ends_s != 0)) {
    t.gauge("certificate_days_left", "", life.days_left(s.now_ms / 1000),
            "Days until the certificate in tls.cert_file expires; absent without one.");
  }
  if (s.server != nullptr && t.is_info()) {
    t.line("readiness", readiness(why_not_ready(*s.server)));
  }
  problem_figures(s.server == nullptr ? std::vector<Problem>() : find_problems(*s.server), t);
  const SharedState none;
  notice_figures(s.server == nullptr ? none : s.server->front().access().shared(), s.now_ms, t);
  if (!t.is_info()) return;
  std::vector<std::string> notes;
  if (s.hooks.set_aside != nullptr) notes = s.hooks.set_aside->describe();
  if (s.server != nullptr) {
    for (const std::string& text : s.server->source().notes()) notes.push_back(text);
    for (const std::string& text : s.server->followers().notes()) notes.push_back(text);
    for (const std::string& text : s.server->indexing().notes()) notes.push_back(text);
    const CrossShard* cross_shard = s.server->cross_shard();
    if (cross_shard != nullptr && !cross_shard->note().empty())
      notes.push_back(cross_shard->note());
  }
  for (size_t i = 0; const std::string& text : notes) {
    t.line("note" + std::to_string(i++), text);
  }
}

InfoClients count_clients(Server& server, const Front* gateway) {
  InfoClients counts{.limit = server.options().resp_max_clients,
                     .tracking = server.front().tracking().clients(),
                     .blocking_keys = server.blocked_keys().keys(),
                     .blocking_keys_or_gone = server.blocked_keys().keys_or_gone()};
  // One pass only: there may be many sessions, and most are not in the processor's cache.
  for (const Session& session : server.sessions()) {
    counts.add(session);
    counts.blocked += session.shown_as_blocked() ? 1 : 0;
    counts.with_timeout += session.waits_by_command() && session.has_block_timeout() ? 1 : 0;
  }
  if (gateway == nullptr) return counts;
  for (const FrontClient& client : gateway->clients().all_as<FrontClient>()) counts.add(client);
  return counts;
}

void script_figures(const FigureSource& s, MetricSheet& t) {
  const Scripts* scripts = s.server == nullptr ? nullptr : s.server->scripting().known_scripts();
  const Functions* functions = nullptr;
  if (Shard* shard = s.shards.first(); shard != nullptr) {
    Scripting& scripting = s.server->scripting();
    if (!shard->keyspace().catalog().libraries().empty())
      scripting.functions(shard->keyspace()).sync();
    functions = scripting.known_functions(shard->keyspace());
  }
  const uint64_t eval =
      scripts == nullptr ? 0 : scripts->lua_bytes() + s.server->scripting().over_shards_bytes;
  const uint64_t function = functions == nullptr ? 0 : functions->lua_bytes();
  const uint64_t eval_code = scripts == nullptr ? 0 : scripts->script_bytes();
  const uint64_t function_code = functions == nullptr ? 0 : functions->code_bytes();
  t.gauge("used_memory_vm_eval", "redis_memory_used_vm_eval_bytes", eval, "Lua's memory for EVAL.");
  t.bytes("used_memory_lua", "redis_memory_used_lua_bytes", eval, "Lua's memory for EVAL.");
  t.gauge("used_memory_scripts_eval", "redis_memory_used_scripts_eval_bytes", eval_code,
          "Bytes of source code in the script cache.");
  t.gauge("number_of_cached_scripts", "redis_number_of_cached_scripts",
          scripts == nullptr ? 0 : scripts->count(), "Scripts that EVALSHA can run.");
  t.gauge("number_of_functions", "redis_number_of_functions",
          functions == nullptr ? 0 : functions->count(), "Functions that FCALL can run.");
  t.gauge("number_of_libraries", "redis_number_of_libraries",
          functions == nullptr ? 0 : functions->libraries().size(), "Libraries of functions.");
  t.gauge("used_memory_vm_functions", "redis_memory_used_vm_functions_bytes", function,
          "Lua's memory for functions.");
  t.bytes("used_memory_vm_total", "redis_memory_used_vm_total", eval + function,
          "Lua's memory for EVAL and functions together.");
  t.gauge("used_memory_functions", "redis_memory_used_functions_bytes", function_code,
          "Bytes of source code in libraries of functions.");
  t.bytes("used_memory_scripts", "redis_memory_used_scripts_bytes", eval_code + function_code,
          "Bytes of source code in scripts and libraries together.");
}

void fragmentation_figures(const MemoryReport& memory, MetricSheet& t) {
  const auto over = [](uint64_t a, uint64_t b) { return MetricValue::fixed(ratio(a, b), 2); };
  const auto minus = [](uint64_t a, uint64_t b) { return static_cast<int64_t>(a - b); };
  const auto [allocated, active, resident] = memory.allocator;
  const uint64_t rss = memory.process_resident;
  t.gauge("allocator_frag_ratio", "redis_allocator_frag_ratio", over(active, allocated),
          "allocator_active divided by allocator_allocated.");
  t.gauge("allocator_frag_bytes", "redis_allocator_frag_bytes", minus(active, allocated),
          "allocator_active minus allocator_allocated.");
  t.gauge("allocator_rss_ratio", "redis_allocator_rss_ratio", over(resident, active),
          "allocator_resident divided by allocator_active.");
  t.gauge("allocator_rss_bytes", "redis_allocator_rss_bytes", minus(resident, active),
          "allocator_resident minus allocator_active.");
  t.gauge("rss_overhead_ratio", "", over(rss, resident),
          "used_memory_rss divided by allocator_resident.");
  t.gauge("rss_overhead_bytes", "", minus(rss, resident),
          "used_memory_rss minus allocator_resident.");
  t.gauge("mem_fragmentation_ratio", "redis_mem_fragmentation_ratio", over(rss, memory.used),
          "used_memory_rss divided by used_memory.");
  t.gauge("mem_fragmentation_bytes", "redis_mem_fragmentation_bytes", minus(rss, memory.used),
          "used_memory_rss minus used_memory.");
}

void memory_section(const FigureSource& s, MetricSheet& t) {
  constexpr std::string_view kLogs = "Memory for log entries that other members may still need.";
  const MemoryReport memory = s.server == nullptr ? MemoryReport() : memory_report(*s.server);
  const auto cold = [&s](auto ColdStats::* count) {
    return s.shards.sum([count](Shard& shard) { return shard.cold_values().stats().*count; });
  };
  used_memory_figure(memory.used, t);
  t.line("used_memory_human", human_bytes(memory.used));
  t.bytes("used_memory_rss", "redis_memory_used_rss_bytes", memory.process_resident,
          "Resident memory of the process.");
  t.bytes("used_memory_peak", "redis_memory_used_peak_bytes", memory.peak, "Highest used_memory.");
  t.line("used_memory_peak_perc", MetricValue::fixed(memory.peak_percent(), 2).info + "%");
  t.gauge("used_memory_overhead", "redis_memory_used_overhead_bytes", memory.overhead(),
          "Memory for everything but keys and values.");
  t.gauge("used_memory_startup", "redis_memory_used_startup_bytes", memory.startup,
          "Memory in use before any data was loaded.");
  t.gauge("used_memory_dataset", "redis_memory_used_dataset_bytes", memory.dataset(),
          "Memory for keys and values.");
  t.line("used_memory_dataset_perc", MetricValue::fixed(memory.dataset_percent(), 2).info + "%");
  t.gauge("allocator_allocated", "redis_allocator_allocated_bytes", memory.allocator.allocated,
          "Bytes that the allocator has handed out.");
  t.gauge("allocator_active", "redis_allocator_active_bytes", memory.allocator.active,
          "Bytes in the allocator's pages that are at least partly in use.");
  t.gauge("allocator_resident", "redis_allocator_resident_bytes", memory.allocator.resident,
          "Bytes that the allocator holds in physical memory.");
  t.bytes("total_system_memory", "redis_total_system_memory_bytes",
          s.hooks.process.machine_memory_bytes, "Physical memory of the machine.");
  script_figures(s, t);
  t.bytes("maxmemory", "redis_memory_max_bytes", memory.limit,
          "The setting memory.limit; 0 means that it is not set.");
  t.gauge("maxmemory_rss", "holdfast_memory_max_rss_bytes", memory.bound,
          "What used_memory_rss should stay below, under memory.limit or the default limit.");
  t.line("maxmemory_policy", find_option("memory.policy")->get(s.options));
  fragmentation_figures(memory, t);
  t.gauge(
      "mem_not_counted_for_evict", "redis_mem_not_counted_for_eviction_bytes", memory.work(),
      "Memory that does not count toward memory.limit: clients, logs, checkpoints, devices, Lua.");
  t.gauge("mem_replication_backlog", "redis_mem_replication_backlog_bytes", memory.logs, kLogs);
  t.gauge("mem_total_replication_buffers", "redis_mem_total_replication_buffers_bytes", memory.logs,
          kLogs);
  t.zero("mem_clients_slaves", "redis_mem_clients_slaves");
  t.gauge("mem_clients_normal", "redis_mem_clients_normal", memory.clients,
          "Memory for the buffers and state of clients.");
  t.gauge("mem_checkpoints", "holdfast_checkpoint_memory_bytes", memory.checkpoints,
          "Memory for lists of changed keys, and for images of large values on their way to the "
          "device.");
  t.gauge("mem_devices", "holdfast_devices_memory_bytes", memory.devices + memory.volumes,
          "Memory for WAL devices and volumes.");
  t.gauge("mem_feeds", "holdfast_feeds_memory_bytes", memory.feeds,
          "Memory for the streams that feeds write; it counts as data.");
  t.gauge("mem_indexes", "holdfast_indexes_memory_bytes", memory.indexes,
          "Memory for search indexes, as an estimate; it counts as data.");
  t.zero("mem_cluster_links", "redis_mem_cluster_links_bytes");
  t.gauge("mem_aof_buffer", "redis_mem_aof_buffer_bytes", uncommitted_bytes(s.shards),
          kUncommitted);
  t.line("mem_allocator", s.hooks.allocator_name ? s.hooks.allocator_name() : "libc");
  t.gauge("active_defrag_running", "redis_active_defrag_running",
          s.server != nullptr && s.server->compaction().running() ? 1 : 0,
          "1 while a pass of compaction runs.");
  t.gauge("active_defrag_longest_us", "", s.stats.longest_compaction_us,
          "The longest that compaction has kept clients waiting at a time.");
  t.gauge("lazyfree_pending_objects", "redis_lazyfree_pending_objects",
          s.shards.sum([](Shard& shard) { return shard.keyspace().garbage().count(); }),
          "Objects that are deleted and not yet freed.");
  t.counter("lazyfreed_objects", "redis_lazyfreed_objects",
            s.shards.sum([](Shard& shard) { return shard.keyspace().garbage().freed(); }),
            "Objects freed in the background.");
  t.gauge("value_parts", "holdfast_value_parts",
          s.shards.sum([](Shard& shard) { return shard.keyspace().parts().count(); }),
          "Parts of large values that have records on the device.");
  t.gauge("cold_pages", "holdfast_cold_pages",
          s.shards.sum([](Shard& shard) { return shard.keyspace().parts().cold_count(); }),
          "Pages of lists and streams that are on the device only.");
  t.counter("cold_freed_bytes", "holdfast_cold_freed_bytes_total", cold(&ColdStats::cooled_bytes),
            "Bytes freed by keeping unused values on the device only.");
  t.counter("cold_values_fetched", "holdfast_cold_values_fetched_total", cold(&ColdStats::fetched),
            "Values read back from the device.");
  t.counter("cold_values_waited_for", "holdfast_cold_values_waited_for_total",
            cold(&ColdStats::waited), "Values read back from the device while a client waited.");
  t.counter("cold_values_unreadable", "holdfast_cold_values_unreadable_total",
            cold(&ColdStats::unreadable), "Values that could not be read back from the device.");
}

// The time left is estimated from the time taken so far, as Redis does.
void loading_figures(const FigureSource& s, MetricSheet& t) {
  const Loading* now = s.server == nullptr ? nullptr : s.server->loading();
  t.gauge("loading", "redis_loading_dump_file", now != nullptr, "1 while the store is loading.");
  t.zero("async_loading", "redis_async_loading");
  if (!t.shows(now != nullptr)) return;
  const Loading loading = now == nullptr ? Loading() : *now;
  const uint64_t loaded = std::min(loading.loaded_bytes, loading.total_bytes);
  const double share = ratio(loaded, loading.total_bytes);
  const double seconds = double(s.now_ms - loading.since_ms) / 1000;
  t.gauge("loading_start_time", "", loading.since_ms / 1000, "Unix time at which loading began.");
  t.gauge("loading_total_bytes", "holdfast_loading_all_bytes", loading.total_bytes,
          "Bytes to read in all, while the store is loading.");
  t.gauge("loading_loaded_bytes", "holdfast_loading_loaded_bytes", loaded,
          "Bytes read so far, while the store is loading.");
  t.gauge("loading_loaded_perc", "", MetricValue::fixed(share * 100, 2), "Percent loaded so far.");
  t.gauge("loading_eta_seconds", "", share == 0 ? 1 : int64_t(seconds / share - seconds),
          "Estimated seconds until loading ends.");
}

// Figures are sums over all shards, unless the help text says otherwise.
void persistence_section(const FigureSource& s, MetricSheet& t) {
  constexpr std::string_view kHealthy = "1 (ok) unless the log has failed or the device is full.";
  const Shards& shards = s.shards;
  Shard* first = shards.first();  // all shards share one engine
  const EngineInfo info = first == nullptr ? EngineInfo() : first->engine().info();
  const EngineStats engine = first == nullptr ? EngineStats() : first->engine().stats();
  const bool failed =
      shards.any(std::mem_fn(&Shard::failed)) ||
      (first != nullptr && (first->engine().out_of_space() || first->engine().device().removed));
  const MetricValue status = MetricValue::word(!failed, "ok", "err");
  const auto checkpoints = [&shards](auto figure) {
    return shards.sum([figure](Shard& shard) { return (shard.checkpoint().*figure)(); });
  };
  const auto recovered = [&shards](auto RecoveryReport::* figure) {
    return shards.sum([figure](Shard& shard) { return shard.recovery().*figure; });
  };
  int64_t saved_ms = 0;
  for (Shard* shard : shards.all()) {
    const int64_t own_ms = shard->checkpoint().finished_wall_ms();
    saved_ms = saved_ms == 0 ? own_ms : std::min(saved_ms, own_ms);
  }
  loading_figures(s, t);
  t.gauge("rdb_changes_since_last_save", "redis_rdb_changes_since_last_save",
          shards.sum(std::mem_fn(&Shard::changes_since_checkpoint)),
          "Log entries since the last checkpoint began.");
  t.gauge("rdb_bgsave_in_progress", "redis_rdb_bgsave_in_progress", shards.checkpoint_runs(),
          "1 while a checkpoint is being written.");
  t.gauge("rdb_last_save_time", "redis_rdb_last_save_timestamp_seconds", saved_ms / 1000,
          "Unix time at which the last checkpoint ended; the oldest of several shards.");
  t.gauge("rdb_last_bgsave_status", "redis_rdb_last_bgsave_status", status, kHealthy);
  t.gauge("rdb_last_bgsave_time_sec", "", -1, kMinusOne);
  t.gauge("rdb_current_bgsave_time_sec", "", -1, kMinusOne);
  t.counter("rdb_saves", "redis_rdb_saves_total", checkpoints(&Checkpoint::finished_count),
            "Checkpoints completed.");
  t.zero("rdb_last_load_keys_expired", "redis_rdb_last_load_expired_keys");
  t.gauge("rdb_last_load_keys_loaded", "redis_rdb_last_load_loaded_keys",
          recovered(&RecoveryReport::records), "Keys loaded from records at startup.");
  t.gauge("aof_enabled", "redis_aof_enabled", info.durable, "1 if writes outlive the process.");
  t.zero("aof_rewrite_in_progress", "redis_aof_rewrite_in_progress");
  t.zero("aof_rewrite_scheduled", "redis_aof_rewrite_scheduled");
  t.gauge("aof_last_rewrite_time_sec", "", -1, kMinusOne);
  t.gauge("aof_current_rewrite_time_sec", "", -1, kMinusOne);
  t.gauge("aof_last_bgrewrite_status", "redis_aof_last_bgrewrite_status",
          MetricValue::word(true, "ok", "err"), kAlwaysOne);
  t.gauge("aof_last_write_status", "redis_aof_last_write_status", status, kHealthy);
  if (t.shows(info.durable)) {
    t.gauge("aof_current_size", "redis_aof_current_size_bytes", engine.log_bytes,
            "Bytes of log kept on the device.");
    t.gauge("aof_base_size", "redis_aof_base_size_bytes", engine.record_bytes,
            "Bytes of records in the last checkpoint.");
    t.gauge("aof_buffer_length", "redis_aof_buffer_length", uncommitted_bytes(shards),
            kUncommitted);
    t.zero("aof_pending_rewrite", "redis_aof_pending_rewrite");
    t.zero("aof_pending_bio_fsync", "redis_aof_pending_bio_fsync");
    t.zero("aof_delayed_fsync", "redis_aof_delayed_fsync", MetricKind::kCounter);
  }
  t.line("engine", info.name);
  t.line("durability", find_option("durability")->get(s.options));
  t.gauge("store_format", "holdfast_store_format", static_cast<uint64_t>(s.hooks.store_format()),
          "Format of the store; 6 once the upgrade to 0.4.0 is finished, 0 while it is loaded.");
  t.line("identity", hex16(s.hooks.belonging().identity));
  t.line("admitted", s.hooks.belonging().is_nobody ? "no" : "yes");
  t.gauge("last_seq", "holdfast_last_seq", shards.sum(std::mem_fn(&Shard::last_seq)),
          "Number of the newest log entry, summed over the shards.");
  t.gauge("commit_seq", "holdfast_commit_seq", shards.sum(std::mem_fn(&Shard::commit_seq)),
          "Number of the newest committed entry, summed over the shards.");
  t.gauge("uncommitted_bytes", "holdfast_uncommitted_bytes", uncommitted_bytes(shards),
          kUncommitted);
  t.counter("log_groups", "holdfast_log_groups_total", engine.appended_groups,
            "Groups of entries appended to the log.");
  t.counter("log_appended_bytes", "holdfast_log_appended_bytes_total", engine.appended_bytes,
            "Bytes appended to the log.");
  t.gauge("log_kept_bytes", "holdfast_log_kept_bytes", engine.log_bytes,
          "Bytes of log kept on the device.");
  t.counter("log_flushes", "holdfast_log_flushes_total", engine.flushes, "Flushes of the log.");
  t.gauge("log_flush_usec_last", "holdfast_log_flush_last_seconds",
          MetricValue::scaled(engine.flush_ns_last / 1000, 1e-6),
          "Duration of the last log flush.");
  t.gauge("log_flush_usec_max", "holdfast_log_flush_longest_seconds",
          MetricValue::scaled(engine.flush_ns_max / 1000, 1e-6),
          "Duration of the longest log flush.");
  const DiskRoom room = s.hooks.disk == nullptr || !info.durable
                            ? DiskRoom()
                            : s.hooks.disk->room(s.options.data_dir);
  if (t.shows(room.bytes != 0)) {
    t.gauge("disk_free_bytes", "", room.free_bytes,
            "Free bytes on the file system that holds data.dir.");
  }
  t.gauge("scrub_damaged_records", "holdfast_scrub_damaged_records", engine.damaged_records,
          "Damaged records that the latest scrub found.");
  t.gauge("checkpoint_seq", "holdfast_checkpoint_seq", checkpoints(&Checkpoint::finished_seq),
          "Newest log entry that the last checkpoint covers, summed over the shards.");
  t.gauge("checkpoint_keys_left", "holdfast_checkpoint_keys_left",
          checkpoints(&Checkpoint::keys_left),
          "Keys that the running checkpoint has yet to write.");
  t.gauge("recovery_records", "holdfast_recovery_records", recovered(&RecoveryReport::records),
          "Records loaded at startup.");
  t.gauge("recovery_entries", "holdfast_recovery_entries", recovered(&RecoveryReport::entries),
          "Log entries replayed at startup.");
  t.gauge("recovery_ms", "holdfast_recovery_seconds",
          MetricValue::scaled(recovered(&RecoveryReport::milliseconds), 1e-3),
          "Time spent loading and replaying at startup.");
}

// A gateway's bytes are left out, because they pass through the streams of some node.
InfoStats more_stats(Server& server, const Front* gateway) {
  Front& front = server.front();
  ClientStats clients = front.clients().stats;
  for (const auto count : {&ClientStats::connections_received, &ClientStats::connections_rejected,
                           &ClientStats::query_buffer_closed, &ClientStats::output_buffer_closed,
                           &ClientStats::evicted}) {
    if (gateway != nullptr) clients.*count += gateway->clients().stats.*count;
  }
  return {.clients = clients,
          .errors = server.stats().calls.error_replies(),
          .unexpected_errors = server.follows() ? server.source().stream().at.failed : 0,
          .kept_targets = server.migrations().kept(),
          .channels = front.pubsub().channels(SubscriptionKind::kChannel).size(),
          .patterns = front.pubsub().channels(SubscriptionKind::kPattern).size(),
          .shard_channels = front.pubsub().channels(SubscriptionKind::kShard).size(),
          .tracked_keys = front.tracking().key_count(),
          .tracked_items = front.tracking().item_count(),
          .tracked_prefixes = front.tracking().prefix_count(),
          .gateway = gateway == nullptr ? nullptr : &gateway->stats()};
}

void own_stats(const FigureSource& s, MetricSheet& t) {
  stats_section(s.stats, s.server == nullptr ? InfoStats() : more_stats(*s.server, s.gateway), t);
  t.counter("undone_transactions", "holdfast_undone_transactions_total",
            s.stats.undone_transactions, "Failed transactions whose writes were undone.");
  t.counter("undone_scripts", "holdfast_undone_scripts_total", s.stats.undone_scripts,
            "Failed scripts and functions, outside of transactions, whose writes were undone.");
  const CrossShard* cross_shard = s.server == nullptr ? nullptr : s.server->cross_shard();
  const auto open = cross_shard == nullptr ? CrossShard::Figures() : cross_shard->figures();
  t.counter("cross_shard_requests", "holdfast_cross_shard_requests_total",
            s.stats.cross_shard_requests,
            "Commands, transactions and scripts over several shards that this node has led.");
  t.counter("cross_shard_conflicts", "holdfast_cross_shard_conflicts_total", open.conflicts,
            "Times that one of them found a key locked, and began again by waiting for its keys.");
  t.counter(
      "cross_shard_shared_requests", "holdfast_cross_shard_shared_requests_total",
      s.stats.cross_shard_shared_requests,
      "Those that have shared the commits of another, because they waited for the same keys.");
  t.gauge("cross_shard_locked_keys", "holdfast_cross_shard_locked_keys", open.locked_keys,
          "Keys here that such requests have locked or wait for.");
  t.gauge("cross_shard_pledges", "holdfast_cross_shard_pledges", open.pledges,
          "Such requests whose writes are logged here, and wait for their decision.");
  t.gauge("cross_shard_decisions", "holdfast_cross_shard_decisions", open.decisions,
          "Decisions that are kept here until all other shards have carried them out.");
  t.gauge("cross_shard_oldest_lock_ms", "holdfast_cross_shard_oldest_lock_seconds",
          MetricValue::scaled(open.oldest_lock_ms, 1e-3), "The age of the oldest lock here.");
  t.counter("replies_held", "holdfast_replies_held_total", s.stats.replies_held,
            "Replies that waited for a commit.");
  t.counter("writes_paused", "holdfast_writes_paused_total", s.stats.writes_paused,
            "Times that writes had to wait for an index, or for room in the log or in memory.");
}

void copy_count_figure(size_t count, MetricSheet& t) {
  t.gauge("connected_slaves", "redis_connected_slaves", count,
          "Connected members and servers that replicate this one.");
}

void repair_figures(const Shard* shard, MetricSheet& t) {
  const bool known = shard != nullptr;
  if (!t.shows(known)) return;
  const RepairStats stats = known ? shard->repairs()->stats() : RepairStats();
  t.gauge("log_trusted", "holdfast_log_trusted", known && shard->replica()->core().trusted(),
          "0 if the log has lost its end and has not caught up yet.");
  t.gauge("state_whole", "holdfast_state_whole", known && shard->replica()->core().whole(),
          "0 if data that other members have is missing here.");
  t.gauge("repairs_waiting", "holdfast_repairs_waiting", known ? shard->repairs()->waiting() : 0,
          "Damaged records that other members were asked for.");
  t.counter("records_repaired", "holdfast_records_repaired_total", stats.repaired,
            "Damaged records replaced with those of other members.");
  t.counter("repair_answers_refused", "holdfast_repair_answers_refused_total", stats.refused,
            "Replacement records from other members that did not fit.");
  t.counter("repair_answers_sent", "holdfast_repair_answers_sent_total", stats.answered,
            "Records sent to other members to replace damaged ones.");
}

std::string_view failover_state(Server& server) {
  if (server.failover().waits()) return "waiting-for-sync";
  const bool asks = server.follows() && server.source().stream().at.takes_over;
  return asks ? "failover-in-progress" : "no-failover";
}

// What a Holdfast that follows this one wants to know (source_watch.h).
void standby_lines(Server& server, MetricSheet& t) {
  if (const std::string members = group_members(server); !members.empty()) {
    t.line("group_members", members);
  }
  if (const std::string lineage = server.source().lineage(); !lineage.empty()) {
    t.line("source_lineage", lineage);
  }
  for (const Followers::Connected& one : server.followers().connected()) {
    const FollowerTerms& terms = one.follower->terms;
    if (!terms.wants_whole && !terms.is_import) continue;  // Redis and Valkey have no use for it.
    t.line("stream_offset_" + one.follower->id(), std::to_string(one.sent_offset));
  }
}

void replication_section(const FigureSource& s, MetricSheet& t) {
  Server* server = s.server;
  const Shard* shard = s.shards.first();  // of several, one that serves
  const std::optional<Master> master = server == nullptr ? std::nullopt : master_of(*server);
  t.line("role", master ? "slave" : "master");
  if (server == nullptr) {
    copy_figures({}, t);
    master_figures(s, {}, nullptr, t);
  } else if (master) {
    master_figures(s, *master, server->follows() ? &server->source() : nullptr, t);
  } else {
    copy_figures(connected_copies(*server), t);
  }
  repair_figures(shard, t);
  if (server != nullptr) {
    standby_lines(*server, t);
    t.line("master_failover_state", failover_state(*server));
    t.line("master_replid", server->run_id());
  }
  t.gauge("master_replid2", "", std::string(40, '0'), "All zeros; there is no second history.");
  // Tools compare this offset with those of the backups, so it is of the same shard.
  t.gauge("master_repl_offset", "redis_master_repl_offset",
          shard == nullptr ? 0 : shard->commit_seq(), "Newest committed log entry.");
  t.gauge("second_repl_offset", "redis_second_repl_offset", -1, kMinusOne);
  t.zero("repl_backlog_active", "redis_repl_backlog_is_active");
  t.zero("repl_backlog_size", "redis_replication_backlog_bytes");
  t.zero("repl_backlog_first_byte_offset", "redis_repl_backlog_first_byte_offset");
  t.zero("repl_backlog_histlen", "redis_repl_backlog_history_bytes");
}

struct DeviceRow {
  std::string name;
  uint64_t size = 0, used = 0;
  bool serves = false;
  uint64_t first = 0, last = 0, durable = 0, fence = 0;  // of a WAL device
};

void wal_row(const DeviceRow& wal, MetricSheet& t) {
  t.begin_row("wal_", wal.name, {{"device", wal.name}});
  t.gauge("size", "holdfast_wal_size_bytes", wal.size, "Capacity of the WAL device.");
  t.gauge("used", "holdfast_wal_used_bytes", wal.used,
          "Bytes in use on the WAL device; trimmed records are freed when room is short.");
  t.gauge("first_lsn", "holdfast_wal_first_lsn", wal.first, "No record below this LSN is kept.");
  t.gauge("last_lsn", "holdfast_wal_last_lsn", wal.last, "LSN of the newest entry.");
  t.gauge("durable_lsn", "holdfast_wal_durable_lsn", wal.durable,
          "Everything up to this LSN is on stable media.");
  t.gauge("fence", "holdfast_wal_fence", wal.fence, "Fence of the newest writer; 0 if none.");
  t.gauge("serves", "holdfast_wal_serves", wal.serves, "1 if this node is the device's primary.");
  t.end_row();
}

void volume_row(const DeviceRow& volume, MetricSheet& t) {
  t.begin_row("volume_", volume.name, {{"volume", volume.name}});
  t.keep_place("holdfast_volume_serves");
  t.gauge("size", "holdfast_volume_size_bytes", volume.size, "Size of the volume for clients.");
  t.gauge("used", "holdfast_volume_used_bytes", volume.used, "Bytes written and not trimmed.");
  t.gauge("serves", "holdfast_volume_serves", volume.serves,
          "1 if this node is the volume's primary.");
  t.end_row();
}

}  // namespace

FigureSource FigureSource::of(Server& server) {
  return {&server,        server.options(),         server.hooks(),        server.shards(),
          server.stats(), server.clock().wall_ms(), server.hooks().gateway};
}

void copy_figures(const std::vector<Copy>& copies, MetricSheet& t) {
  copy_count_figure(copies.size(), t);
  for (int number = 0; const Copy& copy : t.each(copies)) {
    const std::string port = std::to_string(copy.port);
    t.begin_row("slave", std::to_string(number++),
                {{"slave_ip", copy.host}, {"slave_port", port}, {"slave_state", copy.state}});
    t.line("ip", copy.host);
    t.line("port", port);
    t.line("state", copy.state);
    t.gauge("offset", "redis_connected_slave_offset_bytes", copy.seq,
            "Newest log entry that the replica has.");
    t.gauge("lag", "redis_connected_slave_lag_seconds", copy.silent_s,
            "Seconds since the replica was last heard from; -1 if never.");
    t.end_row();
  }
}

void master_figures(const FigureSource& s, const Master& master, const RedisSource* source,
                    MetricSheet& t) {
  const Shard* shard = source == nullptr ? s.shards.first() : nullptr;
  const std::string port = std::to_string(master.port);
  const MetricSheet::Labels labels = {{"master_host", master.host}, {"master_port", port}};
  const int64_t member_silent_s = master.connected() ? 0 : -1;
  t.keep_place("redis_connected_slaves");
  t.line("master_host", master.host);
  t.gauge("master_port", "", port, "The primary's port for clients; 0 if unknown.");
  t.gauge("master_link_status", "redis_master_link_up",
          MetricValue::word(master.connected(), "up", "down"),
          "1 (up) if the primary is connected.", labels);
  t.gauge("master_last_io_seconds_ago", "redis_master_last_io_seconds_ago",
          source == nullptr ? member_silent_s : source->silent_s(),
          "Seconds since a followed Redis was heard from. In a group: 0 if connected, else -1.",
          labels);
  t.gauge("master_sync_in_progress", "redis_master_sync_in_progress",
          source != nullptr && source->syncs(), "1 while a followed Redis is being copied.",
          labels);
  t.gauge("slave_read_repl_offset", "",
          shard == nullptr ? master.offset : shard->replica()->core().last().seq,
          "Newest log entry received from the primary.");
  t.gauge("slave_repl_offset", "redis_slave_repl_offset", master.offset,
          "Newest log entry known to be committed.", labels);
  if (t.shows(source != nullptr)) {
    t.gauge("master_sync_left_out", "", source == nullptr ? 0 : source->stream().at.left_out,
            "Keys of a followed Redis (REPLICAOF) that could not be taken from its copy.");
    t.gauge("master_lag_seconds", "holdfast_source_lag_seconds",
            source == nullptr ? -1 : source->lag_s(),
            "Seconds that this server is behind the one it follows (REPLICAOF); -1 if unknown.");
  }
  t.gauge("slave_priority", "redis_slave_priority", s.options.cluster_priority,
          "The setting replica-priority.");
  t.gauge("slave_read_only", "", 1, kAlwaysOne);
  t.gauge("replica_announced", "", redis_setting_text("replica-announced", s.options) == "yes",
          "The setting replica-announced.");
  copy_count_figure(0, t);
}

void leading_sections(const FigureSource& s, MetricSheet& t) {
  Server* server = s.server;
  if (t.section("Server")) {
    server_section(server ? process_of(*server) : InfoProcess(), t);
    t.gauge("gateway_port", "", s.options.gateway_port, "The node's gateway.port; 0: none.");
  }
  if (t.section("Health")) health_section(s, t);
  if (t.section("Clients"))
    clients_section(server ? count_clients(*server, s.gateway) : InfoClients(), t);
  if (t.section("Memory")) memory_section(s, t);
  if (t.section("Persistence")) persistence_section(s, t);
  if (t.section("Stats")) own_stats(s, t);
  if (t.section("Replication")) replication_section(s, t);
  usage_sections(s.hooks.process_usage, s.stats.calls, t);
}

void cluster_section(const FigureSource& s, MetricSheet& t) {
  if (!t.section("Cluster")) return;
  t.gauge("cluster_enabled", "redis_cluster_enabled", s.shards.in_cluster(),
          "1 if this server is part of a cluster.");
}

void keyspace_section(const FigureSource& s, MetricSheet& t) {
  // The keys of a coordinator are its own state, not data of users.
  if (!t.section("Keyspace") || s.options.mode == Mode::kCoordinator) return;
  for (int number = 0; number < kDbCount; ++number) {
    uint64_t keys = 0, expires = 0;
    double ttl_ms = 0;
    for (Shard* shard : s.shards.served()) {
      const Keyspace& keyspace = shard->keyspace();
      const DbId db = keyspace.physical(number);
      const uint64_t expiring = keyspace.size_with_expiry(db);
      keys += keyspace.shown_size(db);
      expires += expiring;
      ttl_ms += double(keyspace.average_ttl_ms(db, s.now_ms)) * double(expiring);
    }
    const auto average = static_cast<int64_t>(expires == 0 ? 0 : ttl_ms / double(expires));
    if (t.shows(keys != 0)) database_row(std::to_string(number), keys, expires, average, t);
  }
}

void device_sections(const FigureSource& s, MetricSheet& t) {
  const WalDevices* wals = s.hooks.wal;
  if (t.shows(wals != nullptr && wals->count() > 0) && t.section("Wal")) {
    if (wals == nullptr) {
      wal_row({}, t);
    } else {
      wals->visit([&t](const std::string& name, WalDevice& wal) {
        const Shard& shard = wal.shard();
        wal_row({name, wal.bytes(), wal.used_bytes(), shard.serves(), wal.lsn_of(wal.first()),
                 wal.lsn_of(shard.last_seq()), wal.lsn_of(shard.commit_seq()), wal.fence()},
                t);
      });
    }
  }
  const Volumes* volumes = s.hooks.volumes;
  if (!t.shows(volumes != nullptr && volumes->count() > 0) || !t.section("Volumes")) return;
  if (volumes == nullptr) return volume_row({}, t);
  volumes->visit([&t](const std::string& name, Volume& volume) {
    volume_row({name, volume.bytes(), volume.used_bytes(), volume.shard().serves()}, t);
  });
}

std::string info_text(Server& server, const std::vector<std::string_view>& sections,
                      bool for_gateway) {
  FigureSource source = FigureSource::of(server);
  if (for_gateway) source.gateway = nullptr;
  MetricSheet sheet(MetricSheet::Form::kInfo, sections);
  leading_sections(source, sheet);
  cluster_section(source, sheet);
  keyspace_section(source, sheet);
  device_sections(source, sheet);
  return sheet.text();
}

}  // namespace holdfast
