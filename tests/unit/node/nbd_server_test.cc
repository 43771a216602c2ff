// Volumes over NBD: who may write, what is answered, and who gives way to new clients.
#include "node/nbd/nbd_server.h"

#include <doctest/doctest.h>

#include <memory>
#include <string>
#include <vector>

#include "engine/disk/disk_engine.h"
#include "replica/devices/volume_size.h"
#include "tests/support/command_fixture.h"
#include "tests/support/sim/sim_disk.h"
#include "tests/support/sim/sim_net.h"
#include "tests/support/sim/sim_reactor.h"

namespace holdfast::nbd_server_test {
namespace {

constexpr uint64_t kMiB = 1 << 20;

template <typename N>
std::string big(N number) {
  std::string bytes;
  for (size_t i = sizeof(N); i-- > 0;) bytes.push_back(static_cast<char>(number >> (8 * i)));
  return bytes;
}

class World {
 public:
  World()
      : net_(reactor, random_),
        volumes(reactor, disk, "volumes", "volume",
                [this](const std::string& directory, ShardId, uint64_t bytes) {
                  const DiskEngineOptions options{.wal_bytes = 16 * kMiB, .grow_bytes = kMiB};
                  return std::make_unique<Volume>(
                      reactor,
                      std::make_unique<DiskEngine>(reactor, disk, random_, directory, options),
                      bytes, ShardOptions{.single = true});
                }),
        server_(reactor, net_, local_volumes(reactor, random_, volumes)) {
    REQUIRE(server_.listen({"127.0.0.1"}, 10809).ok());
    REQUIRE(volumes.open().ok());
    REQUIRE(volumes.create("disk", kMiB).ok());
  }

  // A connection that has said nothing yet.
  std::unique_ptr<TestClient> connect() {
    auto conn = net_.connect(server_.addresses()[0]);
    REQUIRE(conn.ok());
    return std::make_unique<TestClient>(reactor, std::move(conn.value()));
  }
  // With NBD_OPT_INFO (6) or NBD_OPT_GO (7).
  std::unique_ptr<TestClient> client(uint32_t option = 7) {
    auto client = connect();
    client->send_raw(big<uint32_t>(3) + "IHAVEOPT" + big(option) + big<uint32_t>(10) +
                     big<uint32_t>(4) + "disk" + big<uint16_t>(0));
    REQUIRE(client->received(50).size() > 100);
    return client;
  }
  static std::string request(uint16_t type, uint64_t offset, uint32_t size,
                             const std::string& bytes = {}) {
    return big<uint32_t>(0x25609513) + big<uint16_t>(0) + big(type) + big<uint64_t>(1) +
           big(offset) + big(size) + bytes;
  }
  // The error; -1: there was no answer, or more than one.
  static int error_in(const std::string& answer, size_t size = 0) {
    if (answer.size() != 16 + size && answer.size() != 16) return -1;
    return static_cast<uint8_t>(answer[7]);
  }
  static int write(TestClient& client, uint64_t offset, const std::string& bytes) {
    client.send_raw(request(1, offset, static_cast<uint32_t>(bytes.size()), bytes));
    return error_in(client.received(50));
  }
  static std::string read(TestClient& client, uint64_t offset, uint32_t size) {
    client.send_raw(request(0, offset, size));
    std::string answer;
    for (int i = 0; i < 50 && answer.size() < 16 + size; ++i) answer += client.received(50);
    return error_in(answer, size) == 0 ? answer.substr(16) : "error";
  }

  SimReactor reactor;
  SimDisk disk{1};

 private:
  SeededRandom random_{1};
  SimNet net_;

 public:
  Volumes volumes;

