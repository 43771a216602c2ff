// See backlog.h.
#include "cli/import/backlog.h"

#include <algorithm>

#include "base/assert.h"

namespace holdfast {

void Backlog::add(DbKey key, MonoTime now) {
  loaded(key, false);
  const auto [at, is_new] = waiting_.try_emplace(std::move(key));
  if (!is_new) return;
  at->second = queue_.emplace(queue_.end(), &at->first, now);
  bytes_ += kOverheadBytes + at->first.name.size();
}

// A step that the copy includes is dropped, but its key is still taken, and so compared again.
void Backlog::add(DbKey key, Step step, uint64_t offset, MonoTime now) {
  const auto read = ahead_.find(key);
  const bool may_be_included = read != ahead_.end() && offset <= read->second.last;
  if (!is_in_step(key) || (may_be_included && offset > read->second.first)) {
    return add(std::move(key), now);
  }
  if (replays_.empty()) first_replay_at_ = now;
  std::vector<Step>& steps = replays_[key];
  if (may_be_included) return;
  for (const std::string& word : step.words) replay_bytes_ += kOverheadBytes + word.size();
  steps.push_back(std::move(step));
}

void Backlog::loaded(const DbKey& key, bool in_step) {
  replays_.erase(key);
  ahead_.erase(key);
  in_step_.set(NameSet::hash_of(key.db, key.name), in_step && !waiting_.contains(key));
}

void Backlog::forget(const DbKey& key) {
  loaded(key, false);
  stop_waiting(key);
}

void Backlog::copied(const DbKey& key, const ReadOffsets& read) {
  HF_ASSERT(read.first <= read.last && !replays_.contains(key));
  loaded(key, true);
  if (is_in_step(key)) ahead_[key] = read;
}

void Backlog::reached(size_t primary, uint64_t offset) {
  std::erase_if(ahead_, [&](const auto& each) {
    return each.second.primary == primary && each.second.last <= offset;
  });
}

void Backlog::stop_waiting(const DbKey& key) {
  const auto at = waiting_.find(key);
  if (at == waiting_.end()) return;
  bytes_ -= kOverheadBytes + key.name.size();
  queue_.erase(at->second);
  waiting_.erase(at);
}

void Backlog::end_rests() {
  for (auto& [key, rest] : rests_) rest.until = {};
}

Backlog::Work Backlog::take(size_t max_keys, MonoTime now) {
  HF_ASSERT(queue_.size() == waiting_.size());
  std::erase_if(rests_, [this, now](const auto& each) {
    const auto& [key, rest] = each;
    if (rest.until <= now && rest.changed_at) add(key, *rest.changed_at);
    return rest.until <= now;
  });
  Work work;
  for (auto& [key, steps] : replays_) work.replays[key.db][key.name] = std::move(steps);
  replays_.clear();
  replay_bytes_ = 0;
  for (size_t taken = 0; taken < max_keys && !queue_.empty(); ++taken) {
    const auto [at, since] = queue_.front();
    DbKey key = *at;
    stop_waiting(key);
    if (const auto rest = rests_.find(key); rest == rests_.end()) {
      work.copies[key.db].push_back(std::move(key.name));
    } else if (!rest->second.changed_at) {
      rest->second.changed_at = since;
    }
  }
  return work;
}

size_t Backlog::keys() const {
  const auto has_changed = [](const auto& each) { return each.second.changed_at.has_value(); };
  return waiting_.size() + replays_.size() + std::ranges::count_if(rests_, has_changed);
}

std::optional<MonoTime> Backlog::oldest_at() const {
  MonoTime oldest = queue_.empty() ? MonoTime::max() : queue_.front().second;
  if (!replays_.empty()) oldest = std::min(oldest, first_replay_at_);
  for (const auto& [key, rest] : rests_)
    oldest = std::min(oldest, rest.changed_at.value_or(oldest));
  return oldest == MonoTime::max() ? std::nullopt : std::optional(oldest);
}

}  // namespace holdfast
