// Counters and latency histograms: plain integers owned by whoever counts.
//
// Threads: the reactor's. Histogram: fixed memory, relative error at most 1/16 (values are kept in
// buckets of 16 per power of two, as in HdrHistogram), no allocation on record().
#pragma once

#include <array>
#include <cstdint>

namespace holdfast {

using Counter = uint64_t;

class Histogram {
 public:
  void record(uint64_t value, uint64_t times = 1);
  void reset();
  void add(const Histogram& other);
  // What was recorded since it was as `earlier`; max() is that of all.
  Histogram since(const Histogram& earlier) const;
  uint64_t count() const { return count_; }
  uint64_t max() const { return max_; }
  uint64_t sum() const { return sum_; }
  double mean() const { return count_ == 0 ? 0 : double(sum_) / double(count_); }
  // The smallest recorded bucket bound with at least `fraction` (0..1) of all values at or below.
  uint64_t percentile(double fraction) const;
  // How many values were at most `value` (rounded up to its bucket's bound).
  uint64_t count_at_most(uint64_t value) const;

 private:
  static constexpr int kSubBits = 4;
  static constexpr int kBuckets = (64 - kSubBits + 1) << kSubBits;
  static int bucket_of(uint64_t value);
  static uint64_t upper_bound_of(int bucket);

  std::array<uint32_t, kBuckets> buckets_{};
  uint64_t count_ = 0;
  uint64_t sum_ = 0;
  uint64_t max_ = 0;
};

}  // namespace holdfast
