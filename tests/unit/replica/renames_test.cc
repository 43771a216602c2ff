// A rename in the log has no value, so nothing may combine its old key from after it with its new
// key from before it: no checkpoint, replay, repair or copy (N1 to N4 in store/renames.h).
#include "store/renames.h"

#include <doctest/doctest.h>
#include <fmt/format.h>

#include <deque>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "replica/moves/move_source.h"
#include "resp/protocol/parser.h"
#include "server/sync/committed_commands.h"
#include "store/effects/entry_replay.h"
#include "store/rdb/rdb_file.h"
#include "store/types/list.h"
#include "tests/support/command_fixture.h"
#include "tests/support/disk_group.h"
#include "tests/support/scripted_engine.h"
#include "tests/support/sim_store.h"

namespace holdfast::renames_test {
namespace {

// The elements do not compress.
void push(RandomReplica& replica, const std::string& key, uint64_t count) {
  SeededRandom random(count);
  for (uint64_t i = 0; i < count; ++i) {
    std::string element, operands;
    while (element.size() < 96) put_fixed(element, random.next());
    put_fixed(operands, ListSide::kBack);
    put_bytes(operands, element);
    replica.command(Effect::edit(EffectType::kListPush, 0, replica.keyspace.key(key), operands));
  }
}

// The second shard's roots make the first one's checkpoint durable, however far that has come.
struct TwoShards {
  TwoShards(SimDisk& disk, bool cold)
      : engine(reactor, disk, random, "store", {.wal_bytes = 2 << 20, .grow_bytes = 256 << 10}) {
    const auto opened = engine.open();
    REQUIRE_MESSAGE(opened.ok(), opened.status().message());
    for (const ShardId id : {ShardId{0}, ShardId{1}}) {
      Shard& shard = replicas.emplace_back(reactor, engine, 1 << 30, cold, id).shard;
      const auto recovered = shard.recover(recovered_shard(opened.value(), id));
      REQUIRE_MESSAGE(recovered.ok(), recovered.status().message());
    }
  }
  void checkpoint(size_t n) {
    replicas[n].shard.submit();
    reactor.run_for(50);
    bool done = false;
    replicas[n].shard.checkpoint().start([&done](const Status& status) { done = status.ok(); });
    REQUIRE(reactor.run_until([&done] { return done; }, 60'000));
  }

  SimReactor reactor;
  SeededRandom random{3};
  DiskEngine engine;
  std::deque<RandomReplica> replicas;
};

}  // namespace

TEST_CASE("renames: no page is read, logged or written, and a start finds the value") {
  SimDisk disk(1);
  Model expected;
  for (const std::string name : {"b", "c", "a", "b"}) {
    SimStore store(disk);
    RandomReplica& replica = store.replica;
    CHECK(contents(replica.keyspace) == expected);
    if (expected.empty()) push(replica, "a", 2000);
    store.checkpoint();
    replica.shard.cold_values().cool(UINT64_MAX, 1'000'000);
    const uint64_t cold_pages = replica.keyspace.parts().cold_count();
    REQUIRE(cold_pages > 100);
    const auto all_parts = [&store] {
      std::set<RecordRef> refs;
      const auto visit = [&refs](const RecordKey& key, std::string_view image) {
        return !is_part(image) || refs.insert(key.ref).second;
      };
      REQUIRE(store.engine.visit_records(0, visit).ok());
      return refs;
    };
    const std::set<RecordRef> before = all_parts();
    const uint64_t logged = store.engine.stats().appended_bytes;
    replica.rename(expected.empty() ? "a" : expected.begin()->first.second, name);
    store.checkpoint();
    CHECK(store.engine.stats().appended_bytes - logged < 100);
    CHECK(replica.keyspace.parts().cold_count() == cold_pages);
    CHECK(all_parts() == before);
    push(replica, name, 20);
    store.checkpoint();
    expected = contents(replica.keyspace);
    REQUIRE(expected.size() == 1);
  }
}

TEST_CASE("renames: a power cut at any moment of a checkpoint loses none, with records by ref" *
          doctest::test_suite("slow")) {
  for (uint64_t seed = 1; seed <= 12; ++seed) {
    CAPTURE(seed);
    SeededRandom chance(seed);
    auto disk = std::make_unique<SimDisk>(seed);
    std::vector<Model> states(1);  // by entry
    for (int life = 0; life < 12; ++life) {
      CAPTURE(life);
      TwoShards store(*disk, seed % 2 == 0);
      RandomReplica &busy = store.replicas[0], &other = store.replicas[1];
      busy.rename_often();
      REQUIRE(busy.shard.last_seq() < states.size());
      REQUIRE(contents(busy.keyspace) == states[busy.shard.last_seq()]);
      uint64_t turns_left = 20 + chance.below(300);
      const auto hook = store.reactor.add_hook([&] {
        if (turns_left == 0) return;
        --turns_left;
        if (chance.one_in(4)) {
          busy.random_command(chance);
          states.resize(busy.shard.last_seq() + 1);
          states.back() = contents(busy.keyspace);
        }
        if (chance.one_in(8)) busy.shard.checkpoint().start();
        if (chance.one_in(2)) other.shard.checkpoint().start();
        busy.shard.submit();
      });
      while (turns_left > 0) {
        store.reactor.post([] {});
        store.reactor.run_for(1);
      }
      store.reactor.remove_hook(hook);
      disk->crash();
    }
  }
}

TEST_CASE("renames: nor does a crash with records by key" * doctest::test_suite("slow")) {
  for (uint64_t seed = 1; seed <= 4; ++seed) {
    CAPTURE(seed);
    SimReactor reactor;
    SeededRandom random(seed);
    ScriptedEngine engine;
    RandomReplica replica(reactor, engine);
    replica.rename_often();
    REQUIRE(open_and_recover(replica.shard).ok());
    constexpr int kTurns = 60;
    int turns = 0;
    const auto hook = reactor.add_hook([&] {
      if (turns == kTurns) return;
      // These make a checkpoint take several slices.
      for (int i = 0; i < 600 && turns % 8 == 0; ++i) {
        replica.command(Effect::erase(3, replica.keyspace.key(std::to_string(i))));
        if (i % 200 == 0) replica.random_command(random);
      }
      replica.random_command(random);
      replica.shard.submit();
      replica.shard.checkpoint().start();
      const auto survivor = engine.survivor();
      SimReactor its_reactor;
      RandomReplica again(its_reactor, *survivor);
      REQUIRE(open_and_recover(again.shard).ok());
      REQUIRE(contents(again.keyspace) == contents(replica.keyspace));
      ++turns;
    });
    while (turns < kTurns) {
      reactor.post([] {});
      reactor.run_for(1);
    }
    reactor.remove_hook(hook);
  }
}

TEST_CASE("renames: a replay leaves alone the records that are newer than all its entries") {
  Keyspace keyspace(7);
  const KeyRef from = keyspace.key("from"), to = keyspace.key("to");
  const std::string slots = slots_image({to.slot, to.slot});
  const std::vector<Effect> rename = {Effect::rename(0, "from", to, ObjectType::kString),
                                      Effect::erase(0, from)};
  std::vector<std::vector<Effect>> entries;
  SUBCASE("the new key's slot is emptied") {
    entries = {{Effect::empty(slots)},
               {Effect::put_string(0, from, "first", 0)},
               rename,
               {Effect::put_string(0, from, "second", 0)}};
    keyspace.put_string(0, to, "first", 0, 3);
  }
  SUBCASE("the old key gets a value that the log does not have") {
    entries = {{Effect::put_string(0, from, "first", 0)},
               rename,
               {Effect::erase(0, to)},
               {Effect::rename(0, "other", from, ObjectType::kString),
                Effect::erase(0, keyspace.key("other"))}};
  }
  keyspace.put_string(0, from, "second", 0, 4);
  const Model expected = contents(keyspace);
  EntryReplay replay(keyspace, {});
  for (const std::vector<Effect>& effects : entries) {
    std::string bytes;
    EntryWriter writer(&bytes);
    const LogPosition last = replay.log().last;
    writer.begin({.epoch = 1, .seq = last.seq + 1, .previous_crc = last.crc});
    for (const Effect& effect : effects) writer.add(effect);
    writer.end();
    REQUIRE(replay.add(bytes).ok());
  }
  REQUIRE(replay.flush().ok());
  CHECK(contents(keyspace) == expected);
}

TEST_CASE("renames: a root names nothing of their slice while that waits for space") {
  SimDisk disk(1);
  TwoShards store(disk, false);
  RandomReplica& replica = store.replicas[0];
  const auto put = [&](std::string_view key, size_t bytes) {
    std::string value;
    while (value.size() < bytes) put_fixed(value, store.random.next());
    for (size_t at = 0; at < bytes; at += 30'000) {
      replica.command(
          Effect::write_range(0, replica.keyspace.key(key), at, value.substr(at, 30'000)));
    }
  };
  put("b", 100);
  store.checkpoint(0);
  // The slice has a new "b", then a value for which there is no room, and then "d".
  replica.rename("b", "c");
  replica.rename("c", "d");
  put("c", 900'000);
  put("b", 50);
  replica.shard.submit();
  store.reactor.run_for(100);
  const Model expected = contents(replica.keyspace);
  disk.leave_room(0);
  replica.shard.checkpoint().start();
  store.reactor.run_for(100);
  REQUIRE(replica.shard.checkpoint().running());
  store.checkpoint(1);
  const auto after_crash = disk.fork(1);
  after_crash->crash();
  after_crash->set_capacity(UINT64_MAX);
  CHECK(contents(TwoShards(*after_crash, false).replicas[0].keyspace) == expected);
  disk.set_capacity(UINT64_MAX);
  store.checkpoint(0);
  disk.crash();
  CHECK(contents(TwoShards(disk, false).replicas[0].keyspace) == expected);
}

TEST_CASE("renames: a damaged old key is not repaired by itself while its rename is to come") {
  DiskGroup group(1, false);
  DiskGroup::Node& node = group.backup();
  push(*group.primary().replica, "old", 5);
  group.check_same();
  group.checkpoint_all();
  group.stop(node);
  group.primary().replica->rename("old", "new");
  group.step(100);
  group.damage_record(node, "old", 100);
  group.start(node);
  group.check_same();
  CHECK(group.find(node, "new") != nullptr);
}

TEST_CASE("renames: a replica applies one only when its own log has it") {
  DiskGroup group(1);
  DiskGroup::Node& node = group.backup();
  push(*group.primary().replica, "old", 5);
  group.check_same();
  node.disk.stall_until(group.reactor.clock().mono() + 1000ms);
  group.put("before", "v");
  group.primary().replica->rename("old", "new");
  const Seq renamed = group.primary().shard().last_seq();
  REQUIRE(group.until([&] { return node.core().committed().seq == renamed; }));
  group.step(10);
  REQUIRE(node.core().durable() < node.core().committed().seq);
  CHECK(group.find(node, "before") != nullptr);
  CHECK(group.find(node, "new") == nullptr);
  group.check_same();
}

TEST_CASE("renames: a damaged page, whose record has the old key, is repaired") {
  DiskGroup group(1);
  DiskGroup::Node& node = group.backup();
  push(*group.primary().replica, "old", 20);
  group.check_same();
  group.checkpoint_all();
  group.primary().replica->rename("old", "new");
  group.put("old", "another value");
  group.check_same();
  group.checkpoint_all();
  RecordRef page = 0;
  const auto visit = [&page](const RecordKey& key, std::string_view image) {
    if (is_part(image)) page = key.ref;
    return true;
  };
  REQUIRE(node.engine->visit_records(0, visit).ok());
  group.stop(node);
  REQUIRE(page != 0);
  REQUIRE(node.disk.open("store/data", {}).value()->sync().ok());
  node.disk.rot("store/data", disk::offset_of(page) + 45, 1);
  for (int life = 0; life < 2; ++life) {
    group.start(node);
    CHECK(node.core().whole() == (life == 1));
    group.check_same();
    group.checkpoint(node);
    group.stop(node);
  }
}

TEST_CASE("renames: a snapshot loses none that a new primary applies meanwhile") {
  constexpr int kLists = 20;
  DiskGroup group(1);
  DiskGroup::Node& first = group.primary();
  DiskGroup::Node& heir = *group.nodes[first.id % 3 + 1];
  DiskGroup::Node& late = *group.nodes[heir.id % 3 + 1];
  group.stop(late);
  for (int i = 0; i < kLists; ++i) push(*first.replica, fmt::format("{} old", i), 5);
  // The snapshot has to be longer than its window, and the log lets go of what `late` lacks.
  for (int round = 0; round < 4; ++round) {
    for (int i = 0; i < 50; ++i)
      group.put(fmt::format("{} of {}", i, round), std::string(25'000, 'x'));
    group.step(round == 0 ? 11'000 : 50);
    group.checkpoint_all();
  }
  group.change = [&first](Message* message) { return message->to.node != first.id; };
  for (int i = 0; i < kLists; ++i)
    first.replica->rename(fmt::format("{} old", i), fmt::format("{} new", i));
  group.step(50);
  group.stop(first);
  bool begun = false;
  group.change = [&begun](Message* message) {
    begun = begun || std::holds_alternative<SnapshotBegin>(message->body);
    return !std::holds_alternative<SnapshotOk>(message->body);
  };
  group.start(late);
  REQUIRE(group.until([&begun] { return begun; }));
  group.step(50);
  REQUIRE(group.find(heir, "0 new") == nullptr);
  group.start(first);
  REQUIRE(group.until([&] { return group.find(heir, "0 new") != nullptr; }));
  group.change = nullptr;
  group.check_same();
}

TEST_CASE("renames: members agree through restarts, snapshots and handovers" *
          doctest::test_suite("slow")) {
  for (uint64_t seed = 1; seed <= 3; ++seed) {
    CAPTURE(seed);
    DiskGroup group(seed);
    for (int round = 0; round < 6; ++round) {
      group.primary().replica->rename_often();
      DiskGroup::Node& node = group.backup();
      group.load = true;
      for (auto& [id, each] : group.nodes) each->shard().checkpoint().start();
      group.step(5 + static_cast<int64_t>(group.random.below(60)));
      node.disk.crash();
      node.replica.reset();
      node.engine.reset();
      if (round % 3 == 0) {
        group.load = false;
        group.outrun_absent();
        group.load = true;
      }
      group.start(node);
      group.step(600);
      group.check_same();
      group.hand_over(node);
    }
  }
}

TEST_CASE("renames: a move that resumes behind one begins anew") {
  DiskGroup group(1);
  RandomReplica& replica = *group.primary().replica;
  push(replica, "{a}old", 20);
  group.check_same();
  const LogPosition before = group.primary().core().last();
  replica.rename("{a}old", "{a}new");
  group.check_same();
  Keyspace target(1);
  uint64_t chunks = 0;
  const auto take = [&](const Pulled& chunk) {
    const auto apply_one = [&](const Effect& effect) { apply(effect, chunks + 1, target); };
    REQUIRE(read_effects(*chunk.effects.together(), target, apply_one).ok());
    ++chunks;
  };
  MoveSource move(
      group.reactor, replica.shard, {.id = 1, .slots = kAllSlots},
      {.move = 1, .at = before, .next = kSlotCount}, MoveSource::kChunkBytes, [] { return 0s; },
      [] { return true; }, take);
  CHECK(replica.keyspace.renames().has_copies());
  for (int i = 0; i < 100; ++i) {
    move.acknowledged(chunks);
    move.work();
    group.step(5);
  }
  CHECK(contents(target) == contents(replica.keyspace));
}

TEST_CASE("renames: an export from a replica and the commands behind it give what is there" *
          doctest::test_suite("slow")) {
  for (uint64_t seed = 1; seed <= 3; ++seed) {
    CAPTURE(seed);
    DiskGroup group(seed);
    RandomReplica& primary = *group.primary().replica;
    DiskGroup::Node& node = group.backup();
    std::vector<std::string> names;
    for (int i = 0; i < 40; ++i) {
      const std::string& name = names.emplace_back("k" + std::to_string(i));
      std::string operands;
      for (int j = 0; j < 150; ++j) put_bytes(operands, std::to_string(group.random.next()));
      if (i % 2 == 0) push(primary, name, 100 + static_cast<uint64_t>(i));
      if (i % 2 == 1) {
        primary.command(Effect::edit(EffectType::kSetAdd, 0, primary.keyspace.key(name), operands));
      }
      group.step(5);
    }
    group.check_same();
    group.checkpoint_all();
    group.cool(node);
    CommittedCommands commands(node.shard(), node.core().committed(), {});
    const auto copy =
        std::make_shared<RdbExport>(std::vector{&node.shard()}, "", RdbDialect::kRedis74);
    std::string bytes;
    for (int step = 0; copy->take(&bytes); ++step) {
      REQUIRE_FALSE(copy->spoilt());
      std::string& name = names[group.random.below(names.size())];
      const std::string old = std::exchange(name, "r" + std::to_string(step));
      primary.rename(old, name);
      if (step % 3 == 0) push(primary, old, 1);
      group.step(10);
    }
    group.check_same();

    CommandFixture reader;
    RdbFile file;
    for (std::string_view rest = bytes; file.next(&rest).value() == RdbFile::Found::kKey;) {
      std::string payload = file.value().payload;
      put_dump_footer(kRdbVersionWritten, &payload);
      REQUIRE(reader.run({"RESTORE", file.key().name, "0", payload}) == "+OK\r\n");
    }
    commands.set_copy(copy);
    std::string text;
    for (int db = -1; !commands.at_end(); group.step(5)) commands.take(SIZE_MAX, &db, &text);
    for (std::string_view rest = text; !rest.empty();) {
      std::vector<std::string_view> words;
      size_t used = 0;
      REQUIRE(RequestParser::parse_whole(rest, &used, &words, {rest.size(), true}));
      REQUIRE(reader.run({words.begin(), words.end()}).find("-ERR") == std::string::npos);
      rest.remove_prefix(used);
    }
    CHECK(contents(reader.keyspace()) == contents(primary.keyspace));
  }
}

}  // namespace holdfast::renames_test
