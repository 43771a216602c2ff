// Seldom: keeps a line that would come again and again from filling the log.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "base/clock.h"

namespace holdfast {

class Seldom {
 public:
  // Whether to say it: it was not said for a while.
  bool may_say(const std::string& what, MonoTime now) {
    if (said_.size() >= kMaxSaid) said_.clear();
    const auto [said, fresh] = said_.try_emplace(what, now);
    if (!fresh && now - said->second < kSayAgain) return false;
    said->second = now;
    return true;
  }

 private:
  static constexpr Duration kSayAgain = 10s;
  static constexpr size_t kMaxSaid = 64;

  std::map<std::string, MonoTime> said_;  // when
};

}  // namespace holdfast
