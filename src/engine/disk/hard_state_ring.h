// HardStateRing: what the shards of an open store have promised, and the generation of its log.
// DiskEngine saves the former, and recovery raises the latter.
//
// Invariant: each write has all states, and is done when both of its copies are on stable media.
#pragma once

#include "engine/disk/store_files.h"

namespace holdfast::disk {

class HardStateRing {
 public:
  HardStateRing(StoreFiles& files, HardStates found) : files_(files), states_(std::move(found)) {}

  const HardStates& states() const { return states_; }
  // Without a state, the shard has none any more.
  void save(ShardId shard, const std::optional<HardState>& state, Done done);
  // Waits for the device. If a shard is named, it and all others are distrusted from now on.
  Status begin_generation(std::optional<ShardId> distrusted);

 private:
  AlignedBuffer block_of(uint64_t copy) const;
  void write();

  StoreFiles& files_;
  HardStates states_;
  bool saving_ = false;
  std::vector<Done> waiters_;  // for the next write
};

}  // namespace holdfast::disk
