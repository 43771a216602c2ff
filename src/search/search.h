// Search: one request on the indexes of some shards, carried out in short steps while the data
// change.
//
// The steps go upward through the rows of each index, until they have reached its present end. A
// key that changes meanwhile has a new row there, and its old one is dead. So when the matches that
// have died are left out, the rest is the true answer at the moment of finish(). Only scores may
// rest on counts from the beginning of the search.
//
// Threads: the keyspace's.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "search/index.h"
#include "search/request.h"

namespace holdfast::search {

struct Source {
  Index* index;
  std::shared_ptr<const SlotSet> slots;  // whose keys count; null: all
};

// All sources must have the same definition, and be complete() whenever a function here is called.
class Search {
 public:
  // `of_part`: the sources are only some of all shards, and a gateway will add up the results.
  static Result<Search> begin(Request request, std::vector<Source> sources, bool of_part);

  // Whether these are the ones that it began with, which may be gone.
  bool has_sources(std::span<const Source> sources) const;

  // False if there was none left to take. `check` is called every so often, and may throw.
  bool step(const std::function<void()>& check);

  // Chooses the results, and gives their number on all pages. Keys that have expired by `now_ms`
  // are left out. REQUIRES: step() has just returned false.
  uint64_t choose(int64_t now_ms);

  // The contents of the chosen rows are read one by one. The data may change in between; then the
  // results must be chosen again, and what was read of rows that still live is kept.
  bool has_unread() const { return !request_.no_content && contents_.size() < chosen_.size(); }
  // Throws ValueUnreadable, or std::length_error if the contents take more than `most_bytes`.
  void read_next(uint64_t most_bytes);
  // Calls visit(index, key, object) for the values that are on the device only, among the next
  // `count` that will be read. It does nothing more until those have been read.
  void look_ahead(size_t count,
                  const std::function<void(Index&, const KeyRef&, const Object&)>& visit);

  // REQUIRES: nothing is unread, and nothing has changed since choose().
  Results finish();

 private:
  struct Match {
    Row row;
    float distance;
    double score;
  };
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

  Search(Request request, Query query, std::vector<Source> sources, bool of_part);
  Status resolve_order();
  Status resolve_returned();
  bool sorts_by_values() const;
  size_t rows_in_step(const Source& source) const;
  bool needs_values() const;

  void search_window(const Source& source, const Window& window,
                     const std::function<void()>& check);
  Rank rank_of(const Part& part, const Match& match) const;
  void choose_best(Part& part) const;
  Content content_of(const Candidate& candidate, uint64_t most_bytes);

  Request request_;
  Query query_;
  std::vector<Source> sources_;
  std::vector<std::shared_ptr<const bool>> identities_;  // of their indexes
  std::shared_ptr<const Definition> definition_;
  bool of_part_;

  size_t window_rows_;
  Order order_;
  std::optional<size_t> sort_field_;
  bool scores_ = false;  // They are needed.
  bool counts_ = false;  // The steps add up statistics, and will then begin again.
  Statistics statistics_;
  std::vector<RowPlace> places_;  // in each source
  std::vector<Part> parts_;
  uint64_t total_ = 0;
  std::vector<Candidate> chosen_;
  std::vector<Content> contents_;                              // of the first of those
  std::map<std::pair<const Segment*, Row>, Content> earlier_;  // read after an earlier choice
  size_t looked_ahead_ = 0;
  uint64_t content_bytes_ = 0;
};

// Of the keys in the source's slots. REQUIRES: the index has caught up.
IndexFacts facts_of(const Source& source);

}  // namespace holdfast::search
