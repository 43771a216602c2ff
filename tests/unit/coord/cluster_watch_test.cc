// ClusterCore: what it tells operators of links that are cut and of copies that cannot help.
#include <doctest/doctest.h>

#include "coord/cluster_core.h"
#include "tests/support/told_nodes.h"

namespace holdfast::cluster_watch_test {

using namespace told_nodes;

namespace {

// One shard, which node 11 leads.
World healthy(uint32_t copies = 3) {
  ClusterCore::Options options;
  options.replicas = copies;
  World world = placed(1, copies, options);
  REQUIRE(world.primary(1) == 11);
  return world;
}

std::string problems(const World& world) {
  std::string all;
  for (const Problem& problem : world.core.problems(world.now)) all += problem.text + "\n";
  return all;
}

std::vector<NodeId> stoppable(const World& world) {
  std::vector<NodeId> nodes;
  for (const auto& [id, node] : world.nodes) {
    if (world.core.can_stop(id, world.now).ok()) nodes.push_back(id);
  }
  return nodes;
}

}  // namespace

TEST_CASE("cluster watch: a copy that could not commit a write does not count") {
  World world = healthy();
  const auto before = world.nodes;
  ReplicaReport& copy = world.nodes[12].replicas[1];
  std::string fault = "is cut off from its primary, node 11";
  SUBCASE("it does not hear its primary") { world.nodes[12].hears_primaries = false; }
  SUBCASE("its primary does not hear it") { world.nodes[11].unheard = {12}; }
  SUBCASE("its device stalls") {
    copy.stalled = true;
    fault = "cannot be written";
  }
  SUBCASE("it does not trust its log") {
    copy.damaged = true;
    fault = "is damaged";
  }
  SUBCASE("it lags") {
    world.nodes[11].replicas[1].committed = world.nodes[13].replicas[1].committed = 900;
    world.run(1300);
    fault = "is still catching up: it lacks 900 entries";
  }
  world.run(100);
  CHECK(stoppable(world) == std::vector<NodeId>{12});
  world.run(1500);
  CHECK(problems(world).starts_with("shard 1: the copy on node 12 " + fault));
  world.nodes = before;
  for (auto& [id, node] : world.nodes) node.replicas[1].committed = 900;
  world.run(100);
  CHECK(problems(world).empty());
  CHECK(stoppable(world).size() == 3);
}

TEST_CASE("cluster watch: a copy that is always a moment behind is a good one") {
  World world = healthy();
  for (Seq seq = 1; seq < 40; ++seq) {
    world.nodes[12].replicas[1].committed = (seq - 1) * 100'000;
    world.nodes[11].replicas[1].committed = world.nodes[13].replicas[1].committed = seq * 100'000;
    world.run(100);
    CHECK(stoppable(world).size() == 3);
  }
  CHECK(problems(world).empty());
}

TEST_CASE("cluster watch: the next primary must reach the copies that stay") {
  for (const uint32_t copies : {3, 5}) {
    World world = healthy(copies);
    world.nodes[13].unheard = {12};
    world.run(1000);
    CHECK(problems(world).empty());  // it may only be connecting
    CHECK(world.core.can_stop(11, world.now).ok() == (copies == 5));
    CHECK(world.core.can_stop(12, world.now).ok());
    world.run(600);
    CHECK(problems(world) == "node 13 does not hear node 12: check the network between them\n");
  }
}

TEST_CASE("cluster watch: a node that comes back is a problem until it follows its primary") {
  World world = healthy();
  world.nodes[12].up = false;
  world.run(3000);
  CHECK(problems(world) == "node 12 (h:12) is down\n");
  world.nodes[12].up = true;
  world.nodes[12].hears_primaries = false;
  world.run(100);
  CHECK(problems(world) == "shard 1: the copy on node 12 is cut off from its primary, node 11\n");
}

TEST_CASE("cluster watch: a gateway is a problem if it fails to reach a primary again and again") {
  World world = healthy();
  const auto fail_once = [&world] {
    world.nodes[13].suspects = {11};
    world.run(1050);
    world.nodes[13].suspects = {};
    world.run(250);
  };
  fail_once();
  CHECK(problems(world).empty());
  fail_once();
  CHECK(problems(world).starts_with("the gateway of node 13 gets no answer from node 11"));
  world.run(800);
  CHECK(problems(world).empty());
}

}  // namespace holdfast::cluster_watch_test
