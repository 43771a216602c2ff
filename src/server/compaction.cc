// See compaction.h.
#include "server/compaction.h"

#include <algorithm>

#include "base/assert.h"

namespace holdfast {
namespace {

constexpr Duration kSlice = 1ms;
constexpr int64_t kMostJoined = 50;  // slices in one turn
constexpr int64_t kRestMs = 3;
constexpr int kStepsInSlice = 4096;  // Time stands still within the turn of a simulation.
constexpr int kEagerSteps = 32;
constexpr int64_t kEagerRestMs = 25;
constexpr uint64_t kLeastUnused = 2 << 20;
// Eviction leaves room for a 64th of the limit at a time, which new keys of the same sizes fill.
constexpr uint64_t kUnusedShareOfLimit = 32;
constexpr uint64_t kUnusedShareOfData = 8;
constexpr uint64_t kGrowthShare = 24;  // of the limit: what the slabs may gain during a pass
constexpr uint64_t kExcessShare = 8;   // of the limit: by how much data and unused room may pass it

uint64_t unused_in(const slabs::Usage& usage) { return usage.active - usage.blocks; }

}  // namespace

void Compaction::look(uint64_t used) {
  used_ = used;
  if (running_) return keep_pace();
  const slabs::Usage now = usage_();
  stuck_bytes_ = std::min(stuck_bytes_, unused_in(now));
  uint64_t share = memory_.bytes() > 0 ? memory_.bytes() / kUnusedShareOfLimit : UINT64_MAX;
  if (options_.memory_limit == 0) share = std::min(share, now.blocks / kUnusedShareOfData);
  const bool due = unused_in(now) > stuck_bytes_ + std::max(share, kLeastUnused);
  if ((due && options_.memory_compaction) || options_.compacts_eagerly) start();
}

void Compaction::start() {
  HF_ASSERT(!running_ && walks_.empty());
  running_ = true;
  for (const Shard* shard : shards_.all()) walks_.push_back({shard->id()});
  at_start_ = usage_();
  seen_bytes_ = freed_bytes_ = 0;
  rests_since_ = reactor_.clock().mono();
  slabs::begin_pass();
  reactor_.post(lifetime_.guard([this] { slice(); }));
}

void Compaction::slice() {
  const MonoTime start_time = reactor_.clock().mono();
  const int64_t slices =
      behind_ ? std::clamp((start_time - rests_since_) / kSlice, int64_t{1}, kMostJoined) : 1;
  const int64_t most_steps = options_.compacts_eagerly ? kEagerSteps : slices * kStepsInSlice;
  slabs::begin_slice(options_.compacts_eagerly);
  Duration took = 0s;
  for (int steps = 0; steps < most_steps && took < slices * kSlice && step(); ++steps) {
    took = reactor_.clock().mono() - start_time;
  }
  const slabs::Slice done = slabs::end_slice();
  rests_since_ = start_time + took;
  seen_bytes_ += done.seen_bytes;
  freed_bytes_ += done.freed_bytes;
  stats_.blocks_moved += done.moved;
  stats_.blocks_left += done.left;
  stats_.longest_compaction_us = std::max(stats_.longest_compaction_us, took / 1us);
  if (walks_.empty()) return end();
  keep_pace();
  const auto next = lifetime_.guard([this] { slice(); });
  if (behind_) return reactor_.post(next);
  reactor_.run_after(from_ms(options_.compacts_eagerly ? kEagerRestMs : kRestMs), next);
}

// False: the pass is through.
bool Compaction::step() {
  if (walks_.empty()) return false;
  Walk& walk = walks_.back();
  Shard* shard = shards_.find(walk.shard);
  const bool more = shard != nullptr && (shard->keyspace().compact(&walk.keys) ||
                                         indexing_.of(*shard).compact(&walk.indexes));
  if (!more) walks_.pop_back();
  return true;
}

void Compaction::keep_pace() {
  constexpr double kAtOnce = 0.25;  // of the growth
  const uint64_t limit = memory_.bytes();
  const slabs::Usage now = usage_();
  const double progress = double(seen_bytes_) / double(std::max<uint64_t>(at_start_.blocks, 1));
  const double growth = double(limit) / kGrowthShare * (kAtOnce + (1 - kAtOnce) * progress);
  const uint64_t held = used_ + unused_in(now);
  const bool slabs_grow = held > limit && double(now.active) > double(at_start_.active) + growth;
  // What grows outside of the slabs, as an index does, displaces values and leaves their room
  // unused.
  const bool gaps_grow = held > limit + limit / kExcessShare &&
                         double(unused_in(now)) > double(unused_in(at_start_)) + growth;
  behind_ = running_ && limit > 0 && (slabs_grow || gaps_grow);
  memory_.set_compaction_behind(behind_);
}

void Compaction::end() {
  HF_ASSERT(running_);
  running_ = false;
  slabs::end_pass();
  stuck_bytes_ = unused_in(at_start_) - std::min(unused_in(at_start_), freed_bytes_);
  keep_pace();
}

Compaction::~Compaction() {
  if (running_) slabs::end_pass();
}

}  // namespace holdfast
