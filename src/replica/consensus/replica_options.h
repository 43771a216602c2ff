// How a replica of a shard's log goes about its protocol (replica_core.h): who it is, how long it
// waits, and how much it sends ahead.
#pragma once

#include <cstddef>
#include <cstdint>

#include "base/clock.h"
#include "base/types.h"
#include "replica/consensus/view.h"

namespace holdfast {

struct ReplicaOptions {
  static constexpr int64_t kDrift = 1000;             // one part in so many
  static constexpr Duration kDiskTimePerByte = 10ns;  // 100 MB/s: what a log must do to look alive

  ShardId shard = 0;
  Member self;
  bool coordinated = false;  // CoordinatedCore; else ElectedCore
  Duration heartbeat = 50ms;
  Duration lease_time = 200ms;
  Duration silence = 250ms;            // a leader that is not heard is taken for gone
  Duration quorum_lost_after = 400ms;  // nothing heard from W for so long: accept no writes
  Duration stalled_after = 500ms;      // a write takes longer than its bytes need: look dead
  Duration handover_time = 500ms;      // at most
  bool lease_reads = true;             // false: reads are confirmed even under a lease
  uint64_t prepare_bytes = 256 << 10;  // of entries that are read back for a member
  uint64_t window_bytes = 8 << 20;     // sent to a member and not acknowledged; see shrink_log()
  size_t window_prepares = 64;
  uint64_t memory_bytes = 16 << 20;  // of the newest entries
};

}  // namespace holdfast
