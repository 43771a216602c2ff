// RowBudget: an aggregation handles a row without a pause, so each row has its own steps. It earns
// a few passes over the data that it came with.
#pragma once

#include <cstdint>
#include <stdexcept>

#include "base/budget.h"

namespace holdfast::search {

inline constexpr uint64_t kMaxAggregationBytes = 3ULL << 30;  // Terms has offsets of 32 bits.

class RowBudget {
 public:
  explicit RowBudget(Charge& room, size_t data_bytes = 0) : room_(room) { allow_for(data_bytes); }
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
  static constexpr size_t kLeastBytes = StepBudget::kFree, kPasses = 4, kGlancesInPass = 8;

  Charge& room_;
  size_t most_ = kLeastBytes, spent_ = 0, taken_ = 0;
};

}  // namespace holdfast::search
