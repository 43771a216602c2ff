// History: what its steps hold, and that its size is fixed.
#include "node/dashboard/history.h"

#include <doctest/doctest.h>

namespace holdfast::history_test {

TEST_CASE("history: a step has sums, the mean median and the worst p99") {
  History history;
  history.add({.commit_median_us = 10, .commit_p99_us = 90, .reads = 1}, 100);
  history.add({.commit_median_us = 30, .commit_p99_us = 50, .reads = 2}, 101);
  history.add({.reads = 4}, 109);
  history.add({.reads = 8}, 130);
  CHECK(history.json(3600, 131).value_or("").starts_with(
      R"({"range_s":3600,"step_s":10,"age_s":[31,1],"seconds":[3,1],"commit_median_us":[20,0],)"
      R"("commit_p99_us":[90,0],"sums":{"reads":[7,8],)"));
  CHECK(!history.json(7, 131));
}

TEST_CASE("history: a day is kept, in a fixed amount of memory") {
  History history;
  int64_t now_s = 0;
  for (; now_s < 86'400; ++now_s) history.add({}, now_s);
  const size_t of_a_day = history.bytes();
  CHECK(of_a_day < 200'000);
  for (; now_s < 90'000; ++now_s) history.add({}, now_s);
  CHECK(history.bytes() == of_a_day);
  CHECK(history.json(86'400, now_s).value_or("").find(R"("age_s":[86400,)") != std::string::npos);
}

}  // namespace holdfast::history_test
