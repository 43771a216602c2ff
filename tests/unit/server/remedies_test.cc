// scripts/error_pages.py compares the table of remedies with the manual; these test the look-up.
#include "server/metrics/remedies.h"

#include <doctest/doctest.h>

namespace holdfast {
namespace {

TEST_CASE("remedies: a problem's name and its text give the same advice") {
  const std::pair<std::string_view, std::string_view> problems[] = {
      {"device-full", "node 2: the device of /d is full: commands that add data are refused"},
      {"shard 12: log", "shard 12: the end of the log was lost: it comes from the other members"},
      {"node 14", "node 14 (10.0.0.4:6380) is down"},
      {"member node 3", "node 3 of this group is not reached"},
      {"shard 3", "shard 3 has no active view: fencing"},
      {"shard 3: lost", "shard 3 has 1 of its 3 copies, and cannot go on. Bring the others back"},
      {"coordinators", "no coordinator is reached: nobody takes over if a node fails"},
      {"coordinator 4=h:1/2", "has not come: start it, or COORDINATOR REMOVE 4"},
      {"clocks-differ", "the clock of this machine is 2.0 s behind that of node 1"},
  };
  for (const auto& problem : problems) {
    CAPTURE(problem.first);
    CHECK(remedy_for(problem.first) == remedy_for(problem.second));
    CHECK(remedy_for(problem.first) != remedy_for("something new"));
  }
}

TEST_CASE("remedies: an unknown problem gets general advice, whatever its prefix") {
  CHECK(remedy_for("").ends_with("docs/ERRORS.md."));
  CHECK(remedy_for("node 3: something new") == remedy_for(""));
  CHECK(remedy_for("shard 3: something new") == remedy_for(""));
}

}  // namespace
}  // namespace holdfast
