// Compaction moves all that lies in slabs, and nobody can tell.
#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "base/slabs.h"
#include "tests/support/command_fixture.h"
#include "tests/support/contents.h"
#include "tests/support/random_replica.h"

namespace holdfast::compaction_test {
namespace {

// Returns how many blocks it has moved. False in *more: the pass is through.
uint64_t take_steps(Keyspace& keyspace, Keyspace::Compacted* at, int steps, bool* more) {
  slabs::begin_slice(true);
  for (*more = true; *more && steps > 0; --steps) *more = keyspace.compact(at);
  return slabs::end_slice().moved;
}

void fill(CommandFixture& f, const std::string& script) {
  REQUIRE(f.run({"EVAL", script + " return 1", "0"}) == ":1\r\n");
}

}  // namespace

TEST_CASE("compaction: a keyspace that moves between all commands ends as one that does not") {
  for (uint64_t seed = 1; seed <= 3; ++seed) {
    SimReactor reactor;
    MemEngine one, other;
    RandomReplica moving(reactor, one), still(reactor, other);
    REQUIRE(open_and_recover(moving.shard).ok());
    REQUIRE(open_and_recover(still.shard).ok());
    SeededRandom random(seed), same(seed);
    Keyspace::Compacted at;
    uint64_t moved = 0;
    slabs::begin_pass();
    for (int i = 0; i < 600; ++i) {
      moving.random_command(random);
      still.random_command(same);
      bool more = false;
      moved += take_steps(moving.keyspace, &at, 1 + i % 40, &more);
      if (!more) at = {};
    }
    slabs::end_pass();
    CHECK(moved > 1000);
    CHECK(contents(moving.keyspace) == contents(still.keyspace));
    CHECK(unsound(moving.keyspace) == "");
  }
}

TEST_CASE("compaction: slabs with a few survivors are emptied, with or without a limit") {
  ServerHooks hooks;
  hooks.slab_usage = slabs::usage;
  const auto unused = [] {
    slabs::purge();  // Under AddressSanitizer, freed blocks keep their slabs in use until then.
    return slabs::usage().active - slabs::usage().blocks;
  };
  const char* const kinds[] = {"'SET', i, text", "'HSET', 'all', i, text",
                               "'SADD', 'all', text .. i", "'ZADD', 'all', i, text .. i"};
  const char* const removals[] = {"'DEL', i", "'HDEL', 'all', i", "'SREM', 'all', text .. i",
                                  "'ZREM', 'all', text .. i"};
  for (size_t kind = 0; kind < std::size(kinds); ++kind) {
    CAPTURE(kind);
    const uint64_t limit = kind % 2 * (64 << 20);
    CommandFixture f([limit](Options& options) { options.memory_limit = limit; }, nullptr, 1,
                     hooks);
    const std::string each = "local text = string.rep('x', 2000) for i = 1, 4000 do ";
    fill(f, each + "redis.call(" + kinds[kind] + ") end");
    REQUIRE(f.run({"CONFIG", "SET", "activedefrag", "no"}) == "+OK\r\n");
    fill(f, each + "if i % 20 > 0 then redis.call(" + removals[kind] + ") end end");
    const std::string digest = f.run({"DEBUG", "DIGEST"});
    f.advance_ms(500);
    const uint64_t before = unused();
    REQUIRE(f.run({"CONFIG", "SET", "activedefrag", "yes"}) == "+OK\r\n");
    f.advance_ms(500);
    CHECK(unused() + (6 << 20) < before);
    CHECK(f.run({"DEBUG", "DIGEST"}) == digest);
  }
}

TEST_CASE("compaction: a pass that is behind makes up for a long turn") {
  constexpr uint64_t kLimit = 64 << 20;
  CommandFixture f([](Options& options) { options.memory_limit = kLimit; });
  REQUIRE(f.run({"DEBUG", "POPULATE", "20000"}) == "+OK\r\n");
  for (const bool is_behind : {false, true}) {
    SimNodeReactor reactor(f.reactor(), "busy");
    ServerStats& stats = f.server().stats();
    stats.blocks_left = 0;
    slabs::Usage usage{.blocks = kLimit, .active = kLimit + kLimit / 8};
    Compaction compaction(reactor, f.options(), f.server().shards(), f.server().indexing(),
                          f.server().memory(), stats, [&usage] { return usage; });
    compaction.look(kLimit);
    if (is_behind) usage.active += kLimit / 8;
    compaction.look(kLimit);
    reactor.pause_for(20ms);
    REQUIRE(f.reactor().run_until([&stats] { return stats.blocks_left > 0; }, 100));
    CHECK(compaction.running() == !is_behind);
  }
}

TEST_CASE("compaction: indexes, expiries and watched keys follow what moves") {
  CommandFixture f([](Options& options) { options.compacts_eagerly = true; });
  REQUIRE(f.run({"FT.CREATE", "index", "SCHEMA", "n", "NUMERIC"}) == "+OK\r\n");
  fill(f, "for i = 1, 200 do redis.call('HSET', i, 'n', i) redis.call('EXPIRE', i, i) end");
  TestClient& watcher = f.connect();
  REQUIRE(watcher.run({"WATCH", "200"}) == "+OK\r\n");
  f.advance_ms(3500);
  CHECK(f.server().stats().blocks_moved > 1000);
  CHECK(f.run({"DBSIZE"}) == ":197\r\n");
  CHECK(f.run({"FT.SEARCH", "index", "@n:[0 4]", "NOCONTENT"}) == "*2\r\n:1\r\n$1\r\n4\r\n");
  watcher.run({"MULTI"});
  CHECK(watcher.run({"EXEC"}) == "*0\r\n");
}

}  // namespace holdfast::compaction_test
