// See due_counts.h.
#include "store/parts/due_counts.h"

#include <algorithm>
#include <iterator>

#include "base/assert.h"

namespace holdfast {

DueCounts::DueCounts(const TablePage& page, int64_t now_ms) {
  std::vector<int64_t> times;
  for (uint32_t i = 0; i < page.count(); ++i) {
    if (const int64_t at_ms = page.entry(i).expire_at_ms(); at_ms != 0) times.push_back(at_ms);
  }
  std::ranges::sort(times);
  auto later = std::ranges::upper_bound(times, now_ms);
  while (true) {
    const auto count = static_cast<uint32_t>(later - times.begin());
    steps_.push_back({count == 0 ? 0 : times[count - 1], count});
    if (later == times.end() || steps_.size() == kMaxSteps) break;
    later = std::upper_bound(later, times.end(), *later);
  }
  end_ms_ = later == times.end() ? INT64_MAX : *later;
  HF_ASSERT(at(now_ms) == steps_.front().count);
}

std::optional<uint32_t> DueCounts::at(int64_t now_ms) const {
  const auto behind = std::ranges::upper_bound(steps_, now_ms, {}, &Step::from_ms);
  if (behind == steps_.begin() || now_ms >= end_ms_) return std::nullopt;
  return std::prev(behind)->count;
}

}  // namespace holdfast
