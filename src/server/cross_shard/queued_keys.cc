// See queued_keys.h.
#include "server/cross_shard/queued_keys.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/text/quoted.h"

namespace holdfast {

// When the table is full, all counts go down by one, which frequent keys survive (Misra and Gries).
void QueuedKeys::count(std::string_view key, MonoTime now) {
  constexpr size_t kMostKeys = 64, kShownBytes = 64;
  if (const int64_t passed = now.time_since_epoch() / kPeriod - period_; passed > 0) {
    previous_ = std::exchange(current_, {});
    if (passed > 1) previous_.clear();
    period_ += passed;
  }
  ++current_[quoted(key, kShownBytes)];
  if (current_.size() <= kMostKeys) return;
  for (auto& [name, times] : current_) --times;
  std::erase_if(current_, [](const auto& each) { return each.second == 0; });
}

std::string QueuedKeys::note(MonoTime now) const {
  constexpr uint64_t kOften = 200;
  constexpr size_t kMostShown = 3;
  const int64_t passed = now.time_since_epoch() / kPeriod - period_;
  Counts all = passed == 0 ? previous_ : Counts();
  for (const auto& [name, times] : current_) all[name] += passed <= 1 ? times : 0;
  std::vector<std::pair<uint64_t, std::string>> worst;
  for (const auto& [name, times] : all) {
    if (times >= kOften) worst.emplace_back(times, name);
  }
  if (worst.empty()) return {};
  std::ranges::sort(worst, std::greater());
  std::string keys = worst[0].second;
  for (size_t i = 1; i < std::min(worst.size(), kMostShown); ++i) keys += ", " + worst[i].second;
  return "transactions over several shards queue for " + keys +
         ": give their keys a common hash tag, or their application a database of its own";
}

}  // namespace holdfast
