// Excerpt: what is known of a page of a hash or set without its bytes. It has some names, each with
// its entry or its absence, and a summary of the other entries. That is enough to look those names
// up, to change them, and to tell the exact label of the page that results.
//
// Such a page is *patched*: its bytes are those of its `base` with the changed names.
//
// Threads: the keyspace's.
#pragma once

#include <compare>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <unordered_set>
#include <vector>

#include "store/parts/table_page.h"

namespace holdfast {

struct PageName {
  uint32_t position;
  std::string_view text;

  auto operator<=>(const PageName&) const = default;  // NOLINT(modernize-use-nullptr)
};

// A name that was not changed stays in its excerpt as long as the lease under which it was read.
using ExcerptLease = uint32_t;

class Excerpt {
 public:
  static constexpr uint64_t kBytesOfName = 128;  // of memory, besides the name and its value

  bool knows(const PageName& name) const { return item_of(name) != nullptr; }
  // These three REQUIRE: knows(name). An entry is valid until its name is changed or trimmed.
  std::optional<PageEntry> find(const PageName& name) const;
  uint64_t memory_of(const PageName& name) const;
  void renew(const PageName& name, ExcerptLease lease);
  // Calls visit() with the entries of all names that it knows.
  void visit(const std::function<void(const PageEntry&)>& visit) const;

  // Takes in more names from the page's bytes. REQUIRES: they are distinct.
  void add(const TablePage& page, std::span<const PageName> names);
  // Changes or removes a name. REQUIRES: knows(name).
  void put(const PageName& name, const std::optional<PageEntry>& entry);
  // Moves about half of the page's bytes to the end of the range, which then begins at *border.
  // Returns nothing if it knows of no place to divide the page.
  std::optional<Excerpt> split(uint32_t* border);
  // Forgets the unchanged names whose lease has ended. False: no unchanged name is left.
  bool trim(const std::set<ExcerptLease>& leases);
  // The page has a readable record of its own, so no name counts as changed any more.
  void settle();

  // Returns the label with the size, the count and the first expiry that the excerpt implies.
  PartLabel applied_to(PartLabel label) const;
  uint64_t memory_of_changes() const;
  // Returns the bytes of the patched page that has this label.
  std::string rebuild(const PartLabel& label, const TablePage& of_base) const;

  Part* base = nullptr;  // It is dead, and keeps its record. Null: the page is not patched.

 private:
  // A name, or a run of unknown entries that lie before the next higher position of an item.
  struct Item {
    uint32_t position = 0;
    uint32_t count = 0, bytes = 0;  // of its entries in the page
    ExcerptLease lease = 0;
    int64_t due_ms = 0;
    uint32_t name_size = 0;
    uint32_t value_size : 31 = 0;
    bool is_changed : 1 = false;
    std::shared_ptr<char[]> text = {};  // the name and its value; null in a run

    std::string_view name() const { return {text.get(), name_size}; }
    PageEntry entry() const { return {name(), {text.get() + name_size, value_size}, due_ms}; }
    uint64_t memory() const { return kBytesOfName + name_size + value_size; }
    void set(std::string_view its_name, const std::optional<PageEntry>& its_entry);
    void add(const TablePage& page, uint32_t first, uint32_t end);
  };

  const Item* item_of(const PageName& name) const;
  size_t index_of(const PageName& name) const;

  std::vector<Item> items_;  // in the order of their positions
};

// Null unless the page is patched.
inline Part* base_of(const Part& page) {
  return page.excerpt == nullptr ? nullptr : page.excerpt->base;
}
// Whether the name can be looked up and changed without a read.
inline bool is_at_hand(const Part& page, const PageName& name) {
  return page.data != nullptr || (page.excerpt != nullptr && page.excerpt->knows(name));
}

// The leases of one PartStore, and the pages whose excerpts they keep.
class ExcerptLeases {
 public:
  ExcerptLease begin() { return *leases_.insert(++last_).first; }
  // The lease lasts until the next trim(), because an undo may still need its names.
  void end(ExcerptLease lease) { ended_.push_back(lease); }
  bool lasts(ExcerptLease lease) const { return leases_.contains(lease); }

  // The page's excerpt may have names that were not changed.
  void watch(Part& page) { pages_.insert(&page); }
  void forget(Part& page) { pages_.erase(&page); }
  bool has_ended() const { return !ended_.empty(); }
  // Frees the names that nothing needs. REQUIRES: no entry is half applied.
  void trim();
  // Does so for one page.
  void trim(Part& page);

 private:
  ExcerptLease last_ = 0;
  std::set<ExcerptLease> leases_;
  std::vector<ExcerptLease> ended_;
  std::unordered_set<Part*> pages_;
};

}  // namespace holdfast
