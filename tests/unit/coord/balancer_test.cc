// The balancer, on clusters whose slots have known weights and move at once.
#include "coord/balancer.h"

#include <doctest/doctest.h>

#include <algorithm>

#include "base/random.h"
#include "coord/shard_orders.h"
#include "store/slot_set.h"

namespace holdfast::balancer_test {

namespace {

constexpr uint64_t kMb = 1 << 20;
constexpr SlotId kRun = 64;  // Slots are weighed in runs of so many, but for heavy ones.

struct Weight {
  uint64_t bytes = 0, commands = 0;
};

struct Cluster {
  // Each shard has one copy.
  Cluster(uint32_t nodes, uint32_t shards) {
    map.elastic = map.balances = true;
    for (NodeId node = 1; node <= nodes; ++node) map.nodes.push_back({node, 1, "", ""});
    for (uint32_t i = 0; i < shards; ++i) {
      ClusterShard& shard = map.shards.emplace_back();
      shard.id = ++map.last_shard;
      shard.slots = {{static_cast<SlotId>(kSlotCount * i / shards),
                      static_cast<SlotId>(kSlotCount * (i + 1) / shards - 1)}};
      shard.record.active.members = {{1 + i % nodes, 1}};
    }
    map.copies = 1;
  }

  std::vector<SlotWeight> parts_of(const ClusterShard& shard) const {
    std::vector<SlotWeight> parts;
    for (const SlotRange& range : shard.slots) {
      for (uint32_t first = range.first; first <= range.last;) {
        const auto next = heavy.lower_bound(static_cast<SlotId>(first));
        const bool is_heavy = next != heavy.end() && next->first == first;
        uint32_t last = std::min<uint32_t>(range.last, first | (kRun - 1));
        if (next != heavy.end()) last = std::min<uint32_t>(last, next->first - (is_heavy ? 0 : 1));
        const uint64_t count = last - first + 1;
        const Weight weight =
            is_heavy ? next->second : Weight{usual.bytes * count, usual.commands * count};
        parts.push_back({{static_cast<SlotId>(first), static_cast<SlotId>(last)},
                         1,
                         weight.bytes,
                         loaded ? weight.commands : 0});
        first = last + 1;
      }
    }
    return parts;
  }
  void report() {
    for (ClusterShard& shard : map.shards) {
      shard.record.active.primary = shard.record.active.members[0];
      ShardWeights weights{shard.id, 0, measured, true, parts_of(shard)};
      for (SlotWeight& part : weights.parts) {
        part.commands = part.commands * (97 + random.below(7)) / 100;
      }
      balancer.report(map, shard.primary(), {{weights}}, now);
    }
  }
  void give(const Goal& goal) {
    for (ClusterShard& shard : map.shards) {
      const SlotSet has = slot_set(shard.slots), moved = slot_set(goal.slots);
      shard.slots = ranges_of(shard.id == goal.to ? has | moved : has & ~moved);
    }
  }
  // Returns how many changes there were.
  size_t run(int seconds) {
    size_t changes = 0;
    for (; seconds > 0; --seconds) {
      now += 1s;
      report();
      if (const auto order = balancer.look(map, now)) {
        Places places;
        for (const NodeRecord& node : map.nodes) places.nodes.push_back({node.id, 1});
        std::string why;
        REQUIRE(carry_out(*order, places, &map, &why).ok());
        for (const Goal& goal : std::exchange(map.goals, {})) give(goal);
        std::erase_if(map.shards, [](const ClusterShard& shard) { return shard.leaves; });
        ++changes;
      }
      for (const Goal& transfer : balancer.wish().transfers) {
        give(transfer);
        ++changes;
      }
    }
    return changes;
  }
  // What the fullest node has, as a multiple of the mean.
  double peak(uint64_t SlotWeight::* measure) const {
    std::vector<double> of_node(map.nodes.size() + 1);
    double total = 0;
    for (const ClusterShard& shard : map.shards) {
      for (const SlotWeight& part : parts_of(shard)) {
        of_node[shard.record.active.members[0].node] += static_cast<double>(part.*measure);
        total += static_cast<double>(part.*measure);
      }
    }
    return std::ranges::max(of_node) * static_cast<double>(map.nodes.size()) / total;
  }

