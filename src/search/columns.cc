// See columns.h.
#include "search/columns.h"

#include <algorithm>

#include "base/assert.h"

namespace holdfast::search {

Terms::Id Terms::insert(const Key& key) {
  const Id id = names_.insert(key);
  if (id == rows_.size()) rows_.emplace_back();
  return id;
}

void Terms::shrink() {
  names_.shrink();
  if (rows_.capacity() > rows_.size() + rows_.size() / 16) rows_.shrink_to_fit();
}

size_t Spellings::add(const Terms::Key& value) {
  constexpr size_t kMostValues = 4096, kMostBytes = 128;
  const size_t before = values_.size();
  const bool has_room = before < kMostValues && value.text.size() <= kMostBytes;
  const std::optional<Terms::Id> id = has_room ? values_.insert(value) : values_.find(value);
  ids_.push_back(static_cast<uint16_t>(id.value_or(kUnknown)));
  return sizeof ids_[0] + (id == before ? Terms::kBytesOfTerm + value.text.size() : 0);
}

std::optional<std::string_view> Spellings::of(Row row) const {
  if (ids_[row] == kMissing) return std::nullopt;
  return values_.text(ids_[row]);
}

void Spellings::shrink() {
  values_.shrink();
  ids_.shrink_to_fit();
}

void NumberOrder::add(double number, Row row) {
  entries_.push_back({number, row});
  if (entries_.size() % kBlock != 0) return;
  std::sort(entries_.end() - kBlock, entries_.end(),
            [](const Entry& a, const Entry& b) { return a.number < b.number; });
}

void NumberOrder::replace(double number, Row row) {
  auto at = std::ranges::find_if(entries_, [row](const Entry& entry) { return entry.row == row; });
  HF_ASSERT(at != entries_.end());
  at->number = number;
  const auto first = at - (at - entries_.begin()) % kBlock;
  if (static_cast<size_t>(entries_.end() - first) < kBlock) return;
  for (; at != first && number < at[-1].number; --at) std::iter_swap(at, at - 1);
  for (; at + 1 != first + kBlock && at[1].number < number; ++at) std::iter_swap(at, at + 1);
}

void NumberOrder::find(double low, double high, Rows* rows) const {
  std::span<const Entry> rest = entries_;
  for (; rest.size() >= kBlock; rest = rest.subspan(kBlock)) {
    const std::span<const Entry> block = rest.first(kBlock);
    if (block.front().number > high || block.back().number < low) continue;
    auto at = std::ranges::partition_point(block, [low](const Entry& e) { return e.number < low; });
    for (; at != block.end() && at->number <= high; ++at) rows->push_back(at->row);
  }
  for (const Entry& entry : rest) {
    if (entry.number >= low && entry.number <= high) rows->push_back(entry.row);
  }
}

}  // namespace holdfast::search
