// PagedTable: an effect makes new pages in the place of those that it changes.
#include <algorithm>
#include <tuple>

#include "base/assert.h"
#include "store/parts/paged_table.h"

namespace holdfast {
namespace {

bool adds_name(EffectType type) {
  return type == EffectType::kHashSet || type == EffectType::kHashUpdate ||
         type == EffectType::kSetAdd;
}

bool removes_name(EffectType type) {
  return type == EffectType::kHashDelete || type == EffectType::kSetRemove;
}

bool changes_page(EffectType type, bool is_there) {
  return is_there ? type != EffectType::kSetAdd : adds_name(type);
}

PageEntry edited_entry(EffectType type, const PageEntry& was, const PageEntry& operand) {
  return {operand.field(), (type == EffectType::kHashExpire ? was : operand).value(),
          (type == EffectType::kHashUpdate ? was : operand).expire_at_ms()};
}

PageEntry take_operand(EffectType type, Reader& in) {
  const auto at_ms = static_cast<int64_t>(type == EffectType::kHashExpire ? in.varint() : 0);
  const std::string_view name = in.sized_bytes();
  const bool has_value = type == EffectType::kHashSet || type == EffectType::kHashUpdate;
  return {name, has_value ? in.sized_bytes() : std::string_view(), at_ms};
}

}  // namespace

std::vector<std::string_view> PagedTable::names_in(EffectType type, Reader operands) {
  std::vector<std::string_view> names;
  while (operands.ok() && !operands.at_end()) names.push_back(take_operand(type, operands).field());
  return names;
}

// Each page is made anew only once. Of the operands with one name, the last decides.
void PagedTable::apply(EffectType type, Reader& operands) {
  std::vector<Operand> all;
  while (operands.ok() && !operands.at_end()) {
    const PageEntry entry = take_operand(type, operands);
    if (operands.ok()) all.push_back({position_of(entry.field()), entry});
  }
  const auto name_of = [](const Operand& each) {
    return std::pair(each.position, each.entry.field());
  };
  std::ranges::reverse(all);
  std::ranges::stable_sort(all, {}, name_of);
  all.erase(std::ranges::unique(all, {}, name_of).begin(), all.end());
  for (std::span rest(all); !rest.empty();) rest = rest.subspan(edit(type, rest));
}

// Applies the operands that are for the same page as the first, and returns their number.
size_t PagedTable::edit(EffectType type, std::span<Operand> operands) {
  const uint32_t position = operands.front().position;
  Part* page = page_at(position);
  const Range range = page == nullptr ? free_range(position) : Range{page->from, page->to};
  operands = {operands.begin(),
              std::ranges::upper_bound(operands, range.to, {}, &Operand::position)};
  if (page != nullptr && page->data == nullptr) {
    patch(type, operands, *page);
    return operands.size();
  }
  const TablePage old = page == nullptr ? TablePage() : TablePage(*page, page->bytes());
  size_t bytes = old.bytes_of(0, old.count());
  for (Operand& each : operands) {
    const std::optional<uint32_t> found = old.find(each.position, each.entry.field());
    each.is_there = found.has_value();
    each.index = found ? *found : old.lower_bound(each.position);
    bytes += each.entry.field().size() + each.entry.value().size() + 2 * kMaxVarintBytes;
  }
  const auto changes = [type](const Operand& each) { return changes_page(type, each.is_there); };
  if (std::ranges::none_of(operands, changes)) return operands.size();
  // Names of one position are in no order in a page.
  std::ranges::sort(operands, {}, [](const Operand& each) {
    return std::tuple(each.index, each.is_there, each.position, each.entry.field());
  });

  const bool removes = removes_name(type);
  PageMaker made(bytes);
  uint32_t copied = 0;
  for (const Operand& each : operands) {
    if (!changes(each)) continue;
    made.add(old, copied, each.index);
    copied = each.index + (each.is_there ? 1 : 0);
    if (removes) continue;
    const PageEntry was = each.is_there ? old.entry(each.index) : PageEntry();
    made.add(each.position, edited_entry(type, was, each.entry));
  }
  made.add(old, copied, old.count());
  size_ = size_ + made.page().count() - old.count();
  const size_t replaced = page == nullptr ? 0 : 1, index = index_behind(position) - replaced;
  replace(index, replaced, made.page(), range);
  if (removes && made.page().count() > 0) join_if_small(index);
  return operands.size();
}

// A hold may see the old page, so the new one gets a copy of its excerpt.
void PagedTable::patch(EffectType type, std::span<const Operand> operands, Part& page) {
  HF_ASSERT(page.excerpt != nullptr);  // V5
  std::optional<Excerpt> made;
  for (const Operand& each : operands) {
    const PageName name{each.position, each.entry.field()};
    const std::optional<PageEntry> was = page.excerpt->find(name);
    if (!changes_page(type, was.has_value())) continue;
    if (!made) made = *page.excerpt;
    const PageEntry entry = edited_entry(type, was.value_or(PageEntry()), each.entry);
    made->put(name, removes_name(type) ? std::nullopt : std::optional(entry));
  }
  if (!made) return;
  if (made->base == nullptr) made->base = &page;
  const uint32_t count = made->applied_to({}).count;
  size_ = size_ + count - page.count;
  std::vector<Listed> fresh;
  if (count > 0) divide(std::move(*made), {page.from, page.to}, &fresh);
  replace(index_behind(page.from) - 1, 1, fresh);
}

// Only a neighbour that is in memory is joined (P4), and only when nothing lies between them (P2).
void PagedTable::join_if_small(size_t index) {
  if (table_.data != nullptr || listed_[index].page->size > page_bytes_ / 4) return;
  for (size_t low = std::max<size_t>(index, 1) - 1; low <= index && low + 1 < listed_.size();
       ++low) {
    const Part &first = *listed_[low].page, &second = *listed_[low + 1].page;
    if (first.data == nullptr || second.data == nullptr) continue;
    if (uint64_t{first.size} + second.size > page_bytes_ * 3 / 4) continue;
    PageMaker made(page_bytes_);
    for (const Part* page : {&first, &second}) made.add({*page, page->bytes()}, 0, page->count);
    return replace(low, 2, made.page(), {first.from, second.to});
  }
}

// Puts pages with these entries, if there are any, in the place of `count` pages.
void PagedTable::replace(size_t index, size_t count, const TablePage& entries, Range range) {
  std::vector<Listed> fresh;
  if (entries.count() > 0) divide(entries, 0, entries.count(), range, &fresh);
  replace(index, count, fresh);
}

void PagedTable::replace(size_t index, size_t count, std::span<const Listed> fresh) {
  const auto place = listed_.begin() + static_cast<ptrdiff_t>(index);
  for (const Listed& each : fresh) {
    each.page->edited = count > 0;
    pages_->insert_unwritten(each.page, place == listed_.end() ? nullptr : place->page);
    count_page(*each.page);
  }
  for (const Listed& old : std::span(place, count)) {
    due_.erase({old.page->due_ms, old.page});
    pages_->drop(old.page);
  }
  if (fresh.size() == count) {
    std::ranges::copy(fresh, place);
  } else {
    listed_.insert(listed_.erase(place, place + static_cast<ptrdiff_t>(count)), fresh.begin(),
                   fresh.end());
  }
}

void PagedTable::divide(Excerpt excerpt, Range range, std::vector<Listed>* out) const {
  PartLabel label = excerpt.applied_to({});
  uint32_t border = 0;
  if (auto upper = label.size > page_bytes_ ? excerpt.split(&border) : std::nullopt) {
    HF_ASSERT(range.from < border && border <= range.to);  // P1
    divide(std::move(excerpt), {range.from, border - 1}, out);
    return divide(std::move(*upper), {border, range.to}, out);
  }
  HF_ASSERT(label.count > 0);  // P1
  label.from = range.from;
  label.to = range.to;
  auto* page = new Part();
  static_cast<PartLabel&>(*page) = label;
  page->excerpt = new Excerpt(std::move(excerpt));
  out->push_back({range.from, page});
}

// Names of one position stay together, because a scan cannot stop between them.
void PagedTable::divide(const TablePage& entries, uint32_t first, uint32_t end, Range range,
                        std::vector<Listed>* out) const {
  const uint32_t border = entries.position(first + (end - first) / 2);
  const uint32_t middle = entries.lower_bound(border);
  if (entries.bytes_of(first, end) > page_bytes_ && middle > first) {
    divide(entries, first, middle, {range.from, border - 1}, out);
    return divide(entries, middle, end, {border, range.to}, out);
  }
  Part* page = entries.make_part(first, end);
  page->from = range.from;
  page->to = range.to;
  out->push_back({range.from, page});
}

}  // namespace holdfast
