// Commands on hashes and sets in pages: they read only the pages that they need, and nobody else
// waits for that.
#include <doctest/doctest.h>

#include <algorithm>
#include <set>

#include "store/parts/in_parts.h"
#include "tests/support/disk_server.h"

namespace holdfast::paged_tables_test {
namespace {

using Words = std::vector<std::string>;

constexpr int kNames = 2000;

std::string name(int number) { return std::to_string(number) + std::string(30, 'n'); }

// It has the hash "h" and the sets "s" and "t" in pages, all on the device only, and the short set
// "few".
struct PagedServer : DiskServer {
  static Options small_pages() {
    Options options;
    options.collections = {.large_bytes = 16 << 10, .part_bytes = 2048};
    return options;
  }
  explicit PagedServer(bool cuts = true) : DiskServer(small_pages()) {
    Words hash = {"HSET", "h"}, s = {"SADD", "s"}, t = {"SADD", "t"};
    for (int i = 0; i < kNames; ++i) {
      hash.insert(hash.end(), {name(i), std::to_string(i)});
      s.push_back(name(i));
      t.push_back(name(kNames - 10 + i));
    }
    for (const Words& words : {hash, s, t, {"SADD", "few", name(1), name(2), "other"}}) run(words);
    if (!cuts) return;
    REQUIRE(shard().engine().set_format(StoreFormat::kOf03).ok());
    REQUIRE(run({"CONFIG", "SET", "maxmemory", "100gb"}) == "+OK\r\n");
    advance_ms(20);
    save();
    shard().cold_values().cool(UINT64_MAX, 1'000'000, [this](DbId db, Object& object) {
      return shard().checkpoint().reshapes(db, object);
    });
    cool();
    run({"SMEMBERS", "few"});
    REQUIRE(keyspace().parts().cold_count() > 500);
  }
  void cool() {
    save();
    while (keyspace().parts().cool(UINT64_MAX) + keyspace().parts().cool_recent(UINT64_MAX) > 0) {
    }
  }
  const ColdStats& reads() { return shard().cold_values().stats(); }
};

// Its hash "h" and set "s" of long names exceed memory.limit several times, unless it is `plain`.
struct CrowdedServer : DiskServer {
  static constexpr int kCount = 8000;
  static constexpr uint64_t kLimit = 256 << 10;