 private:
  NbdServer server_;
};

}  // namespace

TEST_CASE("nbd: who only looks takes nothing, and who was replaced stays out") {
  World world;
  const auto first = world.client();
  CHECK(World::write(*first, 0, "first") == 0);
  const auto looks = world.client(6);
  const auto reads = world.client();
  CHECK(World::read(*reads, 0, 5) == "first");
  CHECK(World::write(*first, 0, "again") == 0);
  CHECK(World::read(*reads, 0, 5) == "again");

  const auto second = world.client();
  CHECK(World::write(*second, 0, "other") == 0);
  for (int i = 0; i < 2; ++i) {  // its connection is there still: nothing makes it connect anew
    CHECK(World::write(*first, 0, "first") == 1);
    CHECK(World::read(*first, 0, 5) == "error");
  }
  CHECK(!first->closed());
  CHECK(World::write(*second, 5, "!") == 0);
  CHECK(World::read(*reads, 0, 6) == "other!");
  const auto anew = world.client();
  CHECK(World::write(*anew, 0, "third") == 0);
  CHECK(World::write(*second, 0, "other") == 1);
}

TEST_CASE("nbd: errors behind the end are those of the protocol") {
  World world;
  const auto client = world.client();
  const auto error = [&client](uint16_t type, uint64_t offset) {
    client->send_raw(World::request(type, offset, 4096, type == 1 ? std::string(4096, 'x') : ""));
    return World::error_in(client->received(50));
  };
  for (const uint64_t offset : {kMiB, kMiB - 1, ~uint64_t{0}}) {
    CHECK(error(0, offset) == 22);
    CHECK(error(1, offset) == 28);
    CHECK(error(4, offset) == 22);
    CHECK(error(6, offset) == 28);
  }
  CHECK(error(1, kMiB - 4096) == 0);
}

TEST_CASE("nbd: a damaged part is answered once, whatever the answer waits for") {
  World world;
  const auto client = world.client();
  REQUIRE(World::write(*client, 0, std::string(2 * Volume::kChunk, 'x')) == 0);
  Shard& shard = world.volumes.find("disk")->shard();
  for (int i = 0; i < 3; ++i) {
    if (!shard.checkpoint().running()) shard.checkpoint().start();
    world.reactor.run_for(200);
  }
  REQUIRE(shard.cold_values().cool(kMiB, 1'000'000) > 0);
  REQUIRE(World::write(*client, Volume::kChunk, "changed") == 0);
  world.disk.fail_reads("volumes/disk/data", 0, 1 << 30);
  world.disk.stall_until(world.reactor.clock().mono() + 1s);
  // What was written is not on stable media when it is read together with what is damaged.
  client->send_raw(World::request(1, Volume::kChunk, 3, "new") +
                   World::request(0, 0, 2 * Volume::kChunk));
  const std::string answers = client->received(3000);
  CHECK(answers.size() == 32);
}

TEST_CASE("nbd: answers that wait for a commit are bounded") {
  World world;
  const auto client = world.client();
  REQUIRE(World::write(*client, 0, "first") == 0);
  const Shard& shard = world.volumes.find("disk")->shard();
  const Seq before = shard.last_seq();
  world.disk.stall_until(world.reactor.clock().mono() + 1s);
  constexpr size_t kFlushes = 20'000;
  std::string requests = World::request(1, 0, 1, "a");
  for (size_t i = 0; i < kFlushes; ++i) requests += World::request(3, 0, 0);
  client->send_raw(requests + World::request(1, 0, 1, "b"));
  CHECK(client->received(500).empty());
  CHECK(shard.last_seq() == before + 1);
  CHECK(client->received(2000).size() == 16 * (kFlushes + 2));
}

TEST_CASE("nbd: silent clients give way to new ones, and those who write do not") {
  World world;
  const auto writer = world.client();
  REQUIRE(World::write(*writer, 0, "x") == 0);
  std::vector<std::unique_ptr<TestClient>> silent;
  for (size_t i = 0; i < 2 * NbdServer::kMostConnections; ++i) {
    silent.push_back(i % 2 == 0 ? world.connect() : world.client());
  }
  const auto late = world.client();
  CHECK(World::read(*late, 0, 1) == "x");
  CHECK(World::write(*writer, 0, "y") == 0);
}

TEST_CASE("volume: made smaller and larger again, it has zeros there") {
  constexpr uint64_t kLess = 5 * Volume::kUnit;  // within a chunk
  const std::string old(kMiB, 'x');
  World world;
  REQUIRE(World::write(*world.client(), 0, old) == 0);
  REQUIRE(world.volumes.resize("disk", kLess).ok());
  erase_behind_end(*world.volumes.find("disk"), 1);
  REQUIRE(world.volumes.resize("disk", kMiB).ok());
  CHECK(World::read(*world.client(), 0, kMiB) ==
        old.substr(0, kLess) + std::string(kMiB - kLess, '\0'));
}

}  // namespace holdfast::nbd_server_test
