// RefusedWrites: the numbered writes that a node has just refused on one connection of a gateway,
// because it did not serve their slots.
//
// The gateway sends such a write again. Until then, the same client's later writes to that slot
// may already be on their way, and must be refused too, or they would overtake it.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <map>
#include <utility>

#include "base/clock.h"
#include "store/outcomes.h"

namespace holdfast {

class RefusedWrites {
 public:
  // `tag` need not be given: the refusal of any request counts for lately().
  void note(const WriteTag& tag, int slot, MonoTime now) {
    if (numbers_.size() >= kMost) numbers_.clear();
    if (tag.given() && !overtakes(tag, slot, now)) numbers_[{tag.session, slot}] = tag.number;
    until_ = now + kKeptTime;
  }

  // True if an earlier write of the same client to this slot has yet to come again.
  bool overtakes(const WriteTag& tag, int slot, MonoTime now) {
    if (numbers_.empty() || !tag.given()) return false;
    if (!lately(now)) numbers_.clear();
    const auto found = numbers_.find({tag.session, slot});
    if (found == numbers_.end()) return false;
    if (tag.first <= found->second && found->second < tag.number) return true;
    numbers_.erase(found);
    return false;
  }

  // True if any request was refused a moment ago.
  bool lately(MonoTime now) const { return now < until_; }

 private:
  // Beyond these bounds a write can be overtaken, and its client then gets the refusal.
  static constexpr Duration kKeptTime = 1s;
  static constexpr size_t kMost = 1 << 16;

  std::map<std::pair<uint64_t, int>, uint64_t> numbers_;  // by the gateway's client and the slot
  MonoTime until_ = MonoTime::min();
};

}  // namespace holdfast
