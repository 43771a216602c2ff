// Budget: the memory that a request has beside the data, and the steps that its command may take.
//
// Threads: one at a time.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <stdexcept>
#include <unordered_set>
#include <utility>

#include "base/allowance.h"
#include "base/held_memory.h"

namespace holdfast {

// Work that holds up other clients; a step is about the copy of one byte. A fixed number are free,
// and the work earns more for its input. So only work that grows faster than its input runs out.
class StepBudget {
 public:
  static constexpr int64_t kFree = 48 << 20;

  // Whether the work meets this input for the first time, and so has not earned steps for it yet.
  bool is_new(const void* input) {
    if (first_ == nullptr || first_ == input) return std::exchange(first_, input) == nullptr;
    if (others_ == nullptr) others_ = std::make_unique<std::unordered_set<const void*>>();
    return others_->insert(input).second;
  }

  int64_t left = kFree;

 private:
  const void* first_ = nullptr;
  std::unique_ptr<std::unordered_set<const void*>> others_;
};

class Budget {
 public:
  // The sum of all charges that still exist.
  uint64_t bytes() const { return bytes_ == nullptr ? 0 : *bytes_; }

  StepBudget steps;

 private:
  friend class Charge;
  std::shared_ptr<uint64_t> bytes_;  // Large work is freed in steps, after its request has ended.
};

// The memory that a request has for one purpose. It is no data, and so it evicts none.
class Charge {
 public:
  // `spare` tells half of the memory that is free; without it, only `most_bytes` is a bound.
  explicit Charge(Budget& budget, Allowance::Spare spare = {}, uint64_t most_bytes = INT64_MAX)
      : spare_(std::move(spare)), most_(most_bytes) {
    if (budget.bytes_ == nullptr) budget.bytes_ = std::make_shared<uint64_t>();
    sum_ = budget.bytes_;
  }
  ~Charge() { *sum_ -= bytes_; }
  Charge(const Charge&) = delete;
  Charge& operator=(const Charge&) = delete;

  // Throws std::length_error if there is no room for so many more.
  void take(uint64_t bytes) {
    constexpr uint64_t kUnnoticedBytes = 4 << 10;
    bytes_ += bytes;
    *sum_ += bytes;
    if (bytes_ <= noticed_) return;
    if (!is_affordable() || bytes_ > most_) throw std::length_error("budget");
    noticed_ = bytes_ + kUnnoticedBytes;
    held_.emplace(bytes_, HeldMemory::kRead);
  }
  void give_back(uint64_t bytes) {
    *sum_ -= std::min(bytes_, bytes);
    bytes_ -= std::min(bytes_, bytes);
  }
  uint64_t bytes() const { return bytes_; }

 private:
  // The first answer of `spare_` is a bound, as for an Allowance. Other requests may grow while
  // this one pauses, so it asks again now and then, and never takes more than it leaves free.
  bool is_affordable() {
    constexpr uint64_t kUnasked = Allowance::kUnasked;
    if (bytes_ <= granted_ || !spare_) return true;
    const uint64_t spare = std::min(spare_(), most_);
    if (granted_ == kUnasked) most_ = std::min(most_, kUnasked + spare);
    granted_ = bytes_ + kUnasked;
    return (bytes_ - kUnasked) / 2 <= spare;
  }

  const Allowance::Spare spare_;
  std::shared_ptr<uint64_t> sum_;
  uint64_t most_, bytes_ = 0, noticed_ = 0, granted_ = Allowance::kUnasked;
  std::optional<HeldMemory> held_;
};

}  // namespace holdfast
