// The rounds by which a leader confirms replies that it has already made.
#include <doctest/doctest.h>

#include "tests/support/core_fixture.h"

namespace holdfast::rounds_test {
namespace {

// It leads a view of three, and node 2 has answered its last heartbeat.
struct Leader : CoreFixture {
  Leader() : CoreFixture(3) {
    options.lease_reads = false;
    start_coordinated();
    lead_view(1, 2);
    tick(50ms);
    answer_heartbeats(2);
    sent.clear();
  }
};

}  // namespace

TEST_CASE("rounds: a lease confirms nothing, and the reads of a turn cost one message") {
  Leader f;
  CHECK(f.now < f.core->lease_end());
  CHECK_FALSE(f.core->lease_valid(f.now));
  const uint64_t round = f.core->await_round();
  CHECK(f.core->await_round() == round);
  f.step(ReadsGathered{});
  REQUIRE(f.sent.size() == 1);
  const uint64_t later = f.core->await_round();
  CHECK_FALSE(f.core->may_begin_round());
  CHECK(f.core->confirmed() < round);
  f.answer_heartbeats(2);
  CHECK(f.core->confirmed() == round);
  CHECK(later > round);
  CHECK(f.core->may_begin_round());
}

TEST_CASE("rounds: all are asked when the quickest member is late, and another takes its place") {
  Leader f;
  const uint64_t round = f.core->await_round();
  f.step(ReadsGathered{});
  f.tick(20ms);
  f.tick(20ms);
  f.answer_heartbeats(3);
  CHECK(f.core->confirmed() >= round);
  f.sent.clear();
  f.core->await_round();
  f.step(ReadsGathered{});
  REQUIRE(f.sent.size() == 1);
  CHECK(f.sent[0].to == Leader::member(3));
}

TEST_CASE("rounds: a primary obeys a fence when no reply waits any more") {
  Leader f;
  const uint64_t round = f.core->await_round();
  f.receive(0, 2, Fence{});
  CHECK(f.core->serving());
  f.answer_heartbeats(2);
  CHECK(f.core->confirmed() >= round);
  CHECK(f.take<FenceOk>().size() == 1);
}

TEST_CASE("rounds: only a member of the same epoch confirms by its question") {
  Leader f;
  const auto question = [&f](int node, Epoch epoch) {
    return Message{f.options.shard, epoch, Leader::member(node), f.options.self, ReadIndex{1}};
  };
  CHECK(f.core->is_confirmed_by(question(2, 1)));
  CHECK_FALSE(f.core->is_confirmed_by(question(2, 2)));
  CHECK_FALSE(f.core->is_confirmed_by(question(4, 1)));
}

}  // namespace holdfast::rounds_test
