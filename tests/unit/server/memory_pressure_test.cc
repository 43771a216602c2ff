// What commands do while memory is over its limit and can be freed.
#include <doctest/doctest.h>

#include "base/held_memory.h"
#include "server/metrics/memory_report.h"
#include "tests/support/command_fixture.h"
#include "tests/support/disk_group.h"
#include "tests/support/disk_server.h"

namespace holdfast::memory_pressure_test {

namespace {

constexpr int kKeys = 100;
const std::string kValue(1000, 'v');
const std::string kReply = "$1000\r\n" + kValue + "\r\n";

std::string name_of(int i) { return "key:" + std::to_string(i); }

// Its values are on the device, and memory, which the test sets, is full.
struct FullServer {
  FullServer() {
    hooks.memory_used = [this] { return used; };
    server = std::make_unique<DiskServer>(options(), hooks);
    for (int i = 0; i < kKeys; ++i) REQUIRE(server->run({"SET", name_of(i), kValue}) == "+OK\r\n");
    server->save();
    client = server->connect();
    REQUIRE(client->run({"PING"}) == "+PONG\r\n");
    // The look at memory that forgets the last value frees some: it is worth to wait for the next.
    used = 2 * kLimit;
    REQUIRE(server->reactor().run_until([this] { return all_cold(); }, 1000));
  }
  static Options options() {
    Options options;
    options.memory_limit = kLimit;
    return options;
  }
  bool all_cold() {
    for (int i = 0; i < kKeys; ++i) {
      if (!server->keyspace().find(0, server->keyspace().key(name_of(i)))->cold()) return false;
    }
    return true;
  }
  const ColdStats& stats() { return server->shard().cold_values().stats(); }

