// Outcomes: what is remembered of numbered writes, for how long, and the bytes of it (pinned;
// docs/internals/ONDISK.md shows the same example).
#include "store/outcomes.h"

#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "replica/checkpoint.h"
#include "store/effects/effect.h"

namespace holdfast::outcomes_test {

namespace {

WriteTag tag(uint64_t session, uint64_t number, uint64_t first) {
  return {0x0102030405060708, session, number, first};
}

void note(Outcomes& outcomes, const WriteTag& tag, std::string_view reply, Seq seq) {
  outcomes.note({tag, true, reply}, seq);
}

}  // namespace

TEST_CASE("outcomes: golden bytes") {
  const std::string bytes = Remembered{tag(300, 7, 5), true, "+OK\r\n"}.encode();
  CHECK(bytes == std::string("\x08\x07\x06\x05\x04\x03\x02\x01\xac\x02\x07\x02\x01+OK\r\n", 18));
  Remembered back;
  REQUIRE(Remembered::decode(bytes, &back));
  CHECK(back.tag.session == 300);
  CHECK(back.tag.number == 7);
  CHECK(back.tag.first == 5);
  CHECK(back.reply == "+OK\r\n");
  for (size_t size = 0; size < 13; ++size) {
    CHECK(!Remembered::decode(std::string_view(bytes).substr(0, size), &back));
  }
  CHECK(!Remembered::decode(Remembered{tag(1, 0, 0), true, ""}.encode(), &back));
}

TEST_CASE("outcomes: the oldest long replies are dropped, but not their writes (O5)") {
  Outcomes outcomes;
  const std::string reply(1 << 20, 'x');
  const auto of_user = [](uint64_t session, uint64_t number) {
    WriteTag made = tag(session, number, number);
    made.user = 7;
    return made;
  };
  for (uint64_t session = 1; session <= 100; ++session) {
    note(outcomes, of_user(session, 1), reply, session);
  }
  CHECK(outcomes.bytes() < Outcomes::kMaxLongBytes + (1 << 20));
  for (uint64_t session = 1; session <= 100; ++session) {
    const auto outcome = outcomes.find(of_user(session, 1));
    CHECK(outcome.found != Outcomes::Found::kNothing);
    CHECK((outcome.reply == reply) == (session > 92));
    note(outcomes, of_user(session, 2), ":1\r\n", 100 + session);
  }
  CHECK(outcomes.bytes() < 1 << 20);
  // Older versions refuse a long reply, and they know no outcome that has a user.
  Remembered back;
  CHECK(Remembered::decode(Remembered{of_user(1, 1), true, reply}.encode(), &back));
  CHECK(!Remembered::decode(Remembered{tag(1, 1, 1), true, reply}.encode(), &back));
}

TEST_CASE("outcomes: a write is known until its client has the answer (O1, O2)") {
  Outcomes outcomes;
  CHECK(outcomes.find(tag(1, 1, 1)).found == Outcomes::Found::kNothing);
  note(outcomes, tag(1, 1, 1), ":1\r\n", 10);
  note(outcomes, tag(1, 3, 1), ":3\r\n", 11);
  note(outcomes, tag(2, 1, 1), ":9\r\n", 12);
  CHECK(outcomes.find(tag(1, 1, 1)).reply == ":1\r\n");
  CHECK(outcomes.find(tag(1, 1, 1)).seq == 10);
  CHECK(outcomes.find(tag(1, 2, 1)).found == Outcomes::Found::kNothing);  // of another shard
  CHECK(outcomes.find(tag(1, 4, 1)).found == Outcomes::Found::kNothing);
  CHECK(outcomes.newest() == 12);
  note(outcomes, tag(1, 4, 3), ":4\r\n", 13);
  CHECK(outcomes.find(tag(1, 1, 1)).found == Outcomes::Found::kForgotten);
  CHECK(outcomes.find(tag(1, 2, 1)).found == Outcomes::Found::kForgotten);
  CHECK(outcomes.find(tag(1, 3, 3)).reply == ":3\r\n");
  // Applied again, or a late one: nothing changes.
  note(outcomes, tag(1, 1, 1), ":1\r\n", 10);
  note(outcomes, tag(1, 3, 1), ":7\r\n", 11);
  CHECK(outcomes.find(tag(1, 1, 1)).found == Outcomes::Found::kForgotten);
  CHECK(outcomes.find(tag(1, 3, 3)).reply == ":3\r\n");
  outcomes.note({tag(1, 5, 5), false, {}}, 14);
  CHECK(outcomes.find(tag(1, 5, 5)).found == Outcomes::Found::kForgotten);
  CHECK(outcomes.find(tag(1, 5, 5)).seq == 14);
}

TEST_CASE("outcomes: bounded; who wrote longest ago is forgotten (O3)") {
  Outcomes outcomes;
  const std::string reply(4000, 'x');
  for (uint64_t client = 1; client <= 10'000; ++client) {
    note(outcomes, tag(client, 1, 1), reply, client);
    note(outcomes, tag(1, client + 1, client), "+OK\r\n", client);
  }
  CHECK(outcomes.bytes() <= Outcomes::kMaxBytes);
  CHECK(outcomes.clients() < 4000);
  CHECK(outcomes.find(tag(2, 1, 1)).found == Outcomes::Found::kForgotten);
  CHECK(outcomes.find(tag(2, 2, 2)).found == Outcomes::Found::kNothing);
  CHECK(outcomes.find(tag(10'000, 1, 1)).reply == reply);
  CHECK(outcomes.find(tag(1, 10'001, 10'000)).reply == "+OK\r\n");
}

TEST_CASE("outcomes: a forgotten write never counts as not done, wherever the table goes (O1)") {
  constexpr uint64_t kClients = 500, kUser = 7, kBytes = 16 << 10;
  const auto write = [](uint64_t client, uint64_t number) {
    return WriteTag{WriteTag::kHasOneCounter | 1, client, number, number, kUser};
  };
  Outcomes source, restarted, target;
  for (Outcomes* each : {&source, &restarted, &target}) each->set_max_bytes(kBytes);
  for (uint64_t client = 1; client <= kClients; ++client) {
    note(source, write(client, client), ":1\r\n", client);
  }
  const auto into = [](Outcomes& other) {
    return [&other](const Remembered& each) {
      const std::string bytes = each.encode();
      Remembered back;
      REQUIRE(Remembered::decode(bytes, &back));
      other.note(back, 0);
    };
  };
  source.visit(into(restarted));
  source.visit_for_move(into(target));
  for (const Outcomes* each : {&source, &restarted, &target}) {
    CHECK(each->memory() < kBytes);
    for (uint64_t client = 1; client <= kClients; ++client) {
      CAPTURE(client);
      REQUIRE(each->find(write(client, client)).found != Outcomes::Found::kNothing);
      REQUIRE(each->find_of_all_users(write(client, client)).size() == 1);
      REQUIRE(each->newest(write(client, client)).number >= client);
      REQUIRE(each->find(write(client, kClients + 1)).found == Outcomes::Found::kNothing);
    }
    WriteTag of_another_user = write(1, 1);
    of_another_user.user = kUser + 1;
    CHECK(each->find(of_another_user).found == Outcomes::Found::kNothing);
  }
}

TEST_CASE("outcomes: the new clients of a gateway that counts for each of them may write (O1)") {
  Outcomes outcomes;
  outcomes.set_max_bytes(16 << 10);
  for (uint64_t client = 1; client <= 500; ++client) note(outcomes, tag(client, 9, 9), "+", client);
  CHECK(outcomes.find(tag(501, 1, 1)).found == Outcomes::Found::kNothing);
}

TEST_CASE("outcomes: a client that never has its answers is bounded too (O3)") {
  Outcomes outcomes;
  const std::string reply(4000, 'x');
  for (uint64_t number = 1; number <= 20'000; ++number) note(outcomes, tag(1, number, 1), reply, 1);
  CHECK(outcomes.find(tag(1, 1, 1)).reply == reply);
  CHECK(outcomes.find(tag(1, 20'000, 1)).found == Outcomes::Found::kForgotten);
  CHECK(outcomes.find(tag(1, 20'001, 1)).found == Outcomes::Found::kNothing);
  for (uint64_t number = 20'001; number <= 300'000; ++number) {
    note(outcomes, tag(1, number, 1), reply, 2);
  }
  CHECK(outcomes.bytes() < Outcomes::kMaxBytes);
  CHECK(outcomes.find(tag(1, 1, 1)).found == Outcomes::Found::kForgotten);
}

TEST_CASE("outcomes: a move leaves its target the newest of its own (O3)") {
  Outcomes source, target;
  for (uint64_t client = 1; client <= 30'000; ++client) {
    note(source, tag(client, 1, 1), "source", client);
    note(target, tag(100'000 + client, 1, 1), "target", client);
  }
  source.visit_for_move([&](const Remembered& each) { target.note(each, 40'000); });
  CHECK(target.find(tag(30'000, 1, 1)).reply == "source");
  CHECK(target.find(tag(130'000, 1, 1)).reply == "target");
}

TEST_CASE("outcomes: the clients of a series count as one, named as the newest (O6)") {
  constexpr uint64_t kSeries = WriteTag::kInSeries | uint64_t{3} << WriteTag::kClientBits;
  Outcomes outcomes;
  for (uint64_t client = 1; client <= 100; ++client) {
    note(outcomes, tag(kSeries | client, client, client), "+OK\r\n", client);
  }
  note(outcomes, tag(kSeries | 7, 7, 7), "late", 101);
  CHECK(outcomes.clients() == 1);
  CHECK(outcomes.find(tag(kSeries | 7, 7, 7)).found == Outcomes::Found::kForgotten);
  CHECK(outcomes.find(tag(kSeries | 101, 101, 101)).found == Outcomes::Found::kNothing);
  std::vector<uint64_t> sessions;
  outcomes.visit([&](const Remembered& each) { sessions.push_back(each.tag.session); });
  CHECK(sessions == std::vector{kSeries | 100});
  // A gateway without series reaches such IDs after a billion connections.
  note(outcomes, tag((uint64_t{1} << 50) + 1, 1, 1), "+OK\r\n", 102);
  CHECK(outcomes.find(tag((uint64_t{1} << 50) + 2, 1, 1)).found == Outcomes::Found::kNothing);
}

TEST_CASE("outcomes: one user cannot push out another's (O4)") {
  Outcomes outcomes;
  const WriteTag mine{1, 1, 1, 1, 77};
  note(outcomes, mine, ":1\r\n", 1);
  const std::string reply(4000, 'x');
  for (uint64_t client = 1; client <= 8000; ++client)
    note(outcomes, {1, client, 1, 1, 99}, reply, 2);
  CHECK(outcomes.bytes() <= Outcomes::kMaxBytes);
  CHECK(outcomes.find(mine).reply == ":1\r\n");
}

TEST_CASE("outcomes: users of long ago leave room for the one that writes now (O3)") {
  Outcomes outcomes;
  const std::string reply(3000, 'x');
  for (uint64_t user = 10; user < 70; ++user) {
    for (uint64_t client = 1; client <= 150; ++client) {
      note(outcomes, {1, client, 1, 1, user}, reply, 1);
    }
  }
  for (uint64_t client = 1; client <= 2000; ++client) {
    note(outcomes, {1, client, 1, 1, 99}, reply, 2);
  }
  CHECK(outcomes.bytes() <= Outcomes::kMaxBytes);
  CHECK(outcomes.find({1, 1, 1, 1, 99}).reply == reply);
}

TEST_CASE("outcomes: a move leaves its target its newest long replies (O5)") {
  Outcomes source, target;
  const std::string reply(100'000, 'x');
  for (uint64_t client = 1; client <= 100; ++client) note(source, {1, client, 1, 1, 7}, reply, 1);
  note(target, {2, 1, 1, 1, 7}, reply, 1);
  source.visit_for_move([&](const Remembered& each) { target.note(each, 2); });
  CHECK(target.find({2, 1, 1, 1, 7}).reply == reply);
  CHECK(target.find({1, 100, 1, 1, 7}).reply == reply);
}

TEST_CASE("outcomes: clients cannot push out what a server follows (O3)") {
  Outcomes outcomes;
  const WriteTag decision{WriteTag::kFollower, 0, 2, 2};
  const WriteTag outdated{WriteTag::kFollower, 1, 50, 50}, progress{WriteTag::kFollower, 2, 9, 9};
  for (const WriteTag& each : {outdated, decision, progress}) note(outcomes, each, "state", 1);
  const std::string reply(4000, 'x');
  for (uint64_t client = 1; client <= 4000; ++client) note(outcomes, tag(client, 1, 1), reply, 2);
  CHECK(outcomes.bytes() <= Outcomes::kMaxBytes);
  CHECK(outcomes.newest(decision).reply == "state");
  CHECK(outcomes.newest(progress).reply == "state");
  CHECK(outcomes.newest(outdated).number == 0);
}

TEST_CASE("outcomes: a user's are its own, also after a checkpoint (O4)") {
  const WriteTag mine{1, 2, 3, 3, 0x8877665544332211}, theirs{1, 2, 3, 3, 99};
  const std::string bytes = Remembered{mine, true, "+"}.encode();
  CHECK(bytes.substr(11) == "\x03\x11\x22\x33\x44\x55\x66\x77\x88+");
  Keyspace keyspace(1), loaded(2);
  apply(Effect::remember(bytes), 1, keyspace);
  const std::string state = encode_checkpoint_state({}, {}, keyspace);
  LogSummary log;
  Membership members;
  bool whole = false;
  REQUIRE(load_checkpoint_state(state, &log, &members, loaded, &whole).ok());
  CHECK(loaded.catalog().outcomes().find(mine).reply == "+");
  CHECK(loaded.catalog().outcomes().find(theirs).found == Outcomes::Found::kNothing);
  CHECK(loaded.catalog().outcomes().newest(theirs).number == 0);
}

TEST_CASE("outcomes: applied as an effect, kept by a checkpoint's state") {
  Keyspace keyspace(1);
  const auto remember = [&](const WriteTag& tag, std::string_view reply, Seq seq) {
    apply(Effect::remember(Remembered{tag, true, reply}.encode()), seq, keyspace);
  };
  remember(tag(1, 1, 1), ":1\r\n", 5);
  remember(tag(2, 8, 8), ":8\r\n", 6);
  remember(tag(1, 2, 1), ":2\r\n", 7);
  const std::string state = encode_checkpoint_state({}, {}, keyspace);
  Keyspace other(2);
  LogSummary log;
  Membership members;
  bool whole = false;
  REQUIRE(load_checkpoint_state(state, &log, &members, other, &whole).ok());
  CHECK(other.catalog().outcomes().clients() == 2);
  CHECK(other.catalog().outcomes().find(tag(1, 1, 1)).reply == ":1\r\n");
  CHECK(other.catalog().outcomes().find(tag(1, 2, 1)).reply == ":2\r\n");
  CHECK(other.catalog().outcomes().find(tag(2, 7, 7)).found == Outcomes::Found::kForgotten);
  CHECK(encode_checkpoint_state({}, {}, other) == state);
  CHECK(!load_checkpoint_state(state.substr(0, state.size() - 1), &log, &members, other, &whole)
             .ok());
  // Of a version before: without outcomes.
  const std::string empty = encode_checkpoint_state({}, {}, Keyspace(3));
  std::string older = empty.substr(0, empty.size() - 6);
  older[0] = 3;
  Keyspace third(4);
  CHECK(load_checkpoint_state(older, &log, &members, third, &whole).ok());
  CHECK(third.catalog().outcomes().clients() == 0);
}

}  // namespace holdfast::outcomes_test
