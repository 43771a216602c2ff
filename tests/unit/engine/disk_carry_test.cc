// A shard that takes no checkpoint beside one that writes without end: its log is carried forward.
#include <doctest/doctest.h>

#include <memory>

#include "tests/support/sim/sim_disk.h"
#include "tests/support/sim/sim_reactor.h"
#include "tests/unit/engine/engine_fixtures.h"

namespace holdfast::disk_carry_test {

namespace {

constexpr ShardId kStuck = 1, kBusy = 2;
constexpr int kRingBlocks = 64;
const Engine::Done kAny = [](const Status&) {};

struct Store {
  explicit Store(SimDisk& disk)
      : engine(reactor, disk, random, "store",
               {.wal_bytes = kRingBlocks * kBlock, .grow_bytes = 1 << 20}) {
    const auto opened = engine.open();
    REQUIRE_MESSAGE(opened.ok(), opened.status().message());
    stuck = recovered_shard(opened.value(), kStuck);
    const RecoveredShard other = recovered_shard(opened.value(), kBusy);
    busy = std::max(other.last_seq, other.checkpoint.seq);
  }

  bool wait(const std::function<void(Engine::Done)>& call) {
    auto result = std::make_shared<std::optional<Status>>();
    call([result](const Status& status) { *result = status; });
    return reactor.run_until([&] { return result->has_value(); }, 3000) && (*result)->ok();
  }
  bool append(ShardId shard, const LogGroup& group) {
    return wait([&](Engine::Done done) { engine.append(shard, group, std::move(done)); });
  }
  bool checkpoint(ShardId shard, Seq seq) {
    return wait([&](Engine::Done done) { engine.finish_checkpoint(shard, {seq, "s"}, done); }) &&
           wait([&](Engine::Done done) { engine.release_prefix(shard, seq, done); });
  }
  // A block each time. Like a real shard, it takes no checkpoint without a new entry.
  bool write_blocks(int count) {
    for (int i = 0; i < count; ++i) {
      if (!reactor.run_until([this] { return !engine.wants_pause(); }, 3000)) return false;
      if (!append(kBusy, make_group(busy + 1, busy + 1))) return false;
      ++busy;
      if (engine.wants_checkpoint(kBusy) && !checkpoint(kBusy, busy)) return false;
    }
    return true;
  }
  std::string read(Seq from, Seq to) {
    std::string all;
    const Status status = engine.read_log(kStuck, from, to, [&all](Seq, std::string_view entry) {
      all += entry;
      return true;
    });
    return status.ok() ? all : status.message();
  }

