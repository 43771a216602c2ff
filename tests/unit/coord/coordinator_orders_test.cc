// Who is a coordinator, as operators change it.
#include <doctest/doctest.h>

#include "coord/shard_orders.h"
#include "tests/support/told_nodes.h"

namespace holdfast::coordinator_orders_test {
namespace {

GroupMember coordinator(NodeId node, uint16_t port = 7501) {
  return {node, "10.0.0." + std::to_string(node), port, 7401};
}

// Three with a vote, of which some are connected.
struct World {
  explicit World(std::set<NodeId> connected = {1, 2, 3}) {
    map.shards.emplace_back().id = 1;
    places.coordinators = {coordinator(1), coordinator(2), coordinator(3)};
    places.voters = {1, 2, 3};
    places.connected = std::move(connected);
  }
  std::string ask(const ShardOrder& order) {
    ClusterMap next = map;
    const Result<uint64_t> answer = carry_out(order, places, &next, &why);
    if (answer.ok()) map = next;
    return answer.ok() ? "" : answer.status().message();
  }
  std::vector<NodeId> named() const {
    std::vector<NodeId> nodes;
    for (const GroupMember& each : map.coordinators) nodes.push_back(each.node);
    return nodes;
  }

  ClusterMap map;
  Places places;
  std::string why;
};

}  // namespace

TEST_CASE("coordinator orders: who never had a vote keeps nobody from being removed") {
  for (const NodeId first : {3, 4, 5}) {
    World world({1, 2});  // 3 is dead, 4 and 5 were never there
    CHECK(world.ask(AddCoordinator{coordinator(4)}).empty());
    CHECK(world.ask(AddCoordinator{coordinator(5)}).empty());
    CHECK(world.ask(RemoveCoordinator{first}).empty());
    for (const NodeId other : {3, 4, 5}) {
      if (other != first) CHECK(world.ask(RemoveCoordinator{other}).empty());
    }
    CHECK(world.named() == std::vector<NodeId>{1, 2});
  }
}

TEST_CASE("coordinator orders: a majority of those who vote stays connected") {
  World world({1, 2, 4});
  CHECK(world.ask(AddCoordinator{coordinator(4)}) == "");  // is there, and has no vote yet
  CHECK(world.ask(RemoveCoordinator{1}).find("only 1 of the 2 remaining coordinators") !=
        std::string::npos);
  world.places.voters.push_back(4);
  CHECK(world.ask(RemoveCoordinator{1}).empty());
  World last({1});
  last.places.voters = {1};
  last.places.coordinators = {coordinator(1)};
  CHECK(last.ask(AddCoordinator{coordinator(2)}).empty());
  CHECK(!last.ask(RemoveCoordinator{1}).empty());  // nobody would decide
}

TEST_CASE("coordinators: who leads says where it is") {
  ClusterCore::Options options;
  options.coordinators = {coordinator(1, 9999), coordinator(2, 9999)};
  options.self = 2;
  told_nodes::World world(options);
  ClusterMap map;
  map.revision = 7;
  map.coordinators = {coordinator(1), coordinator(2)};
  map.shards.emplace_back().id = 1;
  world.committed = map;
  ClusterCore::Actions actions;
  world.core.lead(map, world.now, &actions);
  world.run(100);
  const std::vector<GroupMember> wanted{coordinator(1), coordinator(2, 9999)};
  CHECK(world.committed.coordinators == wanted);
}

}  // namespace holdfast::coordinator_orders_test
