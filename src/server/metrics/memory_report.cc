// See memory_report.h.
#include "server/metrics/memory_report.h"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>

#include "base/held_memory.h"
#include "replica/devices/volume.h"
#include "replica/devices/wal_device.h"
#include "replica/replica.h"
#include "resp/protocol/reply_blocks.h"
#include "script/functions.h"
#include "script/scripts.h"
#include "server/feed/feed_trim.h"
#include "server/server.h"

namespace holdfast {

double ratio(uint64_t a, uint64_t b) { return b == 0 ? 0 : double(a) / double(b); }

double MemoryReport::dataset_percent() const {
  return used > startup ? 100 * ratio(dataset(), used - startup) : 0;
}
double MemoryReport::peak_percent() const { return 100 * ratio(used, peak); }
double MemoryReport::fragmentation() const { return ratio(process_resident, used); }

WorkMemory work_memory(Server& server) {
  WorkMemory work;
  const ServerHooks& hooks = server.hooks();
  // A server always needs a little for each of the next three, which counts as data.
  constexpr uint64_t kAlwaysUncommitted = 4 << 20, kAlways = 256 << 10;
  const auto unless_little = [](uint64_t bytes, uint64_t little) {
    return bytes > little ? bytes : 0;
  };
  const uint64_t backlog =
      server.shards().sum([](Shard& s) { return s.checkpoint().backlog_memory(); });
  const uint64_t buffers =
      server.front().clients().memory().own_bytes() + HeldMemory::total(HeldMemory::kMessage) +
      HeldMemory::total(HeldMemory::kRead) + server.front().tracking().work_memory() +
      bytes_left_to_replies() +
      (hooks.gateway != nullptr ? hooks.gateway->clients().memory().own_bytes() : 0);
  work.buffers = unless_little(buffers, kAlways);
  // A copy of what is not committed is on its way to the device.
  work.checkpoints = HeldMemory::total(HeldMemory::kImage) + unless_little(backlog, kAlways) +
                     unless_little(uncommitted_bytes(server.shards()), kAlwaysUncommitted);
  for (Shard* shard : server.shards().all()) {
    work.logs += shard->replica()->core().tail().footprint();
    work.checkpoints += shard->checkpoint().memory();
    work.buffers += shard->keyspace().catalog().outcomes().memory();  // Eviction cannot free them.
    const Functions* functions = server.scripting().known_functions(shard->keyspace());
    if (functions != nullptr) work.scripts += functions->lua_bytes();
  }
  if (const Scripts* scripts = server.scripting().known_scripts())
    work.scripts += scripts->lua_bytes() + scripts->script_bytes();
  work.scripts += server.scripting().over_shards_bytes;
  const auto add = [&work](const std::string&, const Device& device) {
    const Shard& shard = device.shard();
    work.devices += shard.replica()->core().tail().memory() + shard.checkpoint().memory();
  };
  if (hooks.wal != nullptr) hooks.wal->visit_any(add);
  if (hooks.volumes == nullptr) return work;
  hooks.volumes->visit_any(add);
  hooks.volumes->visit([&work](const std::string&, Volume& volume) {
    const Keyspace& keyspace = volume.shard().keyspace();
    constexpr uint64_t kBytes = Volume::kChunk + Volume::kChunk / 4;  // as they are allocated
    const uint64_t strings = keyspace.size(0);  // what is being freed is in none
    work.volumes += (strings - std::min(strings, keyspace.cold().count())) * kBytes;
  });
  return work;
}

MemoryReport memory_report(Server& server) {
  const ServerHooks& hooks = server.hooks();
  MemoryReport report;
  static_cast<WorkMemory&>(report) = work_memory(server);
  report.used = server.hooks().used_bytes();
  report.peak = std::max(report.used, server.stats().peak_memory);
  report.limit = server.options().memory_limit;
  if (server.memory().bytes() > 0) report.bound = most_resident(server.memory().bytes());
  report.full = server.memory().out_of_memory();
  report.startup = hooks.startup_memory;
  if (hooks.process_usage) report.process_resident = hooks.process_usage().resident_bytes;
  report.allocator = hooks.allocator_usage();
  for (const Session& session : server.sessions()) report.clients += session.memory();
  report.feeds = server.shards().sum(feed_bytes);
  report.indexes = server.indexing().memory();
  for (int number = 0; number < kDbCount; ++number) {
    DatabaseMemory database{number, 0, 0};
    for (Shard* shard : server.shards().all()) {
      const Keyspace& keyspace = shard->keyspace();
      const DbId db = keyspace.physical(number);
      database.tables += keyspace.table_memory(db);
      database.keys += keyspace.size(db);
    }
    report.tables += database.tables;
    report.keys += database.keys;
    if (database.keys > 0) report.databases.push_back(database);
  }
  return report;
}

uint64_t uncommitted_bytes(const Shards& shards) {
  return shards.sum([](Shard& shard) { return shard.uncommitted_bytes(); });
}

std::string memory_advice(const MemoryReport& report) {
  constexpr uint64_t kTooSmallToJudge = 5 << 20;  // below this, ratios are noise
  constexpr double kMuchMore = 1.5;
  std::string advice;
  if (report.full && report.limit == 0) {
    advice +=
        "The memory of the machine or container is used up: commands that add data are refused. "
        "Delete keys, or add memory.\n";
  } else if (report.full) {
    advice +=
        "Memory is over memory.limit (maxmemory): commands that add data are refused. Delete "
        "keys, or raise the limit.\n";
  }
  constexpr uint64_t kOfProcess = 50 << 20;  // its code, and what the allocators keep at hand
  if (report.limit > 0 && report.process_resident > report.bound) {
    advice +=
        "The process holds much more memory than memory.limit (used_memory_rss). In INFO memory, "
        "mem_not_counted_for_evict and the fields behind it say what for.\n";
  } else if (report.process_resident > kOfProcess &&
             ratio(report.process_resident - kOfProcess, report.used) > kMuchMore) {
    advice +=
        "The process holds much more memory than is allocated in it (mem_fragmentation_ratio). "
        "MEMORY PURGE may help, a restart does.\n";
  }
  if (report.clients > kTooSmallToJudge && report.clients > report.used / 2) {
    advice += "Most memory is buffers of clients. See CLIENT LIST, fields tot-mem and omem.\n";
  }
  return advice.empty() ? "No memory problem found.\n" : advice;
}

std::string human_bytes(uint64_t bytes) {
  constexpr std::string_view kUnits = "KMGTP";
  if (bytes < 1024) return std::to_string(bytes) + "B";
  double value = double(bytes) / 1024;
  size_t unit = 0;
  for (; value >= 1024 && unit + 1 < kUnits.size(); ++unit) value /= 1024;
  return fmt::format("{:.2f}{}", value, kUnits[unit]);
}

}  // namespace holdfast