  SimReactor reactor;
  SeededRandom random{1};
  DiskEngine engine;
  RecoveredShard stuck;
  Seq busy = 0;
};

std::string entries(Seq first, Seq last, std::string_view flavor = "e") {
  return std::string(*make_group(first, last, flavor).bytes);
}

// Entries 1 to 9, of which a checkpoint covers 2, with a truncated group among them.
void get_stuck(Store& store) {
  REQUIRE(store.append(kStuck, make_group(1, 3)));
  REQUIRE(store.checkpoint(kStuck, 2));
  REQUIRE(store.append(kStuck, make_group(4, 8)));
  store.engine.truncate_suffix(kStuck, 6, kAny);
  REQUIRE(store.append(kStuck, make_group(7, 9, "new")));
}

std::string stuck_entries() { return entries(3, 6) + entries(7, 9, "new"); }

}  // namespace

TEST_CASE("disk carry: a shard that takes no checkpoint does not block the others") {
  SimDisk disk(1);
  {
    Store store(disk);
    get_stuck(store);
    REQUIRE(store.write_blocks(3 * kRingBlocks));
    const size_t data_bytes = disk.read_file("store/data").value().size();
    REQUIRE(store.write_blocks(10 * kRingBlocks));
    CHECK(disk.read_file("store/data").value().size() == data_bytes);
    CHECK(store.read(3, 9) == stuck_entries());
    CHECK(store.engine.monitor().problems().empty());
    store.engine.truncate_suffix(kStuck, 7, kAny);
    REQUIRE(store.append(kStuck, make_group(8, 10, "next")));
    store.engine.close();
  }
  Store store(disk);
  CHECK(store.read(3, 10) == entries(3, 6) + entries(7, 7, "new") + entries(8, 10, "next"));
  REQUIRE(store.checkpoint(kStuck, 10));
  CHECK(store.engine.log_bytes_of(kStuck) == 0);
}

TEST_CASE("disk carry: no power cut loses an entry") {
  bool finished = false;
  for (uint64_t changes = 1; !finished; ++changes) {
    CAPTURE(changes);
    SimDisk disk(changes);
    Seq acknowledged = 0;
    {
      Store store(disk);
      get_stuck(store);
      REQUIRE(store.write_blocks(kRingBlocks / 4));
      disk.power_off_after(changes);
      finished = store.write_blocks(kRingBlocks);  // the log is carried twice
      acknowledged = store.busy;
    }
    disk.crash();
    Store store(disk);
    REQUIRE(store.stuck.last_seq == 9);
    REQUIRE(store.read(3, 9) == stuck_entries());
    REQUIRE(store.busy >= acknowledged);
    REQUIRE(store.write_blocks(kRingBlocks));
  }
}

TEST_CASE("disk carry: what the shard does while its log is carried is not undone") {
  for (int moment = 0; moment < 3 * 60; ++moment) {
    CAPTURE(moment);
    SimDisk disk(static_cast<uint64_t>(moment));
    disk.set_delay(2);
    std::string expected = stuck_entries() + entries(10, 10);
    Seq first = 3, last = 10;
    {
      Store store(disk);
      get_stuck(store);
      REQUIRE(store.write_blocks(kRingBlocks / 4));
      store.reactor.run_after(from_ms(moment / 3), [&] {
        if (moment % 3 == 1) {
          store.engine.truncate_suffix(kStuck, 4, kAny);
          store.engine.append(kStuck, make_group(5, last = 5, "other"), kAny);
          expected = entries(3, 4) + entries(5, 5, "other");
          return;
        }
        store.engine.append(kStuck, make_group(10, 10), kAny);
        if (moment % 3 == 0) return;
        store.engine.finish_checkpoint(
            kStuck, {6, "s"}, [&](const Status&) { store.engine.release_prefix(kStuck, 6, kAny); });
        first = 7;
        expected = entries(7, 9, "new") + entries(10, 10);
      });
      REQUIRE(store.write_blocks(kRingBlocks / 2));
      store.reactor.run_for(200);
      REQUIRE(store.read(first, last) == expected);
    }
    disk.crash();
    Store store(disk);
    REQUIRE(store.stuck.last_seq == last);
    REQUIRE(store.read(first, last) == expected);
  }
}

TEST_CASE("disk carry: large values go in pieces, and a checkpoint still finds their records") {
  constexpr size_t kBytes = 700'000;
  SimDisk disk(1);
  std::string all;
  {
    Store store(disk);
    for (Seq seq = 1; seq <= 5; ++seq) {
      const std::string entry = make_entry(std::string(kBytes, static_cast<char>('a' + seq)));
      LogGroup group = group_of(seq, seq, entry);
      group.large.push_back({4, kBytes, seq, 0, 1, "key" + std::to_string(seq), "head", true});
      REQUIRE(store.append(kStuck, group));
      all += entry;
    }
    REQUIRE(store.write_blocks(2 * kRingBlocks));
    const RecordKey key{0, 1, "key4"};
    REQUIRE(store.engine.has_logged_record(kStuck, key, 4));
    RecordRef ref = 0;
    store.engine.write_records(kStuck, {{key, false, {}, 4}},
                               [&ref](const Status&, const auto& refs) { ref = refs.at(0); });
    REQUIRE(store.reactor.run_until([&ref] { return ref != 0; }, 1000));
    REQUIRE(store.checkpoint(kStuck, 4));
    REQUIRE(store.write_blocks(2 * kRingBlocks));
    CHECK((store.engine.read_record(kStuck, {0, 1, "key4", ref}).value() ==
           "head" + std::string(kBytes, 'e')));
  }
  disk.crash();
  Store store(disk);
  CHECK((store.read(5, 5) == all.substr(4 * (kBytes + 4))));
}

TEST_CASE("disk carry: a shard that has filled the ring by itself makes way, too") {
  SimDisk disk(1);
  Store store(disk);
  REQUIRE(store.write_blocks(1));
  REQUIRE(store.checkpoint(kBusy, 1));
  constexpr Seq kLast = kRingBlocks + 10;
  for (Seq seq = 1; seq <= kLast; ++seq) {
    store.engine.append(kStuck, make_group(seq, seq), kAny);
    store.reactor.run_for(5);
  }
  REQUIRE(store.engine.wants_pause());
  CHECK(store.write_blocks(2 * kRingBlocks));
  CHECK(store.read(1, kLast) == entries(1, kLast));
}

TEST_CASE("disk carry: on a full device the log stays, which is a problem until there is room") {
  SimDisk disk(1);
  Store store(disk);
  const std::string entry = make_entry(std::string(3 << 20, 'v'));
  REQUIRE(store.append(kStuck, group_of(1, 1, entry)));
  disk.leave_room(0);
  CHECK(!store.write_blocks(kRingBlocks));
  const std::vector<Problem> problems = store.engine.monitor().problems();
  const auto full = std::ranges::find(problems, "log-full", &Problem::name);
  REQUIRE(full != problems.end());
  CHECK(full->text.ends_with(
      "shard 1, whose entries cannot be moved out of the way: the device is full"));
  disk.leave_room(1 << 30);
  CHECK(store.write_blocks(kRingBlocks));
  CHECK(store.engine.monitor().problems().empty());
  CHECK((store.read(1, 1) == entry));
}

}  // namespace holdfast::disk_carry_test
