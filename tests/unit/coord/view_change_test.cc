// ViewChange, step by step: what each step waits for, whose word counts, and what a retry does.
#include "coord/view_change.h"

#include <doctest/doctest.h>

#include <algorithm>

namespace holdfast::view_change_test {

namespace {

const Member kA{1, 1}, kB{2, 2}, kC{3, 3};

struct Change {
  explicit Change(uint32_t quorum = 2)
      : change({}, {{4, ViewPhase::kActive, kA, {kA, kB, kC}, quorum}, 4, {}}) {}

  void begin(const Member& preferred = kB) {
    change.begin({kA, kB, kC}, 2, preferred, now, &actions);
  }
  bool deciding() const {
    return !actions.empty() && std::holds_alternative<ViewChange::Decide>(actions.back());
  }
  void decide() {
    REQUIRE(deciding());
    actions.clear();
    change.decided(now, &actions);
  }
  void testify(const Member& from, const LogPosition& last, bool trusted = true,
               uint32_t lease_left_us = 0, Epoch epoch = 0) {
    if (epoch == 0) epoch = change.record().allocated;
    const FenceOk ok{last, 0, trusted, lease_left_us};
    change.receive({0, epoch, from, kCoordinatorMember, ok}, now, &actions);
  }
  void tick(Duration time, bool candidate_alive = false) {
    now += time;
    actions.clear();
    change.tick(now, &actions, candidate_alive);
  }
  const Member& candidate() const { return change.record().forming.primary; }
  // Two members answer its fence, as far as one another.
  void form() {
    decide();
    testify(kB, {4, 7, 1});
    testify(kC, {4, 7, 1});
    decide();
  }
  // How long it waits before it tries again.
  int64_t patience_ms(bool candidate_alive) {
    int64_t waited = 0;
    for (; !deciding(); waited += 500) tick(500ms, candidate_alive);
    return waited;
  }

