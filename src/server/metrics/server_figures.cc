// See server_figures.h.
#include "server/metrics/server_figures.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <utility>

#include "base/text/escape.h"
#include "server/cross_shard/cross_shard.h"
#include "server/metrics/health.h"
#include "server/metrics/memory_report.h"
#include "server/server.h"
#include "server/sync/followers.h"

namespace holdfast {
namespace {

uint64_t keys_of(const Keyspace& keyspace) {
  uint64_t keys = 0;
  for (int db = 0; db < kDbCount; ++db) keys += keyspace.shown_size(keyspace.physical(db));
  return keys;
}

// By the files, whatever of them is in use; of engines that do not say that, what they keep.
uint64_t room_taken(const Engine& engine) {
  uint64_t bytes = 0;
  for (const EngineFact& fact : engine.monitor().describe(EnginePart::kFiles)) {
    if (fact.name.ends_with("_file_bytes")) bytes += std::get<uint64_t>(fact.value);
  }
  const EngineStats stats = engine.stats();
  return bytes != 0 ? bytes : stats.record_bytes + stats.log_bytes;
}

// The command and its keys. Its other words may be secrets, or a script that has some.
std::string text_of(const CommandTable& commands, const CommandLogEntry& entry) {
  constexpr size_t kMost = 200;
  const std::vector<std::string_view> args(entry.args.begin(), entry.args.end());
  const Command* command = commands.find(args[0]);
  const Command* called = command == nullptr ? nullptr : command->called(args);
  if (called == nullptr) return "unknown command";
  std::string text = entry.args[0];
  if (called != command) text += ' ' + entry.args[1];
  std::vector<FoundKey> keys;
  if (!find_keys(called->spec, args, &keys)) return text;
  for (const FoundKey& key : keys) {
    text += ' ';
    append_escaped(text, args[key.index], false);
    if (text.size() <= kMost) continue;
    text.resize(kMost);
    return text + "...";
  }
  return text;
}

// CONFIG RESETSTAT makes a counter begin again.
uint64_t growth(uint64_t now, uint64_t* before) {
  const uint64_t was = std::exchange(*before, now);
  return now >= was ? now - was : now;
}

}  // namespace

// This only reads counters that INFO has anyway, so it adds nothing to the cost of a command.
UsageFigures ServerFigures::take_usage() {
  constexpr double kRecentS = 60;
  const BootTime now = server_.clock().boot();
  const bool first = taken_at_ == BootTime();
  const double seconds = std::max(1.0, to_seconds(now - std::exchange(taken_at_, now)));
  const auto rounded = [](double value) { return static_cast<uint64_t>(std::llround(value)); };
  const auto rate = [&](uint64_t count) { return rounded(static_cast<double>(count) / seconds); };
  const double fade = std::exp(-seconds / kRecentS);
  const ServerStats& stats = server_.stats();
  UsageFigures usage;
  calls_.resize(server_.commands().id_count());
  const auto count = [&](const Command& command) {
    Calls& calls = calls_[command.id];
    const uint64_t more = growth(stats.calls.of(command).calls, &calls.total);
    calls.recent = first ? 0 : calls.recent * fade + static_cast<double>(more);
    if (calls.recent >= 0.5) usage.busiest.emplace_back(command.full_name, rounded(calls.recent));
    (command.has(kWrite)      ? usage.writes
     : command.has(kReadonly) ? usage.reads
                              : usage.others) += more;
  };
  for (const auto& command : server_.commands().commands()) {
    count(*command);
    for (const auto& subcommand : command->subcommands) count(*subcommand);
  }
  for (uint64_t* kind : {&usage.reads, &usage.writes, &usage.others}) *kind = rate(*kind);
  std::ranges::sort(usage.busiest, std::greater(), [](const auto& one) { return one.second; });
  usage.busiest.resize(std::min(usage.busiest.size(), UsageFigures::kMaxBusiest));
  usage.hits = rate(growth(stats.keyspace_hits, &hits_));
  usage.misses = rate(growth(stats.keyspace_misses, &misses_));
  usage.evicted = rate(growth(stats.evicted_keys, &evicted_));
  usage.expired = rate(growth(stats.expired_keys, &expired_));
  const uint64_t used = server_.hooks().used_bytes();
  usage.memory_limit = server_.options().memory_limit;
  usage.memory_counted = used - std::min(used, work_memory(server_).work());
  if (const auto& process = server_.hooks().process_usage)
    usage.resident_bytes = process().resident_bytes;
  if (const CrossShard* cross_shard = server_.cross_shard()) usage.note = cross_shard->note();
  for (const Shard* shard : server_.shards().all()) {
    const int64_t ms = server_.followers().backed_up_ms(shard->id());
    if (ms != 0) usage.backups.emplace_back(shard->id(), ms);
  }
  return usage;
}

Figures ServerFigures::take() {
  constexpr uint64_t kNsPerUs = 1000;
  Figures figures;
  figures.commands = static_cast<uint64_t>(server_.front().clients().stats.ops_per_second);
  figures.clients = server_.front().applications();
  figures.memory_bytes = server_.hooks().used_bytes();
  const std::vector<Shard*>& shards = server_.shards().all();
  if (!shards.empty()) figures.disk_bytes = room_taken(shards[0]->engine());  // they share it
  MoreFigures& more = figures.more.emplace();
  more.usage = take_usage();
  if (Disk* disk = server_.hooks().disk; disk != nullptr) {
    const DiskRoom room = disk->room(server_.options().data_dir);
    more.device_bytes = room.bytes;
    more.device_free_bytes = room.free_bytes;
  }
  Histogram commits;
  for (Shard* shard : server_.router().hosted_shards()) {
    const Histogram& all = shard->traces().commit_times();
    Histogram& before = commits_[shard->id()];
    if (all.count() < before.count()) before.reset();  // another shard of that number
    commits.add(all.since(before));
    before = all;
    if (figures.shards.size() == NodeReport::kMaxReplicas) continue;
    figures.shards.push_back({shard->id(), shard->last_seq(), keys_of(shard->keyspace())});
  }
  server_.router().visit_devices([&](DeviceRecord::Kind, const std::string&, const Device& device) {
    const auto told = std::ranges::find(figures.shards, device.shard().id(), &ShardFigures::shard);
    if (told != figures.shards.end() && device.shard().id() != 0) told->keys = device.used_bytes();
  });
  figures.commit_median_us = commits.percentile(0.5) / kNsPerUs;
  figures.commit_p99_us = commits.percentile(0.99) / kNsPerUs;
  for (const Problem& problem : find_problems(server_)) {
    if (figures.problems.size() == Figures::kMaxProblems) break;
    figures.problems.push_back(problem.text.substr(0, Figures::kMaxText));
    more.usage->problem_names.push_back(problem.name.substr(0, Figures::kMaxText));
  }
  for (const CommandLogEntry& entry : server_.executor().logs().slow.entries()) {
    if (figures.slow.size() == Figures::kMaxSlow) break;
    figures.slow.push_back({entry.wall_seconds * 1000, static_cast<uint64_t>(entry.amount),
                            text_of(server_.commands(), entry)});
  }
  return figures;
}

}  // namespace holdfast
