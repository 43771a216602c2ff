// WAL: who may write, what is refused with what, and what a reader is told.
#include <doctest/doctest.h>

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "engine/disk/disk_engine.h"
#include "replica/devices/wal_device.h"
#include "tests/support/command_fixture.h"
#include "tests/support/sim/sim_disk.h"

namespace holdfast::wal_command_test {
namespace {

// A server that keeps WAL devices, which have a reactor of their own.
struct World {
  explicit World(SimDisk& disk) : f({}, nullptr, 1, hooks(disk)) { REQUIRE(devices->open().ok()); }
  ~World() { devices->close(); }
  World(const World&) = delete;
  World& operator=(const World&) = delete;

  ServerHooks hooks(SimDisk& disk) {
    const auto make = [this, &disk](const std::string& directory, ShardId, uint64_t bytes) {
      const DiskEngineOptions options{.wal_bytes = WalDevice::ring_bytes(bytes),
                                      .grow_bytes = 1 << 20};
      return std::make_unique<WalDevice>(
          reactor, std::make_unique<DiskEngine>(reactor, disk, random, directory, options), bytes,
          ShardOptions{.single = true});
    };
    devices = std::make_unique<WalDevices>(reactor, disk, "devices", "WAL device", make);
    ServerHooks hooks;
    hooks.wal = devices.get();
    return hooks;
  }

  void run_for(int64_t ms) {
    for (; ms > 0; --ms) {
      reactor.run_for(1);
      f.advance_ms(1);
    }
  }
  // So many replies, or what came within a minute.
  std::string replies(size_t count) {
    std::string all;
    for (int ms = 0; ms < 60'000 && count > 0; ++ms) {
      reactor.run_for(1);
      const std::string more = f.client().received(1);
      all += more;
      count -= std::min(count, static_cast<size_t>(std::ranges::count(more, '\n')));
    }
    return all;
  }
  // REQUIRES: the reply is not longer than that.
  std::string run(const std::vector<std::string>& args, size_t lines = 1) {
    f.client().send(args);
    return replies(lines);
  }
  std::string append(const std::string& name, const std::vector<std::string>& options,
                     const std::vector<std::string>& records) {
    return run(words(name, options, records));
  }
  static std::vector<std::string> words(const std::string& name,
                                        const std::vector<std::string>& options,
                                        const std::vector<std::string>& records) {
    std::vector<std::string> all = {"WAL", "APPEND", name};
    all.insert(all.end(), options.begin(), options.end());
    all.insert(all.end(), {"RECORDS", std::to_string(records.size())});
    all.insert(all.end(), records.begin(), records.end());
    return all;
  }

