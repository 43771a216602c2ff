// Copies that move between nodes, as the coordinators lead it.
#include <doctest/doctest.h>

#include <algorithm>

#include "base/random.h"
#include "tests/support/told_nodes.h"

namespace holdfast::cluster_copies_test {

using namespace told_nodes;

namespace {

struct Cluster {
  explicit Cluster(uint32_t shards, uint32_t nodes, ClusterCore::Options options = {})
      : world(placed(shards, nodes, options)) {}
  Status order(const ShardOrder& order) {
    ClusterCore::Actions actions;
    const Result<uint64_t> answer = world.core.carry_out(order, world.now, &actions);
    world.take(actions);
    world.commit();
    return answer.status();
  }
  void add(NodeId id) {
    world.add(id);
    world.run(100);
  }
  // Never fewer copies while it runs.
  void run(int64_t ms, size_t least = 3) {
    for (; ms > 0; ms -= 10) {
      world.run(10);
      for (const ClusterShard& shard : world.committed.shards) {
        if (shard.record.active.members.size() < least) FAIL("there are fewer copies");
      }
    }
  }
  size_t copies(NodeId node) {
    return static_cast<size_t>(
        std::ranges::count_if(world.committed.shards, [&](const ClusterShard& shard) {
          return shard.record.active.has(world.nodes[node].member);
        }));
  }
  size_t leads(NodeId node) {
    return static_cast<size_t>(std::ranges::count_if(
        world.committed.shards, [&](const auto& shard) { return shard.primary().node == node; }));
  }
  // Without a handover, a primary may lose what is not committed.
  bool all_in_order() const {
    return std::ranges::none_of(world.history, [](const std::string& why) {
      return why.find("takes the place") != std::string::npos ||
             why.find("more copies than") != std::string::npos;
    });
  }

