// Transactions and scripts with rollback: what they answer, and what others see of them.
#include <doctest/doctest.h>

#include "tests/support/after_restart.h"
#include "tests/support/random_commands.h"

namespace holdfast::rollback_test {
namespace {

using Words = std::vector<std::string>;

struct Fixture : CommandFixture {
  explicit Fixture(bool setting = true)
      : CommandFixture([setting](Options& options) { options.transaction_rollback = setting; },
                       std::make_unique<MemEngine>(true)) {
    run({"SET", "text", "some text"});
  }

  std::string exec(std::initializer_list<Words> commands, const Words& end = {"EXEC"}) {
    run({"MULTI"});
    for (const Words& words : commands) run(words);
    return run(end);
  }
  std::string eval(const std::string& script) { return run({"EVAL", script, "0"}); }
  bool has(const std::string& key) { return run({"EXISTS", key}) == ":1\r\n"; }
};

const Words kFails = {"INCR", "text"};

bool undone(const std::string& reply) { return reply.starts_with("-EXECABORT Transaction undone"); }
bool contains(const std::string& text, std::string_view part) {
  return text.find(part) != std::string::npos;
}

}  // namespace

TEST_CASE("rollback: ATOMIC covers one transaction, wherever in it it stands") {
  Fixture f(false);
  CHECK(f.run({"ATOMIC"}) == "-ERR ATOMIC without MULTI\r\n");
  CHECK(f.exec({{"SET", "a", "1"}, kFails, {"SET", "b", "1"}, {"ATOMIC"}}) ==
        "-EXECABORT Transaction undone because of command 2 (incr): ERR value is not an integer "
        "or out of range\r\n");
  CHECK(f.run({"DBSIZE"}) == ":1\r\n");
  CHECK(f.exec({{"ATOMIC"}, {"SET", "c", "1"}}) == "*2\r\n+OK\r\n+OK\r\n");
  CHECK(f.exec({{"SET", "a", "1"}, kFails, {"SET", "b", "1"}}).starts_with("*3"));
  CHECK(f.eval("redis.call('set', 'd', 1) error('no')")[0] == '-');
  CHECK(f.run({"DBSIZE"}) == ":5\r\n");
  CHECK(after_restart(f) == contents(f.keyspace()));
}

TEST_CASE("rollback: a script is undone if, and only if, its reply is an error") {
  Fixture f;
  for (const std::string end : {"error('no')", "return redis.error_reply('NO')",
                                "redis.call('incr', 'text')", "redis.call('flushall')"}) {
    CHECK(f.eval("redis.call('set', 'a', 1) " + end)[0] == '-');
    CHECK(!f.has("a"));
  }
  f.run({"FUNCTION", "LOAD",
         "#!lua name=l\nredis.register_function('f', function() redis.call('set', 'a', 1) "
         "error('no') end)"});
  CHECK(f.run({"FCALL", "f", "0"})[0] == '-');
  CHECK(!f.has("a"));
  const std::string catches = "return {redis.call('incr', 'a'), redis.pcall('incr', 'text')}";
  CHECK(f.eval(catches).starts_with("*2\r\n:1\r\n-ERR"));
  CHECK(f.exec({{"EVAL", catches, "0"}}).starts_with("*1\r\n*2\r\n:2\r\n-ERR"));
  CHECK(contains(f.run({"INFO", "stats"}), "undone_transactions:0\r\nundone_scripts:5\r\n"));
}

TEST_CASE("rollback: scripts in one pipeline are undone one by one") {
  Fixture f;
  const Words good = {"EVAL", "return redis.call('incr', 'n')", "0"};
  const Words bad = {"EVAL", "redis.call('incr', 'n') return redis.error_reply('NO way')", "0"};
  f.client().send_raw(encode_request(good) + encode_request(bad) + encode_request(good));
  CHECK(f.client().received() == ":1\r\n-NO way\r\n:2\r\n");
  CHECK(after_restart(f) == contents(f.keyspace()));
}

TEST_CASE("rollback: what cannot be undone is refused, and SELECT is undone") {
  Fixture f;
  for (const Words& words :
       {Words{"FLUSHALL"}, Words{"SWAPDB", "0", "1"}, Words{"FUNCTION", "FLUSH"}, Words{"BGSAVE"},
        Words{"CONFIG", "SET", "transaction-rollback", "no"}, Words{"SUBSCRIBE", "c"},
        Words{"HELLO", "3"}, Words{"FEED", "CREATE", "changes", "MATCH", "*"}}) {
    const std::string reply = f.exec({{"SET", "a", "1"}, {"SELECT", "1"}, words});
    CHECK_MESSAGE((undone(reply) && contains(reply, "cannot be undone")), reply);
    CHECK((f.has("text") && !f.has("a")));
  }
  CHECK(f.exec({{"CONFIG", "GET", "transaction-rollback"}}).ends_with("yes\r\n"));
}

TEST_CASE("rollback: no command leaves a trace" * doctest::test_suite("slow")) {
  Fixture f;
  f.options().resp_max_bulk_bytes = 1 << 20;
  f.run({"FEED", "CREATE", "changes", "MATCH", "*", "MAXLEN", "1"});
  REQUIRE(f.keyspace().catalog().feeds().size() == 1);
  f.exec({{"SET", "number", "42"},
          {"RPUSH", "list", "3", "1", "b"},
          {"SADD", "set", "1", "a"},
          {"ZADD", "zset", "1", "a", "2", "b"},
          {"HSET", "hash", "a", "1", "b", "2"},
          {"XADD", "stream", "1-1", "a", "1"},
          {"XGROUP", "CREATE", "stream", "a", "0"}});
  const Model before = contents(f.keyspace());
  SeededRandom random(1);
  RandomCommands calls(random,
                       {"number", "list", "set", "zset", "hash", "stream", "changes", "no"});
  const auto try_command = [&](const Command& command) {
    if (command.spec.group == "transactions" || command.has(kAllowBusy)) return;  // not queued
    for (int i = command.has(kWrite) ? 20 : 2; i > 0; --i) {
      INFO(command.full_name);
      REQUIRE(f.exec({calls.call(command), {"SET", "a", "x"}, {"INCR", "a"}})
                  .starts_with("-EXECABORT"));
      REQUIRE(contents(f.keyspace()) == before);
      REQUIRE(f.keyspace().catalog().feeds().size() == 1);
    }
  };
  for (const auto& command : f.server().commands().commands()) {
    try_command(*command);
    for (const auto& subcommand : command->subcommands) try_command(*subcommand);
  }
  CHECK(after_restart(f) == before);
}

TEST_CASE("rollback: subscribers, waiting and watching clients notice only what is kept") {
  Fixture f;
  f.run({"CONFIG", "SET", "notify-keyspace-events", "El"});
  TestClient &subscriber = f.connect(), &waiting = f.connect(), &watching = f.connect();
  subscriber.run({"PSUBSCRIBE", "*"});
  subscriber.run({"SSUBSCRIBE", "s"});
  waiting.send({"BLMOVE", "list", "taken", "LEFT", "LEFT", "0"});
  const auto watch_holds = [&](const Words& last) {
    watching.run({"WATCH", "a"});
    f.exec({{"RPUSH", "list", "x"},
            {"PUBLISH", "c", "m1"},
            {"SPUBLISH", "s", "m2"},
            {"SET", "a", "1"},
            last});
    watching.run({"MULTI"});
    return watching.run({"EXEC"}) == "*0\r\n";
  };
  CHECK(watch_holds(kFails));
  CHECK(subscriber.received() + waiting.received() == "");
  CHECK(!watch_holds({"PING"}));
  CHECK(waiting.received() == "$1\r\nx\r\n");
  const std::string told = subscriber.received();
  CHECK((told.find("rpush") < told.find("m1") && told.find("m1") < told.find("m2")));
  CHECK(contains(told, "smessage"));
  CHECK(f.exec({{"PUBLISH", "c", "m"}}) == "*1\r\n:1\r\n");
}

TEST_CASE("rollback: a cache that is no longer tracked is invalidated") {
  Fixture f;
  TestClient& cache = f.connect();
  cache.run({"HELLO", "3"});
  cache.run({"CLIENT", "TRACKING", "ON"});
  cache.run({"GET", "a"});
  f.exec({{"SET", "a", "1"}, kFails});
  f.run({"SET", "a", "2"});
  CHECK(contains(cache.received(), "invalidate"));
}

TEST_CASE("rollback: a key that was found expired stays erased") {
  Fixture f;
  f.run({"DEBUG", "SET-ACTIVE-EXPIRE", "0"});
  f.run({"SET", "lock", "mine", "PX", "100"});
  f.advance_ms(200);
  CHECK(f.eval("if not redis.call('get', 'lock') then error('lost') end")[0] == '-');
  CHECK(!after_restart(f).contains({0, "lock"}));
  CHECK(f.server().stats().expired_keys == 1);
}

TEST_CASE("rollback: a producer's message that was undone can be sent again") {
  Fixture f;
  const Words first = {"XADD", "s", "IDMP", "p", "1", "*", "f", "v"};
  const Words second = {"XADD", "s", "IDMP", "p", "2", "*", "f", "v"};
  f.run(first);
  CHECK(undone(f.exec({second, kFails})));
  f.exec({first, second});
  CHECK(f.run({"XLEN", "s"}) == ":2\r\n");
}

TEST_CASE("rollback: what it takes to undo follows the change, and is bounded" *
          doctest::test_suite("slow")) {
  Fixture f;
  f.options().memory_limit = 1 << 20;
  f.eval("for i = 1, 20 do redis.call('rpush', 'l', string.rep('x', 2 ^ 20)) end");
  const Words drain = {"LTRIM", "l", "0", "0"};
  CHECK(contains(f.exec({drain, {"SET", "a", "1"}}), "more than 16 MiB would have to be undone"));
  CHECK(f.run({"LLEN", "l"}) == ":20\r\n");
  CHECK(f.exec({{"LPUSH", "l", "y"}, {"DEL", "l"}, {"SET", "a", "1"}}).starts_with("*3"));
}

TEST_CASE("rollback: TRACE and WHY name what was undone") {
  Fixture f;
  CHECK(contains(f.exec({{"SET", "a", "1"}, kFails}, {"TRACE", "EXEC"}), "\nundone\r\n:1\r\n"));
  CHECK(!contains(f.exec({{"SET", "b", "1"}}, {"TRACE", "EXEC"}), "undone"));
  CHECK(contains(f.run({"WHY", "a"}), "writes\r\n*0\r\n$6\r\nundone\r\n*1\r\n"));
  CHECK(contains(f.run({"WHY", "a"}), "because of command 2 (incr)"));
  CHECK(!contains(f.run({"WHY", "b"}), "undone"));
}

}  // namespace holdfast::rollback_test
