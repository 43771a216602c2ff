// SegmentedArray: a growable array that grows without moving its elements, and has little room to
// spare.
//
// The elements lie in segments, which a directory of pointers finds. The first eight segments have
// 128 bytes each. From there on their size doubles after every four, up to 4 KiB. At 200 MB the
// largest copy is the directory's, which takes well under a millisecond. The array has 16 bytes
// when it is empty, so that 16384 of them cost little.
//
// T must be trivially copyable. Not copyable itself. REQUIRES: size < 2^32.
#pragma once

#include <algorithm>
#include <bit>
#include <cstdint>
#include <type_traits>
#include <utility>

#include "base/assert.h"
#include "base/prefetch.h"
#include "base/slabs.h"

namespace holdfast {

template <typename T>
class SegmentedArray {
  static_assert(std::is_trivially_copyable_v<T>);
  static_assert(std::has_single_bit(sizeof(T)) && sizeof(T) <= 64);

 public:
  SegmentedArray() = default;
  SegmentedArray(const SegmentedArray&) = delete;
  SegmentedArray& operator=(const SegmentedArray&) = delete;
  ~SegmentedArray() { clear(); }
  void swap(SegmentedArray& other) noexcept {
    std::swap(directory_, other.directory_);
    std::swap(size_, other.size_);
    std::swap(directory_capacity_, other.directory_capacity_);
  }

  uint32_t size() const { return size_; }
  bool empty() const { return size_ == 0; }

  T& operator[](uint32_t i) { return *at(i); }
  const T& operator[](uint32_t i) const { return *at(i); }

  void push_back(const T& value) {
    const Place place = place_of(size_);
    if (place.offset == 0) add_segment(place);
    directory_[place.segment][place.offset] = value;
    ++size_;
  }

  void pop_back() {
    HF_ASSERT(size_ > 0);
    if (size_ == 1) return clear();
    const Place place = place_of(--size_);
    if (place.offset == 0) slabs::free(directory_[place.segment]);
  }

  void clear() {
    const uint32_t segments = empty() ? 0 : place_of(size_ - 1).segment + 1;
    for (uint32_t s = 0; s < segments; ++s) slabs::free(directory_[s]);
    slabs::free(std::exchange(directory_, nullptr));
    size_ = directory_capacity_ = 0;
  }

  // Asks the processor to fetch the element's place (for a later access).
  void prefetch(uint32_t i) const { prefetch_line(at(i)); }

  // A pass of compaction (slabs.h) calls this for each element.
  void compact(uint32_t i) {
    const Place place = place_of(i);
    if (i == 0) directory_ = slabs::compact(directory_);
    if (place.offset == 0) directory_[place.segment] = slabs::compact(directory_[place.segment]);
  }

  size_t memory() const {
    if (empty()) return 0;
    const Place last = place_of(size_ - 1);
    const size_t capacity = size_t{size_} - 1 - last.offset + last.capacity;
    return capacity * sizeof(T) + directory_capacity_ * sizeof(T*);
  }

 private:
  struct Place {
    uint32_t segment;
    uint32_t offset;
    uint32_t capacity;  // of that segment
  };

  static Place place_of(uint32_t i) {
    constexpr uint32_t kLeast = 128 / sizeof(T);
    const auto doublings = static_cast<uint32_t>(std::bit_width(std::min(i / kLeast / 8, 31U)));
    const uint32_t capacity = kLeast << doublings;
    return {(i / kLeast >> doublings) + 4 * doublings, i & (capacity - 1), capacity};
  }

  T* at(uint32_t i) const {
    const Place place = place_of(i);
    return directory_[place.segment] + place.offset;
  }

  void add_segment(const Place& place) {
    if (place.segment == directory_capacity_) {
      const uint32_t capacity = std::max(2U, 2 * directory_capacity_);
      auto** grown = static_cast<T**>(slabs::allocate(capacity * sizeof(T*)));
      std::copy_n(directory_, directory_capacity_, grown);
      slabs::free(std::exchange(directory_, grown));
      directory_capacity_ = capacity;
    }
    directory_[place.segment] = static_cast<T*>(slabs::allocate(place.capacity * sizeof(T)));
  }

  T** directory_ = nullptr;
  uint32_t size_ = 0;
  uint32_t directory_capacity_ = 0;
};

}  // namespace holdfast