  World world;
};

}  // namespace

TEST_CASE("cluster copies: a node that leaves gives all its copies to others, in order") {
  Cluster cluster(3, 4);
  World& world = cluster.world;
  REQUIRE(cluster.order(LeaveNode{11}).ok());
  CHECK(world.committed.elastic);
  CHECK(cluster.copies(11) > 0);
  cluster.run(10'000);
  CHECK(cluster.copies(11) == 0);
  CHECK(cluster.leads(11) == 0);
  CHECK(cluster.all_in_order());
  CHECK(world.core.waits_for() == "");
  for (const ClusterShard& shard : world.committed.shards) {
    CHECK(shard.record.active.members.size() == 3);
    CHECK(shard.record.active.write_quorum == 2);
    CHECK(!shard.learner.valid());
  }
  world.run(5000);  // it reports on, and stays what it is
  CHECK(world.committed.node(11)->state == NodeState::kLeaving);
  ClusterCore::Actions actions;
  CHECK(world.core.drain(11, false, world.now, &actions).message() ==
        "it leaves: NODE LEAVE 11 OFF lets it stay");
  REQUIRE(cluster.order(LeaveNode{11, true}).ok());
  CHECK(world.committed.node(11)->state == NodeState::kUp);
  const uint64_t revision = world.committed.revision;
  world.run(5000);
  CHECK(world.committed.revision == revision);  // without balance nothing comes back
}

TEST_CASE("cluster copies: who cannot leave is told what helps") {
  Cluster cluster(1, 3);
  CHECK(cluster.order(LeaveNode{11}).message() ==
        "shard 1 has 3 copies, and 2 nodes would be left for them: start another, or SHARD COPIES "
        "2 1");
  CHECK(!cluster.world.committed.elastic);
  CHECK(cluster.order(LeaveNode{99}).message() == "no such node: NODE LIST shows all");
  CHECK(cluster.order(SetCopies{5, 0}).message() ==
        "there are 3 nodes for 5 copies: start more first");
  REQUIRE(cluster.order(SetCopies{2, 1}).ok());
  cluster.run(2000, 2);
  REQUIRE(cluster.order(LeaveNode{11}).ok());
  cluster.run(3000, 2);
  CHECK(cluster.copies(11) == 0);
  CHECK(cluster.all_in_order());
}

TEST_CASE("cluster copies: as many as an operator wants, of later shards too") {
  Cluster cluster(2, 5);
  World& world = cluster.world;
  REQUIRE(cluster.order(SetCopies{5, 0}).ok());
  cluster.run(10'000);
  for (const ClusterShard& shard : world.committed.shards) {
    CHECK(shard.record.active.members.size() == 5);
    CHECK(shard.record.active.write_quorum == 3);
  }
  REQUIRE(cluster.order(JoinShard{}).ok());
  cluster.run(500);
  CHECK(world.record(3).active.members.size() == 5);
  for (const uint32_t copies : {1U, 3U}) {
    REQUIRE(cluster.order(SetCopies{copies, 2}).ok());
    cluster.run(10'000, 1);
    CHECK(world.record(2).active.members.size() == copies);
    CHECK(world.record(1).active.members.size() == 5);
  }
  CHECK(cluster.all_in_order());
}

TEST_CASE("cluster copies: the only copy moves by way of two") {
  ClusterCore::Options options;
  options.replicas = 1;
  options.first_nodes = 2;
  Cluster cluster(1, 2, options);
  const NodeId from = cluster.world.primary(1);
  REQUIRE(cluster.order(LeaveNode{from}).ok());
  cluster.run(5000, 1);
  CHECK(cluster.copies(from) == 0);
  CHECK(cluster.world.record(1).active.members.size() == 1);
}

TEST_CASE("cluster copies: a learner that has nothing yet begins again after a change of views") {
  Cluster cluster(1, 3);
  World& world = cluster.world;
  cluster.add(14);
  world.behind = {14};
  REQUIRE(cluster.order(LeaveNode{12}).ok());
  cluster.run(1000);
  REQUIRE(world.committed.shard(1)->learner.node == 14);
  ClusterCore::Actions actions;
  REQUIRE(world.core.hand_over(1, 13, world.now, &actions).ok());
  world.take(actions);
  world.commit();
  CHECK_FALSE(world.committed.shard(1)->learner.valid());
  cluster.run(1000);
  CHECK(world.committed.shard(1)->learner.node == 14);
}

TEST_CASE("cluster copies: a learner is waited for, and another one chosen when it is gone") {
  Cluster cluster(1, 3);
  World& world = cluster.world;
  cluster.add(14);
  world.behind = {14};
  REQUIRE(cluster.order(LeaveNode{12}).ok());
  cluster.run(5000);
  CHECK(world.committed.shard(1)->learner.node == 14);
  CHECK(cluster.copies(12) == 1);
  SUBCASE("it comes to have all") { world.behind.clear(); }
  SUBCASE("it is gone") {
    cluster.add(15);
    world.nodes[14].up = false;
    cluster.run(20'000);
    CHECK(world.committed.shard(1)->learner.node == 14);
    cluster.run(10'000);
  }
  SUBCASE("it is wanted no more") {
    REQUIRE(cluster.order(LeaveNode{12, true}).ok());
    cluster.run(500);
    CHECK(!world.committed.shard(1)->learner.valid());
    return;
  }
  cluster.run(3000);
  CHECK(cluster.copies(12) == 0);
  CHECK(cluster.all_in_order());
}

TEST_CASE("cluster copies: balance gives a new node its share, primaries too, and then rests") {
  Cluster cluster(6, 3);
  cluster.add(14);
  cluster.run(3000);
  CHECK(cluster.copies(14) == 0);
  REQUIRE(cluster.order(BalanceSlots{true}).ok());
  cluster.run(60'000);
  for (NodeId node = 11; node <= 14; ++node) {
    CAPTURE(node);
    CHECK(cluster.copies(node) >= 4);
    CHECK(cluster.copies(node) <= 5);
    CHECK(cluster.leads(node) >= 1);
    CHECK(cluster.leads(node) <= 2);
  }
  CHECK(cluster.all_in_order());
  const uint64_t revision = cluster.world.committed.revision;
  cluster.run(60'000);
  CHECK(cluster.world.committed.revision == revision);
}

TEST_CASE("cluster copies: in as many zones as there can be, from the start and after a loss") {
  ClusterCore::Options options;
  options.shards = 4;
  options.first_nodes = 6;
  World world(options);
  const auto zone = [](NodeId id) { return std::string(1, static_cast<char>('a' + id % 3)); };
  for (NodeId id = 11; id < 17; ++id) world.add(id).zone = zone(id);
  const auto all_zones = [&] {
    return std::ranges::all_of(world.committed.shards, [&](const ClusterShard& shard) {
      std::set<std::string> zones;
      for (const Member& member : shard.record.active.members) zones.insert(zone(member.node));
      return zones.size() == 3;
    });
  };
  world.lead();
  world.run(500);
  REQUIRE(world.committed.shards.size() == 4);
  CHECK(all_zones());
  world.nodes[12].up = false;
  world.run(35'000);
  for (const ClusterShard& shard : world.committed.shards) {
    CHECK(!shard.record.active.has(world.nodes[12].member));
  }
  CHECK(all_zones());
}

TEST_CASE("cluster copies: nodes and coordinators fail, and who leaves is rid of its copies" *
          doctest::test_suite("slow")) {
  for (uint64_t seed = 0; seed < 10; ++seed) {
    CAPTURE(seed);
    SeededRandom random(seed);
    Cluster cluster(3, 5);
    World& world = cluster.world;
    for (int i = 0; i < 60; ++i) {
      cluster.run(100, 1);
      const auto id = static_cast<NodeId>(11 + random.below(5));
      switch (random.below(6)) {
        case 0:
          for (auto& [other, each] : world.nodes) each.up = true;
          world.nodes[id].up = false;
          break;
        case 1:
          (void)cluster.order(LeaveNode{id, random.one_in(2)});
          break;
        case 2:
          (void)cluster.order(SetCopies{1 + uint32_t(random.below(4)), ShardId(random.below(4))});
          break;
        case 3:
          (void)cluster.order(BalanceSlots{random.one_in(2)});
          break;
        case 4: {
          ClusterCore::Actions actions;
          world.core.resign();
          world.core.lead(world.committed, world.now, &actions);
          world.take(actions);
          break;
        }
        default:
          break;
      }
    }
    for (auto& [id, each] : world.nodes) each.up = true;
    cluster.run(60'000, 1);
    for (const ClusterShard& shard : world.committed.shards) {
      CHECK(!shard.learner.valid());
      CHECK(shard.record.active.members.size() == copies_wanted(shard));
    }
    for (const NodeRecord& node : world.committed.nodes) {
      if (node.state == NodeState::kLeaving) CHECK(cluster.copies(node.id) == 0);
    }
  }
}

}  // namespace holdfast::cluster_copies_test
