// What room a store takes of the device, and gives back: its log while it grows, its data file when
// keys are gone; and what an engine says when the device is full or its files are removed.
#include <doctest/doctest.h>

#include <algorithm>

#include "tests/support/sim_store.h"

namespace holdfast::disk_room_test {

namespace {

constexpr DiskEngineOptions kAlone{
    .wal_bytes = 8 << 20, .alone = true, .wal_step_bytes = 1 << 20, .grow_bytes = 1 << 20};
constexpr uint64_t kWhole = disk::kRegionOffset + kAlone.wal_bytes;

uint64_t wal_room(SimDisk& disk) {
  return disk.open("store/wal", {}).value()->first_hole(0).value();
}
uint64_t data_size(SimDisk& disk) { return disk.open("store/data", {}).value()->size().value(); }

// As much log as that, of a few keys.
void use_log(SimStore& store, uint64_t bytes) {
  for (uint64_t i = 0; i < bytes / 4000; ++i) store.put("key:" + std::to_string(i % 50), 4000);
  store.turn();
}

std::vector<std::string> problems(const SimStore& store) {
  std::vector<std::string> names;
  for (const Problem& one : store.engine.monitor().problems()) names.push_back(one.name);
  return names;
}

}  // namespace

TEST_CASE("disk room: the log of a lone store grows while it is used" *
          doctest::test_suite("slow")) {
  SimDisk disk(1);
  Model expected;
  {
    SimStore store(disk, kAlone);
    CHECK(wal_room(disk) <= disk::kRegionOffset + 3 * kAlone.wal_step_bytes);
    use_log(store, 3 << 20);
    CHECK(wal_room(disk) >= 4 << 20);
    CHECK(wal_room(disk) < kWhole);
    expected = contents(store.replica.keyspace);
  }
  disk.crash();
  SimStore store(disk, kAlone);
  CHECK(contents(store.replica.keyspace) == expected);
  use_log(store, 20 << 20);
  CHECK(wal_room(disk) == kWhole);
  store.engine.close();
  SimStore others(disk, {.wal_bytes = 1 << 20});  // what a store has counts, not the options
  CHECK(contents(others.replica.keyspace) == contents(store.replica.keyspace));
}

TEST_CASE("disk room: where a full device lets the log not grow, the ring ends there" *
          doctest::test_suite("slow")) {
  SimDisk disk(1);
  Model expected;
  {
    SimStore store(disk, kAlone);
    use_log(store, 2 << 20);
    store.checkpoint();
    disk.leave_room(0);
    use_log(store, 30 << 20);
    CHECK(wal_room(disk) < kWhole);
    const auto ring = std::get<uint64_t>(store.fact(EnginePart::kLog, "ring_bytes"));
    CHECK(disk::kRegionOffset + ring <= wal_room(disk));
    expected = contents(store.replica.keyspace);
  }
  disk.crash();
  disk.set_capacity(UINT64_MAX);
  SimStore store(disk, kAlone);
  CHECK(contents(store.replica.keyspace) == expected);
  use_log(store, 20 << 20);
  CHECK(wal_room(disk) < kWhole);
}

TEST_CASE("disk room: a device that is too small for a new store is left as it was") {
  SimDisk disk(1);
  disk.set_capacity(4 << 20);
  SimReactor reactor;
  SeededRandom random(1);
  DiskEngine engine(reactor, disk, random, "store", {.wal_bytes = 8 << 20});
  const Status status = engine.open().status();
  CHECK(status.code() == Code::kNoSpace);
  CHECK(status.message().find("engine.wal_bytes") != std::string::npos);
  CHECK(disk.list("store").value().empty());
}

TEST_CASE("disk room: what deleted keys took goes back to the file system" *
          doctest::test_suite("slow")) {
  SimDisk disk(1);
  constexpr int kKeys = 6000;
  const auto name = [](int i) { return "key:" + std::to_string(i); };
  SimStore store(disk, kAlone);
  for (int i = 0; i < kKeys; ++i) store.put(name(i), 10'000);
  store.checkpoint();
  const uint64_t full = data_size(disk);
  CHECK(full > kKeys * 10'000);
  for (int i = 0; i < kKeys; ++i) {
    if (i % 8 != 0) store.erase(name(i));
    if (i % 100 == 0) store.turn();
  }
  // A store that is read from is not idle, so it leaves its records where they are.
  const KeyRef kept = store.replica.keyspace.key("key:0");
  const uint64_t checkpoints = store.replica.shard.checkpoint().finished_count();
  for (int i = 0; i < 4000; ++i) {
    const RecordRef ref = store.replica.keyspace.find(0, kept)->ref();
    if (store.engine.on_device(ref)) {
      store.engine.fetch_record(0, {0, kept.slot, kept.bytes, ref, 11'000}, [](const auto&) {});
    }
    store.turn();
  }
  CHECK(store.replica.shard.checkpoint().finished_count() <= checkpoints + 1);
  // Nobody asks for checkpoints: turns go by, as a server has them when it is idle.
  uint64_t largest_cut = 0;
  for (int i = 0; i < 6000; ++i) {
    const uint64_t before = data_size(disk);
    store.turn();
    largest_cut = std::max(largest_cut, before - std::min(before, data_size(disk)));
  }
  CHECK(largest_cut <= 4 << 20);
  CHECK(data_size(disk) < full / 4);
  const Model expected = contents(store.replica.keyspace);
  store.engine.close();
  CHECK(contents(SimStore(disk, kAlone).replica.keyspace) == expected);
}

TEST_CASE("disk room: files that are removed under a running store are missed") {
  SimDisk disk(1);
  SimStore alone(disk, kAlone);
  use_log(alone, 10'000);
  CHECK(problems(alone).empty());
  REQUIRE(disk.rename("store/data", "elsewhere").ok());
  alone.reactor.run_for(2000);
  CHECK(alone.engine.device().removed);
  CHECK(problems(alone) == std::vector<std::string>{"store-removed"});
  REQUIRE(disk.rename("elsewhere", "store/data").ok());
  alone.reactor.run_for(2000);
  CHECK(!alone.engine.device().removed);
  alone.engine.close();

  SimStore member(disk);  // others have what it holds: it ends
  REQUIRE(disk.remove("store/wal").ok());
  member.reactor.run_for(2000);
  member.put("key", 10);
  member.turn();
  CHECK(member.replica.shard.failed());
}

}  // namespace holdfast::disk_room_test
