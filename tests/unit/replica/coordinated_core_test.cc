// What a replica does in any group, and with a coordinator: promises, acknowledgements, the commit
// rule, leases and reads, trust, snapshots. The simulator covers the interplay.
#include "replica/consensus/coordinated_core.h"

#include <doctest/doctest.h>

#include "base/assert.h"
#include "tests/support/core_fixture.h"

namespace holdfast::coordinated_core_test {

namespace {

// Follows node 2 in that epoch, with everything it has sent.
void follow(CoreFixture& f, Epoch epoch, const LogSlice& slice) {
  LogSummary summary;
  summary.last = slice.last;
  f.receive(2, epoch, LogMatch{1, summary, 0});
  f.receive(2, epoch, Prepare{slice.previous, slice.entries, 0});
}

ReplicaState untrusted(CoreFixture& f, Epoch promised, int entries) {
  const LogSlice slice = entries_behind({}, promised, entries);
  f.log.append(slice);
  ReplicaState state;
  state.hard_state = {promised, 0};
  state.log.last = slice.last;
  state.trusted = false;
  return state;
}

}  // namespace

TEST_CASE("replica core: a promise is durable before anything depends on it") {
  CoreFixture f(3);
  f.hold_hard_states = true;
  f.start_coordinated();
  f.receive(0, 5, Fence{});
  CHECK(f.core->epoch() == 5);
  CHECK(f.take<FenceOk>().empty());
  f.receive(0, 6, Fence{});
  f.write_hard_states();
  CHECK(f.take<FenceOk>().size() == 1);  // of 6 alone
  f.receive(2, 5, Heartbeat{1, 0});
  CHECK(f.take<Stale>().size() == 1);
}

TEST_CASE("replica core: only what is durable is acknowledged") {
  CoreFixture f(3);
  f.hold_log = true;
  f.start_coordinated();
  follow(f, 1, entries_behind({}, 1, 3));
  CHECK(f.take<PrepareOk>().empty());
  f.write_log();
  const auto oks = f.take<PrepareOk>();
  REQUIRE(oks.size() == 1);
  CHECK(oks[0].durable == 3);
}

TEST_CASE("replica core: a Prepare that does not fit is refused, a copy is not written twice") {
  CoreFixture f(3);
  f.start_coordinated();
  const LogSlice slice = entries_behind({}, 1, 3);
  follow(f, 1, slice);
  f.take<PrepareOk>();
  f.hold_log = true;
  f.receive(2, 1, Prepare{slice.previous, slice.entries, 0});
  CHECK(f.pending.empty());
  CHECK(f.take<PrepareOk>().size() == 1);
  const LogSlice gap = entries_behind({1, 9, 9}, 1, 1);
  f.receive(2, 1, Prepare{gap.previous, gap.entries, 0});
  CHECK(f.take<PrepareReject>().size() == 1);
}

TEST_CASE("replica core: a later leader's log replaces what is not committed, and only that") {
  CoreFixture f(3);
  f.start_coordinated();
  const LogSlice old = entries_behind({}, 1, 3);
  follow(f, 1, old);
  f.receive(2, 1, Heartbeat{1, 1});
  CHECK(f.core->committed().seq == 1);
  const LogPosition first = f.core->tail().position(1).value();
  const LogSlice other = entries_behind(first, 2, 1);
  f.receive(3, 2, LogMatch{1, {other.last, {{1, 1}}}, 0});
  CHECK(f.take<MatchPoint>().back().at == first);
  f.receive(3, 2, Prepare{first, other.entries, 0});
  CHECK(f.core->last() == other.last);
  CHECK(f.core->durable() == 2);
}

TEST_CASE("replica core: who was left out of a view gives up what is not known to be committed") {
  CoreFixture f(3);
  f.start_coordinated();
  const LogSlice slice = entries_behind({}, 3, 3);
  follow(f, 3, slice);
  f.receive(2, 3, Heartbeat{1, 1});
  REQUIRE(f.core->committed().seq == 1);
  f.step(LeftOut{2});  // before it became a member again
  CHECK(f.core->last() == slice.last);
  f.step(LeftOut{4});
  CHECK(f.core->last() == f.core->committed());
  CHECK(f.core->durable() == 1);
  CHECK(f.core->epoch() == 4);
  f.take<Stale>();
  f.receive(2, 3, Prepare{f.core->last(), slice.entries, 0});
  CHECK(f.take<Stale>().size() == 1);
  CHECK(f.core->last().seq == 1);
  // A member again, it comes to the log of the view's leader.
  const LogSlice other = entries_behind(f.core->last(), 5, 2);
  f.receive(3, 5, LogMatch{1, {other.last, {{3, 1}}}, 0});
  f.receive(3, 5, Prepare{other.previous, other.entries, 0});
  CHECK(f.core->last() == other.last);
}

TEST_CASE("replica core: who was left out at its start has nothing but what its records hold") {
  CoreFixture f(3);
  const LogSlice slice = entries_behind({}, 1, 3);
  f.log.append(slice);
  ReplicaState state;
  state.hard_state = {4, 0};
  state.log.last = slice.last;
  f.start_coordinated(state);
  f.step(LeftOut{4});  // fenced for it, and not taken
  CHECK(f.core->last().seq == 0);
  f.step(LeftOut{4});
  CHECK(f.core->role() == Role::kFenced);
}

TEST_CASE("coordinated core: a learner gets the log, counts for nothing, and is a member next") {
  CoreFixture f(4);
  const Member learner = f.members.back();
  f.members.pop_back();
  f.start_coordinated();
  f.lead_view(1, 2);
  f.take<LogMatch>();
  f.step(LearnerIs{learner});
  f.tick(100ms);
  const uint64_t round = f.take<LogMatch>().at(0).round;
  f.receive(4, 1, MatchPoint{round, {}, 0});
  CHECK(f.take<Prepare>().size() == 1);
  f.propose();
  f.acknowledge(4);
  CHECK(f.core->committed().seq == 1);
  f.acknowledge(2);
  CHECK(f.core->committed().seq == 2);

  // The next view has it in place of another one.
  const View next{2, ViewPhase::kForming, f.options.self, {f.members[0], f.members[1], learner}, 2};
  f.receive(0, 2, Fence{});
  f.receive(0, 2, Form{next});
  f.acknowledge(4);
  f.receive(0, 2, Activate{next});
  CHECK(f.core->committed() == f.core->last());
  CHECK(f.core->peer_status().size() == 2);

  f.step(LearnerIs{f.members[2]});
  CHECK(f.core->peer_status().size() == 3);
  f.step(LearnerIs{});
  CHECK(f.core->peer_status().size() == 2);
}

TEST_CASE("coordinated core: who hands over to itself has everything committed first") {
  CoreFixture f(3);
  f.start_coordinated();
  f.lead_view(1, 2);
  f.acknowledge(2);
  f.hold_log = true;
  f.propose(3);
  f.step(HandOver{f.options.self});
  CHECK_FALSE(f.core->accepting(f.now));
  f.acknowledge(2);
  CHECK(f.take<HandedOver>().empty());
  f.write_log();
  const auto handed = f.take<HandedOver>();
  REQUIRE(!handed.empty());
  CHECK(handed[0].to == f.options.self);
  CHECK(f.core->committed() == f.core->last());
  f.tick(600ms);  // nobody made another view
  f.receive(2, 1, PrepareOk{f.core->last().seq, f.core->last().seq});
  CHECK(f.core->accepting(f.now));
}

TEST_CASE("coordinated core: a primary that is fenced first commits what it has, if it can") {
  CoreFixture f(3);
  f.start_coordinated();
  f.lead_view(1, 2);
  f.acknowledge(2);
  f.propose(3);
  f.take<FenceOk>();
  f.receive(0, 2, Fence{});
  CHECK_FALSE(f.core->accepting(f.now));
  CHECK(f.core->serving());
  SUBCASE("it is committed") {
    f.acknowledge(2);
    CHECK(f.core->committed() == f.core->last());
    CHECK(f.take<FenceOk>().size() == 1);
  }
  SUBCASE("nobody takes it any more") {
    f.tick(450ms);
    CHECK(f.take<FenceOk>().empty());
    f.tick(100ms);
    CHECK(f.take<FenceOk>().size() == 1);
    CHECK(f.core->committed() != f.core->last());
  }
  CHECK(f.core->epoch() == 2);
  CHECK(f.core->role() == Role::kFenced);
}

TEST_CASE("replica core: a learner that is none any more keeps nothing that is not committed") {
  CoreFixture f(3);
  f.start_coordinated();
  follow(f, 3, entries_behind({}, 3, 3));
  f.receive(2, 3, Heartbeat{1, 1});
  f.step(LeftOut{3});
  CHECK(f.core->last().seq == 1);
  CHECK(f.core->role() == Role::kFenced);
  f.receive(2, 3, Heartbeat{2, 3});  // it is the learner again
  CHECK(f.core->role() == Role::kBackup);
  CHECK(f.take<HeartbeatOk>().back().matched == 0);
}

TEST_CASE("coordinated core: nothing is committed before the view is active") {
  CoreFixture f(3);
  f.start_coordinated();
  const View view{1, ViewPhase::kForming, f.options.self, f.members, 2};
  f.receive(0, 1, Fence{});
  f.receive(0, 1, Form{view});
  CHECK(f.core->role() == Role::kCandidate);
  CHECK(f.take<Ready>().empty());
  f.acknowledge(2);
  CHECK(f.take<Ready>().size() == 1);
  CHECK(f.core->committed().seq == 0);
  f.receive(0, 1, Activate{view});
  CHECK(f.core->serving());
  CHECK(f.core->committed().seq == 1);
}

TEST_CASE("coordinated core: a Form counts for who promised its epoch in this life") {
  CoreFixture f(3);
  f.start_coordinated();
  const View view{4, ViewPhase::kForming, f.options.self, f.members, 2};
  f.receive(0, 4, Form{view});
  CHECK(f.core->role() == Role::kFenced);
  CHECK(f.core->epoch() == 0);
  ReplicaState state;
  state.hard_state.promised_epoch = 4;
  f.start_coordinated(state);
  f.receive(0, 4, Form{view});
  CHECK(f.core->role() == Role::kFenced);
  f.receive(0, 4, Activate{view});
  CHECK_FALSE(f.core->serving());
}

TEST_CASE("replica core: W copies commit, acknowledgements of another epoch are none") {
  CoreFixture f(3);
  f.start_coordinated();
  f.lead_view(3, 2);
  f.hold_log = true;
  f.propose(2);
  f.receive(2, 2, PrepareOk{3, 3});
  CHECK(f.core->committed().seq == 1);
  f.acknowledge(2);
  CHECK(f.core->committed().seq == 1);  // the leader's own copy is not durable
  f.write_log();
  CHECK(f.core->committed().seq == 3);
}

template <typename Time>
constexpr bool kJudgesLeaseAt =
    requires(const ReplicaCore& core, Time now) { core.lease_valid(now); };

// The call compiles only with the clock that runs on while the machine sleeps, and never jumps.
static_assert(kJudgesLeaseAt<BootTime>);
static_assert(!kJudgesLeaseAt<WallTime> && !kJudgesLeaseAt<MonoTime> && !kJudgesLeaseAt<int64_t>);

TEST_CASE("replica core: a lease lasts from when the heartbeat was sent") {
  CoreFixture f(3);
  f.start_coordinated();
  f.lead_view(1, 2);
  CHECK_FALSE(f.core->lease_valid(f.now));
  f.tick(50ms);
  const BootTime sent = f.now;
  f.now += 150ms;
  f.answer_heartbeats(2);
  CHECK(f.core->lease_valid(sent + 199ms));
  CHECK_FALSE(f.core->lease_valid(sent + 200ms));
}

TEST_CASE("replica core: any number of reads share a round, and a read waits for a later one") {
  CoreFixture f(3);
  f.options.lease_reads = false;
  f.start_coordinated();
  f.lead_view(1, 2);
  f.tick(50ms);
  f.answer_heartbeats(2);
  f.sent.clear();
  for (uint64_t token = 1; token <= 100; ++token) f.step(ReadAsked{token});
  CHECK(f.reads.empty());
  const auto beats = f.take<Heartbeat>();
  REQUIRE(beats.size() == 1);  // the first read's, to the member that has answered
  f.receive(2, 1, HeartbeatOk{beats[0].round, 1, 1});
  CHECK(f.reads.size() == 1);
  const auto more = f.take<Heartbeat>();
  REQUIRE(more.size() == 1);  // all others'
  f.receive(2, 1, HeartbeatOk{more[0].round, 1, 1});
  CHECK(f.reads.size() == 100);
}

TEST_CASE("replica core: a stalled disk silences the leader, reads or not") {
  CoreFixture f(3);
  f.options.lease_reads = false;
  f.start_coordinated();
  f.lead_view(1, 2);
  f.hold_log = true;
  f.propose();
  f.tick(600ms);
  f.sent.clear();
  f.tick(100ms);
  f.step(ReadAsked{1});
  CHECK(f.take<Heartbeat>().empty());
  CHECK_FALSE(f.core->accepting(f.now));
}

TEST_CASE("replica core: a disk that writes hundreds of megabytes is busy, not stalled") {
  CoreFixture f(3);
  f.start_coordinated();
  f.lead_view(1, 2);
  f.hold_log = true;
  f.step(Proposed{entries_behind(f.core->last(), f.core->epoch(), 1, EntryKind::kCommand,
                                 std::string(50 << 20, 'v'))});
  f.propose();  // behind it
  for (int i = 0; i < 9; ++i) f.tick(100ms);
  CHECK_FALSE(f.core->disk_stalled(f.now));
  for (int i = 0; i < 2; ++i) f.tick(100ms);
  CHECK(f.core->disk_stalled(f.now));
}

TEST_CASE("replica core: a write that waits behind those of other shards has not stalled") {
  CoreFixture f(3);
  f.start_coordinated();
  f.lead_view(1, 2);
  f.hold_log = true;
  f.propose();
  for (int i = 0; i < 20; ++i) {
    f.core->device_wrote(f.now);
    f.tick(100ms);
    CHECK_FALSE(f.core->disk_stalled(f.now));
  }
  for (int i = 0; i < 5; ++i) f.tick(100ms);
  CHECK(f.core->disk_stalled(f.now));
}

TEST_CASE("replica core: a follower whose disk is stuck answers no heartbeat") {
  CoreFixture f(3);
  f.start_coordinated();
  f.hold_log = true;
  follow(f, 1, entries_behind({}, 1, 1));
  f.sent.clear();
  f.tick(400ms);
  f.receive(2, 1, Heartbeat{1, 0});
  CHECK(f.take<HeartbeatOk>().size() == 1);
  f.tick(200ms);
  f.receive(2, 1, Heartbeat{2, 0});
  CHECK(f.take<HeartbeatOk>().empty());
  f.write_log();
  f.receive(2, 1, Heartbeat{3, 0});
  CHECK(f.take<HeartbeatOk>().size() == 1);
}

TEST_CASE("replica core: who slept holds that time against nobody, and its device neither") {
  CoreFixture f(3);
  f.start_coordinated();
  f.lead_view(1, 2);
  f.tick(50ms);
  f.answer_heartbeats(2);
  f.hold_log = true;
  f.propose();
  f.now += 700ms;
  CHECK(f.core->accepting(f.now));  // before it has seen how late it is, and after
  CHECK_FALSE(f.core->disk_stalled(f.now));
  CHECK_FALSE(f.core->lease_valid(f.now));
  f.step(Tick{});
  CHECK(f.core->accepting(f.now));
  CHECK_FALSE(f.core->lease_valid(f.now));
  f.tick(450ms);
  CHECK_FALSE(f.core->accepting(f.now));  // nobody was heard for 400 ms of its own
  f.receive(2, 1, PrepareOk{1, 1});
  CHECK(f.core->accepting(f.now));
  f.tick(60ms);
  CHECK_FALSE(f.core->accepting(f.now));  // nor did the device write anything
}

TEST_CASE("replica core: LogMatch is one round, however slow the link is") {
  CoreFixture f(3);
  f.start_coordinated();
  const View view{1, ViewPhase::kForming, f.options.self, f.members, 2};
  f.receive(0, 1, Fence{});
  f.receive(0, 1, Form{view});
  const uint64_t round = f.take<LogMatch>().at(0).round;
  f.tick(300ms);
  CHECK(f.take<LogMatch>().at(0).round == round);
  f.receive(2, 1, MatchPoint{round, {}, 0});
  CHECK(f.take<Prepare>().size() == 1);
}

TEST_CASE("replica core: entries that heartbeats overtake are not sent again, lost ones are") {
  CoreFixture f(3);
  f.start_coordinated();
  f.lead_view(1, 2);
  f.receive(2, 1, PrepareOk{1, 1});
  f.propose(3);
  f.sent.clear();
  // They are on their way still.
  int asked = 0;
  for (int i = 0; i < 20; ++i) {
    f.tick(50ms);
    uint64_t round = 0;
    for (const Message& message : std::exchange(f.sent, {})) {
      CHECK_FALSE(std::holds_alternative<LogMatch>(message.body));
      if (const auto* beat = std::get_if<Heartbeat>(&message.body)) round = beat->round;
      const auto* prepare = std::get_if<Prepare>(&message.body);
      if (prepare == nullptr || message.to != f.members[1]) continue;
      CHECK(prepare->entries == nullptr);
      CHECK(prepare->previous == f.core->last());
      ++asked;
    }
    f.receive(2, 1, HeartbeatOk{round, 1, 1});
  }
  CHECK(asked > 0);
  f.receive(2, 1, PrepareReject{});
  CHECK(f.take<LogMatch>().size() == 1);
}

TEST_CASE("replica core: trust comes back with a word given after the loss, and durably") {
  CoreFixture f(3);
  f.hold_log = true;
  f.start_coordinated(untrusted(f, 4, 2));
  const LogSlice rest = entries_behind(f.core->last(), 4, 3);
  const LogSummary early{f.core->last(), {}};
  const LogSummary now{rest.last, {}};
  // It may have been sent before this store acknowledged what it then lost.
  f.receive(2, 4, LogMatch{1, early, 0});
  const uint64_t asks = f.take<MatchPoint>().at(0).asks;
  CHECK(asks != 0);
  f.receive(2, 4, Prepare{early.last, nullptr, 0});
  CHECK_FALSE(f.core->trusted());
  f.receive(2, 4, LogMatch{2, now, asks});
  f.receive(2, 4, Prepare{rest.previous, rest.entries, 0});
  CHECK_FALSE(f.core->trusted());
  CHECK(f.take<PrepareOk>().back().durable == 0);
  f.write_log();
  CHECK(f.core->trusted());
  CHECK(f.take<PrepareOk>().back().durable == 5);
}

TEST_CASE("replica core: an untrusted member asks for a LogMatch even if no entry is missing") {
  CoreFixture f(3);
  f.start_coordinated(untrusted(f, 4, 2));
  const LogSlice next = entries_behind(f.core->last(), 4, 1);
  f.receive(2, 4, Prepare{next.previous, next.entries, 0});
  f.receive(2, 4, Heartbeat{1, 0});
  CHECK(f.take<PrepareReject>().size() == 1);
  f.receive(2, 4, LogMatch{1, {next.last, {}}, 0});
  f.receive(2, 4, LogMatch{2, {next.last, {}}, f.take<MatchPoint>().at(0).asks});
  f.receive(2, 4, Heartbeat{2, 0});
  CHECK(f.take<PrepareReject>().empty());
  f.receive(2, 4, Prepare{next.last, nullptr, 0});
  CHECK(f.core->trusted());
}

TEST_CASE("replica core: a leader of a later epoch needs no asking") {
  CoreFixture f(3);
  f.start_coordinated(untrusted(f, 4, 2));
  f.receive(2, 5, LogMatch{1, {f.core->last(), {}}, 0});
  CHECK(f.take<MatchPoint>().at(0).asks == 0);
  f.receive(2, 5, Prepare{f.core->last(), nullptr, 0});
  CHECK(f.core->trusted());
}

TEST_CASE("replica core: a leader answers who asks with a new LogMatch") {
  CoreFixture f(3);
  f.start_coordinated();
  const View view{1, ViewPhase::kForming, f.options.self, f.members, 2};
  f.receive(0, 1, Fence{});
  f.receive(0, 1, Form{view});
  const uint64_t round = f.take<LogMatch>().at(0).round;
  f.receive(2, 1, MatchPoint{round, {}, 77});
  const auto again = f.take<LogMatch>();
  REQUIRE(again.size() == 1);
  CHECK(again[0].answers == 77);
  f.receive(2, 1, MatchPoint{again[0].round, {}, 77});
  CHECK(f.take<Prepare>().size() == 1);
}

namespace {

// Leads with a log of 11 entries of which only the last is in memory; member 3 is asked where its
// own one parts.
struct FarBehind : CoreFixture {
  FarBehind() : CoreFixture(3) {
    options.memory_bytes = 1;
    options.prepare_bytes = 1;
    start_coordinated();
    lead_view(1, 2);
    for (int i = 0; i < 10; ++i) propose();
    acknowledge(2);
    hold_log_reads = true;
    ask();
  }
  void ask() {
    take<LogMatch>();
    receive(3, 1, PrepareReject{});
    round = take<LogMatch>().at(0).round;
  }
  void answer(const LogPosition& at) { receive(3, 1, MatchPoint{round, at, 0}); }

