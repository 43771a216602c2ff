// MemberTable: what large hashes, sets and sorted sets have in common. It finds their entries by
// name, counts their memory, and tells the images that are being made of what comes and goes.
//
// An Entry is one allocation, with memory() and a static destroy().
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "store/key.h"
#include "store/linear_table.h"
#include "store/parts/change_log.h"
#include "store/types/table_image.h"

namespace holdfast {

// The name of an entry with its hash, computed once.
struct MemberRef {
  MemberRef(std::string_view name, uint64_t seed) : bytes(name), hash(hash_of(name, seed)) {}
  std::string_view bytes;  // not owned
  uint64_t hash;           // under the seed of CollectionLimits
};

template <typename Entry, std::string_view (Entry::*kName)() const>
class MemberTable {
 public:
  struct Traits {
    using Key = MemberRef;
    static std::string_view name(const Entry& entry) { return (entry.*kName)(); }
  };
  using Table = LinearTable<Entry, Traits>;
  using Image = TableImage<Entry, Traits>;

  explicit MemberTable(uint64_t seed) : seed_(seed) {}
  ~MemberTable() { drain(UINT32_MAX); }
  MemberTable(const MemberTable&) = delete;
  MemberTable& operator=(const MemberTable&) = delete;

  const Table& table() const { return table_; }
  uint32_t size() const { return table_.size(); }
  uint64_t seed() const { return seed_; }
  bool has_images() const { return images_ != nullptr; }
  void reserve(uint64_t entries) { table_.reserve(entries); }
  const Entry* find(std::string_view name) const { return table_.find(MemberRef(name, seed_)); }
  // See prefetch_member().
  void prefetch(std::string_view name, bool entry) const {
    const uint64_t hash = hash_of(name, seed_);
    entry ? table_.prefetch_entry(hash) : table_.prefetch_bucket(hash);
  }

  // `head`: what comes before the entries.
  std::unique_ptr<Image> begin_image(std::string head, typename Image::Encode encode) {
    return std::make_unique<Image>(table_, seed_, &images_, std::move(head), std::move(encode));
  }
  // Frees up to `limit` entries; the work done, less than `limit` when none are left.
  uint32_t drain(uint32_t limit) {
    while (images_ != nullptr) {
      if (!images_->let_go(limit)) return limit;
    }
    return table_.drain(limit, [this](Entry* entry) { destroy(entry); });
  }

  // As LinearTable::compact(), for entries to which only the table points.
  uint32_t compact(uint32_t index) { return table_.compact(index, slabs::compact<Entry>); }

  std::unique_ptr<ChangeLog> changes;  // null: the next checkpoint writes all entries

 protected:
  using Place = typename Table::Place;

  void insert(const MemberRef& key, Entry* entry) {
    entry_bytes_ += entry->memory();
    table_.insert(key, entry, seed_);
    for (Image* image = images_; image != nullptr; image = image->other()) image->added(*entry);
  }
  void before_change(const Entry& entry) {
    for (Image* image = images_; image != nullptr; image = image->other()) {
      image->before_change(entry);
    }
  }
  // Takes the entry out of the table, for destroy(); null when there is none.
  Entry* take(std::string_view name) {
    const MemberRef key(name, seed_);
    Place* place = table_.find(key);
    if (place == nullptr) return nullptr;
    Entry* entry = *place;
    before_change(*entry);
    table_.erase(key, place);
    return entry;
  }
  void destroy(Entry* entry) {
    entry_bytes_ -= entry->memory();
    Entry::destroy(entry);
  }

  Table table_;
  const uint64_t seed_;
  uint64_t entry_bytes_ = 0;  // of all entries

 private:
  Image* images_ = nullptr;  // the first of those that are being made
};

// Reads a varint of an entry, which needs no bounds. Gives the byte behind it.
inline const char* load_varint(const char* in, uint64_t* value) {
  *value = static_cast<unsigned char>(*in++);
  if (*value < 0x80) return in;
  *value &= 0x7f;
  for (int shift = 7;; shift += 7) {
    const auto byte = static_cast<unsigned char>(*in++);
    *value |= static_cast<uint64_t>(byte & 0x7f) << shift;
    if (byte < 0x80) return in;
  }
}

}  // namespace holdfast