  SimReactor reactor;
  SeededRandom random{7};
  std::unique_ptr<WalDevices> devices;
  CommandFixture f;
};

std::string number(const std::string& reply) {
  REQUIRE(reply[0] == ':');
  return reply.substr(1, reply.size() - 3);
}

bool begins(const std::string& reply, const std::string& with) { return reply.starts_with(with); }

}  // namespace

TEST_CASE("wal: the number of a writer to a dropped device is never valid again" *
          doctest::test_suite("slow")) {
  SimDisk disk(1);
  std::string old;
  for (int life = 0; life < 3; ++life) {
    World world(disk);
    world.f.advance_ms(100'000 * life);  // its clock has begun anew
    for (int i = 0; i < 2; ++i) {
      REQUIRE(world.run({"WAL", "CREATE", "z", "SIZE", "16mb"}) == "+OK\r\n");
      if (!old.empty()) CHECK(begins(world.append("z", {"FENCE", old}, {"late"}), "-FENCED"));
      const std::string fence = number(world.run({"WAL", "OPEN", "z"}));
      CHECK(fence != old);
      if (!old.empty()) CHECK(begins(world.append("z", {"FENCE", old}, {"late"}), "-FENCED"));
      CHECK(begins(world.append("z", {"FENCE", fence}, {"new"}), ":"));
      old = fence;
      REQUIRE(world.run({"WAL", "DROP", "z"}) == "+OK\r\n");
      world.run_for(1000);
    }
  }
}

TEST_CASE("wal: a pipeline of appends leaves no gap where one is refused" *
          doctest::test_suite("slow")) {
  SimDisk disk(1);
  World world(disk);
  REQUIRE(world.run({"WAL", "CREATE", "z", "SIZE", "16mb"}) == "+OK\r\n");
  std::string pipeline;
  for (int i = 0; i < 60; ++i) {  // larger and smaller ones: the smaller ones would fit
    pipeline +=
        encode_request(World::words("z", {}, {std::string(i % 3 == 0 ? 900000 : 9000, 'r')}));
  }
  world.f.client().send_raw(pipeline);
  std::string replies = world.replies(60);
  const size_t refused = replies.find("-WALFULL");
  REQUIRE(refused != std::string::npos);
  CHECK(replies.find("\n:", refused) == std::string::npos);
  // Nor does one that comes later, until there is room for all.
  CHECK(begins(world.append("z", {}, {"small"}), "-WALFULL"));
  REQUIRE(world.run({"WAL", "TRIM", "z", "40"}) == "+OK\r\n");
  CHECK(begins(world.append("z", {}, {"small"}), ":"));

  const std::string end = std::to_string(std::stoi(number(world.run({"WAL", "SYNC", "z"}))) + 1);
  world.f.client().send_raw(encode_request({"WAL", "READ", "z", end, "BLOCK", "50"}) +
                            encode_request({"WAL", "APPEND", "z", "RECORDS", "2", "one"}) +
                            encode_request(World::words("z", {}, {"behind it"})));
  replies = world.replies(3).substr(5);  // the first one is "*-1"
  CHECK(std::ranges::count(replies, '-') >= 2);
  CHECK(replies.find(':') == std::string::npos);
  CHECK(begins(world.append("z", {}, {"sent when that was known"}), ":"));
}

TEST_CASE("wal: an append waits for room that is being made" * doctest::test_suite("slow")) {
  SimDisk disk(1);
  World world(disk);
  REQUIRE(world.run({"WAL", "CREATE", "z", "SIZE", "16mb"}) == "+OK\r\n");
  const std::string large(900000, 'r');
  std::vector<std::string> kept;
  for (int i = 0; i < 60; ++i) {
    std::string reply = world.append("z", {}, {large});
    if (reply[0] == '-') {
      REQUIRE(world.run({"WAL", "TRIM", "z", kept[2]}) == "+OK\r\n");
      kept.erase(kept.begin(), kept.begin() + 2);
      reply = world.append("z", {}, {large});
    }
    kept.push_back(number(reply));
  }
}

TEST_CASE("wal: appends behind one that waits for room share its fate" *
          doctest::test_suite("slow")) {
  for (const std::string end : {"TIMEOUT", "ERROR", "room"}) {
    for (const bool alone : {false, true}) {
      CAPTURE(end);
      CAPTURE(alone);
      SimDisk disk(1);
      World world(disk);
      REQUIRE(world.run({"WAL", "CREATE", "z", "SIZE", "16mb"}) == "+OK\r\n");
      const std::string id = number(world.run({"CLIENT", "ID"})), large(900000, 'r');
      TestClient& other = world.f.connect();
      while (begins(world.append("z", {}, {large}), ":")) {
      }
      // The device stands still while only the server runs, so the trimmed room does not come yet.
      world.f.connect().send({"WAL", "TRIM", "z", "10"});
      world.f.advance_ms(10);
      world.f.client().send(World::words("z", {}, {large}));
      if (!alone) world.f.client().send(World::words("z", {}, {"behind it"}));
      world.f.advance_ms(100);
      if (end != "room") REQUIRE(other.run({"CLIENT", "UNBLOCK", id, end}) == ":1\r\n");
      const std::string replies = world.replies(alone ? 1 : 2);
      CAPTURE(replies);
      CHECK(std::ranges::count(replies, end == "room" ? ':' : '-') == (alone ? 1 : 2));
      CHECK(begins(world.append("z", {}, {"sent when that was known"}), ":"));
    }
  }
}

TEST_CASE("wal: AFTER appends only behind the last record") {
  SimDisk disk(1);
  std::string last;
  for (int life = 0; life < 2; ++life) {
    World world(disk);
    if (life == 0) {
      REQUIRE(world.run({"WAL", "CREATE", "z", "SIZE", "16mb"}) == "+OK\r\n");
      CHECK(begins(world.append("z", {"AFTER", "7"}, {"a"}), "-NOTLAST"));
      last = number(world.append("z", {"AFTER", "0"}, {"a"}));
    }
    const std::string fence = number(world.run({"WAL", "OPEN", "z"}));  // has a number, too
    const std::vector<std::string> behind = {"FENCE", fence, "AFTER", last};
    const std::string next = number(world.append("z", behind, {"b", "c"}));
    CHECK(begins(world.append("z", behind, {"d"}), "-NOTLAST"));
    last = std::to_string(std::stoi(next) + 1);
    REQUIRE(world.run({"WAL", "TRIM", "z", std::to_string(std::stoi(last) + 1), "FENCE", fence}) ==
            "+OK\r\n");
    world.run_for(100);
  }
}

TEST_CASE("wal: a reader is told when it has missed something, and when it asks for too much") {
  SimDisk disk(1);
  World world(disk);
  REQUIRE(world.run({"WAL", "CREATE", "z", "SIZE", "16mb"}) == "+OK\r\n");
  const int read = std::stoi(number(world.append("z", {}, {"a"})));
  const std::string fence = number(world.run({"WAL", "OPEN", "z"}));
  const std::string b = number(world.append("z", {"FENCE", fence}, {"b"}));
  REQUIRE(world.run({"WAL", "TRIM", "z", b, "FENCE", fence}) == "+OK\r\n");
  // Between the two is only the opening.
  CHECK(world.run({"WAL", "READ", "z", std::to_string(read + 1)}, 5) ==
        "*1\r\n*2\r\n:" + b + "\r\n$1\r\nb\r\n");
  CHECK(begins(world.run({"WAL", "READ", "z", std::to_string(read)}), "-TRIMMED"));
  CHECK(begins(world.run({"WAL", "READ", "z", "1000", "BLOCK", "0"}), "-ERR the log ends"));
}

}  // namespace holdfast::wal_command_test
