// PagedTable: a hash or set in pages, which leave memory one by one. So a field costs a page, and
// the value may be larger than memory.
//
// Each name has the position that a scan of a LinearTable gives it, and each page has all names of
// a range of positions. A range without names needs no page.
//
// It begins as a table in memory, which is *cut* into pages in steps. Whatever comes to a range
// that is not cut yet cuts it first, so only this class sees the table.
//
// Invariants:
//   P1  the ranges of the pages are disjoint and in order, and no page is empty.
//   P2  a name that is in the range of a page is not in the table.
//   P3  a page's label has its first expiry, so only pages that are due are read for expiry.
//   P4  a name that is at hand stays so through any effect: its range is in memory or has no page,
//       or its page's excerpt knows it. So the effect can be undone without a read.
//   P5  an excerpt implies the label of its page, and so do the bytes of a patched page.
//
// What reads throws ValueUnreadable or PageIsCold. Entries are valid until the next effect, or the
// end of the turn.
//
// Threads: the keyspace's.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "base/codec.h"
#include "base/random.h"
#include "options/collection_limits.h"
#include "store/effects/effect_type.h"
#include "store/parts/due_counts.h"
#include "store/parts/excerpt.h"
#include "store/parts/parts.h"
#include "store/parts/table_page.h"

namespace holdfast {

class HashTable;

class PagedTable {
 public:
  using Visit = std::function<void(const PageEntry&)>;

  // Whether the constructor may take it: it is a table of several names, and no image of it is
  // being made.
  static bool can_take(ObjectType type, const Collection& value);
  PagedTable(ObjectType type, Collection table, const CollectionLimits& limits);
  // Of pages that were read from the device, which append_page() is given in their order.
  PagedTable(ObjectType type, Parts& pages, const CollectionLimits& limits);
  ~PagedTable();
  PagedTable(const PagedTable&) = delete;
  PagedTable& operator=(const PagedTable&) = delete;
  // False: it cannot follow the last one.
  bool append_page(Part& page);

  uint64_t size() const { return size_; }
  size_t memory() const;  // if all pages were in it
  // A Hold of them is the whole value only after the last cut.
  Parts& pages() const { return *pages_; }
  bool is_in_memory() const;  // It takes a step for each page.
  // Cuts about so many bytes. False: nothing was left to cut.
  bool cut_some(uint64_t bytes);
  // As compact_collection().
  uint64_t compact(uint64_t place);
  // As that of CollectionType.
  static bool destroy_some(Collection& value, uint64_t* budget);

  // --- the pages that something needs ---
  // Each page is there once, also if it is in memory.
  std::vector<Part*> pages_of(std::span<const std::string_view> names) const;
  static std::vector<std::string_view> names_in(EffectType type, Reader operands);
  struct Demand {
    std::vector<Part*> pages;    // but for the cold ones whose excerpts are enough
    uint64_t cold_bytes = 0;     // of those pages
    uint64_t excerpt_bytes = 0;  // The names of all cold pages take at least so much memory.
  };
  Demand demand_of(std::span<const std::string_view> names) const;
  // Brings the names to hand (P4). Of many pages it keeps only excerpts.
  void load(std::span<const std::string_view> names);

  // --- reading ---
  std::optional<PageEntry> find(std::string_view name);
  // Visits about `count` entries from that position on. Returns the next position; 0 at the end.
  uint64_t scan(uint32_t from, uint64_t count, const Visit& visit);
  // Reads all pages together. Throws ValueTooLarge if they do not fit.
  void load_all();
  // Reads the pages for so many draws together, or excerpts of them.
  void expect_draws(uint64_t count, Random& random);
  // Each entry is equally likely. REQUIRES: size() > 0.
  PageEntry draw(Random& random);

  // INT64_MAX if no field expires.
  int64_t next_expiry_ms() const;
  // Visits up to `limit` of the fields that are due and at hand.
  void visit_due(int64_t now_ms, uint32_t limit, const Visit& visit) const;
  // The first cold pages with a field that is due, as many as may be read at a time.
  std::vector<Part*> cold_due_pages(int64_t now_ms) const;
  std::vector<Part*> due_pages(int64_t now_ms) const;
  // count_due() and has_live_field() also look at cold pages, and keep only their DueCounts.
  uint64_t count_due(int64_t now_ms);
  bool has_live_field(int64_t now_ms);

