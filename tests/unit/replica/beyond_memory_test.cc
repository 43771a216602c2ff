// The upkeep of more data than memory holds: copies read the device in its order and keep their
// log, a replica never waits for a read, and change logs take little memory.
#include <doctest/doctest.h>

#include <algorithm>
#include <map>
#include <string>

#include "replica/log_reader.h"
#include "replica/shard_reader.h"
#include "store/types/list.h"
#include "tests/support/disk_group.h"
#include "tests/support/sim_store.h"

namespace holdfast::beyond_memory_test {
namespace {

using Values = std::map<std::string, std::string>;

std::string name(int number) { return "key:" + std::to_string(number); }

// It has kKeys values of 500 bytes, all on the device only.
struct ColdStore : SimStore {
  static constexpr int kKeys = 6000;

  explicit ColdStore(SimDisk& on, uint64_t wal_bytes = 8 << 20) : SimStore(on, wal_bytes) {
    overwrite();
    for (int i = 0; i < kKeys; ++i) {
      IntScratch scratch;
      values[name(i)] = replica.keyspace.find(0, replica.keyspace.key(name(i)))->string(scratch);
    }
    shard.cold_values().cool(UINT64_MAX, 1'000'000);
    REQUIRE(replica.keyspace.cold().count() == kKeys);
  }
  void overwrite() {
    for (int i = 0; i < kKeys; ++i) put(name(i), 500);
    checkpoint();
  }
  uint64_t number(EnginePart part, std::string_view field) {
    return std::get<uint64_t>(fact(part, field));
  }
  uint64_t used_bytes() {
    return number(EnginePart::kFiles, "data_file_bytes") -
           number(EnginePart::kFiles, "data_free_bytes");
  }
  ShardReader reader() {
    return {to_read(shard), ShardReader::all_databases(), ShardReader::Order::kOfDevice, true};
  }
  // Reads until the end, or until all keys have been passed.
  void read(ShardReader& from, bool to_end = true) {
    while (to_end ? !from.at_end() : from.place().range < from.ranges().size()) {
      from.read([this](DbId, const Object& object) {
        IntScratch scratch;
        REQUIRE(shown.emplace(object.key(), object.string(scratch)).second);
        return ShardReader::Verdict::kTaken;
      });
      if (from.waits()) reactor.run_for(1);
    }
  }