  ClusterMap map;
  BalanceOptions options;
  Balancer balancer{options, 1};
  SeededRandom random{1};
  std::map<SlotId, Weight> heavy;
  Weight usual;  // of each other slot
  bool loaded = true, measured = true;
  BootTime now = {};
};

}  // namespace

TEST_CASE("balancer: eight large slots of one shard are dealt out, and only they move") {
  Cluster cluster(3, 3);
  for (SlotId slot = 100; slot <= 800; slot += 100) cluster.heavy[slot] = {3 * kMb, 0};
  cluster.measured = false;
  CHECK(cluster.run(10) == 0);
  CHECK(cluster.balancer.plan(cluster.map, cluster.now).at(0).kind == BalanceStep::kWait);
  cluster.measured = true;
  CHECK(cluster.run(3) == 5);
  CHECK(cluster.peak(&SlotWeight::bytes) == doctest::Approx(1.125));
  CHECK(!cluster.balancer.wish().by_count);
  CHECK(cluster.run(60) == 0);
  CHECK(cluster.balancer.plan(cluster.map, cluster.now).empty());
}

TEST_CASE("balancer: busy slots change places with idle ones, once their load has lasted") {
  Cluster cluster(3, 3);
  for (SlotId slot = 0; slot < 9; ++slot) {
    cluster.heavy[static_cast<SlotId>(1 + slot * 1900)] = {3 * kMb, slot < 3 ? 1000U : 0U};
  }
  CHECK(cluster.run(20) == 0);
  cluster.loaded = false;
  CHECK(cluster.run(5) == 0);
  cluster.loaded = true;
  CHECK(cluster.run(20) == 0);
  CHECK(cluster.run(20) == 4);
  CHECK(cluster.peak(&SlotWeight::commands) == doctest::Approx(1));
  CHECK(cluster.peak(&SlotWeight::bytes) == doctest::Approx(1));
}

TEST_CASE("balancer: a shard that has grown gives away idle slots, and keeps its busy one") {
  Cluster cluster(2, 2);
  cluster.usual = {1000, 0};
  cluster.heavy[100] = {2 * kMb, 1000};
  cluster.heavy[9000] = {2 * kMb, 1000};
  CHECK(cluster.run(5) == 0);
  for (SlotId slot = 200; slot <= 700; slot += 100) cluster.heavy[slot] = {kMb, 0};
  CHECK(cluster.run(5) > 0);
  CHECK(cluster.peak(&SlotWeight::commands) == doctest::Approx(1));
  CHECK(cluster.run(60) == 0);
}

TEST_CASE("balancer: nodes come out even although they have different numbers of shards") {
  Cluster cluster(3, 4);
  cluster.usual = {1000, 0};
  CHECK(cluster.peak(&SlotWeight::bytes) == doctest::Approx(1.5));
  CHECK(cluster.run(5) > 0);
  CHECK(cluster.peak(&SlotWeight::bytes) < kHighLevel);
}

TEST_CASE("balancer: nothing swings, whether the load comes or goes" *
          doctest::test_suite("slow")) {
  for (uint64_t seed = 0; seed < 100; ++seed) {
    CAPTURE(seed);
    SeededRandom random(seed);
    const auto nodes = static_cast<uint32_t>(2 + random.below(5));
    Cluster cluster(nodes, nodes + static_cast<uint32_t>(random.below(4)));
    cluster.options.window_s = 1;
    cluster.usual = {random.below(2) * 2000, random.below(3)};
    for (uint64_t i = 2 + random.below(30); i > 0; --i) {
      const auto slot = static_cast<SlotId>(random.below(random.one_in(2) ? 2000 : kSlotCount));
      cluster.heavy[slot] = {(2 + random.below(8)) * kMb, random.below(2) * random.below(20'000)};
    }
    const auto days = [&cluster](int count) {
      size_t changes = 0;
      for (int half = 0; half < 2 * count; ++half) {
        changes += cluster.run(15);
        cluster.loaded = !cluster.loaded;
      }
      return changes;
    };
    days(4);
    REQUIRE(days(3) == 0);
  }
}

TEST_CASE("balancer: shards are added as the data grows, and merged as it shrinks") {
  Cluster cluster(3, 3);
  cluster.options.split_bytes = 100 * kMb;
  cluster.usual = {32 << 10, 0};  // 512 MiB in all
  cluster.run(30);
  CHECK(cluster.map.shards.size() >= 6);
  CHECK(cluster.map.shards.size() <= 7);
  for (const auto& shard : cluster.balancer.status(cluster.map).shards) {
    CHECK(shard.bytes <= 100 * kMb);
  }
  cluster.usual = {1 << 10, 0};
  CHECK(cluster.run(10) == 0);
  cluster.options.merge_bytes = 1ULL << 40;
  cluster.run(30);
  CHECK(cluster.map.shards.size() == 3);
  CHECK(cluster.run(30) == 0);
}

TEST_CASE("balancer: a slot that cannot be divided is named, and causes no split") {
  Cluster cluster(3, 3);
  cluster.options.split_bytes = 100 * kMb;
  cluster.usual = {8 << 10, 0};
  cluster.heavy[7] = {500 * kMb, 0};
  cluster.heavy[database_slot(1)] = {kMb, 9000};
  cluster.run(60);
  CHECK(cluster.map.shards.size() == 3);
  const std::vector<std::string> notes = cluster.balancer.status(cluster.map).notes;
  REQUIRE(notes.size() == 2);
  CHECK(notes[0].starts_with("slot 7 is too large to divide: it has 79% of the data"));
  CHECK(notes[1].starts_with("slot 10125 (with database 1) is too hot to divide"));
}

}  // namespace holdfast::balancer_test
