// See memory_report.h.
#include "server/metrics/memory_report.h"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>

#include "base/held_memory.h"
#include "replica/devices/volume.h"
#include "replica/devices/wal_device.h"
#include "replica/replica.h"
#include "script/functions.h"
#include "script/scripts.h"
#include "server/feed_trim.h"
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
  work.checkpoints = HeldMemory::total();
  // A copy of what is not committed is on its way to the device. A little always is.
  constexpr uint64_t kAlways = 4 << 20;
  const uint64_t uncommitted = uncommitted_bytes(server.shards());
  if (uncommitted > kAlways) work.checkpoints += uncommitted;
  for (Shard* shard : server.shards().all()) {
    work.logs += shard->replica()->core().tail().memory();
    work.checkpoints += shard->checkpoint().memory();
    const Functions* functions = server.scripting().known_functions(shard->keyspace());
    if (functions != nullptr) work.scripts += functions->lua_bytes();
  }
  if (server.scripting().known_scripts() != nullptr)
    work.scripts += server.scripting().known_scripts()->lua_bytes();
  const ServerHooks& hooks = server.hooks();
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
  report.startup = hooks.startup_memory;
  if (hooks.process_usage) report.process_resident = hooks.process_usage().resident_bytes;
  if (hooks.allocator_usage) report.allocator = hooks.allocator_usage();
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
  const uint64_t data = report.used - std::min(report.used, report.work());
  if (report.limit > 0 && data > report.limit) {
    advice +=
        "Memory is over memory.limit (maxmemory): commands that add data are refused. Delete "
        "keys, or raise the limit.\n";
  } else if (report.limit > 0 && data > report.limit / 10 * 9) {
    advice +=
        "Memory is above 90 % of memory.limit (maxmemory). At the limit, commands that add data "
        "are refused.\n";
  }
  if (report.used > kTooSmallToJudge) {
    if (ratio(report.peak, report.used) > kMuchMore) {
      advice +=
          "Much more memory was used before (used_memory_peak). The process may still hold some of "
          "it; MEMORY PURGE gives it back.\n";
    }
    if (report.fragmentation() > kMuchMore) {
      advice +=
          "The process holds much more memory than is allocated in it (mem_fragmentation_ratio). "
          "MEMORY PURGE may help, a restart does.\n";
    }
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
