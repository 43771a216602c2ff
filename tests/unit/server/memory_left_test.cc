// Replies and scripts stay within the memory that the process has left.
#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "tests/support/command_fixture.h"

namespace holdfast::memory_left_test {

namespace {

constexpr uint64_t kContainer = 1 << 30;

// A server in a container that is full, until the test says otherwise.
struct InContainer {
  explicit InContainer(uint32_t processes = 1)
      : f([processes](Options& options) { options.machine_processes = processes; }, nullptr, 1,
          hooks()) {
    f.run({"SET", "k", std::string(100'000, 'v')});
  }
  ServerHooks hooks() {
    ServerHooks made;
    made.process.usable_memory_bytes = kContainer;
    made.memory_used = [this] { return used; };
    return made;
  }
  // The start of the reply to an MGET of so many megabytes.
  std::string get(size_t megabytes) {
    std::vector<std::string> request(megabytes * 10 + 1, "k");
    request[0] = "MGET";
    return f.run(request).substr(0, 4);
  }

  uint64_t used = kContainer;
  CommandFixture f;
};

}  // namespace

TEST_CASE("memory left: a reply may take half of it") {
  InContainer server;
  CHECK(server.get(1) == "*10\r");
  CHECK(server.get(20) == "-OOM");
  server.used = kContainer - (10 << 20);
  CHECK(server.get(20) == "*200");
  CHECK(server.get(25) == "-OOM");
}

TEST_CASE("memory left: the processes of one server share it") {
  InContainer server(2);
  server.used = kContainer / 2;
  CHECK(server.get(20) == "-OOM");
}

TEST_CASE("memory left: SORT shares the values of BY, and counts what it copies") {
  InContainer server;
  CommandFixture& f = server.f;
  f.run({"EVAL", "for i = 1, 200 do redis.call('RPUSH', 'same', 'k') end", "0"});
  f.run({"RPUSH", "same", "a"});
  f.run({"SET", "a", std::string(200, 'a')});
  CHECK(f.run({"SORT", "same", "BY", "*", "ALPHA", "LIMIT", "0", "2"}) ==
        "*2\r\n$1\r\na\r\n$1\r\nk\r\n");
  CHECK(f.run({"SORT", "same", "ALPHA", "GET", "*", "STORE", "a"}).starts_with("-OOM "));
  CHECK(f.run({"STRLEN", "a"}) == ":200\r\n");

  f.run({"EVAL",
         "for i = 1, 200 do redis.call('COPY', 'k', i) redis.call('RPUSH', 'different', i) end",
         "0"});
  const std::vector<std::string> sort = {"SORT",  "different", "BY", "*",
                                         "ALPHA", "LIMIT",     "0",  "0"};
  CHECK(f.run(sort).starts_with("-OOM "));
  server.used = kContainer / 2;
  CHECK(f.run(sort) == "*0\r\n");
}

TEST_CASE("memory left: the commands of a transaction share one bound") {
  InContainer server;
  server.f.run({"MULTI"});
  for (int i = 0; i < 200; ++i) server.f.run({"GET", "k"});
  const std::string reply = server.f.run({"EXEC"});
  CHECK(reply.size() < Allowance::kUnasked + 100'000);
  CHECK(reply.find("-OOM ") != std::string::npos);
}

TEST_CASE("memory left: a transaction whose reply outgrows it changes nothing") {
  InContainer server;
  CommandFixture& f = server.f;
  const std::vector<std::vector<std::string>> middles = {
      {"GET", "k"},
      {"GETEX", "k"},
      {"SET", "k", "other", "NX", "GET"},
      {"EVAL", "return redis.call('get', 'k')", "0"}};
  for (const std::vector<std::string>& middle : middles) {
    CAPTURE(middle[0]);
    f.run({"MULTI"});
    f.run({"DECR", "a"});
    for (int i = 0; i < 200; ++i) f.run(middle);
    f.run({"INCR", "b"});
    CHECK(f.run({"EXEC"}).starts_with("-EXECABORT Transaction undone because of command "));
    CHECK(f.run({"EXISTS", "a", "b"}) == ":0\r\n");
  }
}

TEST_CASE("memory left: a transaction that cannot be undone runs to its end") {
  InContainer server;
  CommandFixture& f = server.f;
  f.run({"MULTI"});
  f.run({"SWAPDB", "1", "2"});
  f.run({"DECR", "a"});
  for (int i = 0; i < 2000; ++i) f.run({"GET", "k"});
  f.run({"INCR", "b"});
  const std::string reply = f.run({"EXEC"});
  CHECK(reply.starts_with("*2003\r\n+OK\r\n:-1\r\n"));
  CHECK(reply.ends_with("ask for less at a time\r\n:1\r\n"));
  CHECK(f.run({"EXISTS", "a", "b"}) == ":2\r\n");
}

TEST_CASE("memory left: a script that runs out of it changes nothing, or says that it may have") {
  InContainer server;
  CommandFixture& f = server.f;
  const std::string many = "local t = {} for i = 1, 200 do t[i] = 'k' end redis.call('decr', 'a') ";
  const std::string values = "for i = 1, 200 do t[i] = redis.call('get', 'k') end return t";
  for (const std::string& rest : {values, std::string("redis.call('mget', unpack(t))"),
                                  std::string("local s = 'x' for i = 1, 26 do s = s .. s end")}) {
    CAPTURE(rest);
    CHECK(f.run({"EVAL", many + rest, "0"}).starts_with("-"));
    CHECK(f.run({"EXISTS", "a"}) == ":0\r\n");
  }
  const std::string swap = "redis.call('swapdb', 1, 2) ";
  CHECK(f.run({"EVAL", many + swap + values, "0"}).starts_with("-UNKNOWN "));
}

TEST_CASE("memory left: a write whose reply outgrows it has taken nothing out" *
          doctest::test_suite("slow")) {
  InContainer server;
  CommandFixture& f = server.f;
  std::vector<std::string> fields = {"HGETDEL", "hash", "FIELDS", "200"};
  for (int i = 0; i < 200; ++i) {
    const std::string name = std::to_string(i), value = name + std::string(100'000, 'v');
    f.run({"RPUSH", "list", value});
    f.run({"SADD", "set", value});
    f.run({"ZADD", "zset", name, value});
    f.run({"HSET", "hash", name, value});
    f.run({"XADD", "stream", "*", "f", value});
    fields.push_back(name);
  }
  f.run({"XGROUP", "CREATE", "stream", "g", "0"});
  for (const std::vector<std::string>& write : std::vector<std::vector<std::string>>{
           {"LPOP", "list", "200"},
           {"LMPOP", "1", "list", "RIGHT", "COUNT", "199"},
           {"SPOP", "set", "199"},
           {"SPOP", "set", "200"},
           {"ZPOPMIN", "zset", "200"},
           {"XREADGROUP", "GROUP", "g", "c", "STREAMS", "stream", ">"},
           fields}) {
    CAPTURE(write[0]);
    CHECK(f.run(write).substr(0, 80).contains(" memory"));
  }
  CHECK(f.run({"LLEN", "list"}) + f.run({"SCARD", "set"}) + f.run({"ZCARD", "zset"}) +
            f.run({"HLEN", "hash"}) ==
        ":200\r\n:200\r\n:200\r\n:200\r\n");
  CHECK(f.run({"XPENDING", "stream", "g"}).starts_with("*4\r\n:0\r\n"));
}

TEST_CASE("memory left: a transaction is refused before it could no longer run") {
  InContainer server;
  CommandFixture& f = server.f;
  server.used = kContainer / 16 * 15 - (4 << 20);
  const auto queue = [&f](int commands) {
    std::string replies;
    f.run({"MULTI"});
    for (int i = 0; i < commands; ++i) replies += f.run({"SET", "a", std::string(100'000, 'v')});
    return replies;
  };
  CHECK(queue(30).contains("-OOM this transaction"));
  CHECK(f.run({"EXEC"}).starts_with("-EXECABORT "));
  CHECK(f.run({"EXISTS", "a"}) == ":0\r\n");
  CHECK(!queue(10).contains("-"));
  CHECK(f.run({"EXEC"}).starts_with("*10\r\n"));
}

TEST_CASE("memory left: a reply that shares a large value needs none, but a script does" *
          doctest::test_suite("slow")) {
  InContainer server;
  constexpr size_t kLarge = 20 << 20;
  server.used = 0;
  server.f.run({"SET", "large", std::string(kLarge, 'v')});
  server.used = kContainer;
  CHECK(server.f.run({"GET", "large"}).size() > kLarge);
  const std::vector<std::string> script = {"EVAL", "return #redis.call('get', 'large')", "0"};
  CHECK(server.f.run(script).find("not enough memory") != std::string::npos);
  server.used = 0;
  CHECK(server.f.run(script) == ":20971520\r\n");
}

TEST_CASE("memory left: a script that runs out of it fails, whatever it catches") {
  InContainer server;
  const std::string transfer =
      "local function transfer() redis.call('incr', 'debit') "
      "local s = 'x' for i = 1, 26 do s = s .. s end redis.call('incr', 'credit') end ";
  for (const char* catcher : {"pcall(transfer)", "xpcall(transfer, tostring)",
                              "coroutine.resume(coroutine.create(transfer))"}) {
    CAPTURE(catcher);
    server.f.run({"MULTI"});
    server.f.run({"ATOMIC"});
    server.f.run({"EVAL", transfer + catcher, "0"});
    const std::string reply = server.f.run({"EXEC"});
    CHECK(reply.starts_with("-EXECABORT "));
    CHECK(reply.find("not enough memory") != std::string::npos);
    CHECK(server.f.run({"EXISTS", "debit", "credit"}) == ":0\r\n");
  }
  CHECK(server.f.run({"EVAL", "return pcall(error) or 7", "0"}) == ":7\r\n");
}

}  // namespace holdfast::memory_left_test
