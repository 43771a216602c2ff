// Several shards on one engine: each takes its own checkpoints and releases its own log, and the
// room of the one ring is everybody's.
#include <doctest/doctest.h>

#include <deque>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "engine/disk/disk_engine.h"
#include "replica/log_reader.h"
#include "tests/support/disk_group.h"
#include "tests/support/random_replica.h"
#include "tests/support/sim/sim_disk.h"
#include "tests/support/sim/sim_reactor.h"

namespace holdfast::shared_engine_test {

namespace {

constexpr uint64_t kRingBytes = 256 << 10;
constexpr uint64_t kLargeRing = 4 << 20;

struct SharedStore {
  SharedStore(SimDisk& disk, int shards, uint64_t checkpoint_bytes,
              uint64_t ring_bytes = kRingBytes, bool wait = true)
      : engine(reactor, disk, random, "store",
               {.wal_bytes = ring_bytes, .grow_bytes = 1 << 20, .wait_for_media = wait}) {
    auto opened = engine.open();
    REQUIRE_MESSAGE(opened.ok(), opened.status().message());
    found = std::move(opened.value());
    for (int i = 0; i < shards; ++i) {
      const auto id = static_cast<ShardId>(i);
      replicas.emplace_back(reactor, engine, checkpoint_bytes, false, id);
      const auto recovered = replicas.back().shard.recover(recovered_shard(found, id));
      REQUIRE_MESSAGE(recovered.ok(), recovered.status().message());
    }
  }
  // Nothing is taken in while the log is short of room; false: it stays so.
  bool turn() {
    for (int i = 0; i < 1000; ++i) {
      for (RandomReplica& replica : replicas) replica.shard.submit();
      reactor.run_for(1);
      if (!engine.wants_pause()) return true;
    }
    return false;
  }

