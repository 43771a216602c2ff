// See history.h.
#include "node/dashboard/history.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "base/text/json_writer.h"

namespace holdfast {
namespace {

constexpr std::pair<std::string_view, uint64_t LoadPoint::*> kSummedSeries[] = {
    {"reads", &LoadPoint::reads},
    {"writes", &LoadPoint::writes},
    {"others", &LoadPoint::others},
    {"hits", &LoadPoint::hits},
    {"misses", &LoadPoint::misses},
    {"evicted", &LoadPoint::evicted},
    {"expired", &LoadPoint::expired},
    {"clients", &LoadPoint::clients},
    {"memory_bytes", &LoadPoint::memory_bytes}};

}  // namespace

void History::add(const LoadPoint& second, int64_t now_s) {
  for (auto& [length_s, step_s, steps] : ranges_) {
    const int64_t number = now_s / step_s;
    if (steps.empty() || steps.back().number != number) steps.emplace_back().number = number;
    while (steps.front().number <= number - length_s / step_s) steps.pop_front();
    Step& step = steps.back();
    ++step.seconds;
    for (const auto& [name, field] : kSummedSeries) step.sum.*field += second.*field;
    if (second.commit_p99_us != 0) ++step.seconds_with_commits;
    step.sum.commit_median_us += second.commit_median_us;
    step.sum.commit_p99_us = std::max(step.sum.commit_p99_us, second.commit_p99_us);
  }
}

std::optional<std::string> History::json(int64_t range_s, int64_t now_s) const {
  const auto* const range = std::ranges::find(ranges_, range_s, &Range::length_s);
  if (range == ranges_.end()) return std::nullopt;
  JsonWriter out;
  const auto series = [&](std::string_view name, const auto& value_of) {
    out.at(name).list(range->steps, [&](const Step& step) { out.value(value_of(step)); });
  };
  out.object([&] {
    out.field("range_s", range->length_s);
    out.field("step_s", range->step_s);
    series("age_s", [&](const Step& step) { return now_s - step.number * range->step_s; });
    series("seconds", [](const Step& step) { return step.seconds; });
    series("commit_median_us", [](const Step& step) {
      return step.sum.commit_median_us / std::max<uint64_t>(1, step.seconds_with_commits);
    });
    series("commit_p99_us", [](const Step& step) { return step.sum.commit_p99_us; });
    out.at("sums").object([&] {
      for (const auto& summed : kSummedSeries) {
        series(summed.first, [&summed](const Step& step) { return step.sum.*summed.second; });
      }
    });
  });
  return out.take();
}

size_t History::bytes() const {
  size_t steps = 0;
  for (const Range& range : ranges_) steps += range.steps.size();
  return steps * sizeof(Step);
}

}  // namespace holdfast