  BootTime now;
  ViewChange change;
  ViewChange::Actions actions;
};

}  // namespace

TEST_CASE("view change: allocate, fence, choose the furthest, form, activate") {
  Change c;
  c.begin();
  CHECK(std::get<ViewChange::Decide>(c.actions.back()).record.allocated == 5);
  c.decide();
  CHECK(c.actions.size() == 3);  // fences
  c.testify(kB, {3, 9, 0});
  CHECK_FALSE(c.deciding());  // R is 2
  c.testify(kC, {4, 7, 0});   // a later epoch outranks a longer log
  c.decide();
  CHECK(c.candidate() == kC);
  c.change.receive({0, 5, kB, kCoordinatorMember, Ready{}}, c.now, &c.actions);
  CHECK_FALSE(c.deciding());  // not the candidate's
  c.change.receive({0, 5, kC, kCoordinatorMember, Ready{}}, c.now, &c.actions);
  c.decide();
  CHECK(c.change.idle());
  CHECK(c.change.record().active.epoch == 5);
  CHECK(c.change.record().active.phase == ViewPhase::kActive);
}

TEST_CASE("view change: in order, the last primary is fenced first, and nobody waits for it long") {
  Change c;
  c.change.begin({kA, kB, kC}, 2, kB, c.now, &c.actions, true);
  c.decide();
  REQUIRE(c.actions.size() == 1);
  CHECK(std::get<Send>(c.actions[0]).message.to == kA);
  c.actions.clear();
  SUBCASE("it answers") { c.testify(kA, {4, 7, 1}); }
  SUBCASE("it does not") { c.tick(551ms); }
  const auto fences = std::ranges::count_if(c.actions, [](const ViewChange::Action& action) {
    return std::holds_alternative<Send>(action) && std::get<Send>(action).message.to != kA;
  });
  CHECK(fences == 2);
  c.testify(kC, {4, 7, 1});
  c.testify(kB, {4, 7, 1});
  c.decide();
  CHECK(c.candidate() == kB);
}

TEST_CASE("view change: in order, who answers before the last primary ends the wait for that") {
  Change c;
  c.change.begin({kA, kB, kC}, 2, kB, c.now, &c.actions, true);
  c.decide();
  c.tick(551ms);
  c.actions.clear();
  c.testify(kC, {4, 7, 1});
  const auto fenced = [&c](const Member& member) {
    return std::ranges::any_of(c.actions, [&member](const ViewChange::Action& action) {
      return std::holds_alternative<Send>(action) && std::get<Send>(action).message.to == member;
    });
  };
  CHECK(fenced(kA));
  CHECK(fenced(kB));  // the first fence may have been lost
}

TEST_CASE("view change: nobody is chosen whose log ends before a reported commit (L5)") {
  Change c;
  c.change.note_commit(kA, 8);
  c.begin();
  c.decide();
  c.testify(kB, {4, 7, 1});
  c.testify(kC, {4, 7, 1});
  CHECK_FALSE(c.deciding());
  CHECK(c.change.awaited() == kA);
  c.testify(kA, {4, 8, 2});
  c.decide();
  CHECK(c.candidate() == kA);
  CHECK_FALSE(c.change.awaited().valid());
}

TEST_CASE("view change: a commit that the others have, or that is taken back, delays nothing") {
  for (const Seq reported : {Seq{7}, Seq{0}}) {
    Change c;
    c.change.note_commit(kA, 8);
    c.change.note_commit(kA, reported);
    c.begin();
    c.form();
    CHECK(c.candidate() == kB);
  }
}

TEST_CASE("view change: an equal log leads if it is preferred") {
  Change c;
  c.begin(kC);
  c.decide();
  c.testify(kB, {4, 7, 1});
  c.testify(kC, {4, 7, 1});
  c.decide();
  CHECK(c.candidate() == kC);
}

TEST_CASE("view change: the preferred one's word is waited for, but not long") {
  Change c;
  c.begin(kC);
  c.decide();
  c.testify(kA, {4, 7, 1});
  c.testify(kB, {4, 7, 1});
  CHECK_FALSE(c.deciding());
  SUBCASE("it comes") {
    c.testify(kC, {4, 7, 1});
    c.decide();
    CHECK(c.candidate() == kC);
  }
  SUBCASE("it does not") {
    c.tick(31ms);
    c.decide();
    CHECK(c.candidate() == kA);
  }
}

TEST_CASE("view change: who cannot prove its log, another epoch's or a stranger's word is none") {
  Change c;
  c.begin();
  c.decide();
  c.testify(kB, {4, 7, 1});
  c.testify(kC, {4, 9, 1}, false);
  c.testify(kA, {4, 9, 1}, true, 0, 4);
  c.testify({3, 30}, {4, 9, 1});  // another store on a member's node
  CHECK_FALSE(c.deciding());
  c.testify(kA, {4, 8, 1});
  c.decide();
  CHECK(c.candidate() == kA);
}

TEST_CASE("view change: it waits for the leases that were granted to older primaries") {
  Change c;
  c.begin();
  c.decide();
  c.testify(kB, {4, 7, 1}, true, 150'000);
  c.testify(kC, {4, 7, 1});
  c.decide();
  c.change.receive({0, 5, c.candidate(), kCoordinatorMember, Ready{}}, c.now, &c.actions);
  CHECK_FALSE(c.deciding());
  c.tick(150ms);
  CHECK_FALSE(c.deciding());  // clocks drift
  c.tick(1ms);
  CHECK(c.deciding());
}

TEST_CASE("view change: ... unless the last primary is fenced itself, which may be told late") {
  Change c;
  c.begin();
  c.decide();
  c.testify(kB, {4, 7, 1}, true, 150'000);
  c.testify(kC, {4, 7, 1}, true, 150'000);
  c.decide();
  c.change.receive({0, 5, c.candidate(), kCoordinatorMember, Ready{}}, c.now, &c.actions);
  CHECK_FALSE(c.deciding());
  c.testify(kA, {4, 7, 1}, true, 0, 4);  // of another epoch
  c.testify({1, 10}, {4, 7, 1});         // another store on its node
  CHECK_FALSE(c.deciding());
  c.testify(kA, {4, 7, 1});
  CHECK(c.deciding());
}

TEST_CASE("view change: evidence stays that of the last active view, however many tries") {
  Change c;
  c.begin();
  c.decide();
  c.testify(kB, {4, 7, 1});
  c.testify(kC, {4, 7, 1});
  c.decide();
  c.tick(1100ms);  // the candidate is not ready
  c.decide();
  CHECK(c.change.record().allocated == 6);
  CHECK(c.change.record().active.epoch == 4);
  CHECK(c.actions.size() == 3);
  c.testify(kB, {5, 8, 1}, true, 0, 5);  // a late answer to the first fence
  c.testify(kC, {4, 7, 1});
  CHECK_FALSE(c.deciding());
}

TEST_CASE("view change: after a candidate that did not get ready another one is better") {
  Change c;
  c.begin(kB);
  c.decide();
  c.testify(kB, {4, 7, 1});
  c.testify(kC, {4, 7, 1});
  c.decide();
  CHECK(c.candidate() == kB);
  c.tick(1100ms);
  c.decide();
  c.testify(kB, {4, 7, 1});
  c.testify(kC, {4, 7, 1});
  c.decide();
  CHECK(c.candidate() == kC);
}

TEST_CASE("view change: a candidate that lives is given the time that its members' state takes") {
  for (const bool alive : {false, true}) {
    CAPTURE(alive);
    Change c;
    c.begin(kB);
    int64_t patience = 0;
    for (int tries = 0; tries < 9; ++tries) {
      c.form();
      patience = c.patience_ms(alive);
    }
    CHECK(patience == (alive ? 256'000 : 64'000));
  }
}

TEST_CASE("view change: hours without a quorum to fence make nobody patient with a candidate") {
  Change c;
  c.begin(kB);
  for (int tries = 0; tries < 20; ++tries) {
    c.decide();
    c.patience_ms(true);
  }
  c.form();
  CHECK(c.patience_ms(true) == 64'000);
}

TEST_CASE("view change: each try may take twice as long; a newer wish does not wait for that") {
  Change c;
  c.begin();
  c.decide();
  c.tick(1100ms);
  c.decide();
  c.tick(1100ms);
  CHECK_FALSE(c.deciding());
  c.change.begin({kA, kB, {3, 30}}, 2, kA, c.now, &c.actions);
  c.tick(1ms);
  c.decide();
  c.testify(kA, {4, 7, 1});
  c.testify(kB, {4, 7, 1});
  c.decide();
  CHECK(c.change.record().forming.members == std::vector<Member>{kA, kB, {3, 30}});
}

TEST_CASE("view change: after a restart what was forming is left, with its number") {
  ShardRecord record{{4, ViewPhase::kActive, kA, {kA, kB, kC}, 2}, 6, {}};
  record.forming = {6, ViewPhase::kForming, kB, {kA, kB, kC}, 2};
  ViewChange change({}, record);
  ViewChange::Actions actions;
  change.receive({0, 6, kB, kCoordinatorMember, Ready{}}, {}, &actions);
  CHECK(actions.empty());
  change.begin({kA, kB, kC}, 2, kA, {}, &actions);
  CHECK(std::get<ViewChange::Decide>(actions.back()).record.allocated == 7);
}

}  // namespace holdfast::view_change_test
