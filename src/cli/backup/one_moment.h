// How a backup brings the shards of a cluster to one moment, although each primary stamps its log
// with its own clock.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "base/clock.h"
#include "base/status.h"
#include "cli/shard_finder.h"
#include "resp/protocol/resp_client.h"

namespace holdfast {

// Converts the times of a server's clock to those of this machine's. The error is at most half of
// the fastest round trip, and much less if both directions take equally long.
class RemoteClock {
 public:
  // Reads the server's clock once. A reading that is less exact than an earlier one is ignored,
  // unless it proves that a clock has been set.
  Status measure(RespClient& server);
  // Converts a time that has passed, so the result is never in the future.
  int64_t to_local_ms(int64_t remote_ms) const;

 private:
  int64_t ahead_us_ = 0;
  int64_t error_us_ = 0;
  MonoTime measured_at_;  // 0: never
};

// Finds the newest committed entry of each shard while the writes of all primaries are paused. If
// a write is among those entries, then so is every write that was acknowledged before it began.
// A transaction over several shards is in all of them or in none. The pause is a few round trips
// and commits long, and ends by itself.
Result<std::map<ShardId, Seq>> commits_at_one_moment(const std::vector<ShardFinder::Found>& shards,
                                                     const Credentials& credentials);

}  // namespace holdfast
