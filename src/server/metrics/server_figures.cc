// See server_figures.h.
#include "server/metrics/server_figures.h"

#include <algorithm>

#include "base/text/escape.h"
#include "server/metrics/health.h"
#include "server/server.h"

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
  for (const EngineFact& fact : engine.describe(EnginePart::kFiles)) {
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

}  // namespace

Figures ServerFigures::take() {
  constexpr uint64_t kNsPerUs = 1000;
  Figures figures;
  figures.commands = static_cast<uint64_t>(server_.front().clients().stats.ops_per_second);
  figures.clients = server_.front().clients().all().size();
  figures.memory_bytes = server_.hooks().used_bytes();
  const std::vector<Shard*>& shards = server_.shards().all();
  if (!shards.empty()) figures.disk_bytes = room_taken(shards[0]->engine());  // they share it
  if (Disk* disk = server_.hooks().disk; disk != nullptr) {
    const DiskRoom room = disk->room(server_.options().data_dir);
    figures.more = MoreFigures{room.bytes, room.free_bytes, {}};
  }
  Histogram commits;
  for (Shard* shard : server_.router().hosted_shards()) {
    const Histogram& all = shard->traces().commit_ns();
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
  }
  for (const CommandLogEntry& entry : server_.executor().logs().slow.entries()) {
    if (figures.slow.size() == Figures::kMaxSlow) break;
    figures.slow.push_back({entry.wall_seconds * 1000, static_cast<uint64_t>(entry.amount),
                            text_of(server_.commands(), entry)});
  }
  return figures;
}

}  // namespace holdfast
