// How a replica of a shard's log goes about its protocol (replica_core.h): who it is, how long it
// waits, and how much it sends ahead.
#pragma once

#include <cstddef>
#include <cstdint>

#include "base/types.h"
#include "replica/consensus/view.h"

namespace holdfast {

struct ReplicaOptions {
  static constexpr int64_t kMs = 1'000'000;
  static constexpr int64_t kDrift = 1000;        // one part in so many
  static constexpr int64_t kDiskNsPerByte = 10;  // 100 MB/s: what a log must do to look alive

  ShardId shard = 0;
  Member self;
  bool coordinated = false;  // CoordinatedCore; else ElectedCore
  int64_t heartbeat_ns = 50 * kMs;
  int64_t lease_ns = 200 * kMs;
  int64_t silent_ns = 250 * kMs;       // a leader that is not heard is taken for gone
  int64_t quorum_lost_ns = 400 * kMs;  // nothing heard from W for so long: accept no writes
  int64_t disk_stall_ns = 500 * kMs;   // a write takes longer than its bytes need: look dead
  int64_t handover_ns = 500 * kMs;     // at most
  bool lease_reads = true;             // false: reads are confirmed even under a lease
  uint64_t prepare_bytes = 256 << 10;  // of entries that are read back for a member
  uint64_t window_bytes = 8 << 20;     // sent to a member and not acknowledged; see shrink_log()
  size_t window_prepares = 64;
  uint64_t memory_bytes = 16 << 20;  // of the newest entries
};

}  // namespace holdfast
