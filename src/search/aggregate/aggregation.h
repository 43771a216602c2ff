// Aggregation: the plan of an FT.AGGREGATE. It is made without the index, because a gateway has
// none. Pure; any words are safe.
//
// A row has a *slot* for each property that a step uses or makes. No slot is written twice. Fields
// that are only to be shown have none, and are read for the rows that are left at the end.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "search/aggregate/expression.h"
#include "search/aggregate/reducer.h"
#include "search/request.h"

namespace holdfast::search {

// A stage runs its steps on each row, and then either groups the rows, or sorts and cuts them.
struct Stage {
  struct Step {
    Expression expression;
    std::optional<size_t> slot;  // that APPLY writes; nothing for FILTER
  };
  struct SortKey {
    size_t slot;
    bool descending;
    bool is_untyped = false;
  };

  size_t width = 0;  // the slots of a row
  std::vector<Step> steps = {};

  // The row of a group has these values in its first slots, and then the results of the reducers.
  bool groups = false;
  std::vector<size_t> group_by = {};
  std::vector<Reducer> reducers = {};

  std::vector<SortKey> sort_by = {};
  bool cuts = false;
  uint64_t offset = 0, count = UINT64_MAX;
};

struct CursorOptions {
  static constexpr int64_t kMaxIdleMs = 300'000;

  uint64_t count = 1000;
  int64_t idle_ms = kMaxIdleMs;
};

struct Aggregation {
  static constexpr std::string_view kKeyProperty = "__key", kScoreProperty = "__score";

  struct Input {
    Returned field;
    size_t slot;
  };
  struct Shown {
    std::string name;
    size_t slot;
  };

  // `words`: those that follow the name of the index. An error is the whole reply.
  static Result<Aggregation> parse(Words words);
  // Makes this a node's plan for what a gateway needs.
  void narrow(RowsWish wish);

  // A search for all fields that are named.
  Request request;
  std::vector<Input> inputs;
  std::vector<Stage> stages;  // The last one does not group.
  bool shows_contents = true;
  std::vector<Shown> shown;  // behind the contents, in which these names are left out
  std::optional<CursorOptions> cursor;
  std::string start;               // as in RowsWish
  std::optional<uint64_t> marked;  // A row of the first stage, before its offset; see Table::mark.
};

}  // namespace holdfast::search
