// HotKeys: one session of HOTKEYS, which sums up processor time and traffic by key.
#pragma once

#include <cstdint>
#include <optional>

#include "base/process.h"
#include "server/metrics/slot_stats.h"
#include "server/metrics/top_keys.h"
#include "store/slot_set.h"

namespace holdfast {

struct HotKeys {
  static constexpr size_t kCapacity = 1024;

  struct Totals {
    uint64_t took_ns = 0;
    uint64_t net_bytes = 0;
    void add(const CallCost& cost) {
      took_ns += cost.took_ns;
      net_bytes += cost.bytes_in + cost.bytes_out;
    }
  };

  // A call's cost is divided evenly among its keys.
  void count(const CountedCall& call, Random& random);
  void stop(int64_t now_ms, const ProcessUsage& now) {
    ended_ms = now_ms;
    usage_at_end = now;
  }

  // What HOTKEYS START asked for.
  std::optional<TopKeys> by_time, by_bytes;
  uint64_t shown = 10;
  uint64_t sample_ratio = 1;
  uint64_t seconds = 0;  // 0: until it is stopped
  std::optional<SlotSet> slots;

  int64_t started_ms = 0;
  std::optional<int64_t> ended_ms;
  ProcessUsage usage_at_start, usage_at_end;
  Totals all, selected, sampled;
};

}  // namespace holdfast
