// Pipeline: runs the stages of an aggregation on rows that come one by one, in any order. It keeps
// only groups, or the rows that can still be among the best. Pure; any bytes are safe to merge.
//
// For a gateway, a node runs only the first stage and sends what that has kept. The gateway merges
// these parts into its own first stage, and runs the others.
//
// Each function handles at most one row, and counts its work, so that the caller can pause between
// them. Any may throw std::length_error.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "search/aggregate/aggregation.h"

namespace holdfast::search {

struct TableRow {
  Values values;  // by slot
  Origin origin;
  uint64_t match = 0;  // by which the caller knows the row
  Content content;
};

// The rows of a reply. Each is a count, and so many names with a datum.
struct Table {
  uint64_t total = 0;  // of the rows, before LIMIT or MAX cut them at the end
  uint64_t size = 0;
  std::string rows;
  std::string mark = {};  // Aggregation::marked, encoded; empty if there was no such row

  // Whether the bytes are `size` rows, with at most so many rows, values and texts of lists in all.
  bool is_sound(uint64_t most_elements) const;
};

// Before KNN has chosen, rows go by their distance, and otherwise by falling score.
inline double order_of_match(uint64_t nearest, float distance, double score) {
  return nearest != Order::kAll ? distance : -score;
}

class Pipeline {
 public:
  // `nearest`: only so many of the first rows count. `spare_rows`: the first stage keeps so many
  // more than it needs, until drop_spare() takes them. The plan and the room outlive all calls,
  // but free_some() needs no plan.
  Pipeline(const Aggregation& plan, uint64_t nearest, uint64_t spare_rows, uint64_t seed,
           Charge& room);
  Pipeline(const Pipeline&) = delete;
  Pipeline& operator=(const Pipeline&) = delete;

  // Says which of the plan's inputs are fields outside the index; see compare_untyped().
  // REQUIRES: no row has been added.
  void set_untyped(const std::vector<bool>& inputs);
  size_t width() const { return stages_[0].width; }
  // True whenever the calls since it was last true have done the work of one short step.
  bool ends_step();

  // The row has width() values and its order, and may be moved from.
  void add(TableRow& row, const KeyOf& key) { add(0, row, key); }
  // The number of rows that have reached the end of the first stage, here or at other nodes.
  uint64_t& arrived() { return kept_[0].arrived; }
  uint64_t skipped() const { return skipped_; }  // of those, for coming before Aggregation::start
  // The match of the worst spare row. REQUIRES: all rows have been added.
  std::optional<uint64_t> drop_spare();
  // Adds what another pipeline has written in one call of encode_next().
  void merge_next(Reader& in);

  // Moves a row towards the end. False if all are there. REQUIRES: no spare row is left.
  bool advance();
  // What the stage at hand has kept. These rows are given their contents before they are written.
  std::deque<TableRow>& rows() { return kept_[stage_].rows; }
  // Each of these takes out one row, or a piece of a group, and is false if there was none.
  bool encode_next(std::string* part);  // REQUIRES: advance() was never called.
  bool write_next(Table* table);        // REQUIRES: advance() has said false.
  // Frees what is kept, one short step at a time. False if nothing is left.
  bool free_some();

 private:
  using Groups = std::map<Values, std::vector<Tally>>;
  struct Kept {
    uint64_t arrived = 0, passed = 0;
    Groups groups;
    std::vector<Groups::value_type*> recent;  // by a hash of their values, while rows are added
    Values results;                           // so far, of the first group's reducers
    size_t bytes_of_results = 0;              // that these still have of the room
    std::deque<TableRow> rows;
    size_t heap = 0;  // The first rows are a heap with the worst on top. The others are sorted.
  };

  void add(size_t at, TableRow& row, const KeyOf& key);
  void add_to_group(size_t at, const TableRow& row, const KeyOf& key, RowBudget& budget);
  std::vector<Tally>& group(size_t at);
  void keep(size_t at, TableRow& row, const KeyOf& key);
  bool keeps_more(size_t at, uint64_t surplus) const;
  uint64_t drop_worst(size_t at);
  void pass_on(TableRow row);
  TableRow take_first(size_t at);
  std::optional<TableRow> take_group(size_t at);
  void encode_group(std::string* part);

  const Aggregation& plan_;
  Charge& room_;
  const uint64_t spare_rows_;
  SeededRandom random_;
  std::vector<Stage> stages_;
  std::vector<Kept> kept_;  // by each stage
  size_t stage_ = 0;        // whose rows go on next
  Values group_key_;        // of the row at hand
  std::optional<TableRow> start_;
  uint64_t skipped_ = 0;
  std::string mark_;
  // The size of the largest row that has come in, or out of the first GROUPBY. Later rows do not
  // count, or each stage could multiply the budget of the next.
  size_t data_bytes_ = 0;
  size_t work_ = 0;  // in bytes that were handled
};

size_t bytes_of(const Content& content);

}  // namespace holdfast::search