  // Goes through all entries, and keeps only a few of the pages that it reads. An entry is valid
  // until the next call.
  class Cursor {
   public:
    explicit Cursor(PagedTable& table);
    std::optional<PageEntry> next();

   private:
    const PagedTable& table_;
    PageWalk walk_;
    TablePage page_;
    size_t next_page_ = 0;
    uint32_t next_entry_ = 0;
  };

  // REQUIRES: the effect's names are at hand (V5).
  void apply(EffectType type, Reader& operands);

  uint64_t seed = 0;  // of the names' hashes; the head has it
  // Where the keyspace keeps this hash among those whose fields expire.
  uint32_t place_in_keyspace = UINT32_MAX;

 private:
  friend class ExcerptReader;

  struct Range {
    uint32_t from, to;  // both included
  };
  struct Listed {
    uint32_t from;
    Part* page;
  };
  struct Operand {
    uint32_t position;
    PageEntry entry;
    uint32_t index = 0;  // in its page: of the entry with that name, or where one would go
    bool is_there = false;
  };

  static void make_distinct(std::vector<Part*>* pages);
  const HashTable* uncut_hash() const;
  uint64_t hash_of_name(std::string_view name) const;
  uint32_t position_of(std::string_view name) const;
  size_t index_behind(uint32_t position) const;
  Part* listed_page(uint32_t position) const;
  Part* page_at(uint32_t position);
  TablePage read(Part& page) const;
  Range free_range(uint32_t position) const;
  uint64_t cut(uint32_t position);
  Part* pick_page(Random& random);
  uint64_t excerpt_bytes_of(uint64_t draws) const;
  uint64_t drawn_before();
  bool draws_again(uint64_t count);
  bool draws_in_turns(uint64_t count) const;
  void draw_on_the_spot(std::span<const PageDraw> draws) const;
  std::optional<PageEntry> take_draw(Random& random);
  void expect_drawn(uint64_t count, Random& random);
  std::optional<PageEntry> find_drawn(uint64_t hash) const;
  bool has_drawn();
  void forget_drawn() { std::vector<uint64_t>().swap(drawn_); }

  uint64_t count_uncut_due(int64_t now_ms) const;
  uint32_t count_due(Part& page, DueCounts& counts, int64_t now_ms) const;

  size_t edit(EffectType type, std::span<Operand> operands);
  void patch(EffectType type, std::span<const Operand> operands, Part& page);
  void join_if_small(size_t index);
  void replace(size_t index, size_t count, const TablePage& entries, Range range);
  void replace(size_t index, size_t count, std::span<const Listed> fresh);
  void divide(Excerpt excerpt, Range range, std::vector<Listed>* out) const;
  void divide(const TablePage& entries, uint32_t first, uint32_t end, Range range,
              std::vector<Listed>* out) const;
  void count_page(Part& page);

  const ObjectType type_;
  const size_t page_bytes_;  // A larger page is divided.
  std::shared_ptr<Parts> pages_;
  std::vector<Listed> listed_;
  uint64_t size_ = 0;
  uint32_t max_count_ = 0;  // No page has more entries.
  // The pages with expiring fields, by the first expiry.
  std::map<std::pair<int64_t, Part*>, DueCounts> due_;
  // Positions of pages that were drawn, for draws that had to wait until they were read.
  std::vector<uint32_t> picked_;
  // Likewise the hashes of the names of a large draw, which count only while their lease lasts.
  std::vector<uint64_t> drawn_;
  ExcerptLease drawn_lease_ = 0;
  // The last run of a script or transaction that has drawn (PartStore::attempt).
  struct Attempt {
    uint64_t number = 0, draws = 0;
    bool is_in_memory = false;  // All pages are known to be, and none leaves within a run.
  } attempt_;

  Collection table_;    // what is not cut yet; its data is null once all is
  uint64_t width_ = 0;  // positions that are cut at a time
  uint64_t cut_to_ = 0;
};

// Null if the value is kept in another way.
inline PagedTable* paged_table(const Collection& value) {
  return value.encoding == Encoding::kPaged ? static_cast<PagedTable*>(value.data) : nullptr;
}

}  // namespace holdfast
