// SentinelView: the gateways as a Sentinel shows them, and the events by which it tells of changes.
// The master is the data port of the named gateway, the replicas are the read ports of all, and the
// Sentinels are the Sentinel ports of the others. This is pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/net/net.h"

namespace holdfast {

inline constexpr std::string_view kSwitchChannel = "+switch-master";

struct SentinelView {
  struct Instance {
    Address address;
    std::string run_id;
    bool is_down = false;
    MonoTime down_since = {};  // It has a meaning only while is_down is set.
  };

  Instance master;
  std::vector<Instance> replicas = {}, sentinels = {};
};

struct SentinelEvent {
  std::string_view channel;
  std::string text;
};

// Sets down_since in `view`. An instance that was down in `before` keeps its time.
void note_down_times(const SentinelView& before, SentinelView* view, MonoTime now);

// In Redis's words. `name` is that of the master.
std::vector<SentinelEvent> events_between(const SentinelView& before, const SentinelView& now,
                                          std::string_view name);

}  // namespace holdfast
