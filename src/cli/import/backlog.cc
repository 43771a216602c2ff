// See backlog.h.
#include "cli/import/backlog.h"

#include <algorithm>

#include "base/assert.h"

namespace holdfast {

void Backlog::add(DbKey key, int64_t now_ns) {
  replaced(key, false);
  const auto [at, is_new] = waiting_.insert(std::move(key));
  if (!is_new) return;
  queue_.emplace_back(at, now_ns);
  bytes_ += kOverheadBytes + at->name.size();
}

void Backlog::add(DbKey key, std::span<const std::string_view> command, int64_t now_ns) {
  if (!in_step_.contains(key)) return add(std::move(key), now_ns);
  if (replays_.empty()) first_replay_ns_ = now_ns;
  replays_[key].emplace_back(command.begin(), command.end());
  for (const std::string_view word : command) replay_bytes_ += kOverheadBytes + word.size();
}

void Backlog::replaced(const DbKey& key, bool in_step) {
  if (in_step_.erase(key) > 0) replays_.erase(key);
  if (in_step && !waiting_.contains(key) && !rests_.contains(key)) in_step_.insert(key);
}

void Backlog::end_rests() {
  for (auto& [key, rest] : rests_) rest.until_ns = 0;
}

Backlog::Work Backlog::take(size_t max_keys, int64_t now_ns) {
  HF_ASSERT(queue_.size() == waiting_.size());
  std::erase_if(rests_, [this, now_ns](const auto& each) {
    const auto& [key, rest] = each;
    if (rest.until_ns <= now_ns && rest.changed_ns) add(key, *rest.changed_ns);
    return rest.until_ns <= now_ns;
  });
  Work work{.copies = {}, .replays = std::exchange(replays_, {})};
  replay_bytes_ = 0;
  for (size_t taken = 0; taken < max_keys && !queue_.empty(); ++taken) {
    const auto [at, since_ns] = queue_.front();
    queue_.pop_front();
    DbKey key = std::move(waiting_.extract(at).value());
    HF_ASSERT(!in_step_.contains(key));
    bytes_ -= kOverheadBytes + key.name.size();
    if (const auto rest = rests_.find(key); rest == rests_.end()) {
      work.copies[key.db].push_back(std::move(key.name));
    } else if (!rest->second.changed_ns) {
      rest->second.changed_ns = since_ns;
    }
  }
  return work;
}

size_t Backlog::keys() const {
  const auto has_changed = [](const auto& each) { return each.second.changed_ns.has_value(); };
  return waiting_.size() + replays_.size() + std::ranges::count_if(rests_, has_changed);
}

std::optional<int64_t> Backlog::oldest_ns() const {
  int64_t oldest = queue_.empty() ? INT64_MAX : queue_.front().second;
  if (!replays_.empty()) oldest = std::min(oldest, first_replay_ns_);
  for (const auto& [key, rest] : rests_)
    oldest = std::min(oldest, rest.changed_ns.value_or(oldest));
  return oldest == INT64_MAX ? std::nullopt : std::optional(oldest);
}

}  // namespace holdfast
