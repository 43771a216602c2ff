// Cleaning: a shard on a DiskEngine gets the room of overwritten and deleted records back, and what
// is moved stays what it was.
#include <doctest/doctest.h>

#include <algorithm>
#include <functional>
#include <optional>

#include "tests/support/sim_store.h"

namespace holdfast::disk_cleaning_test {

namespace {

using Store = SimStore;

constexpr uint64_t kWalBytes = 8 << 20;

std::string name(int number) { return "key:" + std::to_string(number); }

}  // namespace

TEST_CASE("disk cleaning: sparse segments are written anew and their room is used again" *
          doctest::test_suite("slow")) {
  constexpr int kKeys = 20'000;
  SimDisk disk(1);
  Model expected;
  uint64_t full = 0;
  {
    Store store(disk, kWalBytes);
    for (int i = 0; i < kKeys; ++i) store.put(name(i), 200);
    store.checkpoint();
    full = store.engine.stats().record_bytes;
    CHECK(full > kKeys * 200);
    const uint64_t waited = disk.waited_reads();
    // Three of four keys change, all over the segments, again and again.
    for (int round = 0; round < 6; ++round) {
      for (int i = 0; i < kKeys; ++i) {
        if (i % 4 != 0) store.put(name(i), 200);
      }
      store.checkpoint();
    }
    store.checkpoint();
    CHECK(store.engine.stats().record_bytes < full * 2);
    for (int i = 0; i < kKeys; ++i) {
      if (i % 10 != 0) {
        store.erase(name(i));
      }
      if (i % 500 == 0) store.turn();
    }
    store.turn();
    for (int i = 0; i < 3; ++i) store.checkpoint();
    CHECK(store.engine.stats().record_bytes < full / 4);
    CHECK(disk.waited_reads() == waited);
    expected = contents(store.replica.keyspace);
    store.engine.close();
  }
  // The reserve is as large as the log may get.
  CHECK(disk.open("store/data", {}).value()->size().value() < full * 6 + kWalBytes);
  Store again(disk);
  CHECK(contents(again.replica.keyspace) == expected);
}

TEST_CASE("disk cleaning: a damaged record is written anew from memory, and cleaning goes on") {
  constexpr int kKeys = 20'000;
  SimDisk disk(2);
  Store store(disk, kWalBytes);
  for (int i = 0; i < kKeys; ++i) store.put(name(i), 200);
  store.checkpoint();
  const uint64_t full = store.engine.stats().record_bytes;
  const auto ref = [&](int i) {
    return store.replica.keyspace.find(0, store.replica.keyspace.key(name(i)))->ref();
  };
  // In every tenth of the data a record, of those that stay: each spoils its segment.
  for (int i = 0; i < kKeys; i += kKeys / 10) {
    REQUIRE(disk.open("store/data", {}).value()->sync().ok());
    disk.rot("store/data", disk::offset_of(ref(i)) + 100, 1);
  }
  for (int i = 0; i < kKeys; ++i) {
    if (i % 10 != 0) store.erase(name(i));
    if (i % 500 == 0) store.turn();
  }
  for (int i = 0; i < 3; ++i) store.checkpoint();
  CHECK(store.engine.stats().record_bytes < full / 4);
  store.engine.close();
  Store again(disk, kWalBytes);  // would be refused
  CHECK(contents(again.replica.keyspace) == contents(store.replica.keyspace));
}

TEST_CASE("disk cleaning: it ends, however many checkpoints other shards take meanwhile") {
  // The keys have changed since the checkpoint began, so their records stay until the next one.
  struct Changed final : RecordOwner {
    void look(std::span<const RecordKey>, std::span<Wish> wishes) override {
      std::ranges::fill(wishes, Wish::kNothing);
    }
    void copied(size_t, RecordRef) override { FAIL("no copy was wished"); }
    void visit(const RecordKey&, std::string_view) override { FAIL("no visit was wished"); }
  } owner;
  constexpr ShardId kOther = 7;
  SimDisk disk(3);
  Store store(disk, kWalBytes);
  for (int i = 0; i < 100; ++i) store.put(name(i), 200);
  store.checkpoint();
  const ShardId shard = store.replica.shard.id();
  const auto wait = [&store](const std::function<void(Engine::Done)>& begin) {
    std::optional<Status> ended;
    begin([&ended](const Status& status) { ended = status; });
    while (!ended) store.reactor.run_for(1);
    return *ended;
  };
  std::vector<RecordWrite> erases;
  for (int i = 10; i < 100; ++i) {
    const Object* object = store.replica.keyspace.find(0, store.replica.keyspace.key(name(i)));
    erases.push_back({{0, 0, {}, object->ref()}, true, {}});
  }
  store.engine.write_records(shard, erases, [](const Status&, const auto&) {});

  int cleaned = 0;
  while (cleaned < 10 && wait([&](auto done) { store.engine.clean(shard, owner, done); }).ok()) {
    ++cleaned;
    REQUIRE(wait([&](auto done) { store.engine.finish_checkpoint(kOther, {}, done); }).ok());
  }
  CHECK(cleaned == 1);
  store.engine.close();
}

}  // namespace holdfast::disk_cleaning_test