  uint64_t round = 0;
};

}  // namespace

TEST_CASE("replica core: entries for a member far behind are read back, one piece after another") {
  FarBehind f;
  f.answer({});
  LogPosition last;
  while (last.seq < 10) {
    f.propose();  // meanwhile: for member 2 only
    CHECK(f.take<Prepare>().size() == 1);
    REQUIRE(f.log_reads.size() == 1);
    CHECK(f.log_reads[0].from == last.seq + 1);
    f.read_log();
    const auto sent = f.take<Prepare>();
    REQUIRE(!sent.empty());
    CHECK(sent[0].previous == last);
    last = check_entries(sent[0].previous, sent[0].entries).value().last;
  }
  CHECK(f.snapshots == 0);
}

TEST_CASE("replica core: entries that were read for an earlier match are not sent") {
  FarBehind f;
  f.answer({});
  std::vector<ReadLog> earlier = std::exchange(f.log_reads, {});
  REQUIRE(earlier.size() == 1);
  f.ask();
  const LogPosition fifth = f.core->tail().position(5).value();
  f.answer(fifth);
  std::swap(f.log_reads, earlier);
  f.read_log();
  CHECK(f.take<Prepare>().empty());
  std::swap(f.log_reads, earlier);
  f.read_log();
  CHECK(f.take<Prepare>().at(0).previous == fifth);
  CHECK(f.snapshots == 0);
}

TEST_CASE("replica core: a member whose log cannot be continued is sent a snapshot") {
  {
    FarBehind f;  // its entry is another one: shown by what follows it
    LogPosition at = f.core->tail().position(5).value();
    ++at.crc;
    f.answer(at);
    CHECK(f.snapshots == 0);
    f.read_log();
    CHECK(f.snapshots == 1);
    CHECK(f.take<Prepare>().empty());
  }
  {
    FarBehind f;  // what follows is not kept any more
    f.answer(f.core->tail().position(5).value());
    f.log.release(8);
    f.read_log();
    CHECK(f.snapshots == 1);
  }
  {
    FarBehind f;  // known without reading
    LogPosition at = f.core->last();
    ++at.crc;
    f.answer(at);
    CHECK(f.snapshots == 1);
    CHECK(f.log_reads.empty());
  }
}

TEST_CASE("replica core: a snapshot is not wanted where the log goes on behind it") {
  CoreFixture f(3);
  f.start_coordinated();
  const LogSlice slice = entries_behind({}, 1, 5);
  follow(f, 1, slice);
  CHECK_FALSE(f.core->wants_snapshot(f.core->tail().position(3).value()));
  CHECK(f.core->wants_snapshot({1, 9, 9}));
  CHECK(f.core->wants_snapshot({2, 3, 1}));  // another entry 3, committed elsewhere
  f.receive(2, 1, Heartbeat{1, 4});
  CHECK_FALSE(f.core->wants_snapshot({2, 3, 1}));
}

TEST_CASE("replica core: a poisoned replica answers reads, and nothing else") {
  CoreFixture f(3);
  f.start_coordinated();
  f.step(StoreFailed{});
  f.step(ReadAsked{9});
  REQUIRE(f.reads.size() == 1);
  CHECK_FALSE(f.reads[0].ok);
  f.receive(0, 1, Fence{});
  CHECK(f.take<FenceOk>().empty());
}

TEST_CASE("replica core: a message to the store that was here before is not for this one") {
  CoreFixture f(3);
  f.start_coordinated();
  f.step(Received{{f.options.shard, 1, kCoordinatorMember, {1, 999}, Fence{}}});
  CHECK(f.core->epoch() == 0);
}

}  // namespace holdfast::coordinated_core_test
