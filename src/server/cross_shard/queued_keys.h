// QueuedKeys: the keys of a node that transactions over shards have often found locked of late.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "base/clock.h"

namespace holdfast {

class QueuedKeys {
 public:
  void count(std::string_view key, MonoTime now);
  // Names the worst keys and the remedy; empty if the layout is not slow.
  std::string note(MonoTime now) const;

 private:
  static constexpr Duration kPeriod = 10s;
  using Counts = std::map<std::string, uint64_t, std::less<>>;

  int64_t period_ = 0;
  Counts current_, previous_;
};

}  // namespace holdfast
