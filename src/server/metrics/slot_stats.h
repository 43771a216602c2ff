// SlotStats: the size and the load of each slot that this node serves, for CLUSTER SLOT-STATS and
// for the coordinators' balancer. A database other than 0 counts as a part of its slot.
//
// Commands are counted as they run. Bytes are counted by a census that visits a bounded number of
// keys at each tick, so that writes pay nothing for it. A slot's figures begin anew whenever this
// node begins to serve it. Outside of a cluster nothing is counted.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/random.h"
#include "replica/consensus/message.h"
#include "replica/shards.h"
#include "resp/command.h"
#include "server/metrics/top_keys.h"

namespace holdfast {

struct CallCost {
  uint64_t took_ns = 0;
  uint64_t bytes_in = 0;
  uint64_t bytes_out = 0;
};

// A command that has run.
struct CountedCall {
  const Command& command;
  std::span<const std::string_view> args;
  int slot;     // Route::slot
  bool nested;  // Its cost is a part of that of a transaction or script.
  CallCost cost;
};

class SlotStats {
 public:
  // Totals since this node began to serve the slot.
  struct Use {
    uint64_t commands = 0;
    CallCost cost;
  };

  // `shards` outlives this.
  explicit SlotStats(const Shards& shards);

  // REQUIRES: the call has a slot.
  void count(const CountedCall& call);
  // Call this every 100 ms. Load is averaged over `window_ms`.
  void tick(int64_t now_ms, int64_t window_ms);

  // The figures of slots exist only in a cluster.
  const Use& use(SlotId slot) const { return uses_[slot]; }
  uint64_t keys(SlotId slot) const;
  uint64_t bytes(SlotId slot) const;
  Weights weights() const;

 private:
  static constexpr uint64_t kSampleRatio = 64;
  static constexpr size_t kSampledKeys = 32;

  struct Measured {
    uint64_t bytes = 0;  // when the census last came by, of so many keys:
    uint32_t keys = 0;
    uint32_t rate = 0;             // commands a second, in the last window
    uint64_t commands_before = 0;  // when the present window began
    uint8_t windows = 0;           // that have begun since it is served here, up to 2
    bool served = false;
    bool counted = false;
  };
  // Where the census is, and what it has found in that slot.
  struct Census {
    uint32_t slot = kSlotCount;
    DbId db = 0;
    uint64_t cursor = 0;
    uint64_t bytes = 0;
    uint32_t keys = 0;
    bool only_new = false;  // Slots that have just come are counted before all others.
  };

  void sample_key(const CountedCall& call);
  void begin_second();
  void end_window(uint64_t length_ms);
  void take_census();
  void add_parts(const Shard& shard, ShardWeights* weights) const;

  const Shards& shards_;
  std::vector<Use> uses_;
  std::vector<Measured> measured_;
  Census census_;
  uint64_t census_seq_ = 0;  // The sum of the shards' last entries when a full census last began.
  int64_t second_ms_ = 0, window_ms_ = 0;  // when the present ones began
  SeededRandom random_{1};
  uint64_t until_sample_ = 1;
  TopKeys sampled_{kSampledKeys};           // Each name begins with the two bytes of its slot.
  std::map<SlotId, std::string> hot_keys_;  // that had most of their slot's load in the last window
};

}  // namespace holdfast
