// See indexes.h.
#include "search/indexes.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/text/quoted.h"

namespace holdfast::search {

void Indexes::changed(DbId db, std::string_view key) {
  if (db != db_) return;
  for (const auto& [name, index] : by_name_) index->note_changed(key);
}

bool Indexes::may_cover(DbId db, std::string_view key) const {
  if (db != keyspace_.physical(0)) return false;
  const auto covers = [key](const auto& each) { return each.second->definition()->covers(key); };
  return version_ != keyspace_.catalog().indexes_version() || std::ranges::any_of(by_name_, covers);
}

void Indexes::emptied(DbId db, const SlotRange& slots) {
  if (db != db_) return;
  flushed_ = flushed_ || slots == kAllSlots;
  for (const auto& [name, index] : by_name_) index->note_emptied(slots);
}

// After a flush, new indexes take less time than emptying the old ones would.
void Indexes::follow_catalog() {
  const Catalog& catalog = keyspace_.catalog();
  const bool anew = std::exchange(flushed_, false) || db_ != keyspace_.physical(0);
  if (!anew && version_ == catalog.indexes_version()) return;
  version_ = catalog.indexes_version();
  db_ = keyspace_.physical(0);
  for (auto each = by_name_.begin(); each != by_name_.end();) {
    const auto defined = catalog.indexes().find(each->first);
    if (!anew && defined != catalog.indexes().end() &&
        defined->second == each->second->definition()->words) {
      ++each;
      continue;
    }
    dropped_.push_back(std::move(each->second));
    dropped_.back()->free_some();
    each = by_name_.erase(each);
  }
  for (const auto& [name, words] : catalog.indexes()) {
    if (by_name_.contains(name) || aliased_by(words)) continue;
    Result<Definition> parsed = Definition::decode(name, words);
    if (!parsed.ok()) {
      log_error("an index cannot be built here",
                {{"index", name}, {"reason", parsed.status().message()}});
      continue;
    }
    for (Field& field : parsed.value().fields)
      field.packed = packs_vectors_ && field.allows_packing();
    const auto definition = std::make_shared<const Definition>(std::move(parsed.value()));
    by_name_[name] = std::make_unique<Index>(definition, keyspace_, db_, reader_, headroom_);
  }
  keyspace_.set_watcher(by_name_.empty() ? nullptr : this);
}

Index* Indexes::find(std::string_view name) {
  follow_catalog();
  const auto found = by_name_.find(index_named(keyspace_.catalog(), name));
  return found == by_name_.end() ? nullptr : found->second.get();
}

// Goes once round the indexes, from the one after `last`, until `ends` is true for one. That one is
// then `last`. False: it was true for none.
template <typename Ends>
bool Indexes::take_turns(std::string* last, const Ends& ends) {
  auto next = by_name_.upper_bound(*last);
  for (size_t left = by_name_.size(); left > 0; --left, ++next) {
    if (next == by_name_.end()) next = by_name_.begin();
    if (!ends(*next->second)) continue;
    *last = next->first;
    return true;
  }
  return false;
}

// Sweeping comes first, because a replica's log may never let an index catch up.
bool Indexes::catch_up(const std::function<bool()>& has_time) {
  follow_catalog();
  return !take_turns(&caught_up_last_, [&has_time](Index& index) {
    index.sweep(has_time);
    index.catch_up(has_time);
    index.sweep(has_time);
    return index.is_behind() || index.must_sweep();
  });
}

bool Indexes::work() {
  if (dropped_.empty()) return take_turns(&worked_last_, [](Index& index) { return index.work(); });
  if (!dropped_.back()->free_some()) dropped_.pop_back();
  return true;
}

void Indexes::describe_left_out(size_t most, std::vector<std::string>* notes) const {
  constexpr size_t kNamedKeys = 5, kNameBytes = 64;
  for (const auto& [name, index] : by_name_) {
    if (notes->size() >= most) return;
    std::string keys;
    size_t count = 0;
    for (const auto& segment : index->segments()) {
      const Rows& rows = segment->broken();
      for (size_t i = 0; i < rows.size() && count + i < kNamedKeys; ++i) {
        keys += (keys.empty() ? "" : ", ") + quoted(segment->key(rows[i])->name(), kNameBytes);
      }
      count += rows.size();
    }
    if (count == 0) continue;
    if (count > kNamedKeys) keys += fmt::format(" and {} more", count - kNamedKeys);
    notes->push_back(fmt::format("the index {} has left out {}; FT.INFO gives the last reason",
                                 quoted(name, kNameBytes), keys));
  }
}

size_t Indexes::memory() const {
  size_t bytes = 0;
  for (const auto& [name, index] : by_name_) bytes += index->memory();
  return bytes;
}

bool Indexes::compact(Compacted* at) {
  const auto next = by_name_.lower_bound(at->index);
  if (next == by_name_.end()) return false;
  at->bucket = next->second->compact(at->bucket);
  if (at->bucket == 0) at->index = next->first + '\0';
  return true;
}

}  // namespace holdfast::search
