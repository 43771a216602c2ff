// Snapshots: a member that is too far behind the log gets the whole state, under load, whatever is
// interrupted meanwhile; on an engine with refs and on one that overwrites in place.
#include <doctest/doctest.h>

#include <map>
#include <memory>
#include <set>

#include "engine/disk/disk_engine.h"
#include "engine/mem_engine.h"
#include "replica/replica.h"
#include "replica/snapshots/snapshot_rows.h"
#include "replica/snapshots/snapshots.h"
#include "tests/support/contents.h"
#include "tests/support/disk_group.h"
#include "tests/support/random_replica.h"
#include "tests/support/sim/sim_disk.h"
#include "tests/support/sim/sim_reactor.h"

namespace holdfast::snapshot_test {

namespace {

// What stays of a node when its process ends.
struct DiskMedia {
  DiskMedia(Random& draws, NodeId) : random(draws), disk(draws.next()) {}
  std::unique_ptr<Engine> open(SimReactor& reactor) {
    return std::make_unique<DiskEngine>(
        reactor, disk, random, "store",
        DiskEngineOptions{.wal_bytes = 8 << 20, .grow_bytes = 1 << 20});
  }
  Random& random;
  SimDisk disk;
};
struct MemMedia {
  MemMedia(Random&, NodeId node) : engine(std::make_shared<MemEngine>(true, 0x100 + node)) {}
  std::shared_ptr<Engine> open(SimReactor&) const { return engine; }
  std::shared_ptr<MemEngine> engine;  // lives on: what was written is there
};

template <typename Media>
class World {
 public:
  struct Node {
    Node(World& world, NodeId node) : id(node), media(world.random, node) {}
    NodeId id;
    Media media;
    std::shared_ptr<Engine> engine;
    std::unique_ptr<RandomReplica> replica;
    std::unique_ptr<RandomReplica> neighbour;  // another shard, in the same store
    bool start_anew = false;
    int starts = 0;
    bool was_untrusted = false;

    Shard& shard() { return replica->shard; }
    const ReplicaCore& core() { return shard().replica()->core(); }
  };

  explicit World(uint64_t seed, bool shared_stores = false) : random(seed), shared(shared_stores) {
    for (const NodeId id : {1U, 2U})
      start(*nodes.emplace(id, std::make_unique<Node>(*this, id)).first->second);
    step_all(50);
    a().shard().replica()->step(Found{{{a().core().self()}, {}}});
    REQUIRE(until([this] { return a().shard().serves(); }, 5000));
  }
  ~World() {
    for (auto& [id, node] : nodes) stop(*node);
  }
  Node& a() { return *nodes[1]; }
  Node& b() { return *nodes[2]; }

  void start(Node& node) {
    ++node.starts;
    node.start_anew = false;
    node.engine = node.media.open(reactor);
    ShardOptions options;
    options.checkpoint_log_bytes = checkpoint_log_bytes;
    options.replica.self.node = node.id;
    options.replica.memory_bytes = 64 << 10;
    options.random = &random;
    options.shares_store = shared;
    options.memory_is_short = [this](uint64_t) { return memory_is_short; };
    options.hooks.send = [this](const Message& message) { deliver(message); };
    node.replica = std::make_unique<RandomReplica>(reactor, *node.engine, std::move(options));
    node.shard().events().on_outdated = [&node](std::string_view) { node.start_anew = true; };
    node.shard().events().on_failure = [](const Status& s) { FAIL(s.message()); };
    const auto found = open_store(*node.engine, 0, true);
    REQUIRE_MESSAGE(found.ok(), found.status().message());
    recover(node.shard(), found.value());
    if (shared) {
      node.neighbour = std::make_unique<RandomReplica>(reactor, *node.engine, 1 << 30, false, 1);
      recover(node.neighbour->shard, found.value());
    }
    node.was_untrusted = node.was_untrusted || !node.core().trusted();
  }
  static void recover(Shard& shard, const std::vector<RecoveredShard>& found) {
    const auto recovered = shard.recover(recovered_shard(found, shard.id()));
    REQUIRE_MESSAGE(recovered.ok(), recovered.status().message());
  }
  void stop(Node& node) {
    node.engine->close();
    node.neighbour.reset();
    node.replica.reset();
    node.engine.reset();
  }
  void restart(Node& node) {
    stop(node);
    start(node);
  }

