// Whole nodes migrate old stores, and lose power while they do.
#include <doctest/doctest.h>

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "engine/disk/disk_store.h"
#include "node/belonging/kept_commits.h"
#include "node/belonging/label.h"
#include "node/node.h"
#include "replica/replica.h"
#include "tests/support/command_fixture.h"
#include "tests/support/sim/sim_disk.h"

namespace holdfast::migration_test {
namespace {

constexpr uint16_t kPort = 6380, kPeerPort = 7380;
constexpr uint32_t kOld = 4, kMigrated = 5;
const std::string kDirectory = "store";

std::string host_of(NodeId node) { return "10.0.0." + std::to_string(node); }

uint32_t format_of(SimDisk& disk) {
  return disk::inspect_disk_store(disk, kDirectory).value().superblock.format;
}

Identity identity_on(SimDisk& disk) {
  return Label::read(disk, label_path(kDirectory)).value().identity;
}

// Gives a store the format of 0.2.0, and removes the files which that release did not have.
void make_old(SimDisk& disk) {
  const disk::DiskStore found = std::move(disk::inspect_disk_store(disk, kDirectory).value());
  for (disk::Superblock superblock : {found.superblock, found.older.value_or(found.superblock)}) {
    superblock.format = kOld;
    for (const int copy : {0, 1}) {
      AlignedBuffer block(kBlock);
      disk::encode_superblock(superblock, copy, block.span());
      const auto file = disk.open(disk::store_path(kDirectory, copy), {.direct = true});
      REQUIRE(
          file.value()->write_at(disk::superblock_offset(superblock.slot()), block.span()).ok());
      REQUIRE(file.value()->sync().ok());
    }
  }
  REQUIRE(disk.remove(label_path(kDirectory)).ok());
  (void)disk.remove(kDirectory + "/" + std::string(KeptCommits::kFileName));
  REQUIRE(disk.sync_directory(kDirectory).ok());
}

using Disks = std::map<NodeId, std::unique_ptr<SimDisk>>;

// A single server if there is one disk, or else a group.
class World {
 public:
  World(uint64_t seed, const Disks& from) : random_(seed), net_(reactor_, random_) {
    for (const auto& [id, disk] : from) disks[id] = disk->fork(random_.next());
  }

  void start(NodeId id) {
    if (is_up(id)) return;
    net_.power_on(host_of(id));
    reactor_.set_running(host_of(id));
    auto& process = processes_[id] = std::make_unique<Process>(*this, id);
    if (process->node->start().ok()) return;
    REQUIRE(!disks[id]->powered());
    cut_power(id);
  }
  void start_all() {
    for (const auto& [id, disk] : disks) start(id);
  }
  void cut_power(NodeId id) {
    net_.power_off(host_of(id));
    disks[id]->crash();
    processes_.erase(id);
    disks[id]->crash();
  }
  bool is_up(NodeId id) const { return processes_.contains(id); }

  void run(int64_t ms) {
    constexpr int64_t kStepMs = 10;
    for (; ms > 0; ms -= kStepMs) {
      reactor_.run_for(kStepMs);
      for (const auto& [id, disk] : disks) {
        if (!disk->powered()) cut_power(id);
      }
    }
  }
  // Returns 0 if nobody serves within ten seconds.
  NodeId await_primary() {
    for (int look = 0; look < 200; ++look, run(50)) {
      for (const auto& [id, process] : processes_) {
        if (shard(id).serves()) return id;
      }
    }
    return 0;
  }
  Shard& shard(NodeId id) { return *processes_.at(id)->node->shards().first(); }
  std::string ask(NodeId id, const std::vector<std::string>& words) {
    auto conn = net_.connect(Address::tcp(host_of(id), kPort));
    return TestClient(reactor_, std::move(conn.value())).run(words);
  }
  std::set<Identity> identities() {
    std::set<Identity> found;
    for (const auto& [id, disk] : disks) found.insert(identity_on(*disk));
    found.erase(0);
    return found;
  }
  // Ends all nodes at once, and returns their disks as an older release would have left them.
  Disks old_disks() {
    for (const auto& [id, disk] : disks) cut_power(id);
    for (const auto& [id, disk] : disks) make_old(*disk);
    return std::move(disks);
  }

  Disks disks;

 private:
  struct Process {
    Process(World& world, NodeId id)
        : reactor(world.reactor_, host_of(id)), net(world.net_.at(host_of(id))) {
      options.data_dir = kDirectory;
      options.resp_bind = {"0.0.0.0"};
      options.resp_port = kPort;
      options.resp_protected_mode = false;
      options.http_port = 0;
      options.engine_wal_bytes = 512 << 10;
      if (world.disks.size() > 1) {
        options.replication = Replication::kRaft;
        options.cluster_founding = Founding::kAuto;
        options.cluster_node = id;
        options.cluster_secret = std::string(32, 's');
        for (const auto& [member, disk] : world.disks) {
          options.cluster_members.push_back({member, host_of(member), kPeerPort, kPort});
        }
      }
      NodeSystem system{reactor, *net, *world.disks[id], world.random_,
                        [](ExitCode, std::string_view) {}};
      system.engine.grow_bytes = 1 << 20;
      node = std::make_unique<Node>(std::move(system), options);
    }

