// The reducers of GROUPBY. What each keeps of a group does not depend on the order of the rows, and
// can be added to what another node has kept. Pure; any bytes are safe to decode.
#pragma once

#include <cmath>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/random.h"
#include "search/aggregate/datum.h"
#include "search/aggregate/row_budget.h"

namespace holdfast::search {

// What decides the order of rows where no step does.
struct Origin {
  double order = 0;
  std::string key;

  auto operator<=>(const Origin&) const = default;
};
// Gives the key of a row. Most rows are never asked for it, which spares a look into memory.
using KeyOf = std::function<std::string_view()>;

struct Reducer {
  enum Kind : uint8_t {
    kCount,
    kSum,
    kMin,
    kMax,
    kAverage,
    kDeviation,
    kQuantile,
    kCountDistinct,
    kList,
    kFirst,
    kSample
  };

  Kind kind = kCount;
  size_t slot = 0;
  double fraction = 0;       // kQuantile
  size_t picks = 1;          // kFirst and kSample: how many values are kept
  std::optional<size_t> by;  // kFirst: the slot that orders the rows
  bool descending = false;
  bool by_untyped = false;
};

// All functions of a tally must be given the same reducer. Those with a Charge may throw as it
// does.
class Tally {
 public:
  void add(const Reducer& reducer, const Values& row, double order, const KeyOf& key,
           Random& random, Charge& room);

  // A tally can hold millions of values, so these two take them out bit by bit. Each returns the
  // bytes of the room that those values had.
  //
  // Takes one value towards `*result`, which is nothing at first, and complete once this returns 0.
  size_t finish_next(const Reducer& reducer, Datum* result);
  // Writes a piece for merge(), and adds no further value to it once `out` has `most_bytes`.
  size_t encode_some(std::string& out, size_t most_bytes);
  bool is_empty() const { return counts_.empty() && picks_.empty(); }
  void merge(const Reducer& reducer, Reader& in, Charge& room);

 private:
  struct Numbers {
    double count = 0, sum = 0, least = NAN, most = NAN;
    double mean = 0, squares = 0;  // of the differences from the mean

    void add(const Numbers& other);
  };
  struct Pick {
    Datum by;
    Origin origin;
    Datum value;

    size_t bytes() const;
  };

  void count_value(const Datum& value, uint64_t times, Charge& room);
  void offer(const Reducer& reducer, Pick pick, Charge& room);
  Datum figure(Reducer::Kind kind) const;

  Numbers numbers_;
  std::map<Datum, uint64_t> counts_;  // of each different value
  uint64_t finished_ = 0;             // the sum of the counts that finish_next() has taken out
  std::vector<Pick> picks_;           // a heap, with the worst on top
};

}  // namespace holdfast::search
