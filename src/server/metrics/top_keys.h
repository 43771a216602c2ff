// TopKeys: the keys with the largest sums in a stream of amounts, in bounded memory (Misra and
// Gries 1982).
//
// A sum is never too large. It is exact as long as the table has not overflowed, and otherwise
// lacks at most the total of all amounts divided by the capacity.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace holdfast {

class TopKeys {
 public:
  static constexpr size_t kMaxKeyBytes = 1024;  // Longer names are cut.

  explicit TopKeys(size_t capacity) : capacity_(capacity) {}

  void add(std::string_view key, uint64_t amount) {
    key = key.substr(0, kMaxKeyBytes);
    const auto found = sums_.find(key);
    if (found != sums_.end()) {
      found->second += amount;
      return;
    }
    sums_.emplace(key, amount);
    if (sums_.size() > 2 * capacity_) drop_smaller_half();
  }

  // The largest come first.
  std::vector<std::pair<std::string, uint64_t>> top(size_t count) const {
    std::vector<std::pair<std::string, uint64_t>> all(sums_.begin(), sums_.end());
    std::ranges::stable_sort(all, std::greater(), [](const auto& each) { return each.second; });
    all.resize(std::min(count, all.size()));
    return all;
  }

 private:
  void drop_smaller_half() {
    std::vector<uint64_t> sums;
    sums.reserve(sums_.size());
    for (const auto& [key, sum] : sums_) sums.push_back(sum);
    const auto middle = sums.begin() + std::ssize(sums) / 2;
    std::ranges::nth_element(sums, middle);
    const uint64_t median = *middle;
    std::erase_if(sums_, [median](const auto& each) { return each.second <= median; });
    for (auto& [key, sum] : sums_) sum -= median;
  }

  size_t capacity_;
  std::map<std::string, uint64_t, std::less<>> sums_;
};

}  // namespace holdfast
