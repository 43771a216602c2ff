// The planner of copies, on random clusters in which all that it says is done.
#include "coord/copies_planner.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>

#include "base/random.h"

namespace holdfast::copies_planner_test {
namespace {

struct Cluster {
  ClusterMap map;

  void add_node(NodeId id, const std::string& zone = {}) {
    map.nodes.push_back({id, 1, "", "", NodeState::kUp, zone});
  }
  ClusterShard& add_shard(std::vector<NodeId> nodes) {
    ClusterShard shard;
    shard.id = static_cast<ShardId>(map.shards.size() + 1);
    for (const NodeId node : nodes) shard.record.active.members.push_back({node, 1});
    shard.record.active.primary = {nodes[0], 1};
    shard.copies = static_cast<uint32_t>(nodes.size());
    map.shards.push_back(shard);
    return map.shards.back();
  }
  std::vector<Member> able() const {
    std::vector<Member> all;
    for (const NodeRecord& node : map.nodes) {
      if (node.state == NodeState::kUp) all.push_back({node.id, node.store});
    }
    return all;
  }
  bool stays(const Member& member) const {
    return map.node(member.node)->state != NodeState::kLeaving;
  }
  size_t zones(const std::vector<Member>& members) const {
    std::set<std::string> all;
    for (const Member& member : members) {
      const std::string& zone = map.node(member.node)->zone;
      if (stays(member)) all.insert(zone.empty() ? std::to_string(member.node) : "in " + zone);
    }
    return all.size();
  }
  size_t staying(const std::vector<Member>& members) const {
    return static_cast<size_t>(
        std::ranges::count_if(members, [this](const Member& member) { return stays(member); }));
  }
  void take(ClusterShard& shard, std::vector<Member> next) const {
    std::vector<Member>& members = shard.record.active.members;
    const size_t wanted = copies_wanted(shard);
    REQUIRE(next.size() >= std::min(members.size(), wanted));
    REQUIRE(staying(next) >= std::min(staying(members), wanted));
    if (members.size() <= wanted) REQUIRE(zones(next) >= zones(members));
    members = std::move(next);
    if (!shard.record.active.has(shard.primary())) shard.record.active.primary = members[0];
  }
  // What the coordinators do, until there is nothing more; how many copies were made.
  size_t run() {
    for (size_t made = 0; made < 2000; ++made) {
      for (ClusterShard& shard : map.shards) {
        take(shard, CopiesPlanner(map).keep(shard, shard.record.active.members));
      }
      const std::optional<Placing> next = CopiesPlanner(map).next_copy(map, able(), {});
      if (!next) return made;
      ClusterShard& shard = *map.shard(next->shard);
      std::vector<Member> members = shard.record.active.members;
      REQUIRE(std::ranges::find(members, next->on.node, &Member::node) == members.end());
      members.push_back(next->on);
      members = CopiesPlanner(map).keep(shard, members);
      REQUIRE(std::ranges::find(members, next->on) != members.end());  // it was of use
      take(shard, members);
    }
    FAIL("it does not end");
    return 0;
  }
  size_t copies(NodeId node) const {
    return static_cast<size_t>(std::ranges::count_if(
        map.shards, [node](const auto& shard) { return shard.record.active.has({node, 1}); }));
  }
  size_t spread() const {
    size_t least = SIZE_MAX, most = 0;
    for (const Member& node : able()) {
      least = std::min(least, copies(node.node));
      most = std::max(most, copies(node.node));
    }
    return most - least;
  }
};

Cluster random_cluster(Random& random, bool zones) {
  Cluster cluster;
  const auto nodes = static_cast<NodeId>(1 + random.below(9));
  const uint64_t different = 1 + random.below(4);
  for (NodeId id = 1; id <= nodes; ++id) {
    const std::string zone(1, static_cast<char>('a' + random.below(different)));
    cluster.add_node(id, zones && !random.one_in(5) ? zone : "");
  }
  for (uint64_t shards = 1 + random.below(9); shards > 0; --shards) {
    std::vector<NodeId> all;
    for (NodeId id = 1; id <= nodes; ++id) all.push_back(id);
    while (all.size() > 1 && (all.size() > 5 || random.one_in(2))) {
      all.erase(all.begin() + static_cast<ptrdiff_t>(random.below(all.size())));
    }
    cluster.add_shard(all);
  }
  return cluster;
}

}  // namespace

TEST_CASE("copies planner: whatever is wanted ends, with all copies where they are to be" *
          doctest::test_suite("slow")) {
  SeededRandom random(1);
  for (int round = 0; round < 3000; ++round) {
    CAPTURE(round);
    const bool zones = random.one_in(2);
    Cluster cluster = random_cluster(random, zones);
    ClusterMap& map = cluster.map;
    map.balances = random.one_in(2);
    if (!map.balances) REQUIRE(cluster.run() == 0);  // nothing of its own accord
    for (int wish = 0; wish < 4; ++wish) {
      NodeRecord& node = map.nodes[random.below(map.nodes.size())];
      if (random.one_in(2)) {
        node.state = node.state == NodeState::kUp ? NodeState::kLeaving : NodeState::kUp;
      } else {
        map.shards[random.below(map.shards.size())].copies = 1 + uint32_t(random.below(5));
      }
      cluster.run();
    }
    const size_t able = cluster.able().size();
    std::set<std::string> different;
    for (const Member& node : cluster.able()) {
      const std::string& zone = map.node(node.node)->zone;
      different.insert(zone.empty() ? std::to_string(node.node) : "in " + zone);
    }
    for (const ClusterShard& shard : map.shards) {
      const auto& members = shard.record.active.members;
      if (able < shard.copies) continue;
      REQUIRE(members.size() == shard.copies);
      REQUIRE(cluster.staying(members) == shard.copies);
      if (!map.balances) continue;
      REQUIRE(cluster.zones(members) == std::min<size_t>(shard.copies, different.size()));
    }
    const bool enough = std::ranges::all_of(
        map.shards, [able](const ClusterShard& shard) { return able >= shard.copies; });
    if (map.balances && !zones && enough) REQUIRE(cluster.spread() <= 1);
  }
}

TEST_CASE(
    "copies planner: a node that joins gets its share, and one that leaves gives only its own") {
  Cluster cluster;
  for (NodeId id = 1; id <= 5; ++id) cluster.add_node(id);
  for (NodeId i = 0; i < 10; ++i) {
    cluster.add_shard({1 + i % 5, 1 + (i + 1) % 5, 1 + (i + 2) % 5});
  }
  cluster.map.balances = true;
  CHECK(cluster.run() == 0);
  cluster.add_node(6);
  CHECK(cluster.run() == 5);
  CHECK(cluster.copies(6) == 5);
  cluster.map.node(2)->state = NodeState::kLeaving;
  CHECK(cluster.run() == 5);
  CHECK(cluster.copies(2) == 0);
}

TEST_CASE("copies planner: primaries are spread, and then there is peace") {
  SeededRandom random(3);
  for (int round = 0; round < 500; ++round) {
    Cluster cluster = random_cluster(random, false);
    ClusterMap& map = cluster.map;
    CHECK(!CopiesPlanner(map).next_primary(map, cluster.able(), {}));
    map.balances = true;
    size_t steps = 0;
    while (const auto next = CopiesPlanner(map).next_primary(map, cluster.able(), {})) {
      REQUIRE(++steps < 100);
      REQUIRE(map.shard(next->shard)->record.active.has(next->on));
      map.shard(next->shard)->record.active.primary = next->on;
    }
  }
}

TEST_CASE("copies planner: a new copy goes to another zone, then to the emptiest node") {
  Cluster cluster;
  cluster.add_node(1, "a");
  cluster.add_node(2, "a");
  cluster.add_node(3, "b");
  cluster.add_node(4, "b");
  cluster.add_node(5);
  cluster.add_shard({3});
  cluster.add_shard({5});
  const CopiesPlanner planner(cluster.map);
  CHECK(planner.place({{1, 1}}, cluster.able()) == Member{4, 1});
  CHECK(planner.place({{1, 1}, {4, 1}}, cluster.able()) == Member{5, 1});
  CHECK(planner.place({{1, 1}, {4, 1}, {5, 1}}, cluster.able()) == Member{2, 1});
  CHECK(!planner.place({{1, 1}}, {{1, 1}}).valid());
}

TEST_CASE("copies planner: a large cluster") {
  Cluster cluster;
  for (NodeId id = 1; id <= 100; ++id) cluster.add_node(id);
  for (NodeId i = 0; i < 1000; ++i) {
    cluster.add_shard({1 + i % 100, 1 + (i + 1) % 100, 1 + (i + 2) % 100});
  }
  cluster.map.balances = true;
  const std::vector<Member> able = cluster.able();
  const auto start = std::chrono::steady_clock::now();
  CHECK(!CopiesPlanner(cluster.map).next_copy(cluster.map, able, {}));
  const auto took = std::chrono::steady_clock::now() - start;
  MESSAGE("planned in " << std::chrono::duration_cast<std::chrono::microseconds>(took).count()
                        << " us");
}

}  // namespace holdfast::copies_planner_test
