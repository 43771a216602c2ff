// The steps in which an index follows its keys.
#include <doctest/doctest.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "search/indexes.h"
#include "tests/support/command_fixture.h"
#include "tests/support/disk_server.h"

namespace holdfast::indexing_test {

namespace {

// An index that the server does not know of, so that only the test moves it on.
struct Fixture : CommandFixture {
  void begin_index() {
    const std::vector<std::string_view> words = {"SCHEMA", "t", "TAG"};
    index = std::make_unique<search::Index>(
        std::make_shared<const search::Definition>(search::Definition::parse("i", words).value()),
        keyspace(), keyspace().physical(0), reader, headroom);
  }
  // All keys have one slot, so that they share buckets.
  static std::string key(int number) { return "{k}" + std::to_string(number); }
  void put_large(int number) { run({"HSET", key(number), "t", std::string(100'000, 'x')}); }
  void catch_up(int steps) {
    index->catch_up([&steps] { return steps-- > 0; });
  }
  void change(const std::vector<std::string>& command) {
    run(command);
    index->note_changed(command[1]);
    catch_up(1);
  }
  size_t living_rows() const {
    size_t rows = 0;
    for (const auto& segment : index->segments()) rows += segment->living();
    return rows;
  }

  search::ColdReader reader;
  search::Headroom headroom;
  std::unique_ptr<search::Index> index;
};

// A server whose memory the test fills. Its indexes may always have about 12 MiB.
struct LimitedServer : DiskServer {
  explicit LimitedServer(std::shared_ptr<uint64_t> counter = std::make_shared<uint64_t>())
      : DiskServer(options(), hooks(counter)), used(std::move(counter)) {}
  static Options options() {
    Options options;
    options.memory_limit = kLimit;
    return options;
  }
  static ServerHooks hooks(const std::shared_ptr<uint64_t>& used) {
    ServerHooks hooks;
    hooks.memory_used = [used] { return *used; };
    return hooks;
  }
  // Each key takes more than 256 KiB of the index.
  void put_large(int count) {
    for (int i = 0; i < count; ++i) {
      const std::string key = "k" + std::to_string(i);
      REQUIRE(run({"HSET", key, "t", key + std::string(256 << 10, 'x')}) == ":1\r\n");
    }
  }
  void create_index() {
    REQUIRE(run({"FT.CREATE", "i", "PREFIX", "1", "k", "SCHEMA", "t", "TAG", "n", "NUMERIC"}) ==
            "+OK\r\n");
  }
  void fill_memory(uint64_t bytes) {
    *used = bytes;
    advance_ms(1000);
    REQUIRE(run({"SET", "more", "x"}).starts_with("-OOM"));
  }
  std::string count() { return run({"FT.SEARCH", "i", "*", "LIMIT", "0", "0"}); }

  static constexpr uint64_t kLimit = 64 << 20;
  std::shared_ptr<uint64_t> used;
};

}  // namespace

TEST_CASE("indexing: a step of building reads one large key") {
  Fixture f;
  for (int i = 0; i < 20; ++i) f.put_large(i);
  f.begin_index();
  for (size_t before = 0; f.index->work(); before = f.living_rows())
    CHECK(f.living_rows() <= before + 1);
  CHECK(f.index->complete());
  CHECK(f.living_rows() == 20);
}

TEST_CASE("indexing: catching up pauses between large keys, and misses no change meanwhile") {
  Fixture f;
  f.begin_index();
  for (int i = 0; i < 5; ++i) {
    f.put_large(i);
    f.index->note_changed(f.key(i));
  }
  f.catch_up(2);
  CHECK(f.living_rows() == 2);
  CHECK_FALSE(f.index->complete());
  f.run({"DEL", f.key(0)});
  f.index->note_changed(f.key(0));
  f.catch_up(3);
  CHECK(f.living_rows() == 5);
  CHECK(f.index->is_behind());
  f.catch_up(1);
  CHECK(f.living_rows() == 4);
  CHECK(f.index->complete());
}

TEST_CASE("indexing: catching up keeps to its time, however many changes wait") {
  Fixture f;
  f.begin_index();
  f.put_large(0);
  f.index->note_changed(f.key(0));
  f.catch_up(0);
  for (int i = 0; i < 100; ++i) f.index->note_changed(std::string(1000, 'k'));
  f.catch_up(0);
  CHECK(f.living_rows() == 0);
}

TEST_CASE("indexing: a few large rows are freed when they die") {
  Fixture f;
  f.begin_index();
  int small = 0;
  SUBCASE("alone") {}
  SUBCASE("among more small rows that live") { small = 30; }
  for (int i = 0; i < small; ++i) f.change({"HSET", f.key(100 + i), "t", "x"});
  for (int i = 0; i < 20; ++i)
    f.change({"HSET", f.key(i), "t", std::string(20'000, 'x') + f.key(i)});
  REQUIRE(f.index->memory() > 400'000);
  for (int i = 0; i < 20; ++i) f.change({"DEL", f.key(i)});
  CHECK(f.index->must_sweep());
  while (f.index->work()) continue;
  CHECK(f.index->memory() < 40'000);
  CHECK(std::cmp_equal(f.living_rows(), small));
}

TEST_CASE("indexing: indexes take turns, and sweep without any spare time") {
  Fixture f;
  for (const char* name : {"a", "b"}) f.run({"FT.CREATE", name, "SCHEMA", "t", "TAG"});
  search::Indexes indexes(f.keyspace(), f.reader, f.headroom, false);  // in place of the server's
  REQUIRE(indexes.find("a") != nullptr);
  const auto one_step = [&indexes] {
    return indexes.catch_up([steps = 1]() mutable { return steps-- > 0; });
  };
  const auto put_all = [&f](char letter) {
    for (int i = 0; i < 3; ++i)
      f.run({"HSET", f.key(i), "t", std::string(100'000, letter) + f.key(i)});
  };
  put_all('a');
  CHECK_FALSE(one_step());
  CHECK_FALSE(one_step());
  CHECK(indexes.find("a")->memory() == indexes.find("b")->memory());
  while (!one_step()) continue;
  const size_t at_rest = indexes.memory();
  for (char letter = 'b'; letter < 'm'; ++letter) {
    put_all(letter);
    while (!one_step()) continue;
    CHECK(indexes.memory() < 4 * at_rest);
  }
}

TEST_CASE("indexing: a later index is built beside an earlier one") {
  Fixture f;
  for (int i = 0; i < 5; ++i) f.put_large(i);
  for (const char* name : {"a", "b"}) f.run({"FT.CREATE", name, "SCHEMA", "t", "TAG"});
  search::Indexes indexes(f.keyspace(), f.reader, f.headroom, false);
  const search::Index& later = *indexes.find("b");
  for (int steps = 0; steps < 4; ++steps) CHECK(indexes.work());
  CHECK_FALSE(indexes.find("a")->complete());
  CHECK_FALSE(later.segments().empty());
}

TEST_CASE("indexing: an index stops where its headroom ends, and then misses no key") {
  Fixture f;
  SUBCASE("while it is built") {
    for (int i = 0; i < 200; ++i) f.run({"HSET", f.key(i), "t", f.key(i)});
    f.headroom.bytes = 1;
    f.begin_index();
  }
  SUBCASE("while it catches up") {
    f.begin_index();
    for (int i = 0; i < 200; ++i) {
      if (i == 1) f.headroom.bytes = 0;
      f.change({"HSET", f.key(i), "t", f.key(i)});
    }
  }
  while (f.index->work()) continue;
  CHECK(f.living_rows() == 1);
  CHECK(f.index->lacks_memory());
  for (int i = 0; i < 1000 && !f.index->complete(); ++i) {
    f.headroom.bytes = 1;
    f.index->work();
  }
  CHECK(f.index->complete());
  CHECK(f.living_rows() == 200);
}

TEST_CASE("indexing: without headroom, a change is found although its key is not noted") {
  Fixture f;
  f.begin_index();
  const std::string deleted(20'000, 'd'), added(20'000, 'a');
  f.change({"HSET", deleted, "t", "x"});
  f.headroom.bytes = 0;
  const size_t before = f.index->memory();
  f.run({"DEL", deleted});
  f.run({"HSET", added, "t", "x"});
  for (const std::string& key : {deleted, added}) f.index->note_changed(key);
  CHECK(f.index->memory() == before);
  while (f.index->work()) continue;
  CHECK(f.living_rows() == 0);
  f.headroom = {};
  while (f.index->work()) continue;
  CHECK(f.index->complete());
  CHECK(f.living_rows() == 1);
}

TEST_CASE("indexing: an index that lacks memory gives up its dead rows") {
  Fixture f;
  for (int i = 0; i < 100; ++i) f.run({"HSET", f.key(i), "t", std::string(2000, 'x') + f.key(i)});
  f.begin_index();
  while (f.index->work()) continue;
  const size_t most = f.index->memory() * 4 / 5;
  f.begin_index();
  const auto work_within_bound = [&] {
    do {
      f.headroom.bytes = most;
      f.headroom.take(f.index->memory());
    } while (f.index->work());
  };
  work_within_bound();
  REQUIRE(f.index->lacks_memory());
  for (int i = 70; i < 100; ++i) f.change({"DEL", f.key(i)});
  work_within_bound();
  CHECK(f.index->complete());
  CHECK(f.living_rows() == 70);
}

TEST_CASE("indexing: when other data fills the limit too, only small indexes grow") {
  LimitedServer f;
  int keys = 60;
  uint64_t used = 2 * f.kLimit;
  bool grows = true;
  SUBCASE("a large index") { grows = false; }
  SUBCASE("a small index") { keys = 10; }
  SUBCASE("just over the limit") { used = f.kLimit + 1; }
  const std::string all = "*1\r\n:" + std::to_string(keys) + "\r\n";
  f.create_index();
  f.put_large(keys);
  REQUIRE(f.run({"HSET", "k0", "n", "1"}) == ":1\r\n");
  REQUIRE(f.server().indexing().memory() < f.kLimit);
  f.fill_memory(used);
  CHECK(f.count() == all);
  REQUIRE(f.run({"HDEL", "k0", "n"}) == ":1\r\n");
  CHECK(f.count().starts_with(grows ? all : "-OOM memory.limit has no room for the index"));
  *f.used = 0;
  f.advance_ms(1000);
  CHECK(f.count() == all);
}

TEST_CASE("indexing: DD deletes the same keys whether or not the index has room") {
  LimitedServer f;
  f.create_index();
  for (int i = 0; i < 1000; ++i)
    f.run({"HSET", "k" + std::string(100, '-') + std::to_string(i), "t", "x", "n", "1"});
  f.put_large(60);
  f.run({"HSET", "k:changed", "t", "x", "n", "1"});
  f.run({"HSET", "k:broken", "n", "no number"});
  f.run({"SET", "k:string", "x"});
  f.run({"HSET", "other", "t", "x"});
  SUBCASE("it has room") {}
  SUBCASE("it has none to note the deletions") { f.fill_memory(2 * f.kLimit); }
  SUBCASE("it lacks a key") {
    f.fill_memory(2 * f.kLimit);
    f.run({"HDEL", "k:changed", "n"});
    REQUIRE(f.count().starts_with("-OOM"));
  }
  CHECK(f.run({"FT.DROPINDEX", "i", "DD"}) == "+OK\r\n");
  CHECK(f.run({"FT._LIST"}) == "*0\r\n");
  CHECK(f.run({"DBSIZE"}) == ":3\r\n");
  CHECK(f.run({"EXISTS", "k:broken", "k:string", "other"}) == ":3\r\n");
}

TEST_CASE("indexing: a transaction does not wait for what only a later turn can bring") {
  LimitedServer f;
  for (int i = 0; i < 3000; ++i)
    f.run({"HSET", "k" + std::to_string(i), "t", std::string(200, 'x')});
  f.fill_memory(2 * f.kLimit);
  *f.used = 0;
  f.advance_ms(1000);
  f.create_index();
  f.run({"MULTI"});
  std::string wanted;
  SUBCASE("a search") {
    f.run({"FT.SEARCH", "i", "*"});
    wanted = "*1\r\n-ERR the index is still being built";
  }
  SUBCASE("DD") {
    f.run({"FT.DROPINDEX", "i", "DD"});
    f.run({"DBSIZE"});
    wanted = "*2\r\n+OK\r\n:0\r\n";
  }
  // While values leave memory, the index reads no more until those on their way have come.
  *f.used = 2 * f.kLimit;
  REQUIRE(f.reactor().run_until([&f] { return f.server().memory().makes_room(); }, 1000));
  const std::string reply = f.run({"EXEC"});
  CHECK_MESSAGE(reply.starts_with(wanted), reply);
}

TEST_CASE("indexing: a key is compared with one of the prefixes") {
  const std::vector<std::string_view> words = {"PREFIX", "7",  "ba", "d",      "b", "b",
                                               "ac",     "aa", "bz", "SCHEMA", "t", "TAG"};
  const search::Definition index = search::Definition::parse("i", words).value();
  CHECK(index.prefixes.size() == 7);
  CHECK(index.shortest_prefixes == std::vector<std::string>{"aa", "ac", "b", "d"});
  for (const char* key : {"aa", "aaz", "ac1", "b", "bb", "bzz", "d\xff"}) CHECK(index.covers(key));
  for (const char* key : {"", "a", "ab", "ad", "c", "e", "\xff"}) CHECK_FALSE(index.covers(key));
}

}  // namespace holdfast::indexing_test
