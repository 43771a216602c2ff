// Scan: finds the matches of a query in the indexes of some shards, in short steps while the data
// change.
//
// The steps go upward through the rows of each index, until they have reached its present end. A
// key that changes meanwhile has a new row there, and its old one is dead. So whenever step() says
// false, the matches that still live are the true ones of that moment. It may be called again
// later, and then finds what has changed since.
//
// Threads: the keyspace's.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "search/expansions.h"
#include "search/index.h"
#include "search/nearest.h"
#include "search/request.h"

namespace holdfast::search {

class Matcher;

struct Source {
  Index* index;
  std::shared_ptr<const SlotSet> slots;  // whose keys count; null: all
};

struct Match {
  Row row;
  float distance;
  double score;
};

inline size_t dead_rows(const Segment& segment) { return segment.size() - segment.living(); }

using ColdVisitor = std::function<void(Index&, const KeyRef&, const Object&)>;
// Visits the key's value if that is on the device only.
void visit_if_cold(Index& index, std::string_view name, const ColdVisitor& visit);

// All sources must have the same definition, and be complete() whenever step() is called.
class Scan {
 public:
  using Visitor = std::function<void(Index&, const std::shared_ptr<Segment>&, std::vector<Match>)>;

  // `of_part`: the sources are only some of all shards, and a gateway will add up the results.
  static Result<Scan> begin(Request request, std::vector<Source> sources, bool of_part);
  // Without this, all matches have the index's default score. REQUIRES: no step has been taken.
  void compute_scores();

  const Request& request() const { return request_; }
  const Query& query() const { return query_; }
  const Definition& definition() const { return *definition_; }
  bool is_of_part() const { return of_part_; }
  // Whether these are the ones that it began with, which may be gone.
  bool has_sources(std::span<const Source> sources) const;
  bool may_read_device() const;

  // Visits the matches among at most so many rows. False if no rows were left. Keys that have
  // expired by `now_ms` are not among the nearest. `check` is called every so often, and may throw.
  bool step(size_t most_rows, int64_t now_ms, const std::function<void()>& check,
            const Visitor& visit);

  // A Match has the query's first distance. Any others are computed from the key's value.
  bool is_distance(std::string_view identifier) const {
    return !query_.distances.empty() && identifier == query_.distances.front().name;
  }
  const Distance* find_distance(std::string_view identifier) const;  // null if it names none
  // As add_content(), and a field may also be a distance.
  json::Kind add_value(const Object& object, const Returned& field, StepBudget& budget,
                       Content* content) const;
  // Turns the name of one of the index's fields into its identifier, and parses a path.
  Status resolve(Returned* field) const;
  bool needs_values() const;  // for the contents
  // What the request returns of a key. `object` may be null unless needs_values(). `spend` is told
  // of the memory, and may throw.
  Content content_of(const Object* object, float distance,
                     const std::function<void(size_t bytes)>& spend) const;
  // Results without hits. They have statistics if the gateway has to ask again with their sum.
  Results empty_results() const;

 private:
  Scan(Request request, Query query, std::vector<Source> sources, bool of_part);
  // How many vectors of the field may be read from their keys in one step.
  size_t most_reads(const Field& field) const;
  size_t most_rows_of(const Node& node) const;
  bool find_window(size_t most_rows);
  bool find_candidates(size_t most_rows);
  bool begins_again(int64_t now_ms);
  void match_window(const std::function<void()>& check, const Visitor& visit);
  std::vector<Match> matches_of(const Matcher& matcher, const Rows& rows);
  void advise_packing(size_t rows);

  Request request_;
  Query query_;
  std::vector<Source> sources_;
  std::vector<std::shared_ptr<const bool>> holds_;  // on the rows of their indexes
  std::shared_ptr<const Definition> definition_;
  bool of_part_;
  size_t window_rows_;
  std::vector<RowPlace> places_;  // in each source
  size_t source_ = 0;             // of the window at hand
  Window window_;
  std::optional<Rows> candidates_;  // of the window, if only these are to be measured
  Expansions expansions_;           // While they are wanted, the steps stay at the window.
  std::optional<Nearest> nearest_;  // with KNN on packed vectors
  size_t measured_ = 0;             // rows, by any other KNN
  bool scores_ = false;
  bool scores_inexact_ = false;  // Counts and scores cannot be redone, so expansions come first.
  bool counts_ = false;          // The steps add up statistics, and will then begin again.
  Statistics statistics_;
};

}  // namespace holdfast::search
