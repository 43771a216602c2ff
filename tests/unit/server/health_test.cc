// What a server says is wrong with it.
#include "server/metrics/health.h"

#include <doctest/doctest.h>

#include "tests/support/command_fixture.h"
#include "tests/support/idle_coordinator.h"

namespace holdfast::health_test {
namespace {

// The names of all problems, one behind the other.
std::string problems(CommandFixture& f) {
  std::string names;
  for (const Problem& problem : find_problems(f.server())) names += problem.name + ";";
  return names;
}

}  // namespace

TEST_CASE("health: writes that are refused for memory") {
  uint64_t used = 0;
  ServerHooks hooks;
  hooks.memory_used = [&used] { return used; };
  CommandFixture f([](Options& options) { options.memory_limit = 1 << 20; }, nullptr, 1, hooks);
  CHECK(problems(f).empty());
  used = 2 << 20;
  f.advance_ms(1000);
  CHECK(f.run({"SET", "k", "v"}).starts_with("-OOM"));
  CHECK(problems(f) == "memory;");
  used = 0;
  f.advance_ms(1000);
  CHECK(f.run({"SET", "k", "v"}) == "+OK\r\n");
  CHECK(problems(f).empty());
}

TEST_CASE("health: a followed server that is gone, or never was there") {
  CommandFixture f;
  CHECK(f.run({"REPLICAOF", "127.0.0.1", "7"}) == "+OK\r\n");
  f.advance_ms(5000);
  CHECK(problems(f) == "source;");
  CHECK(f.run({"INFO", "health"}).find("changes of 127.0.0.1:7, which this server follows") !=
        std::string::npos);
  CHECK(f.run({"REPLICAOF", "NO", "ONE"}) == "+OK\r\n");
  CHECK(problems(f).empty());
}

TEST_CASE("health: copies that are missing") {
  CommandFixture f;
  IdleCoordinator coordinator;
  ClusterShard& shard = coordinator.known.shards.emplace_back();
  shard.id = 4;
  shard.record.active.members = {{11, 1}, {12, 1}};
  f.server().set_admin(&coordinator);
  CHECK(problems(f) == "shard 4: copies;");
  shard.copies = 2;
  CHECK(problems(f).empty());
}

}  // namespace holdfast::health_test
