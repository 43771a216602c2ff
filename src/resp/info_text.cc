// See info_text.h.
#include "resp/info_text.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/option_table.h"
#include "base/redis_settings.h"
#include "replica/repairs.h"
#include "resp/copies.h"
#include "resp/failover.h"
#include "resp/health.h"
#include "resp/info_sections.h"
#include "resp/memory_report.h"
#include "resp/migration.h"
#include "resp/redis_source.h"
#include "resp/server.h"
#include "script/functions.h"
#include "script/scripts.h"

namespace holdfast {
namespace {

void add_scripts(Server& s, InfoText& t) {
  const Scripts* scripts = s.scripting().known_scripts();
  Shard* shard = s.shards().first();
  if (shard != nullptr && !shard->keyspace().libraries().empty())
    s.scripting().functions(shard->keyspace()).sync();
  const Functions* functions =
      shard == nullptr ? nullptr : s.scripting().known_functions(shard->keyspace());
  const uint64_t eval = scripts == nullptr ? 0 : scripts->lua_bytes();
  const uint64_t function = functions == nullptr ? 0 : functions->lua_bytes();
  const uint64_t eval_code = scripts == nullptr ? 0 : scripts->script_bytes();
  const uint64_t function_code = functions == nullptr ? 0 : functions->code_bytes();
  t.number("used_memory_vm_eval", eval);
  t.bytes("used_memory_lua", eval);
  t.number("used_memory_scripts_eval", eval_code);
  t.number("number_of_cached_scripts", scripts == nullptr ? 0 : scripts->count());
  t.number("number_of_functions", functions == nullptr ? 0 : functions->count());
  t.number("number_of_libraries", functions == nullptr ? 0 : functions->libraries().size());
  t.number("used_memory_vm_functions", function);
  t.bytes("used_memory_vm_total", eval + function);
  t.number("used_memory_functions", function_code);
  t.bytes("used_memory_scripts", eval_code + function_code);
}

void memory_section(Server& s, InfoText& t) {
  const MemoryReport memory = memory_report(s);
  const AllocatorUsage& allocator = memory.allocator;
  const auto apart = [&t](std::string_view name, uint64_t a, uint64_t b) {
    t.real(std::string(name) + "_ratio", ratio(a, b));
    t.number(std::string(name) + "_bytes", static_cast<int64_t>(a - b));
  };
  t.section("Memory");
  t.bytes("used_memory", memory.used);
  t.bytes("used_memory_rss", memory.process_resident);
  t.bytes("used_memory_peak", memory.peak);
  t.line("used_memory_peak_perc", InfoText::fixed(memory.peak_percent(), 2) + "%");
  t.number("used_memory_overhead", memory.overhead());
  t.number("used_memory_startup", memory.startup);
  t.number("used_memory_dataset", memory.dataset());
  t.line("used_memory_dataset_perc", InfoText::fixed(memory.dataset_percent(), 2) + "%");
  t.number("allocator_allocated", allocator.allocated);
  t.number("allocator_active", allocator.active);
  t.number("allocator_resident", allocator.resident);
  t.bytes("total_system_memory", s.hooks().process.machine_memory_bytes);
  add_scripts(s, t);
  t.bytes("maxmemory", memory.limit);
  t.line("maxmemory_policy", find_option("memory.policy")->get(s.options()));
  apart("allocator_frag", allocator.active, allocator.allocated);
  apart("allocator_rss", allocator.resident, allocator.active);
  apart("rss_overhead", memory.process_resident, allocator.resident);
  apart("mem_fragmentation", memory.process_resident, memory.used);
  t.number("mem_not_counted_for_evict", memory.work());
  t.number("mem_replication_backlog", memory.logs);
  t.number("mem_total_replication_buffers", memory.logs);
  t.line("mem_clients_slaves", "0");
  t.number("mem_clients_normal", memory.clients);
  t.number("mem_checkpoints", memory.checkpoints);
  t.number("mem_devices", memory.devices + memory.volumes);
  t.number("mem_feeds", memory.feeds);
  t.line("mem_cluster_links", "0");
  t.number("mem_aof_buffer", uncommitted_bytes(s.shards()));
  t.line("mem_allocator", s.hooks().allocator_name ? s.hooks().allocator_name() : "libc");
  t.line("active_defrag_running", "0");
  t.number("lazyfree_pending_objects",
           s.shards().sum([](Shard& shard) { return shard.keyspace().garbage_count(); }));
  t.number("lazyfreed_objects",
           s.shards().sum([](Shard& shard) { return shard.keyspace().garbage_freed(); }));
  ColdStats cold;
  for (Shard* shard : s.shards().all()) {
    const ColdStats& own = shard->cold_values().stats();
    cold.cooled_bytes += own.cooled_bytes;
    cold.fetched += own.fetched;
    cold.waited += own.waited;
    cold.unreadable += own.unreadable;
  }
  t.number("cold_freed_bytes", cold.cooled_bytes);
  t.number("cold_values_fetched", cold.fetched);
  t.number("cold_values_waited_for", cold.waited);
  t.number("cold_values_unreadable", cold.unreadable);
}

std::string_view durability_name(Durability durability) {
  switch (durability) {
    case Durability::kAlways:
      return "always";
    case Durability::kInterval:
      return "interval";
    case Durability::kNone:
      break;
  }
  return "none";
}

// Of all shards: sums, and the checkpoint that is longest ago.
struct Persistence {
  explicit Persistence(const Shards& shards) {
    for (Shard* shard : shards.all()) add(*shard);
  }
  void add(Shard& shard) {
    const Checkpoint& last = shard.checkpoint();
    changes += shard.changes_since_checkpoint();
    failed = failed || shard.failed();
    running = running || last.running();
    finished_ms =
        finished_ms == 0 ? last.finished_wall_ms() : std::min(finished_ms, last.finished_wall_ms());
    finished += last.finished_count();
    finished_seq += last.finished_seq();
    keys_left += last.keys_left();
    last_seq += shard.last_seq();
    commit_seq += shard.commit_seq();
    recovery.records += shard.recovery().records;
    recovery.entries += shard.recovery().entries;
    recovery.milliseconds += shard.recovery().milliseconds;
  }

