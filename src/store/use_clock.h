// UseClock: what the 32 bits that an object has for its use say (Object::access).
//
// Usually the second of its last use. By the lfu policies how often it is used, too: a logarithmic
// counter (Morris 1978) that falls as time goes by, with the constants that Redis has:
//
//   [1][minute of the last use, 23 bits][counter, 8 bits]
//
// The highest bit tells one from the other, so that a change of the policy needs no look at any
// key.
#pragma once

#include <algorithm>
#include <cstdint>

#include "store/object.h"

namespace holdfast {

class UseClock {
 public:
  struct Counting {
    bool on = false;
    uint32_t log_factor = 10;    // the larger, the more uses the counter takes to rise
    uint32_t decay_minutes = 1;  // after so long without use it falls by one; 0: never
  };

  void set_seconds(uint32_t now) { seconds_ = now & kSecondsMask; }
  void count(const Counting& how) { counting_ = how; }

  // What an object gets that is used now, having had `access`.
  uint32_t used(uint32_t access) { return counting_.on ? counted(access) : seconds_; }
  void note_use(Object& object) { object.set_access(used(object.access())); }
  // Another copy of the object has been used, and has that counter now.
  void note_use_elsewhere(Object& object, uint8_t counter) const {
    const uint8_t higher = std::max(counter, frequency(object.access()));
    object.set_access(counting_.on ? with_frequency(higher) : seconds_);
  }
  // What an object gets that was used so long ago, or has that counter.
  uint32_t idle_for(uint32_t seconds) const { return seconds_ - std::min(seconds, seconds_); }
  uint32_t with_frequency(uint8_t counter) const { return kCounted | minutes() << 8 | counter; }

  uint32_t idle_seconds(uint32_t access) const {
    if ((access & kCounted) != 0) return idle_minutes(access) * 60;
    return access > seconds_ ? 0 : seconds_ - access;
  }
  uint8_t frequency(uint32_t access) const {
    if ((access & kCounted) == 0) return kFirst;  // not counted yet
    const uint32_t counter = access & 0xff;
    const uint32_t falls =
        counting_.decay_minutes == 0 ? 0 : idle_minutes(access) / counting_.decay_minutes;
    return static_cast<uint8_t>(counter - std::min(counter, falls));
  }

 private:
  static constexpr uint32_t kCounted = 1U << 31;
  static constexpr uint32_t kSecondsMask = kCounted - 1;
  static constexpr uint32_t kMinutesMask = (1U << 23) - 1;
  static constexpr uint8_t kFirst = 5;  // of a new key, which is to have a chance

  uint32_t minutes() const { return seconds_ / 60 & kMinutesMask; }
  uint32_t idle_minutes(uint32_t access) const {
    return (minutes() - (access >> 8)) & kMinutesMask;
  }
  uint32_t counted(uint32_t access) {
    uint32_t counter = frequency(access);
    const uint64_t above = counter - std::min<uint32_t>(counter, kFirst);
    chance_ = chance_ * 6364136223846793005ULL + 1442695040888963407ULL;
    const bool rises = chance_ >> 32 < (1ULL << 32) / (above * counting_.log_factor + 1);
    if ((access & kCounted) != 0 && rises && counter < 255) ++counter;
    return with_frequency(static_cast<uint8_t>(counter));
  }

  uint32_t seconds_ = 0;
  Counting counting_;
  uint64_t chance_ = 1;
};

}  // namespace holdfast
