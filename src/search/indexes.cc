// See indexes.h.
#include "search/indexes.h"

#include <algorithm>
#include <utility>

#include "base/log.h"

namespace holdfast::search {

void Indexes::changed(DbId db, std::string_view key) {
  if (db != db_) return;
  for (const auto& [name, index] : by_name_) index->note_changed(key);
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
    by_name_[name] = std::make_unique<Index>(definition, keyspace_, db_, reader_);
  }
  keyspace_.set_watcher(by_name_.empty() ? nullptr : this);
}

Index* Indexes::find(std::string_view name) {
  follow_catalog();
  const auto found = by_name_.find(index_named(keyspace_.catalog(), name));
  return found == by_name_.end() ? nullptr : found->second.get();
}

bool Indexes::catch_up(const std::function<bool()>& has_time) {
  follow_catalog();
  bool caught_up = true;
  for (const auto& [name, index] : by_name_) {
    index->catch_up(has_time);
    caught_up = caught_up && !index->is_behind();
  }
  return caught_up;
}

bool Indexes::work() {
  if (dropped_.empty()) {
    return std::ranges::any_of(by_name_, [](const auto& each) { return each.second->work(); });
  }
  if (!dropped_.back()->free_some()) dropped_.pop_back();
  return true;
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