  static std::string name(int number) { return std::to_string(number) + std::string(100, 'n'); }
  static Words with_names(Words words, int first, int count, const char* value = nullptr) {
    for (int i = first; i < first + count; ++i) {
      words.push_back(name(i));
      if (value != nullptr) words.emplace_back(value);
    }
    return words;
  }
  static Options short_pages() {
    Options options;
    options.collections = {.large_bytes = 16 << 10, .part_bytes = 8192};
    return options;
  }
  explicit CrowdedServer(bool plain = false) : DiskServer(short_pages()) {
    for (int i = 0; i < kCount; i += 2000) {
      run(with_names({"HSET", "h"}, i, 2000, "1"));
      run(with_names({"SADD", "s"}, i, 2000));
      save();
    }
    run(with_names({"SADD", "few"}, kCount - 200, 400));
    if (plain) return;
    REQUIRE(shard().engine().set_format(StoreFormat::kOf03).ok());
    REQUIRE(run({"CONFIG", "SET", "maxmemory", "100gb"}) == "+OK\r\n");
    advance_ms(20);
    save();
    shard().cold_values().cool(UINT64_MAX, 1'000'000, [this](DbId db, Object& object) {
      return object.key() == "few" || shard().checkpoint().reshapes(db, object);
    });
    save();
    REQUIRE(run({"CONFIG", "SET", "maxmemory", std::to_string(kLimit)}) == "+OK\r\n");
    advance_ms(20);
    cool();
  }
  void cool() {
    while (keyspace().parts().cool(UINT64_MAX) + keyspace().parts().cool_recent(UINT64_MAX) > 0) {
    }
  }
  const ColdStats& reads() { return shard().cold_values().stats(); }
};

enum class Way : uint8_t { kBare, kMulti, kScript };

std::string run(DiskServer& server, Way way, Words words) {
  if (way == Way::kScript) {
    words.insert(words.begin(), {"EVAL", "return redis.call(unpack(ARGV))", "0"});
  }
  if (way != Way::kMulti) return server.run(words);
  server.run({"MULTI"});
  server.run(words);
  return server.run({"EXEC"});
}

std::multiset<std::string> lines_of(const std::string& reply) {
  std::multiset<std::string> lines;
  for (size_t at = 0, end; at < reply.size(); at = end + 2) {
    end = reply.find("\r\n", at);
    lines.insert(reply.substr(at, end - at));
  }
  return lines;
}

}  // namespace

TEST_CASE("paged tables: a command reads only its pages, ahead, and answers as from a table" *
          doctest::test_suite("slow")) {
  constexpr uint64_t kAll = 1000;
  const std::string a = name(1), b = name(700), c = name(1500);
  const std::pair<Words, uint64_t> cases[] = {
      {{"HGET", "h", a}, 1},
      {{"HMGET", "h", a, b, c, "absent"}, 4},
      {{"HEXISTS", "h", a}, 1},
      {{"HSTRLEN", "h", b}, 1},
      {{"HLEN", "h"}, 0},
      {{"HSET", "h", a, "5", "new", "6", c, "7"}, 3},
      {{"HSETNX", "h", b, "x"}, 1},
      {{"HINCRBY", "h", a, "2"}, 1},
      {{"HINCRBYFLOAT", "h", b, "0.5"}, 1},
      {{"HDEL", "h", name(3), name(4), "absent"}, 3},
      {{"HTTL", "h", "FIELDS", "2", a, b}, 2},
      {{"HGETDEL", "h", "FIELDS", "2", name(5), name(6)}, 2},
      {{"HSETEX", "h", "FXX", "EXAT", "4000000000", "FIELDS", "2", a, "8", b, "9"}, 2},
      {{"HEXPIREAT", "h", "4000000001", "GT", "FIELDS", "2", a, name(7)}, 2},
      {{"HGETEX", "h", "PERSIST", "FIELDS", "2", a, name(8)}, 2},
      {{"EXPIRE", "h", "1000000"}, 0},
      {{"SADD", "empty", ""}, 0},
      {{"SORT", "empty", "BY", "nosort", "GET", "h*->" + c}, 1},
      {{"HGETALL", "h"}, kAll},
      {{"SISMEMBER", "s", a}, 1},
      {{"SMISMEMBER", "s", a, b, "absent"}, 3},
      {{"SADD", "s", "new", a}, 2},
      {{"SREM", "s", b, c}, 2},
      {{"SMOVE", "s", "t", name(9)}, 2},
      {{"SINTER", "s", "few"}, 3},
      {{"SDIFF", "few", "s"}, 3},
      {{"ZINTER", "2", "few", "s"}, 3},
      {{"SINTERSTORE", "both", "s", "t"}, kAll},
      {{"SUNION", "s", "t", "few"}, kAll},
      {{"SORT", "s", "ALPHA", "LIMIT", "0", "3"}, kAll},
      {{"COPY", "s", "copy"}, kAll},
      {{"RENAME", "t", "renamed"}, 0},
      {{"OBJECT", "ENCODING", "renamed"}, 0},
      {{"SMEMBERS", "renamed"}, kAll},
  };
  for (const Way way : {Way::kBare, Way::kMulti, Way::kScript}) {
    PagedServer paged, plain(false);
    for (const auto& [words, most_reads] : cases) {
      CAPTURE(way);
      CAPTURE(words[0]);
      const uint64_t before = paged.reads().fetched;
      const std::string reply = run(paged, way, words);
      CHECK(reply.find("\n-") == std::string::npos);
      CHECK(reply[0] != '-');
      CHECK(lines_of(reply) == lines_of(run(plain, way, words)));
      CHECK(paged.reads().fetched - before <= most_reads);
      REQUIRE(paged.reads().waited == 0);
      paged.cool();
    }
    CHECK(paged.run({"DEBUG", "DIGEST"}) == plain.run({"DEBUG", "DIGEST"}));
  }
}

TEST_CASE("paged tables: draws and scans have their pages read together") {
  for (const Way way : {Way::kBare, Way::kMulti, Way::kScript}) {
    PagedServer f;
    for (const Words& words : {Words{"SPOP", "s"},
                               {"SPOP", "s", "20"},
                               {"SRANDMEMBER", "s", "-20"},
                               {"HRANDFIELD", "h"},
                               {"HRANDFIELD", "h", "20", "WITHVALUES"},
                               {"HSCAN", "h", "123456789", "COUNT", "200"},
                               {"SSCAN", "t", "0"}}) {
      CAPTURE(way);
      CAPTURE(words[0]);
      const uint64_t before = f.reads().fetched;
      CHECK(run(f, way, words).find("nnn") != std::string::npos);
      CHECK(f.reads().fetched - before <= 30);
      REQUIRE(f.reads().waited == 0);
      f.cool();
    }
    CHECK(f.run({"SCARD", "s"}) == ":" + std::to_string(kNames - 21) + "\r\n");
  }
}

TEST_CASE("paged tables: a command on many names takes their pages in turns" *
          doctest::test_suite("slow")) {
  const auto names = &CrowdedServer::with_names;
  const Words cases[] = {
      names({"SADD", "s"}, 7800, 400, nullptr),
      names({"SREM", "s"}, 0, 400, nullptr),
      names({"SMISMEMBER", "s"}, 200, 400, nullptr),
      names({"SREM", "s"}, 7900, 200, nullptr),
      {"SINTER", "s", "few"},
      {"SDIFF", "few", "s"},
      {"ZINTERCARD", "2", "few", "s"},
      names({"HSET", "h"}, 7800, 400, "2"),
      names({"HEXPIREAT", "h", "4000000000", "FIELDS", "400"}, 7600, 400, nullptr),
      names({"HDEL", "h"}, 7400, 400, nullptr),
      names({"HMGET", "h"}, 7700, 400, nullptr),
      names({"HEXPIRETIME", "h", "FIELDS", "400"}, 7700, 400, nullptr),
      names({"HGETDEL", "h", "FIELDS", "400"}, 0, 400, nullptr),
  };
  for (const Way way : {Way::kBare, Way::kMulti, Way::kScript}) {
    CrowdedServer paged, plain(true);
    for (const Words& words : cases) {
      CAPTURE(way);
      CAPTURE(words[0]);
      const std::string reply = run(paged, way, words);
      REQUIRE(reply.find("-OOM") == std::string::npos);
      CHECK((lines_of(reply) == lines_of(run(plain, way, words))));
      REQUIRE(paged.reads().waited == 0);
      if (words[0] == "HDEL") paged.save();
    }
    CHECK(paged.run({"DEBUG", "DIGEST"}) == plain.run({"DEBUG", "DIGEST"}));
  }
}

TEST_CASE("paged tables: so does a transaction of many short commands") {
  CrowdedServer f;
  f.run({"MULTI"});
  for (int i = 0; i < 400; ++i) f.run({"SREM", "s", CrowdedServer::name(i)});
  CHECK(lines_of(f.run({"EXEC"})).count(":1") == 400);
  CHECK(f.reads().waited == 0);
  CHECK(f.keyspace().parts().changed_page_bytes() < CrowdedServer::kLimit);
}

TEST_CASE("paged tables: a large draw takes excerpts, and is even" * doctest::test_suite("slow")) {
  for (const Way way : {Way::kBare, Way::kMulti, Way::kScript}) {
    CrowdedServer f;
    for (const Words& words : {Words{"SPOP", "s", "400"},
                               {"SRANDMEMBER", "s", "400"},
                               {"SRANDMEMBER", "s", "-400"},
                               {"HRANDFIELD", "h", "400"}}) {
      CAPTURE(way);
      CAPTURE(words[0]);
      std::multiset<std::string> drawn = lines_of(run(f, way, words));
      std::erase_if(drawn, [](const std::string& line) { return !line.ends_with("nnn"); });
      REQUIRE(drawn.size() == 400);
      const size_t distinct = std::set(drawn.begin(), drawn.end()).size();
      CHECK((words[2] == "400" ? distinct == 400 : distinct > 370));
      const auto is_low = [](const std::string& name) { return std::stoi(name) < 4000; };
      CHECK(std::abs(std::ranges::count_if(drawn, is_low) - 200) < 45);
      REQUIRE(f.reads().waited == 0);
    }
    CHECK(f.run({"SCARD", "s"}) == ":7600\r\n");
  }
}

TEST_CASE("paged tables: a due field in an excerpt is deleted before a command meets it") {
  CrowdedServer f;
  f.run({"DEBUG", "SET-ACTIVE-EXPIRE", "0"});
  f.run(CrowdedServer::with_names({"HPEXPIRE", "h", "5000", "FIELDS", "400"}, 0, 400));
  f.save();
  f.advance_ms(6000);
  f.cool();
  CHECK(f.run(CrowdedServer::with_names({"HSET", "h"}, 200, 400, "2")) == ":200\r\n");
  CHECK(f.run(CrowdedServer::with_names({"HDEL", "h"}, 0, 400)) == ":200\r\n");
}

TEST_CASE("paged tables: workers that pop at the same time each wait for one page") {
  PagedServer f;
  std::vector<std::unique_ptr<TestClient>> workers(20);
  f.disk().hold_reads(0);
  for (auto& worker : workers) (worker = f.connect())->send({"SPOP", "s"});
  f.advance_ms(20);
  f.disk().hold_reads(UINT64_MAX);
  std::set<std::string> popped;
  for (auto& worker : workers) popped.insert(worker->received(50));
  CHECK(popped.size() == workers.size());
  CHECK(f.reads().waited == 0);
  CHECK(f.reads().fetched <= workers.size() + 1);
}

TEST_CASE("paged tables: a script that goes through many fields reads none on the spot") {
  PagedServer f;
  const std::string script =
      "local sum = 0 for i = 1, 500 do "
      "sum = sum + redis.call('HGET', 'h', i .. string.rep('n', 30)) end return sum";
  CHECK(f.run({"EVAL", script, "0"}) == ":125250\r\n");
  CHECK(f.reads().waited == 0);
}

TEST_CASE("paged tables: a page that was changed stays longer than one that was only cut") {
  PagedServer f;
  f.run({"HSET", "h", name(1), "new"});
  f.save();
  f.keyspace().parts().cool(UINT64_MAX);
  const uint64_t before = f.reads().fetched;
  CHECK(f.run({"HGET", "h", name(1)}) == "$3\r\nnew\r\n");
  CHECK(f.reads().fetched == before);
}

TEST_CASE("paged tables: the pages of fields that expire leave memory, and come back for that") {
  PagedServer f;
  CHECK(f.run({"HPEXPIRE", "h", "5000", "FIELDS", "2", name(1), name(2)}) == "*2\r\n:1\r\n:1\r\n");
  f.cool();
  const uint64_t before = f.reads().fetched;
  f.advance_ms(6000);
  CHECK(paged_table(f.keyspace().find(0, f.keyspace().key("h")))->size() == kNames - 2);
  CHECK(f.reads().fetched == before + 2);
  CHECK(f.reads().waited == 0);
}

TEST_CASE("paged tables: commands do not see the due fields of cold pages" *
          doctest::test_suite("slow")) {
  for (const int step : {1, 2}) {
    for (const Words& asked : std::vector<Words>{{"HLEN", "h"},
                                                 {"EXISTS", "h"},
                                                 {"SETNX", "h", "string"},
                                                 {"HGET", "h", name(0)},
                                                 {"HSET", "h", name(0), "again"},
                                                 {"HDEL", "h", name(0), name(1)},
                                                 {"HSETNX", "h", name(0), "again"},
                                                 {"HSCAN", "h", "0", "MATCH", name(0)}}) {
      PagedServer paged, plain(false);
      Words expire = {"HPEXPIRE", "h", "5000", "FIELDS", std::to_string(kNames / step)};
      for (int i = 0; i < kNames; i += step) expire.push_back(name(i));
      for (PagedServer* f : {&paged, &plain}) {
        f->run({"DEBUG", "SET-ACTIVE-EXPIRE", "0"});
        f->run(expire);
        f->cool();
        f->advance_ms(6000);
      }
      CAPTURE(asked[0]);
      const std::string reply = paged.run(asked), wanted = plain.run(asked);
      CHECK((asked[0] == "HSCAN" ? reply.ends_with("*0\r\n") : reply == wanted));
      CHECK(paged.run({"HLEN", "h"}) == plain.run({"HLEN", "h"}));
    }
  }
}

TEST_CASE("paged tables: an index that is made later reads only the pages of its fields") {
  PagedServer f;
  const uint64_t before = f.reads().fetched;
  CHECK(f.run({"FT.CREATE", "i", "SCHEMA", name(77), "AS", "n", "NUMERIC"}) == "+OK\r\n");
  f.advance_ms(200);
  CHECK(f.run({"FT.SEARCH", "i", "@n:[77 77]", "NOCONTENT"}) == "*2\r\n:1\r\n$1\r\nh\r\n");
  CHECK(f.reads().fetched - before == 1);
  CHECK(f.reads().waited == 0);
  f.cool();
  CHECK(f.run({"FT.SEARCH", "i", "*", "RETURN", "1", "n"}).ends_with("$2\r\n77\r\n"));
}

}  // namespace holdfast::paged_tables_test
