// Aggregation: FT.AGGREGATE. It is a search that returns all matches with the fields that are
// needed, followed by steps on those rows. The steps run where the matches of all shards have come
// together. Pure; any words are safe.
#pragma once

#include <functional>
#include <set>
#include <string>
#include <vector>

#include "search/expression.h"
#include "search/request.h"

namespace holdfast::search {

class Aggregation {
 public:
  // The steps run in one piece, so their input is bounded.
  static constexpr uint64_t kMaxMatches = 100'000;
  using Table = std::vector<Properties>;

  // `words`: those that follow the name of the index. An error is the whole reply.
  static Result<Aggregation> parse(Words words);

  const Request& request() const { return request_; }
  // `total` is set to the number of rows before they were cut by LIMIT or MAX.
  // `is_late` is asked between the steps. An error is the whole reply.
  Result<Table> run(std::vector<Hit> hits, const std::function<bool()>& is_late,
                    uint64_t* total) const;

 private:
  struct Step {
    std::function<void(Table&)> run;
    bool cuts = false;
  };

  std::string needed(Arguments& in, std::string_view name);
  Expression read_expression(Arguments& in);
  void read_apply(Arguments& in);
  void read_grouping(Arguments& in);
  void read_sorting(Arguments& in);
  void add_cut(uint64_t offset, uint64_t count);

  Request request_;
  std::vector<Step> steps_;
  std::set<std::string, std::less<>> known_;  // the properties of rows after the steps so far
  bool grouped_ = false;
};

}  // namespace holdfast::search
