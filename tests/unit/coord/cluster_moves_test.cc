// Slots that move between shards, as the coordinators see it: against shards that write down what
// they have, give and take.
#include "coord/cluster_moves.h"

#include <doctest/doctest.h>

#include <chrono>

#include "base/random.h"
#include "store/slot_set.h"
#include "tests/support/told_nodes.h"

namespace holdfast::cluster_moves_test {

using namespace told_nodes;

namespace {

class Cluster {
 public:
  explicit Cluster(uint32_t shards = 3, uint32_t nodes = 3) : world(placed(shards, nodes)) {
    connect({});
  }

  // All are connected but these.
  void connect(const std::set<NodeId>& but) {
    ClusterCore::Peers peers{.voters = {2, 3},
                             .readable = {{2, kNewestFormat}, {3, kNewestFormat}}};
    for (const auto& [id, node] : world.nodes) peers.readable[id] = kNewestFormat;
    for (const NodeId id : but) peers.readable.erase(id);
    world.core.know_peers(std::move(peers));
  }

  Result<uint64_t> order(const ShardOrder& order) {
    ClusterCore::Actions actions;
    Result<uint64_t> answer = world.core.carry_out(order, world.now, &actions);
    world.take(actions);
    if (world.commits) world.commit();
    return answer;
  }
  uint64_t ask(const ShardOrder& what) {
    const Result<uint64_t> answer = order(what);
    INFO(answer.status().message());
    REQUIRE(answer.ok());
    return answer.value();
  }
  std::string refusal(const ShardOrder& what) { return order(what).status().message(); }

  // What the shards' primaries write, by the map that is committed.
  void write() {
    const ClusterMap& map = world.committed;
    for (const ClusterShard& shard : map.shards) {
      Holdings& log = logs[shard.id];
      if (!map.elastic || log.known || shard.record.active.epoch == 0) continue;
      log.known = true;
      for (const SlotRange& range : shard.slots) log.slots.push_back({range, 0});
    }
    for (const Move& move : map.moves) {
      if (move.from == 0 && move.state == Move::kOpen && logs[move.to].last_move < move.id) {
        logs[move.to].add({move.slots, move.id});
        logs[move.to].end_part(move.id, true);
      }
      Holdings& from = logs[move.from];
      Holdings& to = logs[move.to];
      if (to.last_move < move.id) {
        if (move.state == Move::kCancelled) {
          to.end_part(move.id, false);
        } else if (to.part.role == MovePart::kNone) {
          to.part = {MovePart::kPulls, move.id, move.from, move.slots, {}, 0};
        } else if (copies && from.part.role == MovePart::kGives) {
          to.add({move.slots, move.id});
          to.end_part(move.id, true);
        }
      }
      if (from.last_move >= move.id) continue;
      if (to.last_move >= move.id) {
        if (to.last_taken) from.remove(move.slots);
        from.end_part(move.id, to.last_taken);
      } else if (copies && to.part.role == MovePart::kPulls) {
        from.part = {MovePart::kGives, move.id, move.to, move.slots, {}, 0};
      }
    }
  }
  void hear(const Member& from, const Loads& loads) {
    ClusterCore::Actions actions;
    world.core.receive({0, 0, from, kCoordinatorMember, loads}, world.now, &actions);
    world.take(actions);
    if (world.commits) world.commit();
  }
  Loads loads_of(ShardId shard) {
    return {{{shard, world.record(shard).active.epoch, logs[shard], 10, 0, 0}}};
  }
  void tell() {
    std::vector<std::pair<Member, Loads>> all;
    for (const ClusterShard& shard : world.committed.shards) {
      if (shard.record.active.epoch == 0 || !world.nodes[shard.primary().node].up) continue;
      all.emplace_back(shard.primary(), loads_of(shard.id));
    }
    for (const auto& [from, loads] : all) hear(from, loads);
  }
  void run(int64_t ms) {
    for (int64_t i = 0; i < ms / 10; ++i) {
      world.run(10);
      write();
      if (i % 5 == 0) tell();
    }
  }

