// TimeShare: how long a task that goes on in each turn may work before others have theirs: a
// quarter of the time that they had since. So the task has its share of a busy thread, too, whose
// turns are few and long.
#pragma once

#include <algorithm>
#include <cstdint>

#include "base/clock.h"

namespace holdfast {

class TimeShare {
 public:
  explicit TimeShare(Clock& clock) : clock_(clock), ended_ns_(clock.mono_ns()) {}

  void begin() {
    began_ns_ = clock_.mono_ns();
    until_ns_ = began_ns_ + std::min((began_ns_ - ended_ns_) / 4, kMostNs);
  }
  // To be asked after each step. Where work takes no time, in the simulation, one is enough.
  bool over() {
    ended_ns_ = clock_.mono_ns();
    return ended_ns_ >= until_ns_ || ended_ns_ == began_ns_;
  }

 private:
  static constexpr int64_t kMostNs = 1'000'000;  // nobody should notice

  Clock& clock_;
  int64_t ended_ns_;
  int64_t began_ns_ = 0, until_ns_ = 0;
};

}  // namespace holdfast
