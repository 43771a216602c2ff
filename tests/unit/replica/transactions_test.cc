// The parts of cross-shard transactions that need no cluster: locks and the bytes of steps. The
// protocol itself is tested in the simulator.
#include <doctest/doctest.h>

#include "replica/transactions/key_locks.h"
#include "replica/transactions/steps.h"

namespace holdfast::transactions_test {
namespace {

constexpr uint64_t kSeed = 7;

LockedKey reads(const char* name) { return {0, name, false}; }
LockedKey writes(const char* name) { return {0, name, true}; }

bool takes(KeyLocks& locks, KeyLocks::Owner& owner, const std::vector<LockedKey>& keys) {
  locks.enqueue(owner, keys);
  return locks.grant(owner, {});
}

const KeyLocks::Owner* holder(const KeyLocks& locks, const LockedKey& key) {
  return locks.holder(key.db, make_key(key.name, kSeed), key.exclusive);
}

}  // namespace

TEST_CASE("key locks: readers share a key, and do not overtake a writer that waits") {
  KeyLocks locks(kSeed);
  KeyLocks::Owner first, second, writer, late;
  CHECK(takes(locks, first, {reads("a")}));
  CHECK(takes(locks, second, {reads("a")}));
  CHECK(!takes(locks, writer, {writes("a"), writes("b")}));
  CHECK(!takes(locks, late, {reads("a")}));
  CHECK(holder(locks, reads("a")) == nullptr);
  CHECK(holder(locks, writes("a")) == &first);
  CHECK(holder(locks, writes("b")) == nullptr);  // Commands do not wait for those who wait.
  CHECK(holder(locks, {1, "a", true}) == nullptr);
  locks.release(first);
  CHECK(!locks.grant(writer, {}));
  locks.release(second);
  CHECK(!locks.grant(late, {}));
  CHECK(locks.grant(writer, {}));
  CHECK(holder(locks, reads("b")) == &writer);
  CHECK(!KeyLocks::waits_in_vain(late, MonoTime(KeyLocks::kStallTime)));
  CHECK(KeyLocks::waits_in_vain(late, MonoTime(KeyLocks::kStallTime + 1ns)));
  writer.progress_at = MonoTime(1ns);
  CHECK(!KeyLocks::waits_in_vain(late, MonoTime(KeyLocks::kStallTime + 1ns)));
  locks.release(writer);
  locks.release(late);
  CHECK((locks.idle() && locks.size() == 0));
}

TEST_CASE("key locks: the request that came to its home first is the next, at every key") {
  KeyLocks locks(kSeed);
  KeyLocks::Owner holds, young, old, twin;
  holds.came_at = young.came_at = MonoTime(20ns);
  old.came_at = twin.came_at = MonoTime(10ns);
  REQUIRE(takes(locks, holds, {writes("a")}));
  for (KeyLocks::Owner* owner : {&young, &old, &twin}) {
    CHECK(!takes(locks, *owner, {writes("a"), writes("b")}));
  }
  locks.release(holds);
  CHECK((!locks.grant(young, {}) && !locks.grant(twin, {}) && locks.grant(old, {})));
  locks.release(old);
  CHECK((!locks.grant(young, {}) && locks.grant(twin, {})));
}

TEST_CASE("key locks: further keys are given all together or not at all") {
  KeyLocks locks(kSeed);
  KeyLocks::Owner one, other;
  REQUIRE((takes(locks, one, {reads("a")}) && takes(locks, other, {reads("a")})));
  CHECK(!locks.extend(one, std::vector{writes("b"), writes("a")}));
  CHECK(KeyLocks::keys_of(one) == std::vector{reads("a")});
  locks.release(other);
  CHECK(locks.extend(one, std::vector{writes("b"), writes("a")}));
  CHECK(KeyLocks::keys_of(one) == std::vector{writes("a"), writes("b")});
}

TEST_CASE("key locks: a slot is held back until its waiter has looked again") {
  KeyLocks locks(kSeed);
  KeyLocks::Owner owner;
  const SlotRange slot{slot_of("a"), slot_of("a")};
  locks.hold_back(slot);
  CHECK(!takes(locks, owner, {writes("{a}2")}));
  locks.begin_look();
  CHECK(!locks.grant(owner, {}));
  locks.end_look();
  CHECK(locks.grant(owner, {}));
  CHECK(locks.holder(slot) == &owner);
}

TEST_CASE("steps: each is read as it was written, and only whole") {
  const ShardCall call{ShardCall::kRunWithLent, 3, true, true, {writes("k")}, {"get", "k"}, "lent"};
  const CallResult result{"+OK\r\n", "effects", {reads("missing")}};
  const std::vector<KeyEvent> events = {{3, "k", "rename_from"}};
  const ShardCall apply{.kind = ShardCall::kApply, .passes_events = true, .events = events};
  const CallResult with_events{.reply = "+OK\r\n", .events = events};
  const ShardStep::Body bodies[] = {Try{1, false, {}, {apply, call}, 300},
                                    Tried{1, Tried::kDone, "", {4, 5}, true, {result, with_events}},
                                    Try{0, true, {reads("a"), {15, "b", true}}, {call}, 300},
                                    Pledge{{4, 5}, true},
                                    Decided{Decided::kCommit, 9},
                                    Tried{2, Tried::kRefused, "why", {4, 5}, true, {result}},
                                    Pledged{true},
                                    Ask{true},
                                    Settled{}};
  for (const ShardStep::Body& body : bodies) {
    const ShardStep step{{2, {5, 1041}}, 3, body};
    const std::string bytes = encode(step);
    ShardStep read;
    CHECK((decode(bytes, &read) && read == step));
    CHECK(!decode(bytes + '\0', &read));
    for (size_t size = 0; size < bytes.size(); ++size) CHECK(!decode(bytes.substr(0, size), &read));
  }
}

TEST_CASE("steps: a tally has the bytes that the documents give") {
  const Tally tally{{{{2, {5, 7}}, 10, 9}}};
  Tally read;
  CHECK(encode(tally) == "\x01\x02\x05\x07\x0a\x09");
  CHECK((decode(encode(tally), &read) && read == tally));
}

TEST_CASE("steps: what the log keeps has the bytes that the documents give") {
  CHECK(encode(PledgeRecord{{{3, "k", true}}, "ef"}) ==
        "\x01\x03\x01\x01k\x02"
        "ef");
  CHECK(encode(DecisionRecord{{{2, 7}, {3, 1}}}) == "\x02\x02\x07\x03\x01");
  CHECK(AttemptId::parse("2.5.1041") == AttemptId{2, {5, 1041}});
  CHECK(AttemptId{2, {5, 1041}}.text() == "2.5.1041");
  for (const char* text : {"", "2.5", "2..1", "2.5.1.1", "a.b.c"}) CHECK(!AttemptId::parse(text));
}

}  // namespace holdfast::transactions_test
