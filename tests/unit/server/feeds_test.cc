// Feeds: each change of keys that match is told in a stream, in the entry of the change.
#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "server/feed/feed_trim.h"
#include "tests/support/after_restart.h"
#include "tests/support/cluster_fixture.h"
#include "tests/support/play.h"

namespace holdfast::feeds_test {

namespace {

using Words = std::vector<std::string>;

struct Fed : CommandFixture {
  explicit Fed(const Words& more = {}) : CommandFixture({}, std::make_unique<MemEngine>(true)) {
    Words create = {"FEED", "CREATE", "changes", "MATCH", "order:*"};
    create.insert(create.end(), more.begin(), more.end());
    CHECK(run(create) == "+OK\r\n");
  }
  // The ops of its messages since the last time.
  std::string told() {
    std::string ops;
    const std::string messages = run({"XRANGE", "changes", "-", "+"});
    constexpr std::string_view kOp = "$2\r\nop\r\n$";
    for (size_t at = 0; (at = messages.find(kOp, at)) != std::string::npos;) {
      at = messages.find('\n', at + kOp.size()) + 1;
      ops += messages.substr(at, messages.find('\r', at) - at) + " ";
    }
    run({"XTRIM", "changes", "MAXLEN", "0"});
    return ops;
  }
};

// Of a cluster whose shards have written down which slots they have.
struct FedCluster : ClusterFixture {
  FedCluster() : ClusterFixture(2) {
    for (size_t i = 0; i < 2; ++i) {
      Holdings holdings;
      holdings.known = true;
      for (const SlotRange& range : ranges_of(shards().slots_of(shard(i))))
        holdings.add({range, 0});
      hold(i, holdings);
    }
    CHECK(run({"FEED", "CREATE", "changes", "MATCH", "*"}) == "+OK\r\n");
  }
  void hold(size_t i, const Holdings& holdings) {
    shard(i).begin_move(1);
    shard(i).emit(Effect::hold(holdings.encode()));
    shard(i).end_own_command("move");
    std::vector<Shards::Assigned> all;
    for (size_t each = 0; each < 2; ++each) {
      for (const SlotRange& range : ranges_of(shards().slots_of(shard(each)))) {
        all.push_back({&shard(each), range});
      }
    }
    shards().assign(all, false);
    release();
  }
  void release() {
    for (size_t i = 0; i < 2; ++i) release_all(i);
    advance_ms(1);
  }
  const std::string& stream(size_t i) { return keyspace(i).catalog().feeds().front().stream; }
  // What its messages say, but for the names of their fields and "db".
  std::string told(const std::string& stream) {
    std::string text;
    const Object* object = nullptr;
    for (size_t i = 0; i < 2 && object == nullptr; ++i) {
      object = keyspace(i).find(0, keyspace(i).key(stream));
    }
    if (object == nullptr) return "none";
    StreamIterator message(Stream::of(*object), {}, StreamId::max());
    while (message.next()) {
      for (uint64_t i = 0; i < message.pairs(); ++i) {
        std::string_view field, value;
        message.pair(&field, &value);
        const bool told = field != "db" && field != "number" && field != "cmd";
        if (told && !value.empty()) text.append(value) += ' ';
      }
    }
    return text;
  }
};

}  // namespace

TEST_CASE("feeds: whoever changes a key, it is told once") {
  Fed f;
  f.run({"SET", "order:1", "new"});
  f.run({"SET", "other", "new"});
  f.run({"GET", "order:1"});
  CHECK(f.told() == "set ");
  f.run({"MULTI"});
  f.run({"INCR", "order:2"});
  f.run({"RPUSH", "order:3", "a", "b"});
  f.run({"EXEC"});
  f.run({"EVAL", "redis.call('HSET', KEYS[1], 'f', 'v')", "1", "order:4"});
  f.run({"DEL", "order:1", "other", "order:3"});
  CHECK(f.told() == "set rpush hset del del ");
  f.run({"SET", "order:5", "v", "PX", "50"});
  f.advance_ms(500);
  CHECK(f.told() == "set del ");
  CHECK(after_restart(f) == contents(f.keyspace()));
}

TEST_CASE("feeds: groups of consumers are there from the start, and stay when all is flushed") {
  Fed f;
  CHECK(f.run({"XGROUP", "CREATE", "changes", "g", "$"}) == "+OK\r\n");
  f.run({"SET", "order:1", "new"});
  TestClient& waits = f.connect();
  f.run({"FLUSHALL"});
  const std::string read = waits.run({"XREADGROUP", "GROUP", "g", "c", "STREAMS", "changes", ">"});
  CHECK(read.find("set") < read.find("flushdb"));
  CHECK(f.run({"DBSIZE"}) == ":1\r\n");
  waits.send({"XREADGROUP", "GROUP", "g", "c", "BLOCK", "0", "STREAMS", "changes", ">"});
  CHECK(waits.received().empty());
  f.run({"SADD", "order:2", "m"});
  CHECK(waits.received().find("sadd") != std::string::npos);
}

TEST_CASE("feeds: a flush leaves a large stream where it is") {
  for (const std::string keys : {"10", "5000"}) {
    for (const std::string flush : {"FLUSHALL", "FLUSHDB"}) {
      CAPTURE(keys + " " + flush);
      Fed f;
      f.run({"XADD", "changes", "*", "large", std::string(2 << 20, 'v')});
      f.run({"EXPIRE", "changes", "1000"});
      f.run({"MSET", "order:1", "v", "{changes}neighbour", "v", "both", "v"});
      f.run({"COPY", "both", "both", "DB", "1"});
      f.run({"EVAL", "for i = 1, ARGV[1] do redis.call('SET', i, i) end", "0", keys});
      const auto stream = [&f] {
        return &Stream::of(*f.keyspace().find(0, f.keyspace().key("changes")));
      };
      const Stream* before = stream();
      const Seq seq = f.shard().last_seq();
      CHECK(f.run({flush}) == "+OK\r\n");
      CHECK(stream() == before);
      CHECK(f.shard().last_seq() == seq + 1);
      CHECK(f.keyspace().size(0) == 1);
      CHECK(f.keyspace().size(1) == (flush == "FLUSHDB" ? 1 : 0));
      CHECK(f.run({"TTL", "changes"}) == ":-1\r\n");
      CHECK(after_restart(f) == contents(f.keyspace()));
      CHECK(f.told() == (flush == "FLUSHDB" ? "set flushdb " : "set flushdb flushdb "));
    }
  }
}

TEST_CASE("feeds: bounds") {
  Fed f({"MAXLEN", "100", "VALUES", "60"});
  f.run({"SET", "order:1", std::string(100, 'v')});
  CHECK(f.run({"XRANGE", "changes", "-", "+"}).find("$5\r\nbytes\r\n$3\r\n1") != std::string::npos);
  for (int i = 0; i < 1000; ++i) f.run({"SET", "order:1", std::to_string(i)});
  const std::string length = f.run({"XLEN", "changes"});
  CHECK(std::stoi(length.substr(1)) >= 100);
  CHECK(std::stoi(length.substr(1)) < 300);
  // Who reads on behind the first message sees that some are missing.
  const std::string newest = f.run({"XREVRANGE", "changes", "+", "-", "COUNT", "1"});
  CHECK(newest.find("number\r\n$4\r\n1001\r\n") != std::string::npos);
}

TEST_CASE("feeds: one whose key holds something else ends, and nobody is harmed") {
  Fed f;
  f.run({"SET", "order:1", "v"});
  f.run({"DEL", "changes"});
  f.run({"SADD", "changes", "a", "b"});
  CHECK(f.run({"SET", "order:1", "v"}) == "+OK\r\n");
  CHECK(f.run({"FEED", "LIST"}) == "*0\r\n");
  CHECK(f.run({"SCARD", "changes"}) == ":2\r\n");
  CHECK(after_restart(f) == contents(f.keyspace()));

  Fed full;
  const std::string last = "18446744073709551615-18446744073709551615";
  CHECK(full.run({"XADD", "changes", last, "f", "v"})[0] == '$');
  CHECK(full.run({"SET", "order:1", "v"}) == "+OK\r\n");
  CHECK(full.run({"FEED", "LIST"}) == "*0\r\n");
}

TEST_CASE("feeds: what is refused") {
  Fed f;
  play(f,
       {
           {{"FEED", "CREATE", "changes", "MATCH", "*"}, "-ERR there is a feed of that name\r\n"},
           {{"FEED", "CREATE", "x", "LIKE", "*"}, "-ERR syntax error\r\n"},
           {{"FEED", "CREATE", "x", "MATCH", "*", "MAXLEN"}, "-ERR syntax error\r\n"},
           {{"SWAPDB", "0", "1"},
            "-ERR SWAPDB is not possible while there are feeds: FEED DROP ends them\r\n"},
           {{"FEED", "DROP", "x"}, ":0\r\n"},
           {{"SET", "order:1", "v"}, "+OK\r\n"},
           {{"FEED", "DROP", "changes"}, ":1\r\n"},
           {{"SET", "order:1", "v"}, "+OK\r\n"},
           {{"FEED", "LIST"}, "*0\r\n"},
       });
  CHECK(f.told() == "set ");
}

TEST_CASE("feeds: in a cluster, each shard tells its own") {
  FedCluster f;
  const std::string one = f.stream(0), two = f.stream(1);
  CHECK(f.owner(slot_of(one)) == 0);
  CHECK(f.owner(slot_of(two)) == 1);
  const std::string list = f.run({"FEED", "LIST"});
  CHECK(list.find(one) < list.find(two));
  const std::string a = f.key(0), b = f.key(1);
  const auto client = f.connect();
  client->send({"SET", a, "v"});
  client->send({"SET", b, "v"});
  client->send({"FLUSHALL"});
  client->send({"FEED", "CREATE", "{a}", "MATCH", "x"});
  f.release();
  CHECK(client->received().find("has no '{'") != std::string::npos);
  const std::string like = f.key(0, 0, "changes:");
  client->send({"SET", like, "no stream of the feed"});
  f.release();
  CHECK(f.told(one) == "set " + a + " flushdb 0-8191 set " + like + " ");
  CHECK(f.told(two) == "set " + b + " flushdb 8192-16382 ");
}

TEST_CASE("feeds: what happens to slots that move can be read in its order") {
  FedCluster f;
  const std::string one = f.stream(0), two = f.stream(1);
  const SlotId last = slot_of(one);
  Holdings from = f.keyspace(0).catalog().holdings(), to = f.keyspace(1).catalog().holdings();

  from.part = {MovePart::kGives, 7, 2, {8000, 8191}, {}, 0};
  REQUIRE(from.part.slots.has(last));
  f.hold(0, from);
  CHECK(f.told(one) == "moved 8000-8191 7 ");
  const std::string next = f.stream(0);
  CHECK(slot_of(next) == 7999);
  CHECK(f.told(next) == "taken 0-7999 7 ");

  SUBCASE("they come") {
    to.part = {MovePart::kPulls, 7, 1, {8000, 8191}, {}, 8000};
    f.hold(1, to);
    CHECK(f.told(two).empty());
    to.add({{8000, 8191}, 7});
    to.end_part(7, true);
    f.hold(1, to);
    CHECK(f.stream(1) == two);
    CHECK(f.told(two) == "taken 8000-8191 7 ");
    from.remove({8000, 8191});
    from.end_part(7, true);
    f.hold(0, from);
  }
  SUBCASE("they are refused") {
    from.end_part(7, false);
    f.hold(0, from);
  }
  SUBCASE("those of a lost shard begin empty") {
    from.end_part(7, false);
    f.hold(0, from);
    to.add({{16383, 16383}, 9});
    to.end_part(9, true);
    f.hold(1, to);
    CHECK(f.told(two) == "flushdb 16383-16383 9 ");
  }
  CHECK(f.stream(0) == next);
  CHECK(f.told(next) == "taken 0-7999 7 ");
  CHECK(f.run({"FEED", "DROP", "changes"}) == ":2\r\n");
  CHECK(f.run({"FEED", "LIST"}) == "*0\r\n");
}

TEST_CASE("feeds: the shards of a node share what memory.limit leaves to streams") {
  FedCluster f;
  for (size_t i = 0; i < 40; ++i) {
    REQUIRE(f.run({"SET", f.key(i % 2), std::string(10'000, 'v')}) == "+OK\r\n");
  }
  Holdings gives_all = f.keyspace(0).catalog().holdings();
  gives_all.part = {MovePart::kGives, 7, 2, {0, 8191}, {}, 0};
  f.hold(0, gives_all);
  const uint64_t given = feed_bytes(f.shard(0));
  REQUIRE(given > 200'000);
  CHECK(f.run({"CONFIG", "SET", "maxmemory", "1mb"}) == "+OK\r\n");
  f.advance_ms(20);
  CHECK(feed_bytes(f.shard(0)) == given);  // what is on its way changes here no more
  CHECK(feed_bytes(f.shard(1)) > 0);
  CHECK(feed_bytes(f.shard(1)) <= (1 << 20) / 16);
}

TEST_CASE("feeds: a client that caches a stream hears that memory.limit has trimmed it") {
  Fed f;
  for (int i = 0; i < 40; ++i) f.run({"SET", "order:1", std::string(10'000, 'v')});
  TestClient& cacher = f.connect();
  cacher.run({"HELLO", "3"});
  REQUIRE(cacher.run({"CLIENT", "TRACKING", "ON"}) == "+OK\r\n");
  REQUIRE(cacher.run({"XLEN", "changes"}) == ":40\r\n");
  REQUIRE(f.run({"CONFIG", "SET", "maxmemory", "1mb"}) == "+OK\r\n");
  f.advance_ms(20);
  CHECK(cacher.received() == ">2\r\n$10\r\ninvalidate\r\n*1\r\n$7\r\nchanges\r\n");
}

}  // namespace holdfast::feeds_test