  size_t slots(ShardId shard) const {
    const ClusterShard* known = world.committed.shard(shard);
    return known == nullptr ? 0 : slot_set(known->slots).count();
  }
  // Nothing is left to do, and the map says what the logs say: each slot is some shard's.
  void check_at_rest() {
    const ClusterMap& map = world.committed;
    CHECK(map.moves.empty());
    CHECK(map.goals.empty());
    SlotSet all;
    for (const ClusterShard& shard : map.shards) {
      std::vector<SlotRange> held;
      for (const HeldSlots& each : logs[shard.id].slots) held.push_back(each.slots);
      CHECK(slot_set(held) == slot_set(shard.slots));
      CHECK((all & slot_set(held)).none());
      all |= slot_set(held);
    }
    CHECK(all.all());
    CHECK(world.core.waits_for() == "");
  }
  // Another coordinator leads, with what is committed.
  void change_leader() {
    world.proposal.reset();
    ClusterCore::Actions actions;
    world.core.resign();
    world.core.lead(world.committed, world.now, &actions);
    world.take(actions);
  }

  World world;
  std::map<ShardId, Holdings> logs;
  bool copies = true;  // what a shard pulls arrives
};

}  // namespace

TEST_CASE("cluster moves: only the end of an upgrade needs all nodes, and names the missing") {
  Cluster cluster;
  cluster.world.committed.format = StoreFormat::kOf03;
  cluster.change_leader();
  cluster.connect({3, 12});
  CHECK(cluster.refusal(FinishUpgrade{}).ends_with("upgrade or forget coordinator 3, node 12"));
  const AddCoordinator order{{4, "10.0.0.4", 7501, 7401}};
  CHECK(cluster.order(order).ok());
  CHECK(cluster.world.committed.coordinators.back() == order.coordinator);
  cluster.connect({});
  CHECK(cluster.order(FinishUpgrade{}).ok());
  CHECK(cluster.world.committed.format == kNewestFormat);
}

TEST_CASE("cluster moves: the first decision over an old map migrates it, and finishes nothing") {
  Cluster cluster;
  const uint64_t revision = cluster.world.committed.revision;
  cluster.world.committed.format = StoreFormat::kAnyRelease;
  cluster.change_leader();
  cluster.world.commit();
  CHECK(cluster.world.committed.revision == revision + 1);
  CHECK(cluster.world.committed.format == StoreFormat::kOf03);
}

TEST_CASE("cluster moves: a forgotten node with old copies joins again, unless it is retired") {
  for (const bool retired : {false, true}) {
    ClusterCore::Options options;
    options.new_identity = 7;
    bool has_left = false;
    options.is_retired = [&](NodeId node, const std::string&) {
      return retired && has_left && node == 14;
    };
    World world = placed(1, 3, options);
    world.add(14);
    world.run(300);
    world.nodes[14].up = false;
    world.run(2000);
    ClusterMap map = world.committed;
    map.elastic = true;
    std::erase_if(map.nodes, [](const NodeRecord& node) { return node.id == 14; });
    has_left = true;
    ClusterCore::Actions actions;
    world.core.resign();
    world.core.lead(map, world.now, &actions);
    world.committed = map;
    world.take(actions);

    NodeReport report;
    report.address = "h:114";
    report.resp_address = "h:14";
    ReplicaReport& copy = report.replicas.emplace_back();
    copy.shard = 1;
    copy.epoch = 1;
    copy.last = 5;
    actions.clear();
    world.core.report(world.nodes[14].member, report, world.now, &actions, options.new_identity);
    world.take(actions);
    world.run(100);
    const NodeRecord* node = world.committed.node(14);
    CHECK((retired ? node == nullptr : node != nullptr && node->state == NodeState::kUp));
  }
}

TEST_CASE("cluster moves: slots go to where an operator wants them") {
  Cluster cluster;
  const uint64_t goal = cluster.ask(MoveSlots{2, {{0, 1999}, {12000, 12000}}});
  CHECK(cluster.slots(2) == 5461);
  cluster.run(100);
  const std::vector<SlotWork> work = cluster.world.core.moves().work(cluster.world.committed);
  REQUIRE(work.size() >= 2);
  CHECK(work[0].number == goal);
  CHECK(work[0].state == "moving");
  CHECK(work[1].goal == goal);
  cluster.run(2000);
  CHECK(cluster.slots(2) == 7462);
  cluster.check_at_rest();
  CHECK(cluster.refusal(MoveSlots{2, {{5, 5}}}) == "shard 2 has these slots already");
  CHECK(cluster.refusal(MoveSlots{9, {{5, 5}}}) == "no shard 9: VIEW LIST shows all");
}

TEST_CASE("cluster moves: shards come, split, merge and go") {
  Cluster cluster(2, 4);
  const auto made = static_cast<ShardId>(cluster.ask(JoinShard{}));
  CHECK(made == 3);
  CHECK(cluster.ask(JoinShard{{14, 12}}) == 4);
  CHECK(cluster.refusal(JoinShard{{14, 15}}).find("node 15 does not report") == 0);
  CHECK(cluster.refusal(JoinShard{{14, 14}}) == "node 14 is named twice");
  CHECK(cluster.ask(SplitShard{1}) == 5);
  cluster.run(3000);
  CHECK(cluster.slots(5) == 4096);
  CHECK(cluster.slots(1) == 4096);
  CHECK(cluster.world.record(5).active.members.size() == 3);
  CHECK(cluster.world.record(4).active.members.size() == 2);
  cluster.check_at_rest();

  cluster.ask(MergeShard{5, 4});
  CHECK(cluster.refusal(LeaveShard{4}).find("SHARD CANCEL") != std::string::npos);
  cluster.run(3000);
  CHECK(cluster.slots(4) == 4096);
  CHECK(cluster.world.committed.shard(5) == nullptr);
  cluster.ask(LeaveShard{2});
  cluster.ask(LeaveShard{3});  // it has nothing to give
  cluster.run(4000);
  CHECK(cluster.world.committed.shards.size() == 2);
  CHECK(cluster.slots(1) == 8192);
  cluster.check_at_rest();
  cluster.ask(LeaveShard{1});
  CHECK(cluster.refusal(LeaveShard{4}).find("SHARD JOIN makes one") != std::string::npos);
  cluster.ask(LeaveShard{1, true});
  CHECK(cluster.ask(JoinShard{}) == 6);  // no number is given out again
  cluster.run(200);
  cluster.check_at_rest();
}

TEST_CASE("cluster moves: a shard that is lost while slots go to it, come from it, or neither") {
  Cluster cluster(2, 6);
  const auto& members = cluster.world.record(2).active.members;
  LoseShard order{2, {}};
  for (const Member& member : members) order.nodes.push_back(member.node);
  cluster.copies = false;
  const auto begin = [&cluster](ShardId to, const SlotRange& slots) {
    cluster.ask(MoveSlots{to, {slots}});
    cluster.run(200);
    REQUIRE(cluster.world.committed.moves.size() == 1);
    return cluster.world.committed.moves[0].id;
  };
  SUBCASE("nothing moves") {}
  SUBCASE("slots come that are not given") { begin(2, {0, 999}); }
  SUBCASE("slots come that are given") {
    begin(2, {0, 999});
    cluster.copies = true;
    while (cluster.logs[1].part.role != MovePart::kGives) cluster.write();
  }
  SUBCASE("slots have come, the source has emptied them, and nobody has told") {
    const MoveId move = begin(2, {0, 999});
    cluster.copies = true;
    while (cluster.logs[1].last_move < move) cluster.write();
  }
  SUBCASE("slots go that are not taken") { begin(1, {9000, 9999}); }
  SUBCASE("slots go that are taken") {
    const MoveId move = begin(1, {9000, 9999});
    cluster.copies = true;
    while (cluster.logs[1].last_move < move) cluster.write();
  }
  cluster.copies = false;
  cluster.connect({order.nodes.begin(), order.nodes.end()});  // They still report.
  CHECK(cluster.refusal(order).find("is connected: it is not lost") != std::string::npos);
  for (const NodeId node : order.nodes) cluster.world.nodes[node].up = false;
  cluster.world.run(1500);
  CHECK(cluster.refusal(LoseShard{2, {order.nodes[0]}}).starts_with("it can still get a majority"));
  CHECK(cluster.refusal(LoseShard{1, {}}).starts_with("it can still get a majority"));
  CHECK(cluster.ask(order) == 8192);
  cluster.copies = true;
  cluster.run(3000);
  CHECK(cluster.world.committed.shard(2) == nullptr);
  CHECK(cluster.slots(1) == kSlotCount);
  cluster.check_at_rest();
  CHECK(cluster.ask(JoinShard{{11}}) == 3);
}

TEST_CASE("cluster moves: a goal that is cancelled leaves everything where it is") {
  Cluster cluster;
  const uint64_t goal = cluster.ask(MergeShard{1, 2});
  cluster.copies = false;
  cluster.run(500);
  REQUIRE(cluster.world.committed.moves.size() == 1);
  CHECK(cluster.refusal(CancelGoal{99}).find("SHARD MOVES") != std::string::npos);
  CHECK(cluster.refusal(MoveSlots{3, {{0, 0}}}) ==
        "some of these slots are to go to shard 2: wait for that, or SHARD CANCEL 1");
  cluster.ask(CancelGoal{goal});
  cluster.run(500);
  CHECK(cluster.slots(1) == 5461);
  CHECK(!cluster.world.committed.shard(1)->leaves);
  cluster.check_at_rest();
}

TEST_CASE("cluster moves: one that was taken before it was cancelled is taken") {
  Cluster cluster;
  const uint64_t goal = cluster.ask(MoveSlots{2, {{0, 9}}});
  cluster.run(100);
  while (cluster.logs[2].last_move == 0) cluster.write();
  cluster.ask(CancelGoal{goal});
  cluster.run(500);
  CHECK(cluster.slots(2) == 5471);
  cluster.check_at_rest();
}

TEST_CASE("cluster moves: balance fills a new shard, and then there is peace") {
  Cluster cluster;
  cluster.ask(JoinShard{});
  cluster.run(500);
  CHECK(cluster.slots(4) == 0);
  CHECK(!cluster.world.core.balancer().plan(cluster.world.committed, cluster.world.now).empty());
  cluster.ask(BalanceSlots{true});
  cluster.run(4000);
  CHECK(cluster.slots(4) > 3600);
  cluster.check_at_rest();
  const uint64_t revision = cluster.world.committed.revision;
  cluster.run(1000);
  CHECK(cluster.world.committed.revision == revision);
}

TEST_CASE("cluster moves: what does not go on is told, with the reason") {
  Cluster cluster;
  cluster.copies = false;
  cluster.ask(MoveSlots{2, {{0, 9}}});
  cluster.run(9000);
  CHECK(cluster.world.core.waits_for() == "");
  cluster.run(2000);
  CHECK(cluster.world.core.waits_for() == "slots do not go to shard 2 (SHARD MOVES, 2)");
  cluster.copies = true;
  cluster.run(1000);
  cluster.check_at_rest();
}

TEST_CASE("cluster moves: late, doubled and foreign words change nothing") {
  Cluster cluster;
  cluster.ask(MoveSlots{2, {{0, 9}}});
  cluster.run(50);
  const Loads source = cluster.loads_of(1), target = cluster.loads_of(2);
  const Member first = cluster.world.committed.shard(1)->primary();
  const Member second = cluster.world.committed.shard(2)->primary();
  cluster.run(1000);
  cluster.check_at_rest();
  const uint64_t revision = cluster.world.committed.revision;
  for (int i = 0; i < 2; ++i) {
    cluster.hear(first, source);
    cluster.hear(second, target);
  }
  // A node that is not the primary, and one that was it.
  Loads wrong = cluster.loads_of(1);
  wrong.shards[0].holdings.add({{0, 16383}, 99});
  cluster.hear(second, wrong);
  wrong.shards[0].epoch -= 1;
  cluster.hear(first, wrong);
  CHECK(cluster.world.committed.revision == revision);
  cluster.check_at_rest();
}

TEST_CASE("cluster moves: coordinators that have lost the newest maps learn from the shards") {
  Cluster cluster;
  cluster.ask(JoinShard{});
  cluster.run(500);
  ClusterMap old = cluster.world.committed;
  cluster.ask(MoveSlots{2, {{0, 1999}}});
  SUBCASE("of a move that has ended") { cluster.run(2000); }
  SUBCASE("of one that is open") {
    cluster.run(100);
    cluster.copies = false;
    cluster.run(200);
    REQUIRE(!cluster.world.committed.moves.empty());
  }
  const uint64_t last = cluster.world.committed.last_number;
  const auto taken = cluster.logs[2].slots;
  old.revision = cluster.world.committed.revision;
  cluster.world.committed = old;
  cluster.change_leader();
  cluster.copies = true;
  cluster.run(1000);
  CHECK(cluster.logs[2].slots == taken);
  CHECK(cluster.world.committed.last_number >= last - 1);
  cluster.check_at_rest();
}

TEST_CASE("cluster moves: primaries and coordinators fail, and every goal is reached" *
          doctest::test_suite("slow")) {
  for (uint64_t seed = 0; seed < 10; ++seed) {
    CAPTURE(seed);
    SeededRandom random(seed);
    Cluster cluster(3, 4);
    cluster.ask(SplitShard{1});
    for (int i = 0; i < 40; ++i) {
      cluster.run(50);
      auto& node = cluster.world.nodes[static_cast<NodeId>(11 + random.below(4))];
      switch (random.below(8)) {
        case 0:
          if (cluster.world.commits) cluster.change_leader();
          break;
        case 1:
          for (auto& [id, each] : cluster.world.nodes) each.up = true;
          node.up = false;
          break;
        case 2:
          (void)cluster.order(MoveSlots{static_cast<ShardId>(1 + random.below(4)),
                                        {{static_cast<SlotId>(random.below(8000)),
                                          static_cast<SlotId>(8000 + random.below(99))}}});
          break;
        case 3:
          (void)cluster.order(CancelGoal{random.below(cluster.world.committed.last_number + 1)});
          break;
        case 4:
          cluster.copies = !cluster.copies;
          break;
        case 5:
          (void)cluster.order(LeaveShard{static_cast<ShardId>(1 + random.below(4))});
          break;
        case 6:  // what was proposed is lost with who proposed it
          cluster.world.commits = false;
          cluster.run(20);
          cluster.change_leader();
          cluster.world.commits = true;
          break;
        default:
          break;
      }
    }
    for (auto& [id, each] : cluster.world.nodes) each.up = true;
    cluster.copies = true;
    cluster.run(40'000);
    cluster.check_at_rest();
    for (const ClusterShard& shard : cluster.world.committed.shards) CHECK(!shard.leaves);
  }
}

TEST_CASE("cluster moves: a large cluster comes to rest, and costs its coordinator little" *
          doctest::test_suite("slow")) {
  Cluster cluster(1000, 100);
  World& world = cluster.world;
  cluster.run(1000);
  for (int i = 0; i < 20; ++i) cluster.ask(JoinShard{});
  cluster.ask(BalanceSlots{true});
  cluster.run(3000);
  cluster.check_at_rest();
  CHECK(cluster.slots(1020) >= 14);

  const auto start = std::chrono::steady_clock::now();
  for (int64_t ms = 0; ms < 1000; ms += 10) {  // as long as it takes to do what a second asks for
    world.now += 10ms;
    for (const auto& [id, node] : world.nodes) {
      if (ms % 50 == 0) world.report(node);
    }
    ClusterCore::Actions actions;
    world.core.tick(world.now, &actions);
  }
  const auto took = std::chrono::steady_clock::now() - start;
  MESSAGE("a second of 100 nodes with 1020 shards takes "
          << std::chrono::duration_cast<std::chrono::microseconds>(took).count()
          << " us, and their map " << encode_cluster_map(world.committed).size() << " bytes");
}

}  // namespace holdfast::cluster_moves_test
