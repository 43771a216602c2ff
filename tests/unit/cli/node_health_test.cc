// What `holdfast status` makes of the reports of a group's members.
#include "cli/survey/node_health.h"

#include <doctest/doctest.h>

#include "cli/upgrade_command.h"

namespace holdfast {
namespace {

// Returns the names of the problems of a group whose member 3 misses the primary.
std::vector<std::string> problems_with(bool primary_answers, bool has_data) {
  Survey survey;
  survey.shape = Survey::Shape::kGroup;
  survey.all.nodes = {{1, "up", "a:1"}, {3, "up", "c:1"}};
  survey.roster = {.primary = 1, .is_from_primary = primary_answers};
  for (const int64_t node : {1, 3}) {
    survey.roster.members.push_back({.node = node, .votes = true, .is_connected = true});
  }
  const std::string late =
      std::string(has_data ? "group_members:a:1/1 c:1/3\r\n" : "") +
      "problem0:one\r\nname_of_problem0:no-primary\r\nproblem1:two\r\nname_of_problem1:commits of "
      "node 1\r\nproblem2:three\r\nname_of_problem2:device-full\r\n";
  const auto ask = [&late](const std::string& address) { return address == "c:1" ? late : ""; };
  add_health("c:1", late, ask, &survey);
  std::vector<std::string> names;
  for (const Problem& problem : survey.all.problems) names.push_back(problem.name);
  return names;
}

TEST_CASE("status: a member that has not yet heard from the primary is only behind") {
  CHECK(problems_with(true, true) == std::vector<std::string>{"device-full", "behind node 3"});
}

TEST_CASE("status: a member is believed if it has no data, or if the primary does not answer") {
  CHECK(problems_with(true, false).front() == "no-primary");
  CHECK(problems_with(false, true).size() == 3);
}

TEST_CASE("status: what is too old for a rolling upgrade gets one line with the step") {
  const NodeRelease current{"node 1", "0.4.0", "", 5};
  CHECK(format_releases({current}).ends_with("the way back is open to 0.3.0\n"));
  for (const std::string& told : {format_releases({current, {"node 2", "0.2.0", "", 4}}),
                                  format_releases({{"node 1", "0.3.0", "", 4}})}) {
    CHECK(told.ends_with("stop all nodes, upgrade all, and start them\n"));
    CHECK(!told.contains("way back"));
  }
}

}  // namespace
}  // namespace holdfast
