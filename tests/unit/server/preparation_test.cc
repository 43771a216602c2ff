// Transactions and scripts that meet cold data: others do not wait for the reads, and nothing is
// done or shown twice.
#include <doctest/doctest.h>

#include <set>

#include "tests/support/disk_server.h"

namespace holdfast::preparation_test {
namespace {

using Words = std::vector<std::string>;

constexpr int kJobs = 4000, kValues = 20;

std::string job(int number) { return std::to_string(number) + std::string(100, 'j'); }
std::string bulk(const std::string& text) {
  return "$" + std::to_string(text.size()) + "\r\n" + text + "\r\n";
}

// It has a long list "q" and the strings "0" to "19", all on the device only.
struct ColdServer : DiskServer {
  ColdServer() {
    CollectionLimits limits;
    limits.large_bytes = limits.part_bytes = 1024;
    limits.list_max_listpack_size = 8;
    keyspace().set_limits(limits);
    Words push = {"RPUSH", "q"};
    for (int i = 0; i < kJobs; ++i) push.push_back(job(i));
    run(push);
    for (int i = 0; i < kValues; ++i) run({"SET", std::to_string(i), job(i)});
    save();
    keyspace().parts().cool(UINT64_MAX, true);
    for (int round = 0; round < 4; ++round) shard().cold_values().cool(UINT64_MAX, 1'000'000);
    REQUIRE(keyspace().parts().cold_count() > 300);
    REQUIRE(keyspace().cold().count() >= kValues);
  }
  uint64_t reads_on_the_spot() { return shard().cold_values().stats().waited; }
  std::string exec(const std::vector<Words>& commands) {
    run({"MULTI"});
    for (const Words& command : commands) run(command);
    return run({"EXEC"});
  }
};

}  // namespace

TEST_CASE("preparation: a transaction has each of its lists searched ahead") {
  ColdServer f;
  CHECK(f.exec({{"INCR", "n"}, {"LPOS", "q", job(3000)}, {"LREM", "q", "1", job(3900)}}) ==
        "*3\r\n:1\r\n:3000\r\n:1\r\n");
  CHECK(f.reads_on_the_spot() < 5);
}

TEST_CASE("preparation: a script that has written starts over for a search") {
  ColdServer f;
  CHECK(f.run({"EVAL", "redis.call('INCR', 'n') return redis.call('LREM', 'q', 1, ARGV[1])", "0",
               job(3900)}) == ":1\r\n");
  CHECK(f.reads_on_the_spot() < 5);
  CHECK(f.run({"GET", "n"}) == bulk("1"));
}

TEST_CASE("preparation: a transaction starts over for a page, and keeps its watch meanwhile") {
  for (const bool changed : {false, true}) {
    ColdServer f;
    const auto client = f.connect();
    for (const Words& words :
         {Words{"WATCH", "w"}, {"MULTI"}, {"UNWATCH"}, {"INCR", "n"}, {"LINDEX", "q", "2000"}}) {
      client->run(words);
    }
    f.disk().hold_reads(0);
    client->send({"EXEC"});
    CHECK(client->received(20).empty());
    CHECK(f.run({"EXISTS", "n"}) == ":0\r\n");
    if (changed) f.run({"SET", "w", "1"});
    f.disk().hold_reads(UINT64_MAX);
    CHECK(client->received(100) == (changed ? "*-1\r\n" : "*3\r\n+OK\r\n:1\r\n" + bulk(job(2000))));
    CHECK(f.reads_on_the_spot() == 0);
  }
}

TEST_CASE("preparation: subscribers, monitors and INFO see a script that starts over once") {
  ColdServer f;
  const auto subscriber = f.connect(), monitor = f.connect();
  subscriber->run({"SUBSCRIBE", "news"});
  monitor->run({"MONITOR"});
  const std::string script =
      "redis.call('PUBLISH', 'news', 'once') redis.call('INCR', 'n') "
      "return {redis.pcall('GET', '1'), redis.pcall('GET', '2'), redis.call('GET', 'n')}";
  CHECK(f.run({"EVAL", script, "0"}) == "*3\r\n" + bulk(job(1)) + bulk(job(2)) + bulk("1"));
  CHECK(f.reads_on_the_spot() == 0);
  CHECK(subscriber->received() == encode_request({"message", "news", "once"}));
  CHECK(std::ranges::count(monitor->received(), '\n') == 6);
  const std::string info = f.run({"INFO", "commandstats"});
  for (const char* calls : {"_eval:calls=1,", "_incr:calls=1,", "_get:calls=3,"}) {
    CHECK_MESSAGE(info.find(calls) != std::string::npos, info);
  }
}

TEST_CASE("preparation: a script that meets one cold value after another reads few at a time") {
  DiskServer f;
  f.run({"DEBUG", "POPULATE", "1000", "v", "100"});
  f.save();
  const auto cool = [&f] { f.shard().cold_values().cool(UINT64_MAX, 1'000'000); };
  cool();
  REQUIRE(f.keyspace().cold().count() == 1000);
  uint64_t before = 0, most_in_turn = 0;
  const auto hook = f.reactor().add_hook([&] {
    const uint64_t reads = f.shard().cold_values().stats().waited;
    most_in_turn = std::max(most_in_turn, reads - std::exchange(before, reads));
  });
  const std::string script =
      "redis.call('INCR', 'runs') local n = 0 "
      "for i = 0, 999 do n = n + #redis.call('GET', 'v:' .. i) end return n";
  CHECK(f.run({"EVAL", script, "0"}) == ":100000\r\n");
  f.reactor().remove_hook(hook);
  CHECK(most_in_turn <= 50);
  CHECK(f.run({"GET", "runs"}) == bulk("1"));
}

TEST_CASE("preparation: a sort in a transaction or script has the values of its patterns read") {
  for (const bool in_script : {false, true}) {
    ColdServer f;
    Words push = {"RPUSH", "ids"};
    for (int i = 0; i < kValues; ++i) push.push_back(std::to_string(i));
    const Words sort = {"SORT", "ids", "BY", "*", "ALPHA", "GET", "*", "LIMIT", "0", "1"};
    Words script = {"EVAL", "return redis.call(unpack(ARGV))", "0"};
    script.insert(script.end(), sort.begin(), sort.end());
    CHECK(f.exec({push, in_script ? script : sort}) == "*2\r\n:20\r\n*1\r\n" + bulk(job(0)));
    CHECK(f.reads_on_the_spot() == 0);
  }
}

TEST_CASE("preparation: a sort starts over although it has found an expired key") {
  ColdServer f;
  f.run({"DEBUG", "SET-ACTIVE-EXPIRE", "0"});
  f.exec({{"RPUSH", "ids", "1"}, {"SET", "weight:1", "1", "PX", "1"}});
  f.reactor().run_for(10);
  CHECK(f.run({"SORT", "ids", "BY", "weight:*", "GET", "*"}) == "*1\r\n" + bulk(job(1)));
  CHECK(f.reads_on_the_spot() == 0);
}

TEST_CASE("preparation: a sort keeps the values that were in memory while it waits for others") {
  ColdServer f;
  f.exec({{"RPUSH", "ids", "1", "2"}, {"GET", "1"}});
  const uint64_t fetched = f.shard().cold_values().stats().fetched;
  const auto client = f.connect();
  f.disk().hold_reads(0);
  client->send({"SORT", "ids", "GET", "*"});
  CHECK(client->received(20).empty());
  f.shard().cold_values().cool(UINT64_MAX, 1'000'000);
  f.disk().hold_reads(UINT64_MAX);
  CHECK(client->received(100) == "*2\r\n" + bulk(job(1)) + bulk(job(2)));
  CHECK(f.shard().cold_values().stats().fetched == fetched + 1);
}

TEST_CASE("preparation: what was read stays in memory until its request ends, and no longer") {
  ColdServer f;
  const auto cool = [&f] { f.shard().cold_values().cool(UINT64_MAX, 1'000'000); };
  const auto hook = f.reactor().add_hook(cool);
  CHECK(f.exec({{"MGET", "1", "2"}, {"SORT", "q", "ALPHA", "LIMIT", "0", "1"}}) ==
        "*2\r\n*2\r\n" + bulk(job(1)) + bulk(job(2)) + "*1\r\n" + bulk(job(0)));
  f.reactor().remove_hook(hook);
  CHECK(f.reads_on_the_spot() == 0);
  cool();
  CHECK(f.keyspace().parts().cold_count() > 300);
  CHECK(f.keyspace().cold().count() >= kValues);
}

TEST_CASE("preparation: a script does not start over after what cannot be undone") {
  ColdServer f;
  const std::string script =
      "redis.call('SELECT', 1) redis.call('FLUSHDB') redis.call('SELECT', 0) "
      "return {redis.call('INCR', 'n'), redis.call('GET', '1')}";
  CHECK(f.run({"EVAL", script, "0"}) == "*2\r\n:1\r\n" + bulk(job(1)));
  CHECK(f.reads_on_the_spot() == 1);
}

TEST_CASE("preparation: workers that meet the same cold job take turns") {
  ColdServer f;
  std::vector<std::unique_ptr<TestClient>> workers(kValues);
  for (auto& worker : workers) worker = f.connect();
  f.disk().hold_reads(0);
  for (const auto& worker : workers) {
    worker->send({"EVAL", "return redis.call('GET', redis.call('INCR', 'next') - 1)", "0"});
  }
  f.advance_ms(20);
  f.disk().hold_reads(UINT64_MAX);
  std::set<std::string> jobs;
  for (const auto& worker : workers) jobs.insert(worker->received(100));
  for (int i = 0; i < kValues; ++i) CHECK(jobs.contains(bulk(job(i))));
  CHECK(f.reads_on_the_spot() == 0);
}

TEST_CASE("preparation: the requests of a client that has left without reading still run") {
  ColdServer f;
  auto leaver = f.connect();
  for (int i = 0; i < kValues; ++i) {
    leaver->send({"EVAL", "redis.call('GET', redis.call('INCR', 'done') - 1)", "0"});
  }
  f.advance_ms(3);
  leaver.reset();
  f.advance_ms(1000);
  CHECK(f.run({"GET", "done"}) == bulk(std::to_string(kValues)));
  CHECK(f.run({"INFO", "clients"}).find("connected_clients:2\r") != std::string::npos);
}

TEST_CASE("preparation: a request that is refused reads nothing") {
  ColdServer f;
  f.run({"ACL", "SETUSER", "default", "resetkeys"});
  CHECK(f.run({"GET", "1"}).starts_with("-NOPERM"));
  CHECK(f.shard().cold_values().stats().fetched == 0);
}

}  // namespace holdfast::preparation_test