    SimNodeReactor reactor;
    std::unique_ptr<Net> net;
    Options options;
    std::unique_ptr<Node> node;
  };

  SimReactor reactor_;
  SeededRandom random_;
  SimNet net_;
  std::map<NodeId, std::unique_ptr<Process>> processes_;
};

// One key is in a checkpoint, and one only in the log. If `changes_members`, the primary alone has
// an entry that removes a voter.
Disks old_deployment(NodeId nodes, bool changes_members = false) {
  Disks empty;
  for (NodeId id = 1; id <= nodes; ++id) empty[id] = std::make_unique<SimDisk>(id);
  World world(1, empty);
  world.start_all();
  const NodeId primary = world.await_primary();
  REQUIRE(primary != 0);
  REQUIRE(world.ask(primary, {"SET", "saved", "1"}) == "+OK\r\n");
  REQUIRE(world.ask(primary, {"SAVE"}) == "+OK\r\n");
  REQUIRE(world.ask(primary, {"SET", "logged", "2"}) == "+OK\r\n");
  world.run(200);
  if (changes_members) {
    for (NodeId id = 1; id <= nodes; ++id) {
      if (id != primary) world.cut_power(id);
    }
    const std::string other = std::to_string(primary % nodes + 1);
    REQUIRE(world.ask(primary, {"SHARD", "REMOVEMEMBER", other}) == "+OK\r\n");
    world.run(50);
  }
  return world.old_disks();
}

void check_migrated(World& world) {
  world.start_all();
  world.run(2000);
  const NodeId primary = world.await_primary();
  REQUIRE(primary != 0);
  CHECK(world.ask(primary, {"MGET", "saved", "logged"}) == "*2\r\n$1\r\n1\r\n$1\r\n2\r\n");
  CHECK(world.identities().size() == 1);
  const std::vector<Member> voters = world.shard(primary).replica()->core().members();
  for (const Member& voter : voters) {
    const NodeId id = world.disks.size() == 1 ? 1 : voter.node;
    world.cut_power(id);
    CHECK(format_of(*world.disks[id]) == kMigrated);
    CHECK(identity_on(*world.disks[id]) != 0);
  }
}

}  // namespace

TEST_CASE("migration: a single server loses nothing, whichever write the power fails in") {
  const Disks old = old_deployment(1);
  std::set<Identity> identities;
  uint64_t writes = 0;
  for (bool was_cut = true; was_cut;) {
    ++writes;
    CAPTURE(writes);
    for (uint64_t seed = 1; seed <= 3; ++seed) {
      World world(writes * 10 + seed, old);
      world.disks[1]->power_off_after(writes);
      world.start(1);
      world.run(100);
      was_cut = !world.is_up(1);
      world.cut_power(1);
      check_migrated(world);
      identities.merge(world.identities());
    }
  }
  CHECK(writes > 6);
  CHECK(identities.size() == 1);
}

TEST_CASE("migration: a member waits for a majority, and an absent one follows later") {
  World world(2, old_deployment(3));
  world.start(1);
  CHECK(world.ask(1, {"SAVE"}).starts_with("-"));
  world.run(3000);
  world.cut_power(1);
  CHECK(format_of(*world.disks[1]) == kOld);
  CHECK(world.identities().empty());
  world.start(1);
  world.start(2);
  const NodeId primary = world.await_primary();
  REQUIRE(primary != 0);
  CHECK(world.ask(primary, {"SET", "new", "3"}) == "+OK\r\n");
  CHECK(identity_on(*world.disks[1]) != 0);
  CHECK(identity_on(*world.disks[2]) == identity_on(*world.disks[1]));
  CHECK(format_of(*world.disks[3]) == kOld);
  check_migrated(world);
}

// The third member replaces the one that has lost power, and migrates without a word from it.
TEST_CASE("migration: a group gets one identity, whichever write a member loses power in" *
          doctest::test_suite("slow")) {
  for (const bool changes_members : {false, true}) {
    const Disks old = old_deployment(3, changes_members);
    for (NodeId victim = 1; victim <= 3; ++victim) {
      const NodeId partner = victim % 3 + 1, third = partner % 3 + 1;
      for (uint64_t writes = 1; writes <= 20; ++writes) {
        CAPTURE(changes_members);
        CAPTURE(victim);
        CAPTURE(writes);
        World world(writes * 10 + victim, old);
        world.disks[victim]->power_off_after(writes);
        world.start(victim);
        world.start(partner);
        world.run(2500);
        world.cut_power(victim);
        world.cut_power(partner);
        world.start(partner);
        world.start(third);
        world.run(2500);
        REQUIRE(world.identities().size() <= 1);
        check_migrated(world);
      }
    }
  }
}

}  // namespace holdfast::migration_test
