// OldReplies: drops the stored replies (store/outcomes.h) that no gateway will ask for any more.
// Clients that have left would otherwise keep them in memory and in every checkpoint for good.
// The table still records that each write was done.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <map>

#include "base/clock.h"
#include "replica/shards.h"

namespace holdfast {

class OldReplies {
 public:
  static constexpr int64_t kKeepMs = 3'600'000;  // the most that gateway.retry_ms can be

  // To be called often. A reply goes once this node has served its shard for kKeepMs since.
  void drop(const Shards& shards, Clock& clock);

 private:
  struct Mark {
    Epoch epoch;
    Seq seq;  // the shard's newest entry at the last look
  };

  std::map<ShardId, Mark> marks_;
  MonoTime looked_at_;
};

}  // namespace holdfast