  Shard& shard = replica.shard;
  Values values, shown;
};

// Writes about so many bytes of log, in groups of 64 KB.
void write_log(DiskGroup& group, uint64_t bytes) {
  Shard& shard = group.primary().shard();
  for (uint64_t i = 0; i < bytes / 4000; ++i) {
    group.put(name(static_cast<int>(i % 50)), std::string(4000, 'v'));
    if (i % 16 != 15) continue;
    group.step(5);
    REQUIRE(group.until([&shard] { return !shard.wants_pause(); }, 1000));
    if (i % 64 == 63) group.checkpoint_all();
  }
}

}  // namespace

TEST_CASE("sweep: a copy reads a cloud disk once, in large pieces") {
  SimDisk disk(1);
  ColdStore store(disk);
  disk.be_in_cloud();
  const uint64_t reads = disk.reads(), bytes = disk.read_bytes(), waited = disk.waited_reads();
  const MonoTime began_at = store.reactor.clock().mono();
  ShardReader reader = store.reader();
  store.read(reader);
  CHECK(store.shown == store.values);
  CHECK(disk.reads() - reads < 20);
  CHECK(disk.read_bytes() - bytes < store.number(EnginePart::kSegments, "bytes") * 11 / 10);
  CHECK(disk.waited_reads() == waited);
  CHECK(store.reactor.clock().mono() - began_at < 100ms);
  CHECK(store.replica.keyspace.cold().count() == ColdStore::kKeys);
}

TEST_CASE("sweep: values are shown as they were passed, and their room comes back afterwards" *
          doctest::test_suite("slow")) {
  SimDisk disk(2);
  ColdStore store(disk);
  ShardReader reader = store.reader();
  store.read(reader, false);
  for (int round = 0; round < 4; ++round) store.overwrite();
  const uint64_t used = store.used_bytes();
  store.read(reader);
  CHECK(store.shown == store.values);
  CHECK(store.used_bytes() + ColdStore::kKeys * 500 < used);
}

TEST_CASE("sweep: on a full device, writers come first" * doctest::test_suite("slow")) {
  SimDisk disk(3);
  ColdStore store(disk);
  ShardReader reader = store.reader();
  store.read(reader, false);
  for (int round = 0; round < 3; ++round) store.overwrite();
  disk.leave_room(0);
  for (int i = 0; !store.engine.out_of_space(); ++i) store.put("more" + std::to_string(i), 4000);
  CHECK_THROWS_WITH_AS(store.read(reader), "the disk is too full to keep old values for a copy",
                       ValueUnreadable);
}

TEST_CASE("sweep: the keys of records that cannot be read are found, and none is left out") {
  for (const bool changes : {false, true}) {
    SimDisk disk(4);
    ColdStore store(disk);
    Keyspace& keyspace = store.replica.keyspace;
    ShardReader reader = store.reader();
    store.read(reader, false);
    const RecordRef ref = keyspace.find(0, keyspace.key(name(7)))->ref();
    keyspace.find_value(0, keyspace.key(name(7)));
    REQUIRE(disk.open("store/data", {}).value()->sync().ok());
    disk.rot("store/data", disk::offset_of(ref) + 34, 1);
    if (changes) {
      store.put(name(7), 10);
      CHECK_THROWS_AS(store.read(reader), ValueUnreadable);
    } else {
      store.read(reader);
      CHECK(store.shown == store.values);
    }
  }
}

TEST_CASE("kept log: a reader keeps its log while the ring goes round, until it outgrows the data" *
          doctest::test_suite("slow")) {
  for (const int rounds : {1, 4}) {
    SimDisk disk(5);
    ColdStore store(disk, 1 << 20);
    const Seq first = store.shard.last_seq() + 1;
    auto reader = std::make_unique<LogReader>(store.shard, store.shard.replica()->core().last());
    for (int round = 0; round < rounds; ++round) store.overwrite();
    store.reactor.run_for(500);
    store.shard.replica()->shrink_log(0);
    Seq next = first;
    const auto count = [&next](const EntryHeader& header, std::string_view) {
      return header.seq == next++;
    };
    const uint64_t waited = disk.waited_reads();
    while (reader->lost().ok() && !reader->read(store.shard.commit_seq(), count)) {
      store.reactor.run_for(1);
    }
    CHECK(disk.waited_reads() == waited);
    CHECK(reader->lost().ok() == (rounds == 1));
    if (rounds == 1) CHECK(next == first + ColdStore::kKeys);
    reader.reset();
    for (int i = 0; i < 4; ++i) store.checkpoint();
    CHECK(store.engine.retired_log(0).bytes == 0);
    const uint64_t of_records = store.number(EnginePart::kSegments, "bytes") +
                                store.number(EnginePart::kSegments, "waiting_to_be_freed_bytes");
    CHECK(store.used_bytes() < disk::kRegionOffset + of_records + (256 << 10));
  }
}

TEST_CASE("kept log: a member that has missed half of the ring needs no copy" *
          doctest::test_suite("slow")) {
  for (const bool was_primary : {false, true}) {
    for (const uint64_t missed : {DiskGroup::kEngine.wal_bytes * 15 / 32, uint64_t{8} << 20}) {
      DiskGroup group(6);
      write_log(group, 500'000);
      DiskGroup::Node& away = was_primary ? group.primary() : group.backup();
      group.check_same();
      group.stop(away);
      group.step(11'000);
      write_log(group, missed);
      bool is_copied = false;
      group.change = [&is_copied](Message* message) {
        is_copied = is_copied || std::holds_alternative<SnapshotBegin>(message->body);
        return true;
      };
      group.start(away);
      group.check_same();
      CHECK(is_copied == (missed > DiskGroup::kEngine.wal_bytes));
      group.step(200);
      group.checkpoint_all();
      group.checkpoint_all();
      Engine& engine = *group.primary().engine;
      CHECK(engine.retired_log(0).bytes == 0);
    }
  }
}

TEST_CASE("applying: a replica reads cold values and pages side by side, and none on the spot" *
          doctest::test_suite("slow")) {
  constexpr int kKeys = 3000;
  DiskGroup group(7);
  DiskGroup::Node &primary = group.primary(), &replica = group.backup();
  for (int i = 0; i < kKeys; ++i) {
    group.put(name(i), std::string(200, 'v'));
    if (i < 500) group.push("queue", name(i) + std::string(50, 'q'));
    if (i % 200 == 0) group.step(5);
  }
  group.check_same();
  group.checkpoint_all();
  group.cool(replica);
  REQUIRE(replica.keyspace().cold().count() == kKeys);
  REQUIRE(replica.keyspace().parts().cold_count() > 50);
  replica.disk.be_in_cloud();
  Keyspace& keyspace = primary.keyspace();
  for (int i = 0; i < kKeys; ++i) {
    primary.replica->command(Effect::set_expiry(0, keyspace.key(name(i)), 1'000'000 + i));
    if (i % 10 == 0) primary.shard().submit();
  }
  std::string pop;
  put_list_pop(pop, ListSide::kFront, 3);
  for (int i = 0; i < 100; ++i) {
    primary.replica->command(Effect::edit(EffectType::kListPop, 0, keyspace.key("queue"), pop));
  }
  CHECK(group.until([&] { return replica.shard().commit_seq() == primary.shard().last_seq(); },
                    1500));
  CHECK(replica.shard().cold_values().stats().waited == 0);
  group.check_same();
}

TEST_CASE("applying: a start reads the cold values that its log changes side by side") {
  SimDisk disk(8);
  Model expected;
  {
    ColdStore store(disk);
    for (int i = 0; i < 1000; ++i) {
      store.replica.command(Effect::set_expiry(0, store.replica.keyspace.key(name(i)), 99'000 + i));
    }
    store.turn();
    expected = contents(store.replica.keyspace);
    store.engine.close();
  }
  SimReactor reactor;
  SeededRandom random(1);
  DiskEngine engine(reactor, disk, random, "store", {});
  ShardOptions options;
  options.memory_is_short = [](uint64_t) { return true; };
  options.turn = [&reactor] { reactor.run_for(1); };
  RandomReplica replica(reactor, engine, std::move(options));
  REQUIRE(open_and_recover(replica.shard).ok());
  CHECK(replica.shard.cold_values().stats().fetched == 1000);
  CHECK(replica.shard.cold_values().stats().waited == 0);
  CHECK(contents(replica.keyspace) == expected);
  engine.close();
}

TEST_CASE("change logs: a base leaves memory while it is made, and can be read meanwhile") {
  SimDisk disk(9);
  SimStore store(disk);
  Keyspace& keyspace = store.replica.keyspace;
  keyspace.set_limits({.large_bytes = 16 << 10, .part_bytes = 1024});
  const auto set = [&](const char* key, int field) {
    std::string operands;
    put_bytes(operands, name(field));
    put_bytes(operands, store.noise(100));
    store.replica.command(Effect::edit(EffectType::kHashSet, 0, keyspace.key(key), operands));
  };
  for (int i = 0; i < 5000; ++i) set("first", i);
  for (int i = 0; i < 5000; ++i) set("second", i);
  store.turn();
  uint64_t most = 0, read_bytes = 0;
  std::optional<PartReader> reader;
  const auto hook = store.reactor.add_hook([&] {
    most = std::max(most, keyspace.parts().unwritten_bytes());
    const Object& first = *keyspace.find(0, keyspace.key("first"));
    if (!reader && first.has_ref()) {
      REQUIRE_FALSE(store.engine.on_device(first.ref()));
      reader.emplace(freeze(first, keyspace.parts(), keyspace.limits())->hold, nullptr);
    }
    while (reader && !reader->at_end() && reader->ready())
      read_bytes += reader->take().bytes.size();
  });
  store.checkpoint();
  store.reactor.run_for(100);
  store.reactor.remove_hook(hook);
  CHECK(most > 0);
  CHECK(most < 32 << 10);
  CHECK(read_bytes == reader->hold().bytes());
  CHECK(store.replica.shard.cold_values().stats().waited == 0);
  CHECK(keyspace.parts().unwritten_bytes() == 0);
  set("first", 0);
  CHECK(keyspace.parts().unwritten_bytes() > 100);
  store.erase("first");
  reader.reset();
  while (keyspace.garbage().collect(1000)) continue;
  store.checkpoint();
  CHECK(keyspace.parts().unwritten_bytes() == 0);
}

}  // namespace holdfast::beyond_memory_test
