// SHARD JOIN, LEAVE, MOVE, ...: what a coordinator is asked for, and how it is told.
#include <doctest/doctest.h>

#include <optional>

#include "tests/support/cluster_fixture.h"
#include "tests/support/idle_coordinator.h"

namespace holdfast::shard_moves_test {

namespace {

// A coordinator that notes what it is asked for.
struct Coordinator final : IdleCoordinator {
  Result<uint64_t> carry_out(const ShardOrder& order) override {
    asked = order;
    if (!refusal.empty()) return Status::invalid(refusal);
    return uint64_t{7};
  }
  std::vector<SlotWork> slot_work() const override {
    return {{17, 7, "pulling", 1, 2, {{0, 9}, {20, 20}}, 30, 12}};
  }
  std::vector<BalanceStep> balance_plan() const override {
    return {{BalanceStep::kMove, 3, 4, {{5, 6}}, 70, 8}};
  }

  template <typename Order>
  Order take() {
    REQUIRE(asked);
    REQUIRE(std::holds_alternative<Order>(*asked));
    return std::get<Order>(*std::exchange(asked, std::nullopt));
  }

  std::string refusal;
  std::optional<ShardOrder> asked;
};

struct CoordinatorFixture {
  CoordinatorFixture() { f.server().set_admin(&coordinator); }
  std::string run(std::vector<std::string> args) {
    args.insert(args.begin(), "SHARD");
    return f.run(args);
  }
  Coordinator coordinator;
  ClusterFixture f{1, {}};
};

}  // namespace

TEST_CASE("shard moves: slots are named as people type them") {
  CoordinatorFixture c;
  CHECK(c.run({"MOVE", "2", "0-99", "200..300", "16383"}) == ":7\r\n");
  const auto move = c.coordinator.take<MoveSlots>();
  CHECK(move.to == 2);
  CHECK(move.slots == std::vector<SlotRange>{{0, 99}, {200, 300}, {16383, 16383}});
  for (const char* wrong :
       {"16384", "9-3", "a", "1-", "-1", "1...2", "1-2-3", "1..-3", "", "0-16384"}) {
    CAPTURE(wrong);
    const std::string refused = c.run({"MOVE", "2", "5", wrong});
    CHECK(refused.starts_with("-ERR "));
    CHECK(refused.find("as in 100, 0-99 or 0..99") != std::string::npos);
  }
  CHECK(!c.coordinator.asked);
}

TEST_CASE("shard moves: each command asks for what it says") {
  CoordinatorFixture c;
  CHECK(c.run({"JOIN"}) == ":7\r\n");
  CHECK(c.coordinator.take<JoinShard>().nodes.empty());
  CHECK(c.run({"JOIN", "11", "12"}) == ":7\r\n");
  CHECK(c.coordinator.take<JoinShard>().nodes == std::vector<NodeId>{11, 12});
  CHECK(c.run({"LEAVE", "3"}) == "+OK\r\n");
  CHECK(!c.coordinator.take<LeaveShard>().off);
  CHECK(c.run({"LEAVE", "3", "off"}) == "+OK\r\n");
  CHECK(c.coordinator.take<LeaveShard>().off);
  CHECK(c.run({"SPLIT", "3"}) == ":7\r\n");
  CHECK(c.coordinator.take<SplitShard>().shard == 3);
  CHECK(c.run({"MERGE", "3", "4"}) == ":7\r\n");
  CHECK(c.coordinator.take<MergeShard>().into == 4);
  CHECK(c.run({"CANCEL", "12"}) == "+OK\r\n");
  CHECK(c.coordinator.take<CancelGoal>().goal == 12);
  CHECK(c.run({"BALANCE", "on"}) == "+OK\r\n");
  CHECK(c.coordinator.take<BalanceSlots>().on);
  CHECK(c.run({"COPIES", "2", "3"}) == "+OK\r\n");
  const auto copies = c.coordinator.take<SetCopies>();
  CHECK(copies.copies == 2);
  CHECK(copies.shard == 3);
  CHECK(c.run({"COPIES", "5"}) == "+OK\r\n");
  CHECK(c.coordinator.take<SetCopies>().shard == 0);
  CHECK(c.run({"COPIES", "6"}).starts_with("-ERR"));
  CHECK(c.run({"COPIES", "0"}).starts_with("-ERR"));
  CHECK(c.f.run({"NODE", "LEAVE", "11"}) == "+OK\r\n");
  CHECK(c.coordinator.take<LeaveNode>().node == 11);
  CHECK(c.f.run({"NODE", "LEAVE", "11", "off"}) == "+OK\r\n");
  CHECK(c.coordinator.take<LeaveNode>().off);
  CHECK(c.f.run({"NODE", "LEAVE", "11", "now"}).starts_with("-ERR"));
  CHECK(c.run({"BALANCE"}) == "$3\r\noff\r\n");
  CHECK(c.run({"BALANCE", "now"}) == "-ERR SHARD BALANCE takes ON, OFF, PLAN or STATUS\r\n");
  CHECK(c.run({"LEAVE", "3", "now"}).starts_with("-ERR"));
  CHECK(c.run({"LEAVE", "0"}).starts_with("-ERR"));
  c.coordinator.refusal = "no shard 9";
  CHECK(c.run({"SPLIT", "9"}) == "-ERR no shard 9\r\n");
}

TEST_CASE("shard moves: what moves, and what would") {
  CoordinatorFixture c;
  const std::string moves = c.run({"MOVES"});
  CHECK(moves.starts_with("*1\r\n*22\r\n$6\r\nnumber\r\n:17\r\n$4\r\ngoal\r\n:7\r\n"));
  CHECK(moves.find("$5\r\nslots\r\n$9\r\n0-9 20-20\r\n") != std::string::npos);
  CHECK(moves.find("$9\r\nkeys_left\r\n:12\r\n") != std::string::npos);
  CHECK(c.run({"BALANCE", "PLAN"}) ==
        "*1\r\n*14\r\n$4\r\nfrom\r\n:3\r\n$2\r\nto\r\n:4\r\n$5\r\nslots\r\n$3\r\n5-6\r\n"
        "$6\r\naction\r\n$4\r\nmove\r\n$5\r\nbytes\r\n:70\r\n$19\r\ncommands_per_second\r\n:8\r\n"
        "$9\r\nwaits_for\r\n$0\r\n\r\n");
}

}  // namespace holdfast::shard_moves_test
