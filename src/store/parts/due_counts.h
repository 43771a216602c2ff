// DueCounts: how many fields of a page are due, for some time from the moment that it was read. So
// the length of a hash is known without the bytes of its pages. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "store/parts/table_page.h"

namespace holdfast {

class DueCounts {
 public:
  DueCounts() = default;  // These know of no time.
  DueCounts(const TablePage& page, int64_t now_ms);

  std::optional<uint32_t> at(int64_t now_ms) const;
  // Nothing is known from this time on.
  int64_t end_ms() const { return end_ms_; }

 private:
  static constexpr size_t kMaxSteps = 32;  // They take a 32nd of a full page.

  struct Step {
    int64_t from_ms;
    uint32_t count;
  };
  std::vector<Step> steps_;
  int64_t end_ms_ = 0;
};

}  // namespace holdfast