  void deliver(const Message& message) {
    const bool snapshot = std::holds_alternative<SnapshotChunk>(message.body);
    if (lose_end && std::holds_alternative<SnapshotEnd>(message.body)) return;
    if (snapshot && lose_chunks != 0 && random.one_in(lose_chunks)) return;
    if (snapshot) count(std::get<SnapshotChunk>(message.body));
    const bool rest = std::holds_alternative<SnapshotEnd>(message.body);
    reactor.run_after(from_ms(snapshot || rest ? chunk_ms : 0), [this, message] {
      const auto to = nodes.find(message.to.node);
      if (to == nodes.end() || to->second->replica == nullptr) return;
      to->second->shard().replica()->receive(message);
    });
  }

  void count(const SnapshotChunk& chunk) {
    ++chunks;
    const Bytes records = chunk.records.together();
    const Status read = visit_rows(*records, [this](DbId, std::string_view key, std::string_view) {
      ++rows;
      keys.emplace(key);
      return Status();
    });
    CHECK(read.ok());
  }

  // Time passes, with writes at A if `load`.
  void step_all(int64_t ms) {
    for (int64_t i = 0; i < ms; i += 5) {
      if (cool) a().shard().cold_values().cool(UINT64_MAX, 1'000'000);
      if (load && a().shard().accepts_writes()) {
        for (int j = 0; j < 4; ++j) a().replica->random_command(random);
      }
      for (auto& [id, node] : nodes) node->shard().submit();
      reactor.run_for(5);
      for (auto& [id, node] : nodes) {
        if (node->start_anew) restart(*node);
      }
    }
  }
  template <typename Predicate>
  bool until(Predicate done, int64_t ms) {
    for (int64_t i = 0; i < ms && !done(); i += 5) step_all(5);
    return done();
  }
  void checkpoint(Node& node) { checkpoint(node.shard()); }
  void checkpoint(Shard& shard) {
    bool done = false;
    shard.checkpoint().start([&done](const Status& status) { done = status.ok(); });
    REQUIRE(until([&done] { return done; }, 60'000));
  }
  // A has data, and not the log of all of it.
  void fill() {
    load = true;
    for (int i = 0; i < 4; ++i) {
      step_all(200);
      checkpoint(a());
    }
    for (uint64_t i = 0; i < kLarge; ++i) put_large(i);
    step_all(5);
    checkpoint(a());
    checkpoint(a());
    checkpoint(a());
    REQUIRE(a().core().tail().base().seq > 10);
  }
  // B misses more of the log than A keeps for it.
  void fill_without_b() {
    const uint64_t usual = std::exchange(checkpoint_log_bytes, 512 << 10);
    restart(a());
    checkpoint_log_bytes = usual;
    a().replica->empties_slots = false;  // That could leave little to be sent.
    auto away = std::move(nodes[2]);
    nodes.erase(2);
    fill();
    nodes[2] = std::move(away);
  }
  void put_large(uint64_t i) {
    RandomReplica& replica = *a().replica;
    const std::string key = "large" + std::to_string(i);
    const std::string value = std::string(10'000, 'x') + std::to_string(++larges);
    replica.command(Effect::put_string(5, replica.keyspace.key(key), value, 0));
  }
  void erase_large(uint64_t i) {
    RandomReplica& replica = *a().replica;
    replica.command(Effect::erase(5, replica.keyspace.key("large" + std::to_string(i))));
  }
  void add_b() {
    Membership to = a().core().membership();
    to.learners.push_back(b().core().self());
    a().shard().replica()->step(ChangeMembers{to});
  }
  // B has had a snapshot: it takes no checkpoints by itself.
  bool installed() { return b().core().tail().base().seq > 0; }
  bool caught_up() {
    return b().shard().commit_seq() == a().shard().last_seq() && b().core().trusted() &&
           a().shard().commit_seq() == a().shard().last_seq();
  }
  void check_same() {
    load = false;
    REQUIRE(until([this] { return caught_up(); }, 120'000));
    CHECK(contents(b().replica->keyspace) == contents(a().replica->keyspace));
    CHECK(b().replica->keyspace.catalog().db_map() == a().replica->keyspace.catalog().db_map());
  }

  static constexpr uint64_t kLarge = 600;
  SimReactor reactor;
  SeededRandom random;
  const bool shared;
  uint64_t larges = 0;
  uint64_t checkpoint_log_bytes = 1 << 30;  // of nodes that start
  std::map<NodeId, std::unique_ptr<Node>> nodes;
  bool load = false;
  bool cool = false;  // A's values are on the device only, whenever they may be
  bool memory_is_short = false;
  uint64_t lose_chunks = 0;
  bool lose_end = false;
  uint64_t chunks = 0, rows = 0;
  std::set<std::string> keys;  // of those rows
  int64_t chunk_ms = 0;        // that each is on its way
};

}  // namespace

#define MEDIA DiskMedia, MemMedia

TEST_CASE_TEMPLATE("snapshot: a new member gets everything, while it changes", M, MEDIA) {
  World<M> world(3);
  world.a().replica->empties_slots = false;  // That could leave little to be sent.
  world.fill();
  world.add_b();
  REQUIRE(world.until([&] { return world.installed(); }, 20'000));
  world.step_all(300);
  CHECK(world.b().core().tail().base().seq > 0);
  CHECK(world.chunks > 8);
  world.check_same();
  CHECK(world.b().starts == 1);
  world.restart(world.b());
  world.load = true;
  world.step_all(200);
  world.check_same();
}

TEST_CASE_TEMPLATE("snapshot: who was far behind forgets what it had", M, MEDIA) {
  World<M> world(4);
  world.add_b();
  world.load = true;
  world.step_all(300);
  world.check_same();  // by the log
  CHECK(world.b().starts == 1);
  CHECK(world.chunks == 0);
  world.fill_without_b();
  world.check_same();
  CHECK(world.installed());
  CHECK(world.b().starts == 1);
}

TEST_CASE("snapshot: one that was not finished leaves a shared store what it had") {
  World<DiskMedia> world(11, true);
  world.add_b();
  world.load = true;
  world.step_all(300);
  world.check_same();
  world.checkpoint(world.b());
  const Model own = contents(world.b().replica->keyspace);
  world.fill_without_b();
  world.load = false;
  world.lose_end = true;
  REQUIRE(world.until([&] { return world.chunks > 8; }, 20'000));
  world.step_all(100);
  CHECK(world.b().starts == 1);
  world.b().neighbour->put(0, "key");
  world.b().neighbour->shard.submit();
  world.checkpoint(world.b().neighbour->shard);

  world.restart(world.b());
  CHECK(world.b().core().trusted());
  CHECK(contents(world.b().replica->keyspace) == own);
  CHECK(contents(world.b().neighbour->keyspace).size() == 1);
  world.lose_end = false;
  world.check_same();
}

// The primary and the member that it sends a snapshot are a majority, and all that is left.
TEST_CASE("snapshot: writes that wait for the member that it is for do not hold it up for ever") {
  DiskGroup group(12);
  const NodeId first = group.primary().id, behind = first % 3 + 1, other = behind % 3 + 1;
  group.stop(*group.nodes[behind]);
  for (int i = 0; i < 300; ++i) group.put("key" + std::to_string(i), std::string(1000, 'v'));
  group.outrun_absent();
  bool begun = false;
  group.change = [&](Message* message) {
    if (message->from.node == other || message->to.node == other) return !begun;
    if (begun || !std::holds_alternative<SnapshotBegin>(message->body)) return true;
    begun = true;
    group.reactor.post([&group, first] {  // before anything is read for it
      RandomReplica& replica = *group.nodes[first]->replica;
      replica.command(Effect::put_string(0, replica.keyspace.key("last"), "word", 0));
    });
    return true;
  };
  group.start(*group.nodes[behind]);
  REQUIRE(group.until([&] { return begun; }));
  group.step(1000);
  CHECK(group.nodes[first]->shard().commit_seq() < group.nodes[first]->shard().last_seq());

  REQUIRE(group.until([&] { return group.value(*group.nodes[behind], "last") == "word"; }));
  CHECK(group.value(group.primary(), "last") == "word");
}

TEST_CASE("snapshot: that one is not finished can be said without knowing the members") {
  for (const Membership& known : {Membership{}, Membership{{{2, 7}, {3, 8}}, {{4, 9}}}}) {
    Keyspace keyspace(0);
    LogSummary log;
    Membership members;
    bool whole = true;
    const std::string state = encode_unfinished_state(known);
    REQUIRE(load_checkpoint_state(state, &log, &members, keyspace, &whole).ok());
    CHECK(!whole);
    CHECK(members == known);
  }
}

TEST_CASE("snapshot: another shard of the node serves meanwhile, and notices nothing") {
  World<DiskMedia> world(10, true);
  RandomReplica& other = *world.b().neighbour;
  int changes = 0;
  other.shard.events().on_serving = [&changes](bool) { ++changes; };
  const Epoch epoch = other.shard.epoch();
  world.fill();
  world.chunk_ms = 20;
  world.add_b();
  uint64_t written = 0;
  while (!world.installed() && written < 20'000) {
    REQUIRE(other.shard.accepts_writes());
    other.put(0, ("key" + std::to_string(written++)).c_str());
    other.shard.submit();
    world.step_all(5);
    REQUIRE(other.shard.commit_seq() + 10 > other.shard.last_seq());
    if (written == 5) world.checkpoint(other.shard);
  }
  world.check_same();
  CHECK(written > 5);  // The checkpoint came in the middle.
  CHECK(other.keyspace.size(0) == written);
  CHECK(other.shard.epoch() == epoch);
  CHECK(changes == 0);
  CHECK(world.b().starts == 1);
}

TEST_CASE_TEMPLATE("snapshot: one that was not finished is followed by another, in place" *
                       doctest::test_suite("slow"),
                   M, MEDIA) {
  World<M> world(21);
  world.fill();
  world.lose_end = true;
  world.add_b();
  REQUIRE(world.until([&] { return world.chunks > 8; }, 20'000));
  world.step_all(20'000);
  CHECK(!world.installed());
  CHECK(!world.b().shard().shows_committed());
  const uint64_t first = world.chunks;
  REQUIRE(world.until([&] { return world.chunks > first; }, 60'000));
  world.lose_end = false;
  world.check_same();
  CHECK(world.b().shard().shows_committed());
  CHECK(world.b().starts == 1);
  world.checkpoint(world.b());
  world.restart(world.b());
  world.check_same();
}

TEST_CASE("snapshot: none comes after one that was not finished, as the log will do") {
  World<DiskMedia> world(22);
  world.add_b();
  world.load = true;
  world.step_all(300);
  world.check_same();
  const LogSummary base{{1, 1 << 20, 7}, {}};
  Message message{
      0, world.a().core().epoch(), world.a().core().self(), world.b().core().self(), {}};
  message.body = SnapshotBegin{
      1, base, encode_checkpoint_state(base, world.a().core().membership(), Keyspace(0))};
  world.b().shard().replica()->receive(message);
  world.load = true;
  world.step_all(100);
  CHECK(!world.b().shard().shows_committed());
  message.body = SnapshotChunk{1, 5, nullptr};  // not the one that was to come
  world.b().shard().replica()->receive(message);
  world.load = false;
  REQUIRE(world.until([&] { return world.b().starts == 2; }, 5000));
  world.check_same();
}

TEST_CASE("snapshot: where memory is short, values stay on the device") {
  World<DiskMedia> world(23);
  world.memory_is_short = true;
  world.fill();
  world.add_b();
  REQUIRE(world.until([&] { return world.installed(); }, 20'000));
  uint64_t left = 0, cold = 0;  // the random commands empty some slots
  Keyspace& keyspace = world.b().replica->keyspace;
  for (uint64_t i = 0; i < world.kLarge; ++i) {
    const std::string key = "large" + std::to_string(i);
    const Object* object = keyspace.find(5, keyspace.key(key));
    if (object != nullptr) ++left;
    if (object != nullptr && object->cold()) ++cold;
  }
  CHECK(left > world.kLarge / 5);
  CHECK(cold == left);
  world.check_same();
  world.checkpoint(world.b());
  world.check_same();
  world.restart(world.b());
  world.check_same();
}

TEST_CASE("snapshot: none for who is behind a log that is kept, and nobody waits for its reads") {
  World<DiskMedia> world(9);
  world.add_b();
  world.load = true;
  world.step_all(300);
  world.check_same();
  auto away = std::move(world.nodes[2]);
  world.nodes.erase(2);
  world.load = true;
  world.step_all(3000);
  world.put_large(1);
  world.step_all(100);
  world.nodes[2] = std::move(away);
  SimDisk& disk = world.a().media.disk;
  const Seq behind = world.b().core().last().seq;
  CHECK(!world.a().core().tail().in_memory(behind + 1));
  const uint64_t waited = disk.waited_reads();
  world.check_same();
  CHECK(disk.waited_reads() == waited);
  CHECK(world.chunks == 0);
}

TEST_CASE_TEMPLATE("snapshot: what checkpoints write meanwhile is not applied twice" *
                       doctest::test_suite("slow"),
                   M, MEDIA) {
  for (uint64_t seed = 1; seed <= 6; ++seed) {
    CAPTURE(seed);
    World<M> world(seed);
    world.fill();
    // Before many a small key in the order of slots, so that these are read late.
    for (int i = 0; i < 600; ++i) {
      RandomReplica& replica = *world.a().replica;
      const std::string key = "first" + std::to_string(i);
      replica.command(
          Effect::put_string(0, replica.keyspace.key(key), std::string(10'000, 'x') + key, 0));
    }
    world.checkpoint(world.a());
    world.chunk_ms = 30;
    world.add_b();
    for (int i = 0; i < 400 && !world.installed(); ++i) {
      world.step_all(10);
      world.a().shard().checkpoint().start();
    }
    CHECK(world.installed());
    CHECK(world.b().starts == 1);
    world.check_same();
  }
}

TEST_CASE("snapshot: of values that are on the device only, nobody waits for a read" *
          doctest::test_suite("slow")) {
  for (uint64_t seed = 1; seed <= 6; ++seed) {
    CAPTURE(seed);
    World<DiskMedia> world(seed);
    world.a().media.disk.set_delay(seed % 2 == 0 ? 50 : 3);
    world.fill();
    world.cool = true;
    world.load = false;
    world.step_all(50);
    const uint64_t waited = world.a().media.disk.waited_reads();
    world.add_b();
    REQUIRE(world.until([&] { return world.installed(); }, 60'000));
    CHECK(world.a().shard().cold_values().stats().waited == 0);
    CHECK(world.a().media.disk.waited_reads() == waited);
    world.check_same();
  }
}

TEST_CASE("snapshot: of values that change, move and vanish while they are read" *
          doctest::test_suite("slow")) {
  for (uint64_t seed = 1; seed <= 10; ++seed) {
    CAPTURE(seed);
    World<DiskMedia> world(seed);
    SimDisk& disk = world.a().media.disk;
    world.fill();
    world.cool = true;
    world.add_b();
    for (int i = 0; i < 6000 && !world.installed(); ++i) {
      disk.hold_reads(i / 16 % 2 == 0 ? 8 << 10 : UINT64_MAX);  // those of large values
      world.step_all(5);
      world.put_large(world.random.below(world.kLarge));
      if (i % 4 == 0) world.erase_large(world.random.below(world.kLarge));
      if (i % 6 == 0) world.a().shard().checkpoint().start();
    }
    disk.hold_reads(UINT64_MAX);
    CHECK(world.installed());
    CHECK(world.b().starts == 1);
    world.check_same();
  }
}

TEST_CASE("snapshot: a large slot is read in parts, each key once, while its table shrinks") {
  constexpr int kKeys = 20'000;
  World<DiskMedia> world(24);
  RandomReplica& replica = *world.a().replica;
  const auto name = [](int i) { return "{tag}" + std::to_string(i); };
  for (int i = 0; i < kKeys; ++i) {
    replica.command(Effect::put_string(0, replica.keyspace.key(name(i)), std::string(300, 'v'), 0));
    if (i % 1000 == 0) world.step_all(20);
  }
  for (int i = 0; i < 3; ++i) world.checkpoint(world.a());
  world.chunk_ms = 50;
  world.add_b();
  REQUIRE(world.until([&] { return world.chunks > 0; }, 20'000));
  for (int i = 0; i < kKeys; ++i) {
    if (i % 8 != 0) replica.command(Effect::erase(0, replica.keyspace.key(name(i))));
  }
  world.check_same();
  CHECK(world.rows == world.keys.size());
  CHECK(world.rows < kKeys * 2 / 3);  // most were gone before their turn came
}

// The member takes 12 s for its snapshot. Even the slowed writer fills the log several times
// meanwhile, so the member needs checkpoints before its log has reached the newest objects.
TEST_CASE("snapshot: one that writes outrun is followed by one that ends, as writers are slowed" *
          doctest::test_suite("slow")) {
  World<DiskMedia> world(25);
  world.checkpoint_log_bytes = 32 << 20;  // and so the memory for the log that is held
  world.restart(world.a());
  REQUIRE(world.until([&] { return world.a().shard().serves(); }, 5000));
  world.fill();
  for (uint64_t i = 0; i < world.kLarge; ++i) world.put_large(i);
  world.load = false;
  world.chunk_ms = 4000;
  world.add_b();
  Shard& shard = world.a().shard();
  const CatchUps& catch_ups = shard.snapshots()->catch_ups();
  const std::string value(30'000, 'w');
  uint64_t slowed_writes = 0, pauses = 0, failures = 0, most_memory = 0;
  const auto write = [&] {
    const auto troubles = catch_ups.troubles();
    const bool slowed = !troubles.empty() && troubles[0].slows_writers;
    if (!troubles.empty()) failures = troubles[0].failures;
    most_memory = std::max(most_memory, world.a().core().tail().memory());
    if (shard.wants_pause()) {
      pauses += slowed ? 1 : 0;
    } else {
      world.a().replica->command(Effect::put_string(0, shard.keyspace().key("hot"), value, 0));
      // A push shows if it is applied twice, and database 9 is read last.
      std::string push(1, '\1');
      put_bytes(push, "job");
      world.a().replica->command(
          Effect::edit(EffectType::kListPush, 9, shard.keyspace().key("jobs"), push));
      slowed_writes += slowed ? 1 : 0;
    }
    return world.installed() && troubles.empty();
  };
  REQUIRE(world.until(write, 60'000));
  CHECK(failures == 1);
  CHECK(slowed_writes > 100);
  CHECK(pauses > slowed_writes);
  CHECK(most_memory < 32 << 20);
  world.check_same();
  CHECK(!shard.wants_pause());
  CHECK(world.a().core().tail().memory() < 1 << 20);
}

TEST_CASE("snapshot: writers are not slowed for long by a member that makes no progress" *
          doctest::test_suite("slow")) {
  World<DiskMedia> world(26);
  world.fill();
  world.load = false;
  world.lose_end = true;
  world.chunk_ms = 2000;
  world.add_b();
  Shard& shard = world.a().shard();
  const std::string value(10'000, 'w');
  const auto slowed = [&] {
    if (!shard.wants_pause()) {
      world.a().replica->command(Effect::put_string(0, shard.keyspace().key("hot"), value, 0));
    }
    const auto troubles = shard.snapshots()->catch_ups().troubles();
    return !troubles.empty() && troubles[0].slows_writers;
  };
  REQUIRE(world.until(slowed, 30'000));
  CHECK(world.until([&] { return !slowed(); }, 45'000));
  CHECK(world.a().core().tail().memory() < 1 << 20);
}

TEST_CASE_TEMPLATE("snapshot: interrupted at any moment, it begins anew" *
                       doctest::test_suite("slow"),
                   M, MEDIA) {
  int untrusted = 0;
  constexpr bool kInMemory = std::is_same_v<M, MemMedia>;
  // Which seed hits an install depends on the order in which the compiler evaluates arguments.
  for (uint64_t seed = 13; seed <= (kInMemory && untrusted == 0 ? 100 : 20); ++seed) {
    CAPTURE(seed);
    World<M> world(seed);
    world.fill();
    world.lose_chunks = seed % 4 == 0 ? 20 : 0;
    world.add_b();
    for (int i = 0; i < 6; ++i) {
      world.step_all(5 * static_cast<int64_t>(1 + world.random.below(12)));
      world.restart(world.random.one_in(4) ? world.a() : world.b());
      if (world.b().was_untrusted) ++untrusted;
    }
    world.lose_chunks = 0;
    world.load = true;
    world.step_all(500);
    world.check_same();
  }
  CHECK((untrusted > 0) == kInMemory);
}

}  // namespace holdfast::snapshot_test
