// Room: the memory that one aggregation may take. What it has taken is no data, and evicts none.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <stdexcept>
#include <utility>

#include "base/allowance.h"
#include "base/held_memory.h"

namespace holdfast::search {

class Room {
 public:
  // `spare` tells half of the memory that is free.
  Room(uint64_t most_bytes, Allowance::Spare spare)
      : most_(std::min(most_bytes, kMostBytes)), spare_(std::move(spare)) {}

  // Throws std::length_error if there is not so much.
  void take(uint64_t bytes) {
    used_ += bytes;
    if (used_ <= announced_) return;
    if (used_ > most_ || !is_affordable()) throw std::length_error("aggregation");
    announced_ = used_ + kStepBytes;
    held_.emplace(used_, HeldMemory::kRead);
  }
  void give_back(uint64_t bytes) { used_ -= std::min(used_, bytes); }

 private:
  static constexpr uint64_t kMostBytes = 3ULL << 30;  // Terms has offsets of 32 bits.
  static constexpr uint64_t kStepBytes = 4 << 10;

  // Other aggregations grow at the same time, so one answer of `spare` would soon be out of date.
  // None may take more than it leaves free.
  bool is_affordable() {
    if (used_ <= granted_) return true;
    granted_ = used_ + Allowance::kUnasked;
    return (used_ - Allowance::kUnasked) / 2 <= spare_();
  }

  const uint64_t most_;
  const Allowance::Spare spare_;
  uint64_t used_ = 0, announced_ = 0, granted_ = Allowance::kUnasked;
  std::optional<HeldMemory> held_;
};

// A row is handled in one step. So the bytes that are copied or computed for it are bounded: by a
// fixed amount, and a few passes over the data that it came with.
class RowBudget {
 public:
  explicit RowBudget(Room& room, size_t data_bytes = 0) : room_(room) { allow_for(data_bytes); }
  ~RowBudget() { room_.give_back(taken_); }
  RowBudget(const RowBudget&) = delete;
  RowBudget& operator=(const RowBudget&) = delete;

  void allow_for(size_t data_bytes) { most_ += kPasses * data_bytes; }
  // Throws std::length_error if that is too much.
  void spend(size_t bytes) {
    spent_ += bytes;
    if (spent_ <= kLeastBytes) return;
    if (spent_ > most_) throw std::length_error("row");
    taken_ += bytes;
    room_.take(bytes);
  }
  // These spent bytes were only glanced at, and are free again.
  void discount(size_t bytes) { spent_ -= bytes - bytes / kGlancesInPass; }
  size_t spent() const { return spent_; }

 private:
  static constexpr size_t kLeastBytes = 48 << 20, kPasses = 4, kGlancesInPass = 8;

  Room& room_;
  size_t most_ = kLeastBytes, spent_ = 0, taken_ = 0;
};

}  // namespace holdfast::search