  uint64_t changes = 0, finished = 0, keys_left = 0;
  Seq finished_seq = 0, last_seq = 0, commit_seq = 0;
  bool failed = false, running = false;
  int64_t finished_ms = 0;
  RecoveryReport recovery;
};

void health_section(Server& s, InfoText& t) {
  const std::vector<Problem> problems = find_problems(s);
  t.section("Health");
  if (const CertificateLife life = s.hooks().certificate_life(); life.ends_s != 0) {
    t.number("certificate_days_left", life.days_left(s.clock().wall_ms() / 1000));
  }
  t.number("problems", problems.size());
  for (size_t i = 0; i < problems.size(); ++i) {
    t.line("problem" + std::to_string(i), problems[i].text);
  }
}

// The time left is guessed from the time that it took so far, as Redis does.
void loading_lines(Server& s, InfoText& t) {
  const Loading* loading = s.loading();
  t.number("loading", loading != nullptr ? 1 : 0);
  t.line("async_loading", "0");
  if (loading == nullptr) return;
  const uint64_t loaded = std::min(loading->loaded_bytes, loading->total_bytes);
  const double share =
      loading->total_bytes == 0 ? 0 : double(loaded) / double(loading->total_bytes);
  const double seconds = double(s.clock().wall_ms() - loading->since_ms) / 1000;
  t.number("loading_start_time", loading->since_ms / 1000);
  t.number("loading_total_bytes", loading->total_bytes);
  t.number("loading_loaded_bytes", loaded);
  t.real("loading_loaded_perc", share * 100, 2);
  t.number("loading_eta_seconds", share == 0 ? 1 : int64_t(seconds / share - seconds));
}

void persistence_section(Server& s, InfoText& t) {
  const Persistence all(s.shards());
  Shard* shard = s.shards().first();
  const EngineInfo info = shard == nullptr ? EngineInfo() : shard->engine().info();
  const EngineStats engine = shard == nullptr ? EngineStats() : shard->engine().stats();
  const bool failed = all.failed || (shard != nullptr &&
                                     (shard->engine().out_of_space() || shard->engine().removed()));
  t.section("Persistence");
  loading_lines(s, t);
  t.number("rdb_changes_since_last_save", all.changes);
  t.number("rdb_bgsave_in_progress", all.running ? 1 : 0);
  t.number("rdb_last_save_time", all.finished_ms / 1000);
  t.line("rdb_last_bgsave_status", failed ? "err" : "ok");
  t.line("rdb_last_bgsave_time_sec", "-1");
  t.line("rdb_current_bgsave_time_sec", "-1");
  t.number("rdb_saves", all.finished);
  t.line("rdb_last_load_keys_expired", "0");
  t.number("rdb_last_load_keys_loaded", all.recovery.records);
  t.number("aof_enabled", info.durable ? 1 : 0);
  t.zeros({"aof_rewrite_in_progress", "aof_rewrite_scheduled"});
  t.line("aof_last_rewrite_time_sec", "-1");
  t.line("aof_current_rewrite_time_sec", "-1");
  t.line("aof_last_bgrewrite_status", "ok");
  t.line("aof_last_write_status", failed ? "err" : "ok");
  if (info.durable) {
    t.number("aof_current_size", engine.log_bytes);
    t.number("aof_base_size", engine.record_bytes);
    t.number("aof_buffer_length", uncommitted_bytes(s.shards()));
    t.zeros({"aof_pending_rewrite", "aof_pending_bio_fsync", "aof_delayed_fsync"});
  }
  t.line("engine", info.name);
  t.line("durability", durability_name(s.options().durability));
  t.number("last_seq", all.last_seq);
  t.number("commit_seq", all.commit_seq);
  t.number("uncommitted_bytes", uncommitted_bytes(s.shards()));
  t.number("log_groups", engine.appended_groups);
  t.number("log_appended_bytes", engine.appended_bytes);
  t.number("log_kept_bytes", engine.log_bytes);
  t.number("log_flushes", engine.flushes);
  t.number("log_flush_usec_last", engine.flush_ns_last / 1000);
  t.number("log_flush_usec_max", engine.flush_ns_max / 1000);
  t.number("scrub_damaged_records", engine.damaged_records);
  t.number("checkpoint_seq", all.finished_seq);
  t.number("checkpoint_keys_left", all.keys_left);
  t.number("recovery_records", all.recovery.records);
  t.number("recovery_entries", all.recovery.entries);
  t.number("recovery_ms", all.recovery.milliseconds);
}

// As tools look for a master's slaves.
void copy_lines(Server& s, InfoText& t) {
  std::string lines;
  int count = 0;
  for (const Copy& copy : connected_copies(s)) {
    lines += fmt::format("slave{}:ip={},port={},state={},offset={},lag={}\r\n", count++, copy.host,
                         copy.port, copy.state, copy.seq, copy.silent_s);
  }
  t.number("connected_slaves", count);
  t.raw(lines);
}

std::string_view failover_state(Server& s) {
  if (s.failover().waits()) return "waiting-for-sync";
  const bool asks = s.follows() && s.source().stream().at.takes_over;
  return asks ? "failover-in-progress" : "no-failover";
}

void master_lines(Server& s, const Master& master, const Shard* shard, InfoText& t) {
  const bool source = s.follows();
  const std::string silent_s = source               ? std::to_string(s.source().silent_s())
                               : master.connected() ? "0"
                                                    : "-1";
  t.line("master_host", master.host);
  t.number("master_port", master.port);
  t.line("master_link_status", master.connected() ? "up" : "down");
  t.line("master_last_io_seconds_ago", silent_s);
  t.line("master_sync_in_progress", source && s.source().copies() ? "1" : "0");
  t.number("slave_read_repl_offset", source ? master.offset : shard->replica()->core().last().seq);
  t.number("slave_repl_offset", master.offset);
  if (source) t.number("master_sync_left_out", s.source().stream().at.left_out);
  t.line("slave_priority", redis_setting_text("replica-priority", s.options()));
  t.line("slave_read_only", "1");
  t.line("replica_announced",
         redis_setting_text("replica-announced", s.options()) == "yes" ? "1" : "0");
  t.line("connected_slaves", "0");
}

// What came from other members in place of what is damaged here.
void repair_lines(const Shard& shard, const Replica& replica, InfoText& t) {
  const Repairs& repairs = *shard.repairs();
  t.number("log_trusted", replica.core().trusted() ? 1 : 0);
  t.number("state_whole", replica.core().whole() ? 1 : 0);
  t.number("repairs_waiting", repairs.waiting());
  t.number("records_repaired", repairs.stats().repaired);
  t.number("repair_answers_refused", repairs.stats().refused);
  t.number("repair_answers_sent", repairs.stats().answered);
}

void replication_section(Server& s, InfoText& t) {
  const Shard* shard = s.shards().first();  // of several, one that serves
  const Replica* replica = shard == nullptr ? nullptr : shard->replica();
  const std::optional<Master> master = master_of(s);
  t.section("Replication");
  t.line("role", master ? "slave" : "master");
  if (master) {
    master_lines(s, *master, shard, t);
  } else {
    copy_lines(s, t);
  }
  if (replica != nullptr) repair_lines(*shard, *replica, t);
  t.line("master_failover_state", failover_state(s));
  t.line("master_replid", s.run_id());
  t.line("master_replid2", std::string(40, '0'));
  // Of the same shard as the backups' offsets: tools compare them.
  t.number("master_repl_offset", shard == nullptr ? 0 : shard->commit_seq());
  t.line("second_repl_offset", "-1");
  t.zeros({"repl_backlog_active", "repl_backlog_size", "repl_backlog_first_byte_offset",
           "repl_backlog_histlen"});
}

void cluster_section(Server& s, InfoText& t) {
  t.section("Cluster");
  t.line("cluster_enabled", s.shards().in_cluster() ? "1" : "0");
}

void keyspace_section(Server& s, InfoText& t) {
  t.section("Keyspace");
  if (s.options().mode == Mode::kCoordinator) return;  // what it keeps there is nobody's data
  for (int number = 0; number < kDbCount; ++number) {
    uint64_t keys = 0, expires = 0;
    double ttl_ms = 0;
    for (Shard* shard : s.shards().all()) {
      if (s.shards().in_cluster() && !shard->serves()) continue;
      const Keyspace& keyspace = shard->keyspace();
      const DbId db = keyspace.physical(number);
      const uint64_t expiring = keyspace.size_with_expiry(db);
      keys += keyspace.shown_size(db);
      expires += expiring;
      ttl_ms += double(keyspace.average_ttl_ms(db, s.clock().wall_ms())) * double(expiring);
    }
    if (keys == 0) continue;
    const auto average = static_cast<int64_t>(expires == 0 ? 0 : ttl_ms / double(expires));
    t.line("db" + std::to_string(number), "keys=" + std::to_string(keys) +
                                              ",expires=" + std::to_string(expires) +
                                              ",avg_ttl=" + std::to_string(average));
  }
}

std::string_view role_of(const Options& options) {
  switch (options.mode) {
    case Mode::kStorage:
      return "storage";
    case Mode::kCoordinator:
      return "coordinator";
    default:
      return "standalone";
  }
}

void own_server(Server& s, InfoText& t) {
  server_section({.clients = s.front().clients(),
                  .process = s.hooks().process,
                  .run_id = s.run_id(),
                  .start_wall_ms = s.start_wall_ms(),
                  .cluster = s.shards().in_cluster(),
                  .role = role_of(s.options())},
                 t);
}

void own_clients(Server& s, InfoText& t) {
  InfoClients counts{.tracking = s.front().tracking().clients(),
                     .blocking_keys = s.blocked_keys().keys(),
                     .blocking_keys_or_gone = s.blocked_keys().keys_or_gone()};
  // Once over all: there may be many, and most are not in a cache of the processor.
  for (const Session& session : s.sessions()) {
    counts.add_buffers(session);
    counts.blocked += session.shown_as_blocked() ? 1 : 0;
    counts.with_timeout += session.waits_by_command() && session.has_block_timeout() ? 1 : 0;
    counts.listening += session.subscribed() ? 1 : 0;
  }
  clients_section(s.front().clients(), counts, t);
}

void own_stats(Server& s, InfoText& t) {
  const ServerStats& stats = s.stats();
  const auto channels = [&s](SubscriptionKind kind) {
    return s.front().pubsub().channels(kind).size();
  };
  stats_section(s.front().clients(), stats.calls,
                {.commands = stats.commands_processed,
                 .expired_keys = stats.expired_keys,
                 .evicted_keys = stats.evicted_keys,
                 .keyspace_hits = stats.keyspace_hits,
                 .keyspace_misses = stats.keyspace_misses,
                 .unexpected_errors = s.follows() ? s.source().stream().at.failed : 0,
                 .kept_targets = s.migrations().kept(),
                 .channels = channels(SubscriptionKind::kChannel),
                 .patterns = channels(SubscriptionKind::kPattern),
                 .shard_channels = channels(SubscriptionKind::kShard),
                 .tracked_keys = s.front().tracking().key_count(),
                 .tracked_items = s.front().tracking().item_count(),
                 .tracked_prefixes = s.front().tracking().prefix_count(),
                 .denied_auth = stats.acl_denied_auth,
                 .denied_command = stats.acl_denied_command,
                 .denied_key = stats.acl_denied_key,
                 .denied_channel = stats.acl_denied_channel},
                t);
  t.number("undone_transactions", stats.undone_transactions);
  t.number("undone_scripts", stats.undone_scripts);
  t.number("replies_held", stats.replies_held);
  t.number("writes_paused", stats.writes_paused);
}

void wal_section(Server& s, InfoText& t) {
  const WalDevices* devices = s.hooks().wal;
  if (devices == nullptr || devices->count() == 0) return;
  t.section("Wal");
  devices->visit([&t](const std::string& name, WalDevice& device) {
    const Shard& shard = device.shard();
    t.line("wal_" + name,
           fmt::format("size={},used={},first_lsn={},last_lsn={},durable_lsn={},fence={},serves={}",
                       device.bytes(), device.used_bytes(), device.first(), shard.last_seq(),
                       shard.commit_seq(), device.fence(), int{shard.serves()}));
  });
}

void volumes_section(Server& s, InfoText& t) {
  const Volumes* volumes = s.hooks().volumes;
  if (volumes == nullptr || volumes->count() == 0) return;
  t.section("Volumes");
  volumes->visit([&t](const std::string& name, Volume& volume) {
    t.line("volume_" + name, fmt::format("size={},used={},serves={}", volume.bytes(),
                                         volume.used_bytes(), int{volume.shard().serves()}));
  });
}

void own_cpu(Server& s, InfoText& t) {
  cpu_section(s.hooks().process_usage ? s.hooks().process_usage() : ProcessUsage{}, t);
}

void own_modules(Server&, InfoText& t) { modules_section(t); }
void own_commandstats(Server& s, InfoText& t) {
  commandstats_section(s.commands(), s.stats().calls, t);
}
void own_errorstats(Server& s, InfoText& t) { errorstats_section(s.stats().calls, t); }
void own_latencystats(Server& s, InfoText& t) {
  latencystats_section(s.commands(), s.stats().calls, t);
}

struct Section {
  std::string_view name;
  void (*write)(Server&, InfoText&);
  bool in_default;
  bool in_all;
};
constexpr Section kSections[] = {
    {"server", own_server, true, true},
    {"health", health_section, true, true},
    {"clients", own_clients, true, true},
    {"memory", memory_section, true, true},
    {"persistence", persistence_section, true, true},
    {"stats", own_stats, true, true},
    {"replication", replication_section, true, true},
    {"cpu", own_cpu, true, true},
    {"modules", own_modules, true, false},
    {"commandstats", own_commandstats, false, true},
    {"errorstats", own_errorstats, true, true},
    {"latencystats", own_latencystats, false, true},
    {"cluster", cluster_section, true, true},
    {"keyspace", keyspace_section, true, true},
    {"wal", wal_section, true, true},
    {"volumes", volumes_section, true, true},
};

}  // namespace

std::string info_text(Server& server, const std::vector<std::string_view>& sections) {
  InfoText text;
  for (const Section& section : kSections) {
    if (info_wanted(section.name, section.in_default, section.in_all, sections)) {
      section.write(server, text);
    }
  }
  return text.take();
}

}  // namespace holdfast
