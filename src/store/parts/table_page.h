// The bytes of a page of a hash or set (paged_table.h). Pure.
//
//   for each entry: [position 4 B] [where the entry ends 4 B]      in the order of the positions
//   for each entry: [varint: size of the name * 2, + 1 if it expires] [expires at 8 B] name value
//
// The members of a set have no value, and never expire.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/codec.h"
#include "store/parts/part.h"

namespace holdfast {

// A field of a hash or a member of a set, with the accessors of HashEntry and SetEntry.
class PageEntry {
 public:
  PageEntry() = default;
  PageEntry(std::string_view name, std::string_view value, int64_t expire_at_ms)
      : name_(name), value_(value), expire_at_ms_(expire_at_ms) {}

  std::string_view field() const { return name_; }
  std::string_view member() const { return name_; }
  std::string_view value() const { return value_; }
  int64_t expire_at_ms() const { return expire_at_ms_; }  // 0: never

 private:
  std::string_view name_, value_;
  int64_t expire_at_ms_ = 0;
};

// A view of such bytes.
class TablePage {
 public:
  TablePage() = default;
  TablePage(const PartLabel& label, std::string_view bytes)
      : slots_(bytes.substr(0, label.count * kSlotBytes)),
        entries_(bytes.substr(slots_.size())),
        expires_(label.due_ms != 0) {}
  // Whether any bytes are a page of that type, and what the label says.
  static bool valid(ObjectType type, const PartLabel& label, std::string_view bytes);

  uint32_t count() const { return static_cast<uint32_t>(slots_.size() / kSlotBytes); }
  uint32_t position(uint32_t index) const { return load_fixed<uint32_t>(slot(index)); }
  PageEntry entry(uint32_t index) const;
  // The index of the first entry at that position or behind it.
  uint32_t lower_bound(uint32_t position) const;
  std::optional<uint32_t> find(uint32_t position, std::string_view name) const;
  std::string bytes() const { return std::string(slots_).append(entries_); }
  // What the entry takes in a page.
  static size_t bytes_of(const PageEntry& entry);

  // These take the entries from `first` up to `end`, which is left out.
  size_t bytes_of(uint32_t first, uint32_t end) const {
    return (end - first) * kSlotBytes + offset(end) - offset(first);
  }
  int64_t due_ms(uint32_t first, uint32_t end) const;
  // The caller owns the new part, and gives it its positions.
  Part* make_part(uint32_t first, uint32_t end) const;

 private:
  friend class PageMaker;
  static constexpr size_t kSlotBytes = 8;

  const char* slot(uint32_t index) const { return slots_.data() + index * kSlotBytes; }
  uint32_t offset(uint32_t index) const {
    return index == 0 ? 0 : load_fixed<uint32_t>(slot(index - 1) + sizeof(uint32_t));
  }
  std::string_view bytes_between(uint32_t first, uint32_t end) const {
    return entries_.substr(offset(first), offset(end) - offset(first));
  }
  void copy_slots(uint32_t first, uint32_t end, size_t new_offset, char* out) const;

  std::string_view slots_, entries_;
  bool expires_ = false;  // Some entry may.
};

// Collects entries, which come in the order of their positions.
class PageMaker {
 public:
  explicit PageMaker(size_t expected_bytes) { entries_.reserve(expected_bytes); }

  void add(uint32_t position, const PageEntry& entry);
  void add(const TablePage& page, uint32_t first, uint32_t end);
  // The view is valid until the next add().
  TablePage page() const;

 private:
  std::string slots_, entries_;
  bool expires_ = false;
};

}  // namespace holdfast
