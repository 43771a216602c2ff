// ExcerptReader: reads the pages of many names in turns, and keeps only an excerpt of each
// (excerpt.h). The names stay in their excerpts while the reader lives.
//
// It leaves out a page that cannot be read, and it stops when the excerpts exceed memory.limit.
// Whoever needs those names finds them missing.
//
// Bounds: kAheadBytes of pages are on their way at a time.
// Threads: the keyspace's.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/lifetime.h"
#include "store/parts/paged_table.h"

namespace holdfast {

class ExcerptReader {
 public:
  // `arrived` is called after each page that start() has fetched.
  explicit ExcerptReader(std::function<void()> arrived = {}) : arrived_(std::move(arrived)) {}
  ~ExcerptReader();
  ExcerptReader(const ExcerptReader&) = delete;
  ExcerptReader& operator=(const ExcerptReader&) = delete;

  void add(const PagedTable& table, std::span<const std::string_view> names);
  // Once all is read, the table gets every name that this reader has drawn from it so far.
  void add(const PagedTable& table, std::span<const PageDraw> draws);
  // The table gets the DueCounts of these pages at `now_ms`, unless those that it has will last
  // beyond `until_ms`.
  void count_due(const PagedTable& table, std::span<Part* const> pages, int64_t now_ms,
                 int64_t until_ms);
  bool has_work() const { return !wanted_.empty(); }

  // One of these two reads what was added. The second throws like Parts::read().
  void start();
  void read_on_the_spot();
  bool under_way() const;
  // The memory of the names that were read.
  uint64_t bytes() const { return bytes_; }

 private:
  static constexpr uint64_t kAheadBytes = 1 << 20;

  struct TableRead {
    std::shared_ptr<Parts> pages;
    ExcerptLease lease;
    std::vector<uint64_t> drawn = {};  // the hashes of names
    size_t fetching = 0;
  };
  struct Wanted {
    size_t source;
    uint32_t position;
    std::optional<uint32_t> chance;  // of a draw
    std::string name = {};
    int64_t now_ms = 0, until_ms = 0;  // of a count; 0 otherwise
  };
  // All that is wanted of one page.
  using Group = std::vector<Wanted>;

  size_t source_of(const PagedTable& table);
  static DueCounts* counts_of(Part& page);
  static bool are_at_hand(Part& page, const Group& group);
  Part* page_of(const Wanted& wanted) const;
  Part* take_group(Group* group);
  void sort();
  void go_on();
  void fetch(const Part& page, Group group);
  void take(Part& page, std::string_view bytes, const Group& group);
  void hand_over_draws();

  const std::function<void()> arrived_;
  std::vector<TableRead> sources_;
  std::map<const Parts*, size_t> places_;  // in sources_
  std::deque<Wanted> wanted_;
  uint64_t fetching_bytes_ = 0, bytes_ = 0;
  Lifetime lifetime_;
};

}  // namespace holdfast
