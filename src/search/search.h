// Search: FT.SEARCH on the indexes of some shards, carried out in short steps while the data
// change (scan.h). Its results are the true answer at the moment of finish(). Only scores may rest
// on counts from the beginning of the search.
//
// Threads: the keyspace's.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "base/held_memory.h"
#include "search/scan.h"

namespace holdfast::search {

// All sources must have the same definition, and be complete() whenever a function here is called.
class Search {
 public:
  // `of_part`: the sources are only some of all shards, and a gateway will add up the results.
  static Result<Search> begin(Request request, std::vector<Source> sources, bool of_part);

  const Scan& scan() const { return scan_; }

  // False if there was none left to take. The arguments are those of Scan::step().
  bool step(int64_t now_ms, const std::function<void()>& check);

  // Chooses the results, and gives their number on all pages. Keys that have expired by `now_ms`
  // are left out. REQUIRES: step() has just returned false.
  uint64_t choose(int64_t now_ms);

  // The contents of the chosen rows are read one by one. The data may change in between; then the
  // results must be chosen again, and what was read of rows that still live is kept.
  bool has_unread() const {
    return !scan_.request().no_content && contents_.size() < chosen_.size();
  }
  // Throws ValueUnreadable, or std::length_error if the contents take more than `most_bytes`.
  void read_next(uint64_t most_bytes);
  // Calls visit(index, key, object) for the values that are on the device only, among the next
  // `count` that will be read. It does nothing more until those have been read.
  void look_ahead(size_t count, const ColdVisitor& visit);

  // REQUIRES: nothing is unread, and nothing has changed since choose().
  Results finish();

 private:
  struct Candidate {
    Rank rank;
    const Segment* segment;
    Row row;
    Index* index;

    std::string_view name() const { return segment->key(row)->name(); }
  };
  // What one window has.
  struct Part {
    Index* index;
    std::shared_ptr<const Segment> segment;
    size_t dead;  // rows of the segment, when the matches were last looked at
    std::vector<Match> matches = {};
    std::map<Row, std::string> texts = {};  // to sort by, where the segment does not have them
    std::vector<Candidate> best = {};
  };

  explicit Search(Scan scan) : scan_(std::move(scan)) {}
  Status resolve_order();
  bool sorts_by_values() const;
  void add_part(Index& index, const std::shared_ptr<Segment>& segment, std::vector<Match> matches);
  Rank rank_of(const Part& part, const Match& match) const;
  void choose_best(Part& part) const;
  bool needs_content(const Candidate& candidate) const;

  Scan scan_;
  Order order_;
  std::optional<size_t> sort_field_;
  std::vector<Part> parts_;
  uint64_t total_ = 0;
  std::vector<Candidate> chosen_;
  std::vector<Content> contents_;                              // of the first of those
  std::map<std::pair<const Segment*, Row>, Content> earlier_;  // read after an earlier choice
  size_t looked_ahead_ = 0;
  uint64_t content_bytes_ = 0;
  std::unique_ptr<HeldMemory> held_;  // The contents are no data, so no write waits for them.
};

// Of the keys in the source's slots. REQUIRES: the index has caught up.
IndexFacts facts_of(const Source& source);
// Adds the tags that those keys have in a field. The views live until the index changes. REQUIRES:
// the index is complete.
void collect_tags(const Source& source, size_t field, int64_t now_ms,
                  std::set<std::string_view>* tags);

}  // namespace holdfast::search
