// See distinct_names.h.
#include "store/distinct_names.h"

#include <algorithm>
#include <bit>
#include <stdexcept>

namespace holdfast {

// Where the name is, or would be. REQUIRES: the table has a free place.
size_t DistinctNames::place_of(const Key& key) const {
  const auto hash = static_cast<uint32_t>(key.hash);
  for (size_t place = hash;; ++place) {
    place &= table_.size() - 1;
    const Id taken = table_[place];
    if (taken == 0) return place;
    if (names_[taken - 1].hash == hash && same_text(text(taken - 1), key.text)) return place;
  }
}

void DistinctNames::rehash(size_t places) {
  table_.assign(places, 0);
  for (Id id = 0; id < names_.size(); ++id) {
    size_t place = names_[id].hash;  // All names differ, so none is compared.
    while (table_[place &= places - 1] != 0) ++place;
    table_[place] = id + 1;
  }
}

void DistinctNames::reserve(size_t count) {
  names_.reserve(count);
  if (2 * count > table_.size()) rehash(std::bit_ceil(2 * count));
}

void DistinctNames::shrink() {
  if (names_.capacity() > names_.size() + names_.size() / 16) names_.shrink_to_fit();
  texts_.shrink_to_fit();
}

std::optional<DistinctNames::Id> DistinctNames::find(const Key& key) const {
  const Id taken = table_.empty() ? 0 : table_[place_of(key)];
  return taken == 0 ? std::nullopt : std::optional(taken - 1);
}

DistinctNames::Id DistinctNames::insert(const Key& key) {
  if (2 * names_.size() >= table_.size()) rehash(std::max<size_t>(8, 2 * table_.size()));
  Id& taken = table_[place_of(key)];
  if (taken == 0) {
    if (key.text.size() > UINT32_MAX - texts_.size()) throw std::length_error("names");
    texts_.append(key.text);
    names_.push_back({static_cast<uint32_t>(texts_.size()), static_cast<uint32_t>(key.hash)});
    taken = static_cast<Id>(names_.size());
  }
  return taken - 1;
}

}  // namespace holdfast
