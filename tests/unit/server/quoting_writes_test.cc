// A numbered write does not log the large values that it only shows, and is answered alike whatever
// becomes of them.
#include <doctest/doctest.h>

#include "tests/support/disk_server.h"

namespace holdfast::quoting_writes_test {

namespace {

using Words = std::vector<std::string>;
constexpr uint64_t kValueBytes = 20'000, kLittleBytes = 1000;

// The string "k" and the field "7" of the hash "h" have a large value.
struct Node : DiskServer {
  Node() {
    run({"SET", "k", std::string(kValueBytes, 'k')});
    run({"HSET", "h", "small", "1", "7", std::string(kValueBytes, 'h')});
  }

  // Several requests are a transaction. Returns the last reply.
  std::string numbered(int number, const std::vector<Words>& requests) {
    gateway->send({"TAG", "77", "1", std::to_string(number), std::to_string(number)});
    std::string reply;
    for (const Words& words : requests) reply = gateway->run(words);
    return reply;
  }
  // Returns the bytes of the entries since the last call.
  uint64_t logged() {
    const uint64_t now = shard().engine().stats().appended_bytes;
    return now - std::exchange(logged_before, now);
  }

  std::unique_ptr<TestClient> gateway = connect();
  uint64_t logged_before = 0;
};

const Words kGetEx = {"GETEX", "k", "EX", "100"};
const Words kReadsBoth = {"EVAL", "return {redis.call('get', 'k'), 5, redis.call('hget', 'h', 7)}",
                          "1", "k"};

}  // namespace

TEST_CASE("quotes: a value that stays is not logged with the reply") {
  const std::vector<std::vector<Words>> writes = {
      {kGetEx},
      {kReadsBoth},
      {{"SET", "k", "other", "NX", "GET"}},
      {{"HGETEX", "h", "EX", "100", "FIELDS", "2", "small", "7"}},
      {{"MULTI"}, {"INCR", "n"}, {"MGET", "k", "absent", "k"}, {"HGETALL", "h"}, {"EXEC"}}};
  Node node;
  int number = 0;
  for (const std::vector<Words>& write : writes) {
    CAPTURE(number);
    node.logged();
    const std::string reply = node.numbered(++number, write);
    CHECK(reply.size() > kValueBytes);
    node.run({"EXPIRE", "k", "50"});
    CHECK(node.logged() < kLittleBytes);
    CHECK(node.numbered(number, write) == reply);
    CHECK(node.run({"TTL", "k"}) == ":50\r\n");
  }
}

TEST_CASE("quotes: a reply outlasts each way in which its values can go (Q2)") {
  const std::vector<Words> changes = {
      {"SET", "k", "new"},
      {"SETRANGE", "k", "5", "new"},
      {"DEL", "k", "h"},
      {"RENAME", "k", "other"},
      {"RENAME", "h", "k"},
      {"MOVE", "k", "1"},
      {"PEXPIRE", "k", "1"},
      {"HSET", "h", "7", "new"},
      {"HPEXPIRE", "h", "1", "FIELDS", "1", "7"},
      {"FLUSHDB"},
      {"FLUSHALL"},
      {"SWAPDB", "0", "1"},
      {"EVAL", "redis.call('append', 'k', 1) redis.call('del', 'h', 'k')", "0"}};
  for (const bool cold : {false, true}) {
    for (const Words& change : changes) {
      CAPTURE(cold);
      CAPTURE(change[0]);
      Node node;
      const std::string reply = node.numbered(1, {kReadsBoth});
      REQUIRE(node.keyspace().catalog().outcomes().has_quotes());
      if (cold) node.save();
      for (int i = 0; cold && i < 3; ++i) node.run({"DEBUG", "COOL"});
      REQUIRE(node.keyspace().cold().count() == (cold ? 2 : 0));
      REQUIRE(!node.run(change).starts_with('-'));
      node.advance_ms(1000);
      CHECK(node.numbered(1, {kReadsBoth}) == reply);
    }
  }
}

TEST_CASE("quotes: a value that the write itself changes is logged with the reply (Q1)") {
  Node node;
  const Words swap = {"SET", "k", std::string(kValueBytes, 'n'), "GET"};
  const std::string reply = node.numbered(1, {swap});
  CHECK(reply.ends_with("k\r\n"));
  CHECK(node.numbered(1, {swap}) == reply);
}

TEST_CASE("quotes: nothing is spelled out for a change that is undone, or for a confirmed reply") {
  Node node;
  const std::string reply = node.numbered(1, {kGetEx});
  node.logged();
  for (const Words& words : {Words{"MULTI"}, {"ATOMIC"}, {"SET", "k", "x"}, {"INCR", "k"}})
    node.run(words);
  REQUIRE(node.run({"EXEC"}).starts_with("-EXECABORT Transaction undone"));
  CHECK(node.keyspace().catalog().outcomes().has_quotes());
  CHECK(node.numbered(1, {kGetEx}) == reply);
  CHECK(node.numbered(2, {{"DEL", "k"}}) == ":1\r\n");
  CHECK(node.logged() < kLittleBytes);
}

}  // namespace holdfast::quoting_writes_test