  static constexpr uint64_t kLimit = 1 << 20;
  uint64_t used = 0;
  ServerHooks hooks;
  std::unique_ptr<DiskServer> server;
  std::unique_ptr<TestClient> client;
};

}  // namespace

TEST_CASE("memory pressure: a value on the device is not read before there is room for it") {
  FullServer f;
  f.client->send({"GET", name_of(1)});
  CHECK(f.client->received(2).empty());
  CHECK(f.stats().fetched == 0);
  f.used = 0;
  CHECK(f.client->received(20) == kReply);
  CHECK(f.stats().fetched == 1);
}

TEST_CASE("memory pressure: it is read all the same when nothing more can be freed") {
  FullServer f;
  f.client->send({"GET", name_of(1)});
  CHECK(f.client->received(2).empty());
  CHECK(f.client->received(20) == kReply);
}

TEST_CASE("memory pressure: a pipeline reads ahead only a share of the limit") {
  FullServer f;
  f.used = 0;
  f.server->advance_ms(20);
  constexpr uint64_t kSmallLimit = 160'000;
  REQUIRE(f.server->run({"CONFIG", "SET", "maxmemory", std::to_string(kSmallLimit)}) == "+OK\r\n");
  f.server->disk().hold_reads(0);
  for (int i = 0; i < kKeys; ++i) f.client->send({"GET", name_of(i)});
  CHECK(f.client->received(20).empty());
  const size_t fetching = f.server->shard().cold_values().fetching();
  CHECK(fetching > 1);
  CHECK(fetching * kValue.size() <= kSmallLimit / 16);
  f.server->disk().hold_reads(UINT64_MAX);
  CHECK(f.client->received(1000).size() == kKeys * kReply.size());
  CHECK(f.stats().fetched == kKeys);
  CHECK(f.stats().waited == 0);
}

TEST_CASE("memory pressure: who waits for memory sends nothing more meanwhile") {
  FullServer f;
  const std::string large(20'000, 'l');
  const uint64_t before = memory_report(f.server->server()).clients;
  for (int i = 0; i < kKeys; ++i) f.client->send({"SET", name_of(i), large});
  CHECK(f.client->received(3).empty());
  CHECK(memory_report(f.server->server()).clients - before < 20 * large.size());
  f.used = 0;
  std::string replies;
  for (int i = 0; i < kKeys; ++i) replies += "+OK\r\n";
  CHECK(f.client->received(1000) == replies);
}

TEST_CASE(
    "memory pressure: a limit that a transaction sets counts when the transaction has ended") {
  ServerHooks hooks;
  hooks.memory_used = [] { return uint64_t{3} << 20; };
  DiskServer f({}, hooks);
  REQUIRE(f.run({"CONFIG", "SET", "maxmemory-policy", "volatile-lru"}) == "+OK\r\n");
  f.run({"MULTI"});
  f.run({"SET", "a", "1"});
  f.run({"CONFIG", "SET", "maxmemory", "1mb"});
  f.run({"SET", "b", "1"});
  CHECK(f.run({"EXEC"}) == "*3\r\n+OK\r\n+OK\r\n+OK\r\n");
  CHECK(f.shard().last_seq() == 1);
  CHECK(f.run({"SET", "c", "1"}).starts_with("-OOM "));
}

TEST_CASE("memory pressure: by an lfu policy keys go that are used seldom, not those used last") {
  uint64_t used = 0;
  ServerHooks hooks;
  hooks.memory_used = [&used] { return used; };
  CommandFixture f(
      [](Options& options) {
        options.memory_limit = 1 << 20;
        options.memory_policy = EvictionPolicy::kAllKeysLfu;
        options.lfu_log_factor = 1;
      },
      nullptr, 1, hooks);
  for (int i = 0; i < kKeys; ++i) f.run({"SET", name_of(i), kValue});
  const auto is_hot = [](int i) { return i % 4 == 0; };
  for (int use = 0; use < 100; ++use) {
    for (int i = 0; i < kKeys; i += 4) f.run({"GET", name_of(i)});
  }
  for (int i = 0; i < kKeys; ++i) f.run({"GET", name_of(i)});  // all were used a moment ago
  const auto frequency = [&f](int i) {
    return std::stoi(f.run({"OBJECT", "FREQ", name_of(i)}).substr(1));
  };
  CHECK(frequency(0) > frequency(1) + 5);
  CHECK(f.run({"OBJECT", "IDLETIME", name_of(0)}).starts_with("-ERR An LFU maxmemory policy is"));
  used = (1 << 20) + 30'000;  // a third of the keys
  f.reactor().run_until([&f] { return f.server().stats().evicted_keys >= 30; }, 1000);
  used = 0;
  f.advance_ms(10);
  int hot_left = 0, cold_left = 0;
  for (int i = 0; i < kKeys; ++i) {
    if (f.run({"EXISTS", name_of(i)}) == ":1\r\n") ++(is_hot(i) ? hot_left : cold_left);
  }
  CHECK(hot_left >= 24);
  CHECK(cold_left < 60);
  CHECK(f.run({"CONFIG", "SET", "maxmemory-policy", "volatile-lru"}) == "+OK\r\n");
  CHECK(f.run({"OBJECT", "FREQ", name_of(0)}).starts_with("-ERR An LFU maxmemory policy is not"));
}

TEST_CASE("memory pressure: what work takes for a moment evicts nothing") {
  uint64_t used = 0;
  ServerHooks hooks;
  hooks.memory_used = [&used] { return used; };
  CommandFixture f(
      [](Options& options) {
        options.memory_limit = 1 << 20;
        options.memory_policy = EvictionPolicy::kAllKeysLru;
      },
      nullptr, 1, hooks);
  for (int i = 0; i < kKeys; ++i) f.run({"SET", name_of(i), kValue});
  {
    const HeldMemory image(3 << 20);
    used = 4 << 20;
    f.advance_ms(100);
    CHECK(f.server().stats().evicted_keys == 0);
    CHECK(f.run({"SET", "more", kValue}) == "+OK\r\n");
  }
  f.advance_ms(100);
  CHECK(f.server().stats().evicted_keys > 0);
}

TEST_CASE("memory pressure: the replies that are stored for gateways are no data") {
  CommandFixture f;
  const uint64_t before = work_memory(f.server()).work();
  for (uint64_t client = 1; client <= 1000; ++client) {
    f.keyspace().catalog().remember({{77, client, 1, 1}, true, kValue}, 0);
  }
  CHECK(work_memory(f.server()).work() > before + 1000 * kValue.size());
}

TEST_CASE("memory pressure: a primary that hands over evicts nothing") {
  DiskGroup group(1);
  for (int i = 0; i < kKeys; ++i) group.put(name_of(i), kValue);
  REQUIRE(group.until([&group] { return group.settled(); }));
  Shard& shard = group.primary().shard();
  const Member next = group.backup().core().self();
  Options options;
  options.memory_limit = 1 << 20;
  options.memory_policy = EvictionPolicy::kAllKeysLru;
  ServerHooks hooks;
  hooks.memory_used = [] { return uint64_t{2 << 20}; };
  group.change = [](Message*) { return false; };  // the next one does not hear of it
  shard.replica()->step(HandOver{next});
  REQUIRE(shard.serves());
  REQUIRE_FALSE(shard.accepts_writes());
  SimNet net(group.reactor, group.random);
  Shards shards(shard);
  Server server(group.reactor, net, group.random, options, shards, hooks);
  group.reactor.run_for(20);
  CHECK(server.stats().evicted_keys == 0);
  CHECK(shard.serves());
}

TEST_CASE("memory pressure: in a cache, a backup forgets values only while it catches up") {
  for (const bool catches_up : {false, true}) {
    DiskGroup group(1);
    for (int i = 0; i < kKeys; ++i) group.put(name_of(i), kValue);
    REQUIRE(group.until([&group] { return group.settled(); }));
    DiskGroup::Node& backup = group.backup();
    group.checkpoint(backup);
    if (catches_up) {
      group.stop(backup);
      group.change = [&backup](Message* message) { return message->to.node != backup.id; };
      group.start(backup);
    }
    REQUIRE(backup.keyspace().cold().count() == 0);
    Options options;
    options.memory_limit = 1 << 20;
    options.memory_policy = EvictionPolicy::kAllKeysLru;
    bool trimmed = false;
    ServerHooks hooks;
    hooks.memory_used = [] { return uint64_t{2 << 20}; };
    hooks.trim_memory = [&trimmed](uint64_t) { trimmed = true; };
    SimNet net(group.reactor, group.random);
    Shards shards(backup.shard());
    Server server(group.reactor, net, group.random, options, shards, hooks);
    group.reactor.run_for(100);
    CHECK(backup.keyspace().cold().count() == (catches_up ? kKeys : 0));
    CHECK(trimmed);
  }
}

TEST_CASE("memory pressure: the stream of a feed has an eighth of the limit") {
  CommandFixture f([](Options& options) { options.memory_limit = 1 << 20; },
                   std::make_unique<MemEngine>(true));
  REQUIRE(f.run({"FEED", "CREATE", "changes", "MATCH", "*"}) == "+OK\r\n");
  const std::string value(10'000, 'v');
  for (int i = 0; i < kKeys; ++i) REQUIRE(f.run({"SET", name_of(i), value}) == "+OK\r\n");
  f.advance_ms(20);
  CHECK(f.run({"XLEN", "changes"}) == ":12\r\n");
  CHECK(f.run({"XREVRANGE", "changes", "+", "-", "COUNT", "1"}).find(name_of(kKeys - 1)) !=
        std::string::npos);
  CHECK(f.run({"DBSIZE"}) == ":101\r\n");
}

TEST_CASE("memory pressure: values that are on the device only are counted") {
  FullServer f;
  const Keyspace& keyspace = f.server->keyspace();
  CHECK(keyspace.cold().count() == kKeys);
  f.used = 0;
  f.server->advance_ms(10);
  CHECK(f.server->run({"GET", name_of(1)}) == kReply);
  CHECK(keyspace.cold().count() == kKeys - 1);
  CHECK(f.server->run({"SET", name_of(2), "1"}) == "+OK\r\n");
  CHECK(f.server->run({"SET", name_of(3), kValue}) == "+OK\r\n");
  CHECK(f.server->run({"DEL", name_of(4)}) == ":1\r\n");
  CHECK(f.server->run({"APPEND", name_of(5), "v"}) == ":1001\r\n");
  CHECK(keyspace.cold().count() == kKeys - 5);
  CHECK(f.server->run({"FLUSHALL"}) == "+OK\r\n");
  f.server->advance_ms(100);
  CHECK(keyspace.cold().count() == 0);
}

TEST_CASE("memory pressure: changes that free nothing keep nobody waiting for ever") {
  FullServer f;
  f.used = 0;
  constexpr int kSmall = 2000;
  for (int i = 0; i < kSmall; ++i) {
    REQUIRE(f.server->run({"SET", "small:" + std::to_string(i), "v"}) == "+OK\r\n");
  }
  f.used = 2 * FullServer::kLimit;
  std::string reply;
  for (int i = 0; i < kSmall && reply.empty(); ++i) {
    REQUIRE(f.server->run({"DEL", "small:" + std::to_string(i)}) == ":1\r\n");
    if (i == 10) f.client->send({"SET", "another", "v"});
    reply = f.client->received(1);
  }
  CHECK(reply.starts_with("-OOM "));
}

TEST_CASE(
    "memory pressure: who can be helped by a checkpoint waits for it, however many there were") {
  FullServer f;
  f.used = 0;
  for (int round = 0; round < 4; ++round) {
    if (round > 0) f.server->save();
    for (int i = 0; i < kKeys; ++i) {
      REQUIRE(f.server->run({"SET", name_of(i), kValue + std::to_string(round)}) == "+OK\r\n");
    }
  }
  REQUIRE(!f.all_cold());
  f.used = 2 * FullServer::kLimit;
  f.server->reactor().run_for(6);  // until it is noticed
  f.client->send({"SET", "another", "v"});
  std::string reply;
  for (int i = 0; i < 1000 && !f.all_cold(); ++i) reply += f.client->received(1);
  CHECK(f.all_cold());
  CHECK(reply.empty());
}

TEST_CASE("memory pressure: a shared limit holds from the end of the turn that confirms it") {
  CommandFixture f;
  SharedState state;
  state.revision = 1;
  state.settings["memory.limit"] = "2mb";
  std::vector<uint64_t> limits;
  f.advance_ms(10);
  f.reactor().post([&] {
    f.server().adopt(state, false);
    f.reactor().add_turn_end([&] { limits.push_back(f.keyspace().parts().limit()); });
  });
  f.advance_ms(10);
  REQUIRE(!limits.empty());
  CHECK(limits.front() == 2 << 20);
}

}  // namespace holdfast::memory_pressure_test
