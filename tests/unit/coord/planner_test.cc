// The planner, on random clusters whose moves are all done: it ends, and moves no more than it
// must.
#include "coord/planner.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>

#include "base/random.h"
#include "store/holdings.h"

namespace holdfast::planner_test {

namespace {

uint64_t count(const std::vector<SlotRange>& slots) {
  uint64_t sum = 0;
  for (const SlotRange& range : slots) sum += range.last - range.first + 1U;
  return sum;
}

struct Cluster {
  ClusterMap map;
  std::map<ShardId, ShardLoad> loads;
  uint64_t moved = 0;  // slots

  void add(const std::vector<NodeId>& nodes) {
    ClusterShard shard;
    shard.id = ++map.last_shard;
    for (const NodeId node : nodes) shard.record.active.members.push_back({node, 1});
    map.shards.push_back(shard);
  }
  // Each shard gets about as many.
  void divide() {
    const uint64_t shards = map.shards.size();
    for (uint64_t i = 0; i < shards; ++i) {
      map.shards[i].slots = {{static_cast<SlotId>(kSlotCount * i / shards),
                              static_cast<SlotId>(kSlotCount * (i + 1) / shards - 1)}};
    }
  }
  void begin() {
    for (Move move : plan_moves(map, loads, {})) {
      move.id = ++map.last_number;
      map.moves.push_back(move);
    }
    std::set<ShardId> busy;
    std::set<NodeId> taking;
    bool alone = true;
    for (const Move& move : map.moves) {
      alone = alone && busy.insert(move.from).second && busy.insert(move.to).second;
      alone = alone && count({move.slots}) <= 1024;
      for (const Member& member : map.shard(move.to)->record.active.members) {
        alone = alone && taking.insert(member.node).second;
      }
    }
    REQUIRE(alone);
  }
  void end(size_t at) {
    const Move move = map.moves[at];
    map.moves.erase(map.moves.begin() + static_cast<ptrdiff_t>(at));
    for (const ShardId id : {move.from, move.to}) {
      Holdings holdings;
      for (const SlotRange& range : map.shard(id)->slots) holdings.slots.push_back({range, 0});
      if (id == move.from && !holdings.has_all(move.slots)) FAIL("it has not what it gives");
      if (id == move.to) {
        holdings.add({move.slots, 0});
      } else {
        holdings.remove(move.slots);
      }
      map.shard(id)->slots.clear();
      for (const HeldSlots& held : holdings.slots) map.shard(id)->slots.push_back(held.slots);
    }
    moved += count({move.slots});
  }
  // All that there is to do; how many moves that were.
  size_t run(Random& random) {
    for (size_t done = 0; done < 20'000; ++done) {
      begin();
      if (map.moves.empty()) return done;
      end(random.below(map.moves.size()));
    }
    FAIL("it does not end");
    return 0;
  }
  // Those that stay have as many slots, but for a tenth; one more or less always can be.
  bool even() const {
    const auto stay = std::ranges::count(map.shards, false, &ClusterShard::leaves);
    const double mean = static_cast<double>(kSlotCount) / static_cast<double>(stay);
    return std::ranges::all_of(map.shards, [mean](const ClusterShard& shard) {
      const auto slots = static_cast<double>(count(shard.slots));
      return shard.leaves || (slots >= 0.9 * mean - 1 && slots <= 1.1 * mean + 1);
    });
  }
};

// Some of everything that there can be to do.
Cluster random_cluster(Random& random) {
  Cluster cluster;
  const auto below = [&random](uint64_t most) { return random.below(most); };
  const uint64_t nodes = 1 + below(12), shards = 2 + below(10);
  for (uint64_t i = 0; i < shards; ++i) {
    const uint64_t first = below(nodes);
    std::vector<NodeId> on;
    for (uint64_t copy = 0; copy < std::min<uint64_t>(nodes, 3); ++copy) {
      on.push_back(static_cast<NodeId>(1 + (first + copy) % nodes));
    }
    cluster.add(on);
  }
  for (uint64_t first = 0; first < kSlotCount;) {
    const uint64_t last = std::min<uint64_t>(first + below(6000), kSlotCount - 1);
    cluster.map.shards[below(shards)].slots.push_back(
        {static_cast<SlotId>(first), static_cast<SlotId>(last)});
    first = last + 1;
  }
  for (uint64_t i = 1; i < shards; ++i) {
    ClusterShard& shard = cluster.map.shards[i];
    shard.leaves = below(5) == 0;
    cluster.loads[shard.id].keys = below(20'000'000);
  }
  if (below(3) == 0) {
    const uint64_t first = below(kSlotCount);
    const uint64_t last = std::min<uint64_t>(first + below(2000), kSlotCount - 1);
    cluster.map.goals.push_back(
        {++cluster.map.last_number, 1, {{static_cast<SlotId>(first), static_cast<SlotId>(last)}}});
  }
  cluster.map.balances = below(2) == 0;
  return cluster;
}

}  // namespace

TEST_CASE("planner: whatever there is to do ends, and is done" * doctest::test_suite("slow")) {
  SeededRandom random(1);
  for (int round = 0; round < 10'000; ++round) {
    CAPTURE(round);
    Cluster cluster = random_cluster(random);
    cluster.run(random);
    for (const ClusterShard& shard : cluster.map.shards) {
      if (shard.leaves) REQUIRE(shard.slots.empty());
    }
    if (!cluster.map.goals.empty()) {
      const SlotRange wanted = cluster.map.goals[0].slots[0];
      Holdings holdings;
      for (const SlotRange& range : cluster.map.shards[0].slots) {
        holdings.slots.push_back({range, 0});
      }
      REQUIRE(holdings.has_all(wanted));
    } else if (cluster.map.balances) {
      REQUIRE(cluster.even());
    }
  }
}

TEST_CASE("planner: a shard that comes or goes moves little more than it must") {
  SeededRandom random(2);
  for (uint32_t shards = 1; shards <= 60; ++shards) {
    CAPTURE(shards);
    Cluster cluster;
    for (uint32_t i = 1; i <= shards; ++i) cluster.add({i});
    cluster.divide();
    cluster.map.balances = true;
    CHECK(plan_moves(cluster.map, {}, {}).empty());
    cluster.add({shards + 1});
    cluster.run(random);
    CHECK(cluster.even());
    CHECK(cluster.moved * 4 * (shards + 1) <= 5 * kSlotCount);

    const uint64_t must = count(cluster.map.shards[0].slots);
    cluster.map.shards[0].leaves = true;
    cluster.moved = 0;
    cluster.run(random);
    CHECK(cluster.even());
    CHECK(cluster.map.shards[0].slots.empty());
    CHECK(cluster.moved * 4 <= 5 * must);
  }
}

TEST_CASE("planner: slots with many keys move one by one, and who is busy waits") {
  Cluster cluster;
  for (uint32_t i = 1; i <= 4; ++i) cluster.add({i});
  cluster.divide();
  cluster.loads[1].keys = 4096 * 1'500'000ULL;
  cluster.map.goals = {{1, 2, {{0, 9}}}, {2, 4, {{8192, 8201}}}};
  const std::vector<Move> moves = plan_moves(cluster.map, cluster.loads, {});
  REQUIRE(moves.size() == 2);
  CHECK(moves[0] == Move{0, 1, 1, 2, {0, 0}, Move::kOpen});
  CHECK(moves[1] == Move{0, 2, 3, 4, {8192, 8201}, Move::kOpen});
  CHECK(plan_moves(cluster.map, cluster.loads, {2}).size() == 1);
  CHECK(plan_moves(cluster.map, cluster.loads, {1, 3}).empty());
}

TEST_CASE("planner: a large cluster") {
  Cluster cluster;
  for (uint32_t i = 0; i < 1000; ++i) {
    cluster.add({1 + i % 100, 1 + (i + 1) % 100, 1 + (i + 2) % 100});
  }
  cluster.divide();
  cluster.map.balances = true;
  for (uint32_t i = 0; i < 20; ++i) cluster.add({101 + i, 121 + i, 141 + i});
  const auto start = std::chrono::steady_clock::now();
  const size_t moves = plan_moves(cluster.map, cluster.loads, {}).size();
  const auto took = std::chrono::steady_clock::now() - start;
  CHECK(moves == 20);
  MESSAGE(moves << " moves planned in "
                << std::chrono::duration_cast<std::chrono::microseconds>(took).count() << " us");
}

}  // namespace holdfast::planner_test
