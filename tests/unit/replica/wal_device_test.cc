// A WAL device through cuts of power: what was committed is there, in order, and what was trimmed
// stays away.
#include <doctest/doctest.h>

#include <map>
#include <string>
#include <vector>

#include "engine/disk/disk_engine.h"
#include "engine/disk/new_store.h"
#include "replica/devices/wal_device.h"
#include "tests/support/sim/sim_disk.h"
#include "tests/support/sim/sim_reactor.h"

namespace holdfast::wal_device_test {

namespace {

const std::string kLarge(200'000, 'r');

// A process. It ends with the power.
struct Process {
  Process(SimDisk& disk, uint64_t seed)
      : random(seed),
        devices(
            reactor, disk, "devices", "WAL device",
            [this, &disk](const std::string& directory, ShardId, uint64_t bytes) {
              const DiskEngineOptions options{.wal_bytes = WalDevice::ring_bytes(bytes),
                                              .grow_bytes = 1 << 20};
              return std::make_unique<WalDevice>(
                  reactor, std::make_unique<DiskEngine>(reactor, disk, random, directory, options),
                  bytes, ShardOptions{.single = true});
            },
            [this, &disk](const std::string& directory, uint64_t bytes) {
              return disk::filled_store_steps(disk, directory, WalDevice::ring_bytes(bytes),
                                              random);
            }) {}

  void turn() {
    devices.submit();
    reactor.run_for(static_cast<int64_t>(random.below(4)));
  }
  std::map<Seq, std::string> records(WalDevice& device) {
    std::map<Seq, std::string> found;
    const Seq last = device.shard().commit_seq();
    for (bool all = false; !all;) {
      const auto reader = device.reader(found.empty() ? device.first() : found.rbegin()->first + 1);
      for (int turns = 0; turns < 1000 && !all; ++turns) {
        all = reader->read(last, [&found](const EntryHeader& header, std::string_view entry) {
          if (header.kind == EntryKind::kCommand) {
            found[header.seq] = entry.substr(kEntryHeaderBytes);
          }
          return true;
        });
        REQUIRE(reader->lost().ok());
        reactor.run_for(5);
      }
    }
    return found;
  }

  SimReactor reactor;
  SeededRandom random;
  WalDevices devices;
};

}  // namespace

TEST_CASE("wal device: the files of new devices are made a little in each turn") {
  SimDisk disk(1);
  Process process(disk, 1);
  std::string outcomes;
  uint64_t opening = 0;  // changes of the disk in this turn
  for (const std::string name : {"a", "a", "unwanted", "b"}) {
    process.devices.prepare(name, WalDevice::kLeastBytes, 0, [&, name](const Status& prepared) {
      outcomes += prepared.ok() ? name + " " : "taken ";
      if (!prepared.ok() || name == "unwanted") return;
      const uint64_t before = disk.changes();
      REQUIRE(process.devices.create(name, WalDevice::kLeastBytes).ok());
      opening = disk.changes() - before;
    });
  }
  CHECK(disk.changes() == 0);
  while (process.devices.prepares()) {
    const uint64_t before = disk.changes();
    opening = 0;
    process.reactor.run_for(1);
    CHECK(opening <= 12);
    CHECK(disk.changes() - before - opening <= 6);
  }
  CHECK(outcomes == "a taken unwanted b ");
  CHECK(disk.list("devices").value() == std::vector<std::string>{"a", "b"});
}

TEST_CASE("wal device: one whose files were not finished is gone after a restart") {
  SimDisk disk(1);
  {
    Process process(disk, 1);
    process.devices.prepare("a", WalDevice::kLeastBytes, 0, [](const Status&) { FAIL("closed"); });
    process.reactor.run_for(5);
    REQUIRE(disk.exists("devices/a"));
    process.devices.close();
    process.reactor.run_for(100);
  }
  Process process(disk, 2);
  REQUIRE(process.devices.open().ok());
  CHECK(!disk.exists("devices/a"));
}

TEST_CASE("wal device: what was committed outlives cuts of power, and what was trimmed does not" *
          doctest::test_suite("slow")) {
  for (uint64_t seed = 1; seed <= 12; ++seed) {
    CAPTURE(seed);
    SimDisk disk(seed);
    SeededRandom random(seed);
    std::map<Seq, std::string> written;
    Seq durable = 0;
    Seq gone = 1, kept = 1;  // what lies before, and from there on: a trim may be half way
    uint64_t fence = 0;
    for (int life = 0; life < 6; ++life) {
      Process process(disk, seed * 100 + static_cast<uint64_t>(life));
      REQUIRE(process.devices.open().ok());
      if (life == 0) REQUIRE(process.devices.create("log", WalDevice::kLeastBytes).ok());
      WalDevice& device = *process.devices.find("log");
      const std::map<Seq, std::string> found = process.records(device);
      // Those that were not committed may be there, or not.
      for (const auto& [seq, record] : written) {
        if (seq < gone) CHECK(!found.contains(seq));
        if (seq >= kept && seq <= durable) CHECK(found.at(seq) == record);
      }
      for (const auto& [seq, record] : found) CHECK(written.at(seq) == record);
      CHECK(device.fence() >= fence);
      written = found;

      disk.power_off_after(20 + random.below(300));
      while (disk.powered()) {
        const std::string record(random.below(random.below(4) == 0 ? 300000 : 300),
                                 static_cast<char>('a' + random.below(26)));
        const std::string_view one[] = {record};
        if (random.below(50) == 0) {
          (void)device.open_writer(1);
        } else if (device.shard().commit_seq() > kept &&
                   (!device.has_room(one) || random.below(40) == 0)) {
          kept += random.below(device.shard().commit_seq() - kept) + 1;
          const Result<Seq> trimmed = device.trim(kept, 1);
          REQUIRE(trimmed.ok());
          while ((device.shard().commit_seq() < trimmed.value() || device.frees_room()) &&
                 disk.powered()) {
            process.turn();
          }
          const bool logged =
              trimmed.value() != 0 && device.shard().commit_seq() >= trimmed.value();
          if (logged || disk.powered()) gone = kept;
        } else if (device.has_room(one) && !device.busy()) {
          written[device.append(one, 1)] = record;
        }
        if (random.below(3) == 0) process.turn();
        if (device.shard().failed()) break;
        durable = device.shard().commit_seq();
        fence = device.fence();
      }
      durable = std::max(durable, device.shard().commit_seq());
      fence = 0;  // the newest was maybe not committed
      disk.crash();
    }
  }
}

TEST_CASE("wal device: of what is appended together, all is there after a cut of power, or none" *
          doctest::test_suite("slow")) {
  size_t whole = 0, none = 0;
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    CAPTURE(seed);
    SimDisk disk(seed);
    {
      Process process(disk, seed);
      REQUIRE(process.devices.create("log", WalDevice::kLeastBytes).ok());
      disk.power_off_after(1 + seed / 2);
      const std::vector<std::string_view> records(20, std::string_view(kLarge));
      process.devices.find("log")->append(records, 1);
      for (int i = 0; i < 50 && disk.powered(); ++i) process.turn();
    }
    disk.crash();
    Process process(disk, seed + 100);
    REQUIRE(process.devices.open().ok());
    const size_t found = process.records(*process.devices.find("log")).size();
    CHECK((found == 0 || found == 20));
    ++(found == 0 ? none : whole);
  }
  CHECK(whole > 0);
  CHECK(none > 0);
}

}  // namespace holdfast::wal_device_test
