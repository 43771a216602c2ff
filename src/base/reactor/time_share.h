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
  explicit TimeShare(Clock& clock) : clock_(clock), ended_at_(clock.mono()) {}

  void begin() {
    began_at_ = clock_.mono();
    until_ = began_at_ + std::min((began_at_ - ended_at_) / 4, kMostTime);
  }
  // To be asked after each step. Where work takes no time, in the simulation, one is enough.
  bool over() {
    ended_at_ = clock_.mono();
    return ended_at_ >= until_ || ended_at_ == began_at_;
  }

 private:
  static constexpr Duration kMostTime = 1ms;  // nobody should notice

  Clock& clock_;
  MonoTime ended_at_;
  MonoTime began_at_, until_;
};

}  // namespace holdfast