  SimReactor reactor;
  SeededRandom random{3};
  DiskEngine engine;
  std::vector<RecoveredShard> found;
  std::deque<RandomReplica> replicas;
};

}  // namespace

TEST_CASE("shared engine: a shard that writes nothing more does not keep the log from others") {
  SimDisk disk(1);
  std::vector<Model> expected;
  {
    SharedStore store(disk, 3, 1 << 30);
    store.replicas[1].put(0, "one");
    REQUIRE(store.turn());
    store.replicas[2].put(0, "another");
    // Many times the ring, all of one shard.
    for (int i = 0; i < 4000; ++i) {
      store.replicas[0].command(
          Effect::put_string(0, store.replicas[0].keyspace.key("k" + std::to_string(i % 50)),
                             std::string(600, static_cast<char>('a' + i % 26)), 0));
      if (i % 8 == 0) REQUIRE(store.turn());
    }
    REQUIRE(store.turn());
    CHECK(store.engine.log_bytes() < kRingBytes);
    // As often as there was need, not more.
    CHECK(store.replicas[0].shard.checkpoint().finished_count() < 200);
    for (size_t idle : {1, 2}) {
      CHECK(store.replicas[idle].shard.checkpoint().finished_count() >= 1);
      CHECK(store.replicas[idle].shard.checkpoint().finished_count() < 4);
      CHECK(store.engine.log_bytes_of(static_cast<ShardId>(idle)) == 0);
    }
    for (RandomReplica& replica : store.replicas) expected.push_back(contents(replica.keyspace));
    store.engine.close();
  }
  SharedStore again(disk, 3, 1 << 30);
  for (size_t n = 0; n < 3; ++n) CHECK(contents(again.replicas[n].keyspace) == expected[n]);
}

TEST_CASE("shared engine: a log that somebody needed when a checkpoint ended is released later") {
  DiskGroup group(1);
  DiskGroup::Node& node = group.primary();
  group.put("key", "value");
  REQUIRE(group.until([&] { return group.settled(); }));
  std::optional<LogReader> reader(std::in_place, node.shard(), LogPosition{});
  for (int i = 0; i < 4; ++i) group.checkpoint(node);
  reader.reset();
  // The group writes nothing more, and another shard many times the ring.
  RandomReplica other(group.reactor, *node.engine, 1 << 30, false, 7);
  REQUIRE(other.shard.recover(recovered_shard({}, 7)).ok());
  for (int i = 0; i < 1000; ++i) {
    other.command(Effect::put_string(0, other.keyspace.key("k"), std::string(20'000, 'v'), 0));
    other.shard.submit();
    REQUIRE(group.until([&] { return other.shard.commit_seq() == other.shard.last_seq(); }, 1000));
  }
}

TEST_CASE(
    "shared engine: the log is read back from the device, small and very large groups alike") {
  SimDisk disk(1);
  Seq last = 0;
  {
    SharedStore store(disk, 1, 1 << 30, kLargeRing);
    for (int i = 0; i < 60; ++i) {
      RandomReplica& replica = store.replicas[0];
      const std::string value(i % 20 == 10 ? 2'000'000 : 500, 'v');
      replica.command(Effect::put_string(0, replica.keyspace.key("k"), value, 0));
      REQUIRE(store.turn());
    }
    last = store.replicas[0].shard.last_seq();
    store.engine.close();
  }
  SharedStore again(disk, 0, 1 << 30, kLargeRing);
  ShardOptions options;
  options.replica.memory_bytes = 1;
  RandomReplica replica(again.reactor, again.engine, options);
  REQUIRE(replica.shard.recover(recovered_shard(again.found, 0)).ok());
  LogReader reader(replica.shard, LogPosition{}, 16 << 10);
  std::vector<Seq> read;
  for (int turns = 0; turns < 1000 && (read.empty() || read.back() < last); ++turns) {
    reader.read(last, [&read](const EntryHeader& header, std::string_view) {
      read.push_back(header.seq);
      return true;
    });
    again.reactor.run_for(1);
  }
  REQUIRE(reader.lost().ok());
  REQUIRE(read.size() == last);
  for (Seq seq = 1; seq <= last; ++seq) CHECK(read[seq - 1] == seq);
}

TEST_CASE("shared engine: each shard's checkpoints follow from what it has logged itself") {
  SimDisk disk(2);
  SharedStore store(disk, 2, 40'000);
  store.replicas[1].put(0, "seldom");
  for (int i = 0; i < 300; ++i) {
    store.replicas[0].command(
        Effect::put_string(0, store.replicas[0].keyspace.key("often"), std::string(500, 'v'), 0));
    REQUIRE(store.turn());
  }
  CHECK(store.replicas[0].shard.checkpoint().finished_count() >= 3);
  CHECK(store.replicas[1].shard.checkpoint().finished_count() <= 1);
}

TEST_CASE("shared engine: random commands and checkpoints of three shards survive a power cut" *
          doctest::test_suite("slow")) {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    CAPTURE(seed);
    SimDisk disk(seed);
    SeededRandom chance(seed);
    std::vector<std::vector<Model>> states(3);  // of each shard, by entry
    std::vector<Seq> acknowledged;
    {
      SharedStore store(disk, 3, 1 << 30);
      for (size_t n = 0; n < 3; ++n) states[n].emplace_back();
      for (int step = 0; step < 120; ++step) {
        const size_t n = chance.below(3);
        RandomReplica& replica = store.replicas[n];
        replica.random_command(chance);
        states[n].resize(replica.shard.last_seq() + 1);
        states[n].back() = contents(replica.keyspace);
        replica.shard.submit();
        if (chance.one_in(6)) store.replicas[chance.below(3)].shard.checkpoint().start();
        if (chance.one_in(3)) store.reactor.run_for(static_cast<int64_t>(chance.below(3)));
      }
      for (RandomReplica& replica : store.replicas) {
        acknowledged.push_back(replica.shard.commit_seq());
      }
      disk.crash();
    }
    SharedStore again(disk, 3, 1 << 30);
    for (size_t n = 0; n < 3; ++n) {
      const Seq last = again.replicas[n].shard.last_seq();
      REQUIRE(last >= acknowledged[n]);
      REQUIRE(last < states[n].size());
      CHECK(contents(again.replicas[n].keyspace) == states[n][last]);
    }
  }
}

// Their blocks may hold what others have written since: other shards may end two checkpoints while
// this one makes one.
TEST_CASE("shared engine: records of a database that was dropped are not given back once more") {
  SimDisk disk(4);
  SeededRandom random(4);
  Model expected;
  {
    SharedStore store(disk, 2, 1 << 30);
    RandomReplica &slow = store.replicas[0], &other = store.replicas[1];
    const auto put_large = [&](RandomReplica& replica, std::string_view key) {
      std::string value(70'000, 0);
      for (size_t at = 0; at < value.size(); at += 8) store_fixed(&value[at], random.next());
      replica.command(Effect::put_string(1, replica.keyspace.key(key), value, 0));
    };
    const auto finish_checkpoint = [&](RandomReplica& replica) {
      replica.shard.submit();
      replica.shard.checkpoint().start();
      for (int i = 0; i < 1000 && replica.shard.checkpoint().running(); ++i) {
        store.reactor.run_for(1);
      }
      REQUIRE(!replica.shard.checkpoint().running());
    };
    for (const char* key : {"a", "b"}) put_large(slow, key);
    finish_checkpoint(slow);
    for (const char* key : {"a", "b"}) slow.put(1, key);  // lists them with their records
    slow.flush(1);
    slow.put(1, "waits");
    slow.shard.submit();
    store.reactor.run_for(5);
    slow.shard.checkpoint().start();
    slow.put(1, "waits");  // until this is committed, and so does the checkpoint
    for (int i = 0; i < 5; ++i) {
      put_large(other, "other" + std::to_string(i));
      finish_checkpoint(other);
    }
    CHECK(slow.shard.checkpoint().running());
    finish_checkpoint(slow);
    finish_checkpoint(other);
    expected = contents(other.keyspace);
    CHECK(expected.size() == 5);
    store.engine.close();
  }
  SharedStore again(disk, 2, 1 << 30);
  CHECK(contents(again.replicas[1].keyspace) == expected);
}

// Images can be on the device before the log has what they contain.
TEST_CASE("shared engine: where nobody waits for the log, a checkpoint does") {
  for (const uint64_t seed : {148, 198, 389, 476}) {  // it was wrong with these
    CAPTURE(seed);
    SimDisk disk(seed);
    SeededRandom chance(seed);
    std::vector<Model> states(1);  // by entry
    {
      SharedStore store(disk, 1, 1 << 30, kLargeRing, false);
      RandomReplica& replica = store.replicas[0];
      for (int step = 0; step < 150; ++step) {
        replica.random_command(chance);
        states.resize(replica.shard.last_seq() + 1);
        states.back() = contents(replica.keyspace);
        replica.shard.submit();
        if (chance.one_in(6)) replica.shard.checkpoint().start();
        if (chance.one_in(3)) store.reactor.run_for(static_cast<int64_t>(chance.below(3)));
      }
      disk.crash();
    }
    SharedStore again(disk, 1, 1 << 30, kLargeRing, false);
    const Seq last = again.replicas[0].shard.last_seq();
    REQUIRE(last < states.size());
    CHECK(contents(again.replicas[0].keyspace) == states[last]);
  }
}

TEST_CASE("shared engine: where nobody waits for the log, a full one ends no checkpoint") {
  SimDisk disk(1);
  SharedStore store(disk, 1, 1 << 30, kRingBytes, false);
  RandomReplica& replica = store.replicas[0];
  for (int i = 0; i < 400; ++i) {
    const std::string key = std::to_string(i);
    replica.command(Effect::put_string(0, replica.keyspace.key(key), std::string(1000, 'v'), 0));
    replica.shard.submit();
  }
  for (int i = 0; i < 6; ++i) {
    replica.shard.checkpoint().start();
    store.reactor.run_for(1000);
    CHECK(!replica.shard.checkpoint().running());
  }
  CHECK(!store.engine.wants_pause());
}

}  // namespace holdfast::shared_engine_test
