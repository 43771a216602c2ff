// See table_page.h.
#include "store/parts/table_page.h"

#include <algorithm>
#include <cstring>
#include <ranges>

#include "base/assert.h"
#include "base/slabs.h"

namespace holdfast {
namespace {

PageEntry take_page_entry(Reader& in) {
  const uint64_t head = in.varint();
  const int64_t expire_at_ms = (head & 1) != 0 ? in.fixed<int64_t>() : 0;
  const std::string_view name = in.bytes(head >> 1);
  return {name, in.bytes(in.left()), expire_at_ms};
}

}  // namespace

bool TablePage::valid(ObjectType type, const PartLabel& label, std::string_view bytes) {
  if (label.count == 0 || label.count > bytes.size() / kSlotBytes) return false;
  TablePage page(label, bytes);
  if (page.offset(label.count) != page.entries_.size()) return false;
  for (uint32_t i = 0, position = label.from; i < label.count; position = page.position(i++)) {
    if (page.position(i) < position || page.position(i) > label.to) return false;
    if (page.offset(i + 1) < page.offset(i) || page.offset(i + 1) > page.entries_.size()) {
      return false;
    }
    Reader in(page.bytes_between(i, i + 1));
    const PageEntry entry = take_page_entry(in);
    const bool is_bare = entry.value().empty() && entry.expire_at_ms() == 0;
    if (!in.ok() || entry.expire_at_ms() < 0 || (type == ObjectType::kSet && !is_bare))
      return false;
    page.expires_ = page.expires_ || entry.expire_at_ms() != 0;
  }
  return page.due_ms(0, label.count) == label.due_ms;
}

size_t TablePage::bytes_of(const PageEntry& entry) {
  std::string head;
  put_varint(head, uint64_t{entry.field().size()} << 1);
  return kSlotBytes + head.size() + (entry.expire_at_ms() != 0 ? sizeof(int64_t) : 0) +
         entry.field().size() + entry.value().size();
}

PageEntry TablePage::entry(uint32_t index) const {
  Reader in(bytes_between(index, index + 1));
  return take_page_entry(in);
}

uint32_t TablePage::lower_bound(uint32_t at) const {
  const auto indexes = std::views::iota(0U, count());
  const auto found =
      std::ranges::partition_point(indexes, [&](uint32_t index) { return position(index) < at; });
  return static_cast<uint32_t>(found - indexes.begin());
}

std::optional<uint32_t> TablePage::find(uint32_t at, std::string_view name) const {
  for (uint32_t index = lower_bound(at); index < count() && position(index) == at; ++index) {
    if (entry(index).field() == name) return index;
  }
  return std::nullopt;
}

void TablePage::copy_slots(uint32_t first, uint32_t end, size_t new_offset, char* out) const {
  const uint32_t shift = static_cast<uint32_t>(new_offset) - offset(first);  // modulo 2^32
  for (uint32_t index = first; index < end; ++index, out += kSlotBytes) {
    store_fixed(out, position(index));
    store_fixed(out + sizeof(uint32_t), offset(index + 1) + shift);
  }
}

int64_t TablePage::due_ms(uint32_t first, uint32_t end) const {
  int64_t due = 0;
  for (uint32_t index = first; expires_ && index < end; ++index) {
    const int64_t at_ms = entry(index).expire_at_ms();
    if (at_ms != 0 && (due == 0 || at_ms < due)) due = at_ms;
  }
  return due;
}

Part* TablePage::make_part(uint32_t first, uint32_t end) const {
  HF_ASSERT(first < end && bytes_of(first, end) <= UINT32_MAX);
  auto* part = new Part();
  part->size = static_cast<uint32_t>(bytes_of(first, end));
  part->count = end - first;
  part->due_ms = due_ms(first, end);
  part->data = static_cast<char*>(slabs::allocate(part->size));
  copy_slots(first, end, 0, part->data);
  const std::string_view entries = bytes_between(first, end);
  std::memcpy(part->data + part->count * kSlotBytes, entries.data(), entries.size());
  return part;
}

void PageMaker::add(uint32_t position, const PageEntry& entry) {
  const bool expires = entry.expire_at_ms() != 0;
  put_varint(entries_, uint64_t{entry.field().size()} << 1 | (expires ? 1 : 0));
  if (expires) put_fixed(entries_, entry.expire_at_ms());
  entries_.append(entry.field()).append(entry.value());
  put_fixed(slots_, position);
  put_fixed(slots_, static_cast<uint32_t>(entries_.size()));
  expires_ = expires_ || expires;
}

void PageMaker::add(const TablePage& page, uint32_t first, uint32_t end) {
  const size_t at = slots_.size();
  slots_.resize(at + (end - first) * TablePage::kSlotBytes);
  page.copy_slots(first, end, entries_.size(), slots_.data() + at);
  entries_.append(page.bytes_between(first, end));
  expires_ = expires_ || page.expires_;
}

TablePage PageMaker::page() const {
  HF_ASSERT(entries_.size() <= UINT32_MAX);
  TablePage page;
  page.slots_ = slots_;
  page.entries_ = entries_;
  page.expires_ = expires_;
  return page;
}

}  // namespace holdfast
