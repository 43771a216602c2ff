// No checkpoint leaves two live records of a key, and a store that has them opens with the newest.
#include <doctest/doctest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "store/effects/effect.h"
#include "tests/support/sim_store.h"

namespace holdfast::two_records_test {

namespace {

constexpr std::string_view kKey = "key";

// More than a slice of a checkpoint holds.
constexpr int kOtherKeys = 600;

int live_records(Engine& engine) {
  int count = 0;
  const Status visited = engine.visit_records(0, [&](const RecordKey& record, std::string_view) {
    if (record.key == kKey) ++count;
    return true;
  });
  REQUIRE(visited.ok());
  return count;
}

struct Version {
  Seq seq;
  char letter;

  std::string value() const { return std::string(100, letter); }
};

// Makes a store whose checkpoint covers 10 entries and has these records of the key, in this order.
void make_store(SimDisk& disk, const std::vector<Version>& versions) {
  SimStore store(disk);
  for (int i = 0; i < 10; ++i) store.replica.put(0, "other");
  store.turn();
  for (const Version& version : versions) {
    Object* object = Object::create_string(kKey, version.value(), 0);
    object->set_mod_seq(version.seq);
    std::string image;
    encode_record(*object, &image);
    Object::destroy(object);
    store.engine.write_records(0, {{{0, slot_of(kKey), kKey}, false, image}},
                               [](const Status&, const std::vector<RecordRef>&) {});
  }
  store.checkpoint();
  for (int i = 0; i < 10; ++i) store.replica.put(0, "other");
  store.turn();
  store.engine.close();
}

struct Opened {
  Opened(SimDisk& disk, bool cold)
      : engine(reactor, disk, random, "store", {.wal_bytes = 8 << 20, .grow_bytes = 1 << 20}),
        replica(reactor, engine, 1 << 30, cold),
        status(open_and_recover(replica.shard).status()) {}

  SimReactor reactor;
  SeededRandom random{5};
  DiskEngine engine;
  RandomReplica replica;
  Status status;
};

}  // namespace

// Another shard may write a root at any moment, and a dropped database ends a checkpoint early.
TEST_CASE("two records: never of a key that was made anew after its slot was emptied") {
  SimDisk disk(1);
  SimStore store(disk);
  store.replica.put(0, kKey.data());
  store.checkpoint();
  store.replica.command(Effect::empty(slots_image({slot_of(kKey), slot_of(kKey)})));
  store.replica.put(0, kKey.data());
  for (int i = 0; i < kOtherKeys; ++i) store.replica.put(0, std::to_string(i).c_str());
  store.turn();
  Checkpoint& checkpoint = store.replica.shard.checkpoint();
  checkpoint.start();
  const auto between_slices = [&] {
    return checkpoint.keys_left() > 0 && checkpoint.keys_left() < kOtherKeys;
  };
  REQUIRE(store.reactor.run_until(between_slices, 1000));
  store.replica.flush(0);
  store.checkpoint();
  CHECK(live_records(store.engine) == 1);
}

TEST_CASE("two records: the newest is loaded, and the key stays away once it is deleted") {
  // Both are covered by the checkpoint, one is, none is; three records; the same one twice.
  const std::vector<std::vector<Version>> cases = {{{3, 'a'}, {7, 'z'}},
                                                   {{3, 'a'}, {15, 'z'}},
                                                   {{12, 'a'}, {15, 'z'}},
                                                   {{3, 'a'}, {3, 'b'}, {15, 'z'}},
                                                   {{7, 'z'}, {7, 'z'}}};
  for (std::vector<Version> versions : cases) {
    const Version newest = versions.back();
    for (const int variant : {0, 1, 2, 3}) {
      CAPTURE(versions.front().seq);
      CAPTURE(versions.back().seq);
      const bool cold = variant >= 2;
      CAPTURE(cold);
      SimDisk disk(1);
      make_store(disk, versions);
      std::ranges::reverse(versions);
      {
        Opened store(disk, cold);
        REQUIRE_MESSAGE(store.status.ok(), store.status.message());
        Keyspace& keyspace = store.replica.keyspace;
        IntScratch scratch;
        CHECK(keyspace.find_value(0, keyspace.key(kKey))->string(scratch) == newest.value());
        CHECK(live_records(store.engine) == 1);
        store.replica.command(Effect::erase(0, keyspace.key(kKey)));
        Shard& shard = store.replica.shard;
        shard.submit();
        store.reactor.run_for(100);
        Checkpoint& checkpoint = shard.checkpoint();
        checkpoint.start();
        REQUIRE(store.reactor.run_until([&] { return !checkpoint.running(); }, 1000));
        REQUIRE(checkpoint.finished_seq() == shard.last_seq());
        store.engine.close();
      }
      SimStore again(disk);
      CHECK(again.replica.keyspace.find(0, again.replica.keyspace.key(kKey)) == nullptr);
    }
  }
}

TEST_CASE("two records: a store in which none is the newest does not open") {
  SimDisk disk(1);
  make_store(disk, {{7, 'a'}, {7, 'b'}});
  CHECK(Opened(disk, false).status.code() == Code::kCorrupt);
}

}  // namespace holdfast::two_records_test
