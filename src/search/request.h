// Request: the arguments of FT.SEARCH, or what FT.AGGREGATE needs to have searched. They are read
// without the index, because a gateway has none. Pure; any words are safe.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "search/arguments.h"
#include "search/query.h"
#include "search/record.h"
#include "search/results.h"

namespace holdfast::search {

struct Request {
  static constexpr int64_t kMaxTimeoutMs = 5000;
  // A gateway adds this option, with the statistics of all shards.
  static constexpr std::string_view kStatisticsOption = "_STATISTICS";
  // A gateway sends its `wish` as the name of a scorer that begins with this, and then the real
  // one.
  static constexpr std::string_view kWishPrefix = "_gateway:";
  static constexpr std::string_view kTimedOut = "Timeout limit was reached";
  static constexpr std::string_view kOtherScorer = "ERR only SCORER BM25STD is supported";

  std::string query;
  QueryOptions options;
  int64_t timeout_ms = kMaxTimeoutMs;
  std::optional<Statistics> statistics;

  std::optional<std::string> sort_by;
  bool descending = false;
  uint64_t offset = 0, count = 10;

  std::optional<std::string> wish;  // of a gateway: PageBounds or a RowsWish, encoded
  PageBounds bounds;

  bool has_other_scorer = false;
  bool with_scores = false;
  bool with_sort_keys = false;
  bool no_content = false;
  bool whole_content = true;
  bool with_distance = true;       // also if `returned` does not name it
  std::vector<Returned> returned;  // by a field's name, or by what identifies it in the value

  // `words`: those that follow the name of the index. An error is the whole reply.
  static Result<Request> parse(Words words);
  // Reads the next option, if it is one that FT.AGGREGATE has too.
  bool take_common_option(Arguments& in);
  // Reads a count, and then fields with their names.
  void take_returned(Arguments& in);
};

}  // namespace holdfast::search
