// Values in parts on a disk engine: what a checkpoint writes, what stays in memory, what a start
// finds, and how a group copies and repairs them.
#include <doctest/doctest.h>

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "engine/disk/disk_store.h"
#include "replica/transactions/participant.h"
#include "store/parts/in_parts.h"
#include "store/rdb/rdb_large_dump.h"
#include "store/types/list.h"
#include "store/types/stream/stream_effects.h"
#include "tests/support/disk_group.h"
#include "tests/support/sim_store.h"

namespace holdfast::parts_test {

namespace {

constexpr ObjectType kCollections[] = {ObjectType::kList, ObjectType::kStream, ObjectType::kHash,
                                       ObjectType::kSet, ObjectType::kZset};

// Adds element `n` to the key "large". Its text does not compress.
void add(RandomReplica& replica, ObjectType type, uint64_t n) {
  SeededRandom random(n);
  std::string text, operands;
  for (int i = 0; i < 12; ++i) put_fixed(text, random.next());
  EffectType effect = EffectType::kSetAdd;
  if (type == ObjectType::kList) {
    effect = EffectType::kListPush;
    put_fixed(operands, ListSide::kBack);
  } else if (type == ObjectType::kStream) {
    effect = EffectType::kStreamAdd;
    put_stream_id(operands, {n + 1, 0});
    put_varint(operands, 1);
    put_bytes(operands, "job");
  } else if (type == ObjectType::kHash) {
    effect = EffectType::kHashSet;
    put_bytes(operands, std::to_string(n));
  } else if (type == ObjectType::kZset) {
    effect = EffectType::kZsetAdd;
    put_fixed(operands, static_cast<double>(n % 7));
  }
  put_bytes(operands, text);
  replica.command(Effect::edit(effect, 0, replica.keyspace.key("large"), operands));
}

// Takes the oldest elements, up to element `n`, off a queue that had `n - count + 1` first.
void take(RandomReplica& replica, ObjectType type, uint64_t n, uint64_t count = 1) {
  std::string operands;
  if (type == ObjectType::kList) {
    put_list_pop(operands, ListSide::kFront, count);
  } else {
    put_stream_id(operands, {n + 1, 0});
  }
  replica.command(
      Effect::edit(type == ObjectType::kList ? EffectType::kListPop : EffectType::kStreamTrim, 0,
                   replica.keyspace.key("large"), operands));
}

struct Store : SimStore {
  using SimStore::SimStore;

  void fill(ObjectType type, uint64_t from, uint64_t to) {
    for (uint64_t n = from; n < to; ++n) add(replica, type, n);
    turn();
  }
  PartStore& parts() { return replica.keyspace.parts(); }
  Object& large() { return *replica.keyspace.find(0, replica.keyspace.key("large")); }
  void cool() { replica.shard.cold_values().cool(UINT64_MAX, 1'000'000); }
  void cut_large() {
    checkpoint();
    replica.cut_and_cool();
    REQUIRE(paged_table(&large()) != nullptr);
  }
  const ColdStats& reads() { return replica.shard.cold_values().stats(); }
  // The images of all records, by their refs.
  std::map<RecordRef, std::string> records() {
    std::map<RecordRef, std::string> all;
    const auto visit = [&all](const RecordKey& key, std::string_view image) {
      return all.emplace(key.ref, image).second;
    };
    REQUIRE(engine.visit_records(0, visit).ok());
    return all;
  }
  // Bytes of the records that a checkpoint makes.
  size_t checkpoint_bytes() {
    const auto before = records();
    checkpoint();
    size_t bytes = 0;
    for (const auto& [ref, image] : records()) bytes += before.contains(ref) ? 0 : image.size();
    return bytes;
  }
};

// A hash or set in cold pages, under a limit at which a few dozen names take turns.
struct PatchedStore : Store {
  static constexpr uint64_t kNames = 3000;

  PatchedStore(SimDisk& on, ObjectType its_type) : Store(on), type(its_type) {
    CollectionLimits limits = small_limits();
    limits.large_bytes = 16 << 10;
    limits.part_bytes = 4096;
    replica.keyspace.set_limits(limits);
    for (int i = 0; i < 30; ++i) edit(adding(), 100);
    cut_large();
    checkpoint();
    parts().set_memory(64 << 10, 1 << 30);
    cool();
  }
  ~PatchedStore() { destroy_collection(type, twin); }

