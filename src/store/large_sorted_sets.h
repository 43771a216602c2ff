// LargeSortedSets: finds the sorted set that an operator should know of. Unlike a hash or a set, it
// has to be in memory whole while it is used. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "base/clock.h"
#include "base/types.h"

namespace holdfast {

class LargeSortedSets {
 public:
  using Name = std::pair<DbId, std::string>;
  static constexpr uint64_t kOften = 10;  // reads in a minute

  static bool is_near(uint64_t bytes, uint64_t limit) { return bytes > limit / 4 * 3; }
  // One has grown, or has come into memory.
  void note_size(DbId db, std::string_view key, uint64_t bytes, uint64_t limit) {
    if (is_near(bytes, limit) && (near_.first != db || near_.second != key)) near_ = Name(db, key);
  }
  // The last that was near the limit. It may have shrunk or gone since.
  const Name& near_limit() const { return near_; }

  // A large one is being read from the device.
  void note_read(DbId db, std::string_view key, BootTime now) {
    constexpr size_t kMaxNames = 1024;
    if (now - counted_from_ > kMinute || reads_.size() == kMaxNames) {
      reads_.clear();
      counted_from_ = now;
    }
    if (++reads_[Name(db, key)] < kOften) return;
    often_ = key;
    often_at_ = now;
  }
  // Null unless one has been read often, and again within the last minute.
  const std::string* read_often(BootTime now) const {
    return often_at_ != BootTime() && now - often_at_ <= kMinute ? &often_ : nullptr;
  }

 private:
  static constexpr Duration kMinute = 60s;

  Name near_;
  std::map<Name, uint64_t> reads_;
  std::string often_;
  BootTime counted_from_, often_at_;
};

}  // namespace holdfast
