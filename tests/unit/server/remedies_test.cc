// scripts/error_pages.py compares the table of remedies with the manual; these test the look-up.
#include "server/metrics/remedies.h"

#include <doctest/doctest.h>

namespace holdfast {
namespace {

std::string_view by_name(std::string_view name) { return remedy_for({std::string(name), ""}); }
std::string_view by_text(std::string_view text) { return remedy_for({"", std::string(text)}); }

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
    CHECK(by_name(problem.first) == by_text(problem.second));
    CHECK(by_name(problem.first) != by_text("something new"));
  }
}

TEST_CASE("remedies: a key that a problem quotes does not choose the advice") {
  const std::string text = "memory.limit is reached: a single value of 1M (key \"not locked\")";
  CHECK(remedy_for({"memory", text}) == by_text("a single value of"));
}

TEST_CASE("remedies: a name changes nothing about the advice for a plain text") {
  const Problem problems[] = {
      {"no-primary", "this node has no data"},
      {"no-primary", "the coordinators have no leader"},
      {"member node 3", "node 3 of this group has another store than it had"},
      {"waits", "the cluster waits: all nodes that have started are empty"},
      {"deployment of node 2", "node 2 is refused, because it has the data of another deployment"},
      {"deployment",
       "the server at h:1 is not used, because it has the data of another deployment"},
      {"shard 1: forked", "shard 1: this copy has acknowledged writes that the others have lost"},
      {"shard 1: the copy on node 2",
       "shard 1: the copy on node 2 is lost: the node has another store now"},
      {"shard 1: the copy on node 2", "shard 1: the copy on node 2 is still catching up"},
      {"shard 1: the copy on node 2", "shard 1: the copy on node 2 is cut off from its primary"},
      {"shard 1: the copy on node 2", "shard 1: the copy on node 2 is not reported"},
      {"node 1 does not hear node 2",
       "node 1 does not hear node 2: check the network between them"},
      {"waits", "the cluster waits: 1 of 3 storage nodes report"},
      {"source", "the copy of h:1 is not complete yet"},
      {"of a later release", "there is no primary"},
  };
  for (const Problem& problem : problems) {
    CAPTURE(problem.text);
    CHECK(remedy_for(problem) == by_text(problem.text));
    CHECK(remedy_for(problem) != by_text(""));
  }
}

TEST_CASE("remedies: an unknown problem gets general advice, whatever its prefix") {
  CHECK(by_text("").ends_with("docs/ERRORS.md."));
  CHECK(by_text("node 3: something new") == by_text(""));
  CHECK(by_text("shard 3: something new") == by_text(""));
}

}  // namespace
}  // namespace holdfast