  EffectType adding() const {
    return type == ObjectType::kHash ? EffectType::kHashSet : EffectType::kSetAdd;
  }
  EffectType any_effect() {
    using enum EffectType;
    const auto all = type == ObjectType::kHash
                         ? std::vector{kHashSet, kHashUpdate, kHashExpire, kHashDelete}
                         : std::vector{kSetAdd, kSetAdd, kSetRemove};
    return all[random.below(all.size())];
  }
  std::string any_name() { return std::to_string(random.below(names)) + std::string(30, 'n'); }
  std::string operands_of(EffectType effect, uint64_t count) {
    std::string operands;
    for (; count > 0; --count) {
      if (effect == EffectType::kHashExpire) put_varint(operands, random.below(50) * 10'000);
      put_bytes(operands, any_name());
      if (effect != EffectType::kHashSet && effect != EffectType::kHashUpdate) continue;
      put_bytes(operands, noise(random.below(random.one_in(100) ? 1500 : 30)));
    }
    return operands;
  }
  void edit(EffectType effect, uint64_t count) {
    const std::string operands = operands_of(effect, count);
    replica.command(Effect::edit(effect, 0, replica.keyspace.key(key), operands));
    Reader in(operands);
    collection_type(type).apply(effect, in, replica.keyspace.limits(), &twin);
  }
  void edit_and_undo() {
    replica.shard.begin_command(1000);
    replica.shard.begin_undoable();
    for (int i = 0; i < 3; ++i) {
      const EffectType effect = any_effect();
      const std::string operands = operands_of(effect, 1 + random.below(40));
      replica.shard.emit(Effect::edit(effect, 0, replica.keyspace.key(key), operands));
    }
    const uint64_t before = reads().waited;
    replica.shard.undo_effects();
    REQUIRE(reads().waited == before);
    replica.shard.end_command();
  }
  Object& value() { return *replica.keyspace.find(0, replica.keyspace.key(key)); }
  PagedTable& table() { return *paged_table(&value()); }
  std::string wanted() const { return contents_detail::collection_text(type, twin); }
  std::string text_in(Keyspace& keyspace) const {
    return contents_detail::collection_text(
        type, keyspace.find_value(0, keyspace.key(key))->collection());
  }
  uint64_t count_pages(bool (*counts)(const Part&)) {
    const Hold hold(table().pages());
    uint64_t count = 0;
    for (const Part* page = hold.first(); page != nullptr; page = hold.next(*page)) {
      count += counts(*page) ? 1 : 0;
    }
    return count;
  }
  uint64_t patched() {
    return count_pages([](const Part& page) { return base_of(page) != nullptr; });
  }
  // Checks that nothing is left of patches, in memory or on the device.
  void check_settled() {
    edit(adding(), 1);
    for (int i = 0; i < 3; ++i) {
      checkpoint();
      while (replica.keyspace.garbage().collect(1000)) continue;
    }
    CHECK(count_pages([](const Part& page) { return page.excerpt != nullptr; }) == 0);
    CHECK(parts().changed_page_bytes() == 0);
    CHECK(parts().count() == table().pages().count());
    CHECK(records().size() == parts().count() + 1);
    cool();
    cool();
    CHECK(parts().cold_count() ==
          count_pages([](const Part& page) { return page.data == nullptr; }));
  }

  const ObjectType type;
  uint64_t names = kNames;
  std::string key = "large";
  Collection twin = collection_type(type).create();
};

// Reads a hold to its end, and returns the collection as text.
std::string text_of(PatchedStore& store, PartReader& reader) {
  Collection copy = collection_type(store.type).create();
  const auto apply = [&](EffectType effect, const std::string& operands) {
    Reader in(operands);
    collection_type(store.type).apply(effect, in, store.replica.keyspace.limits(), &copy);
  };
  while (!reader.at_end()) {
    REQUIRE(store.reactor.run_until([&reader] { return reader.ready(); }, 1000));
    const auto [label, bytes] = reader.take();
    REQUIRE(is_sound(store.type, label, bytes));
    for (uint32_t i = 0; i < label.count; ++i) {
      const PageEntry entry = TablePage(label, bytes).entry(i);
      std::string operands, expiry;
      put_bytes(operands, entry.field());
      put_varint(expiry, static_cast<uint64_t>(entry.expire_at_ms()));
      expiry += operands;
      if (store.type == ObjectType::kHash) put_bytes(operands, entry.value());
      apply(store.adding(), operands);
      if (entry.expire_at_ms() != 0) apply(EffectType::kHashExpire, expiry);
    }
  }
  std::string text = contents_detail::collection_text(store.type, copy);
  destroy_collection(store.type, copy);
  return text;
}

// Takes all steps of a dump, calls `between` after each, and gives the value as a record has it.
RestoredValue dumped(Store& store, RdbLargeDump& dump, const std::function<void()>& between) {
  std::string payload;
  for (auto step = RdbLargeDump::Step::kMore; step != RdbLargeDump::Step::kEnd;) {
    const size_t before = payload.size();
    step = dump.step(&payload);
    REQUIRE(step != RdbLargeDump::Step::kLost);
    CHECK(payload.size() - before < 128 << 10);
    between();
    store.turn();
  }
  put_dump_footer(kRdbVersionWritten, &payload);
  RestoredValue value;
  REQUIRE(restore_value(payload, UINT32_MAX, store.replica.keyspace.limits(), &value));
  return value;
}

Model found_at_start(SimDisk& disk) { return contents(Store(disk).replica.keyspace); }

// Turns a bit in the middle of one record of the key "large" that `is_it` picks.
void damage(DiskGroup::Node& node, bool (*is_it)(std::string_view image)) {
  std::vector<std::pair<RecordRef, size_t>> found;
  const auto visit = [&](const RecordKey& key, std::string_view image) {
    if (key.key == "large" && is_it(image)) found.emplace_back(key.ref, image.size());
    return true;
  };
  REQUIRE(node.engine->visit_records(0, visit).ok());
  REQUIRE(!found.empty());
  REQUIRE(node.disk.open("store/data", {}).value()->sync().ok());
  node.disk.rot("store/data", disk::offset_of(found[found.size() / 2].first) + 45, 1);
}

}  // namespace

TEST_CASE("parts: a checkpoint after one change writes little, and a start finds all") {
  for (const ObjectType type : kCollections) {
    CAPTURE(type);
    SimDisk disk(1);
    Model expected;
    for (uint64_t life = 0; life < 2; ++life) {
      Store store(disk);
      CHECK(contents(store.replica.keyspace) == expected);
      if (life == 0) {
        store.fill(type, 0, 1000);
        CHECK(store.checkpoint_bytes() > 96'000);
      }
      store.fill(type, 1000 + life, 1001 + life);
      CHECK(store.checkpoint_bytes() < 1000);
      expected = contents(store.replica.keyspace);
      store.engine.close();
    }
    CHECK(found_at_start(disk) == expected);
  }
}

TEST_CASE("parts: so does one of a large string, once a part of it was changed" *
          doctest::test_suite("slow")) {
  SimDisk disk(1);
  Model expected;
  {
    Store store(disk, 32 << 20);
    store.replica.keyspace.set_limits({});
    const KeyRef key = store.replica.keyspace.key("large");
    store.put("large", LargeBlock::kLeast);
    store.replica.command(Effect::write_range(0, key, 17, "first"));
    store.checkpoint();
    store.cool();
    REQUIRE(store.large().cold());
    store.replica.command(Effect::write_range(0, key, LargeBlock::kLeast + 9, "behind its end"));
    CHECK(store.checkpoint_bytes() < 1000);
    expected = contents(store.replica.keyspace);
    store.engine.close();
  }
  CHECK(found_at_start(disk) == expected);
}

TEST_CASE("parts: a low limit neither refuses a settlement nor lets in what an old trial refused") {
  for (const bool by_older_program : {false, true}) {
    CAPTURE(by_older_program);
    SimDisk disk(1);
    Store store(disk);
    store.fill(ObjectType::kList, 0, 1000);
    store.checkpoint();
    Keyspace& keyspace = store.replica.keyspace;
    Shard& shard = store.replica.shard;
    PledgeRecord pledge{{{0, "large", true}}, {}};
    for (const uint64_t count : {900U, 1U}) {
      std::string operands;
      put_list_pop(operands, ListSide::kFront, count);
      append_effect(Effect::edit(EffectType::kListPop, 0, keyspace.key("large"), operands),
                    &pledge.effects);
    }
    ClusterLinks links;
    links.send = [](NodeId, const ShardStep&) { return true; };
    StepSender sender(shard, links);
    const auto run = [&pledge](auto, auto&, BranchWork& work, auto) {
      work.effects = pledge.effects;
      return std::string();
    };
    const auto prepare = [](auto, auto&) { return true; };
    Participant participant(
        store.reactor, shard, sender,
        {prepare, run, [](SlotId) { return true; }, [](BranchWork&) {}, [] {}, {}});
    const AttemptId attempt{7, {1, 1}};
    const auto receive = [&](ShardStep::Body body) {
      ShardStep step{attempt, shard.id(), std::move(body)};
      participant.receive(1, step);
      store.turn();
    };
    if (by_older_program) {
      store.replica.command(Effect::put_transaction(library_image(attempt.text(), encode(pledge))));
    } else {
      receive(Try{.keys = pledge.keys});
      receive(Pledge{{shard.epoch(), 1}, true});
    }
    participant.stop();
    participant.start();
    REQUIRE(shard.locks().size() == 1);
    store.parts().set_memory(10'000, 10'000);
    store.cool();
    receive(Decided{Decided::kCommit, 0});
    CHECK(shard.locks().empty());
    CHECK(keyspace.catalog().transactions().empty());
    CHECK(list_size(store.large().collection()) == (by_older_program ? 999 : 99));
  }
}

TEST_CASE("parts: a log of changes does not grow without end") {
  SimDisk disk(1);
  Store store(disk);
  store.fill(ObjectType::kHash, 0, 200);
  store.checkpoint();
  const uint64_t base = store.parts().bytes();
  for (uint64_t round = 0; round < 40; ++round) {
    store.fill(ObjectType::kHash, 0, round % 10 == 9 ? 200 : 30);
    store.checkpoint();
    CHECK(store.parts().bytes() < 2 * base);
  }
}

TEST_CASE("parts: a queue leaves memory, is read ahead, and gives all its records back") {
  for (const ObjectType type : {ObjectType::kList, ObjectType::kStream}) {
    CAPTURE(type);
    SimDisk disk(1);
    Store store(disk);
    store.fill(type, 0, 1000);
    const Model whole = contents(store.replica.keyspace);
    store.cool();
    CHECK(store.parts().cold_count() == 0);  // no checkpoint has them
    store.checkpoint();
    store.cool();
    CHECK(store.parts().cold_count() == store.parts().count());
    CHECK(contents(store.replica.keyspace) == whole);
    CHECK(store.parts().cold_count() > store.parts().count() - 10);

    store.cool();
    const uint64_t waited = store.reads().waited;
    take(store.replica, type, 501, 502);
    for (uint64_t n = 502; n < 1000; ++n) {
      store.turn();
      take(store.replica, type, n);
    }
    CHECK(store.reads().waited == waited + 1);
    store.erase("large");
    store.checkpoint();
    CHECK(store.records().empty());
  }
}

TEST_CASE("parts: a page stays in memory until its checkpoint has finished") {
  for (int moment = 0; moment < 12; ++moment) {
    SimDisk disk(1);
    Store store(disk, 1 << 20);
    store.fill(ObjectType::kList, 0, 100);
    const Model whole = contents(store.replica.keyspace);
    store.replica.shard.checkpoint().start();
    int events = 0;
    store.reactor.run_until([&] { return ++events > moment; }, 1000);
    store.cool();
    CHECK(contents(store.replica.keyspace) == whole);
  }
}

TEST_CASE("parts: a list that is deleted during its checkpoint leaves memory before the next one") {
  for (int moment = 0; moment < 12; ++moment) {
    CAPTURE(moment);
    SimDisk disk(1);
    Store store(disk, 1 << 20);
    store.fill(ObjectType::kList, 0, 100);
    const Hold hold(*pages_of(store.large(), store.replica.keyspace.limits()));
    store.replica.shard.checkpoint().start();
    int events = 0;
    store.reactor.run_until([&] { return ++events > moment; }, 1000);
    store.erase("large");
    store.reactor.run_until([&] { return !store.replica.shard.checkpoint().running(); }, 1000);
    while (store.replica.keyspace.garbage().collect(1000)) continue;
    for (const Part* page = hold.first(); page != nullptr; page = hold.next(*page)) {
      CHECK((page->ref == 0 || page->data == nullptr));
    }
  }
}

TEST_CASE("parts: a hold shows the value as it was, and keeps its records") {
  SimDisk disk(1);
  Store store(disk);
  store.fill(ObjectType::kList, 0, 100);
  store.checkpoint();
  std::string before, after;
  encode_record(store.large(), &before);
  auto image = begin_record(store.large(), &after);
  take(store.replica, ObjectType::kList, 50, 51);
  store.erase("large");
  store.checkpoint();
  store.checkpoint();
  store.put("other", 3000);
  store.checkpoint();
  while (image->append_some(100, &after)) continue;
  CHECK(after == before);
  image.reset();
  store.checkpoint();
  CHECK(store.records().size() == 1);
}

TEST_CASE("parts: an effect that would load most of memory.limit is refused before it begins") {
  SimDisk disk(1);
  Store store(disk);
  for (uint64_t n = 0; n < 500; ++n) add(store.replica, ObjectType::kStream, n);
  store.checkpoint();
  store.cool();
  const Model whole = contents(store.replica.keyspace);
  store.parts().set_memory(10'000, 10'000);
  std::string operands;
  StreamIdWriter ids(operands);
  for (uint64_t n = 1; n < 500; n += 2) ids.put({n, 0});
  const KeyRef key = store.replica.keyspace.key("large");
  CHECK_THROWS_AS(store.replica.command(Effect::edit(EffectType::kStreamRemove, 0, key, operands)),
                  ValueTooLarge);
  CHECK(contents(store.replica.keyspace) == whole);
}

TEST_CASE("parts: writers keep step with a copy, but owe nothing from before it") {
  SimReactor reactor;
  Brake brake(reactor.clock(), 400, 10'000);
  brake.wrote(1000);
  CHECK_FALSE(brake.holds());
  brake.advance(100);
  CHECK_FALSE(brake.holds());
  brake.wrote(100);
  CHECK(brake.holds());
  brake.advance(5000);
  CHECK_FALSE(brake.holds());
  brake.wrote(100);
  CHECK(brake.holds());
  reactor.run_for(1001);  // the copy stands still
  CHECK_FALSE(brake.holds());
}

TEST_CASE("parts: only its caller waits for a cold table") {
  SimDisk disk(1);
  Store store(disk);
  store.fill(ObjectType::kZset, 0, 500);
  const Model whole = contents(store.replica.keyspace);
  store.checkpoint();
  store.cool();
  REQUIRE(store.large().cold());
  CHECK(store.large().cold_size().length == 500);
  bool done = false;
  int turns = 0;
  store.replica.shard.cold_values().fetch(0, store.replica.keyspace.key("large"), store.large(),
                                          [&done] { done = true; });
  REQUIRE(store.reactor.run_until([&] { return ++turns > 0 && done; }, 1000));
  CHECK(turns > 100);
  CHECK(store.reads().waited == 0);
  CHECK(!store.large().cold());
  CHECK(contents(store.replica.keyspace) == whole);
  store.fill(ObjectType::kZset, 500, 501);
  CHECK(store.checkpoint_bytes() < 1000);
}

TEST_CASE("parts: two exports get a collection as it was, warm or cold, though it is deleted") {
  for (const ObjectType type : kCollections) {
    for (const bool cold : {false, true}) {
      SimDisk disk(1);
      Store store(disk);
      Keyspace& keyspace = store.replica.keyspace;
      const KeyRef key = keyspace.key("large");
      store.fill(type, 0, 300);
      const Model whole = contents(keyspace);
      store.checkpoint();
      if (cold) store.cool();
      REQUIRE(store.large().cold() == (cold && !is_queue(type)));
      const std::unique_ptr<RdbLargeDump> dumps[] = {
          RdbLargeDump::of(store.large(), keyspace, RdbDialect::kRedis70),
          RdbLargeDump::of(store.large(), keyspace, RdbDialect::kRedis74)};
      uint64_t steps = 0;
      const auto change = [&] {
        if (++steps < 3) add(store.replica, type, 300 + steps);
        if (steps == 3) store.replica.command(Effect::erase(0, key));
        keyspace.garbage().collect(20);
      };
      for (const auto& dump : dumps) {
        REQUIRE(dump != nullptr);
        const RestoredValue value = dumped(store, *dump, change);
        store.replica.command(Effect::put_value(0, key, value.bytes, 0));
        CHECK(contents(keyspace) == whole);
      }
      CHECK(steps > 3);
    }
  }
}

TEST_CASE("parts: an export gets a hash or set as it was, while that is cut or in cold pages") {
  for (const ObjectType type : {ObjectType::kHash, ObjectType::kSet}) {
    for (const bool cold : {false, true}) {
      SimDisk disk(1);
      Store store(disk);
      Keyspace& keyspace = store.replica.keyspace;
      store.fill(type, 0, 300);
      const Model whole = contents(keyspace);
      store.cut_large();
      if (cold) store.checkpoint();
      store.cool();
      CHECK((store.parts().cold_count() > 200) == cold);
      const auto dump = RdbLargeDump::of(store.large(), keyspace, RdbDialect::kRedis70);
      uint64_t steps = 0;
      const RestoredValue value = dumped(store, *dump, [&] {
        if (++steps < 20) add(store.replica, type, 300 + steps);
        if (steps == 20) store.erase("large");
      });
      store.replica.command(Effect::put_value(0, keyspace.key("large"), value.bytes, 0));
      CHECK(contents(keyspace) == whole);
    }
  }
}

TEST_CASE("parts: the pages of a table take the place of its change log") {
  SimDisk disk(1);
  Model expected;
  {
    Store store(disk);
    store.fill(ObjectType::kHash, 0, 1000);
    store.checkpoint();
    store.parts().set_memory(1 << 30, 1 << 30);
    store.cut_large();
    store.checkpoint();
    store.fill(ObjectType::kHash, 1000, 1001);
    CHECK(store.checkpoint_bytes() < 1000);
    store.checkpoint();
    expected = contents(store.replica.keyspace);
    store.engine.close();
  }
  CHECK(found_at_start(disk) == expected);
}

TEST_CASE("parts: members that cut tables at different times stay the same" *
          doctest::test_suite("slow")) {
  for (uint64_t seed = 1; seed <= 4; ++seed) {
    CAPTURE(seed);
    DiskGroup group(seed);
    uint64_t paged = 0;
    group.load = true;
    for (int round = 0; round < 60; ++round) {
      DiskGroup::Node& node = *group.nodes[static_cast<NodeId>(1 + round % 3)];
      node.replica->keys = 8;
      node.replica->patches_pages = seed % 2 == 0;
      group.step(30);
      group.checkpoint(node);
      node.replica->cut_and_cool();
      for (int key = 0; key < 8; ++key) {
        paged += paged_table(group.find(node, "key:" + std::to_string(key))) != nullptr;
      }
      if (round % 20 != 19) continue;
      group.stop(node);
      if (round == 39) group.outrun_absent();
      node.cold = true;
      group.start(node);
    }
    group.check_same();
    CHECK(paged > 0);
  }
}

TEST_CASE("parts: a new member gets a hash in pages, and a replica reads them ahead" *
          doctest::test_suite("slow")) {
  DiskGroup group(3);
  DiskGroup::Node &primary = group.primary(), &late = group.backup();
  group.stop(late);
  for (uint64_t n = 0; n < 2000; ++n) add(*primary.replica, ObjectType::kHash, n);
  group.step(50);
  group.checkpoint(primary);
  primary.replica->cut_and_cool();
  group.outrun_absent();
  group.cool(primary);
  group.start(late);
  group.check_same();
  REQUIRE(paged_table(group.find(late, "large")) != nullptr);
  group.checkpoint(late);
  late.replica->cut_and_cool();
  const ColdStats before = late.shard().cold_values().stats();
  for (uint64_t n = 0; n < 200; ++n) add(*primary.replica, ObjectType::kHash, n * 7);
  REQUIRE(group.until([&group] { return group.settled(); }));
  CHECK(late.shard().cold_values().stats().waited == before.waited);
  CHECK(late.shard().cold_values().stats().fetched - before.fetched == 200);
  group.check_same();
}

TEST_CASE("parts: patched pages meet checkpoints, undo, holds, readers, renames and crashes" *
          doctest::test_suite("slow")) {
  for (uint64_t seed = 1; seed <= 6; ++seed) {
    CAPTURE(seed);
    SimDisk disk(seed);
    PatchedStore store(disk, seed % 2 == 0 ? ObjectType::kHash : ObjectType::kSet);
    SeededRandom random(seed);
    std::optional<PartReader> held;
    std::optional<ExcerptReader> excerpts;
    std::string when_held;
    uint64_t patched = 0;
    for (int step = 0; step < 400; ++step) {
      CAPTURE(step);
      const uint64_t what = random.below(40);
      if (what < 18) {
        store.edit(store.any_effect(), 1 + random.below(50));
      } else if (what < 22) {
        store.edit_and_undo();
      } else if (what < 25) {
        store.replica.shard.checkpoint().start();
      } else if (what < 31) {
        store.cool();
      } else if (what < 35) {
        std::vector<std::string> names(40);
        for (std::string& name : names) name = store.any_name();
        excerpts.emplace([] {});
        excerpts->add(store.table(), std::vector<std::string_view>(names.begin(), names.end()));
        excerpts->start();
      } else if (what < 37) {
        if (held) REQUIRE((text_of(store, *held) == when_held));
        held.emplace(Hold(store.table().pages()), nullptr);
        held->ready();
        when_held = store.wanted();
      } else if (what < 38) {
        const std::string old = std::exchange(store.key, "key" + std::to_string(step));
        store.replica.rename(old, store.key);
      } else if (what < 39) {
        store.turn();
        const std::unique_ptr<SimDisk> crashed = disk.fork(random.next());
        crashed->crash();
        Store started(*crashed);
        REQUIRE((store.text_in(started.replica.keyspace) == store.wanted()));
      } else {
        REQUIRE((store.text_in(store.replica.keyspace) == store.wanted()));
        patched += store.patched();
      }
      REQUIRE(store.table().size() == collection_type(store.type).size(store.twin));
      if (store.type == ObjectType::kHash) {
        REQUIRE(store.table().next_expiry_ms() == hash_next_expiry_ms(store.twin));
      }
      if (random.one_in(2)) store.replica.keyspace.garbage().collect(1000);
      store.replica.shard.submit();
      // A few events at a time, so that changes come between the steps of a checkpoint.
      store.reactor.run_until([left = random.below(8)]() mutable { return left-- == 0; }, 5);
    }
    CHECK(patched > 0);
    held.reset();
    excerpts.reset();
    store.check_settled();
    CHECK((store.text_in(store.replica.keyspace) == store.wanted()));
  }
}

TEST_CASE("parts: pages that only ever get patched are divided as they grow" *
          doctest::test_suite("slow")) {
  SimDisk disk(1);
  PatchedStore store(disk, ObjectType::kSet);
  store.names = 1'000'000;
  for (int i = 1; i <= 200; ++i) {
    store.edit(store.adding(), 50);
    REQUIRE(store.count_pages([](const Part& page) { return page.ref == 0; }) == 0);
    if (i % 20 == 0) store.checkpoint();
    store.cool();
    store.replica.keyspace.garbage().collect(1000);
  }
  CHECK(store.count_pages([](const Part& page) { return page.size > 4096 * 2 / 7; }) == 0);
  store.check_settled();
  CHECK((store.text_in(store.replica.keyspace) == store.wanted()));
}

TEST_CASE("parts: patched pages go with their key or database, also during a checkpoint") {
  for (const bool flushes : {false, true}) {
    for (const int events : {0, 4, 8}) {
      SimDisk disk(1);
      PatchedStore store(disk, ObjectType::kSet);
      store.edit(EffectType::kSetRemove, 50);
      REQUIRE(store.patched() > 0);
      store.turn();
      if (events > 0) store.replica.shard.checkpoint().start();
      store.reactor.run_until([left = events]() mutable { return left-- == 0; }, 5);
      flushes ? store.replica.flush(0) : store.erase("large");
      for (int i = 0; i < 4; ++i) {
        store.checkpoint();
        while (store.replica.keyspace.garbage().collect(1000)) continue;
      }
      CHECK(store.records().empty());
      CHECK(store.parts().count() + store.parts().cold_count() == 0);
      CHECK(store.parts().changed_page_bytes() == 0);
    }
  }
}

TEST_CASE("parts: no head names a page whose base cannot be read") {
  enum class Way : uint8_t { kCrash, kRecover, kErase };
  for (const bool renames : {false, true}) {
    for (const Way way : {Way::kCrash, Way::kRecover, Way::kErase}) {
      CAPTURE(renames);
      CAPTURE(way);
      SimDisk disk(1);
      PatchedStore store(disk, ObjectType::kHash);
      store.edit(store.adding(), 50);
      if (renames) store.replica.rename(std::exchange(store.key, "renamed"), "renamed");
      store.turn();
      const Part* base = nullptr;
      {
        const Hold hold(store.table().pages());
        for (const Part* page = hold.first(); base == nullptr; page = hold.next(*page)) {
          base = base_of(*page);
        }
      }
      disk.fail_reads("store/data", disk::offset_of(base->ref), 1);
      Checkpoint& checkpoint = store.replica.shard.checkpoint();
      Status told;
      checkpoint.start([&told](const Status& status) { told = status; });
      store.reactor.run_for(2500);
      CHECK(!told.ok());
      CHECK_THROWS_AS(store.text_in(store.replica.keyspace), ValueUnreadable);
      way == Way::kErase ? store.erase(store.key) : disk.restore_reads("store/data");
      if (way != Way::kCrash) {
        store.turn();
        REQUIRE(store.reactor.run_until([&checkpoint] { return !checkpoint.running(); }, 5000));
        disk.restore_reads("store/data");
      }
      const std::unique_ptr<SimDisk> crashed = disk.fork(1);
      crashed->crash();
      Store started(*crashed);
      CHECK(started.replica.keyspace.size(0) == (way == Way::kErase ? 0 : 1));
      if (way != Way::kErase) CHECK((store.text_in(started.replica.keyspace) == store.wanted()));
      if (way == Way::kRecover) store.check_settled();
    }
  }
}

TEST_CASE("parts: an export gets a large string in steps, whether it compresses or not" *
          doctest::test_suite("slow")) {
  for (const size_t noise : {size_t{0}, size_t{200'000}}) {
    for (const bool cold : {false, true}) {
      SimDisk disk(1);
      Store store(disk, 32 << 20);
      Keyspace& keyspace = store.replica.keyspace;
      keyspace.set_limits({});
      const KeyRef key = keyspace.key("large");
      SeededRandom random(1);
      std::string text(LargeBlock::kLeast + 1, 'x');
      for (size_t at = 0; at < noise; at += 8) store_fixed(&text[500'000 + at], random.next());
      store.replica.command(Effect::put_string(0, key, text, 0));
      store.replica.command(Effect::write_range(0, key, 0, "x"));
      store.checkpoint();
      if (cold) store.cool();
      const auto dump = RdbLargeDump::of(store.large(), keyspace, RdbDialect::kRedis74);
      REQUIRE(dump != nullptr);
      uint64_t at = 0;
      const auto change = [&] {
        store.replica.command(Effect::write_range(0, key, at += 999, "y"));
      };
      CHECK((dumped(store, *dump, change).bytes == text));
    }
  }
}

TEST_CASE("parts: a start releases those without a head, and misses those that are gone") {
  SimDisk disk(1);
  const auto erase_one = [&disk](bool (*is_it)(std::string_view image)) {
    Store store(disk);
    store.fill(ObjectType::kList, 0, 100);
    store.checkpoint();
    for (const auto& [ref, image] : store.records()) {
      if (!is_it(image)) continue;
      store.engine.write_records(0, {{{0, 0, {}, ref}, true, {}}}, [](auto&&...) {});
      break;
    }
    store.checkpoint();
    store.engine.close();
  };
  erase_one(is_head);
  {
    Store store(disk);
    CHECK(contents(store.replica.keyspace).empty());
    store.checkpoint();
    CHECK(store.records().empty());
    store.engine.close();
  }
  erase_one(is_part);
  SimReactor reactor;
  SeededRandom random(1);
  DiskEngine engine(reactor, disk, random, "store", {});
  RandomReplica replica(reactor, engine);
  CHECK(open_and_recover(replica.shard).status().message() == "a part of key 'large' is missing");
}

TEST_CASE("parts: a new member gets a value part by part while it changes" *
          doctest::test_suite("slow")) {
  for (const ObjectType type : kCollections) {
    CAPTURE(type);
    DiskGroup group(3);
    DiskGroup::Node& primary = group.primary();
    DiskGroup::Node& late = group.backup();
    group.stop(late);
    uint64_t added = 0;
    for (int round = 0; round < 3; ++round) {
      while (added < 2000 * uint64_t(round + 1)) add(*primary.replica, type, added++);
      group.step(50);
      group.checkpoint_all();
    }
    group.outrun_absent();
    group.cool(primary);
    size_t largest = 0;
    group.change = [&](Message* message) {
      const auto* chunk = std::get_if<SnapshotChunk>(&message->body);
      if (chunk != nullptr) largest = std::max(largest, chunk->records.size());
      return true;
    };
    late.cold = true;
    group.start(late);
    for (uint64_t n = 0; n < 200; ++n) {
      if (is_queue(type)) add(*primary.replica, type, added++);
      if (is_queue(type)) take(*primary.replica, type, n);
      group.step(5);
    }
    group.check_same();
    CHECK(largest > 0);
    CHECK(largest < 300'000);  // half of the value
    CHECK(late.keyspace().parts().count() > 100);
  }
}

TEST_CASE("parts: a damaged one comes from the others, with its value or with everything" *
          doctest::test_suite("slow")) {
  for (const uint64_t elements : {20, 500}) {
    for (const auto is_it : {is_part, is_head}) {
      CAPTURE(elements);
      DiskGroup group(4);
      DiskGroup::Node& node = group.backup();
      group.put("other", "stays");
      for (uint64_t n = 0; n < elements; ++n) add(*group.primary().replica, ObjectType::kList, n);
      group.check_same();
      group.checkpoint_all();
      damage(node, is_it);
      group.stop(node);
      group.start(node);
      group.check_same();
      CHECK(node.starts == (elements == 20 ? 2 : 3));
      group.checkpoint(node);
      group.stop(node);
      group.start(node);
      CHECK(node.core().whole());
      group.check_same();
    }
  }
}

TEST_CASE("parts: a replica that meets a damaged page starts anew, and then has the queue" *
          doctest::test_suite("slow")) {
  DiskGroup group(5);
  DiskGroup::Node& node = group.backup();
  for (uint64_t n = 0; n < 500; ++n) add(*group.primary().replica, ObjectType::kList, n);
  group.check_same();
  group.checkpoint_all();
  group.cool(node);
  damage(node, is_part);
  for (uint64_t n = 0; n < 400; ++n) {
    take(*group.primary().replica, ObjectType::kList, n);
    group.step(5);
  }
  group.check_same();
  CHECK(node.starts > 1);
}

}  // namespace holdfast::parts_test
