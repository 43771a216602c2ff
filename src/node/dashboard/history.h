// History: the load of a whole server, group or cluster over the last day, for the dashboard's
// charts. Its size is fixed: it depends neither on the nodes nor on the commands.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>

namespace holdfast {

// Of all nodes that serve data, in one second. The latencies are those of the slowest node.
struct LoadPoint {
  uint64_t commands = 0;
  uint64_t commit_median_us = 0, commit_p99_us = 0;
  uint64_t reads = 0, writes = 0, others = 0;
  uint64_t hits = 0, misses = 0, evicted = 0, expired = 0;
  uint64_t clients = 0, memory_bytes = 0;
};

class History {
 public:
  // `now_s` is by a clock that never goes back.
  void add(const LoadPoint& second, int64_t now_s);
  // Returns the answer of /api/history, or nothing if no range has that length.
  std::optional<std::string> json(int64_t range_s, int64_t now_s) const;
  size_t bytes() const;

 private:
  struct Step {
    int64_t number = 0;  // its first second, divided by its length
    uint64_t seconds = 0, seconds_with_commits = 0;
    LoadPoint sum;  // of its seconds; commit_p99_us is that of the worst
  };
  struct Range {
    int64_t length_s = 0, step_s = 0;
    std::deque<Step> steps = {};  // the newest last
  };

  std::array<Range, 3> ranges_ = {{{300, 1}, {3600, 10}, {86'400, 120}}};
};

}  // namespace holdfast
