// The BF commands.
#include <doctest/doctest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "store/rdb/rdb_module.h"
#include "store/rdb/rdb_value.h"
#include "tests/support/command_fixture.h"
#include "tests/support/flat_reply.h"

namespace holdfast::bloom_test {

namespace {

// For how many of the items the command answers 1.
int64_t ones(CommandFixture& f, const std::string& command, const std::string& key, int from,
             int to) {
  std::vector<std::string> words = {command, key};
  for (int i = from; i < to; ++i) words.push_back("item " + std::to_string(i));
  return std::ranges::count(flat(f.run(words)), '1');
}

}  // namespace

TEST_CASE("bloom: a filter grows, misses nothing, and keeps its error rate") {
  CommandFixture f;
  CHECK(f.run({"BF.RESERVE", "b", "0.01", "100"}) == "+OK\r\n");
  const int64_t added = ones(f, "BF.MADD", "b", 0, 3000);
  CHECK(added > 2950);
  CHECK(flat(f.run({"BF.CARD", "b"})) == std::to_string(added));
  CHECK(flat(f.run({"BF.INFO", "b", "FILTERS"})) == "[5]");
  CHECK(f.run({"RESTORE", "copy", "0", flat(f.run({"DUMP", "b"}))}) == "+OK\r\n");
  for (const char* key : {"b", "copy"}) {
    CHECK(ones(f, "BF.MEXISTS", key, 0, 3000) == 3000);
    CHECK(ones(f, "BF.MEXISTS", key, 3000, 13'000) < 130);
  }
}

TEST_CASE("bloom: options and errors") {
  CommandFixture f;
  CHECK(f.run({"BF.EXISTS", "b", "x"}) == ":0\r\n");
  CHECK(f.run({"BF.INSERT", "b", "NOCREATE", "ITEMS", "x"}) == "-ERR not found\r\n");
  CHECK(flat(f.run({"BF.INSERT", "b", "CAPACITY", "2", "ERROR", "0.001", "NONSCALING", "ITEMS", "x",
                    "x", "y", "z"})) == "[1 0 1 -ERR non scaling filter is full]");
  CHECK(flat(f.run3({"BF.INFO", "b"})) ==
        "{Capacity 2 Size 8 Number of filters 1 Number of items inserted 2 Expansion rate nil}");
  CHECK(f.run3({"BF.EXISTS", "b", "x"}) == "#t\r\n");
  CHECK(f.run({"TYPE", "b"}) == "+MBbloom--\r\n");
  CHECK(f.run({"BF.RESERVE", "b", "0.1", "1"}) == "-ERR item exists\r\n");
  CHECK(f.run({"BF.RESERVE", "c", "1", "1"}) == "-ERR (0 < error rate range < 1)\r\n");
  CHECK(f.run({"BF.RESERVE", "c", "0.1", "1", "EXPANSION"}) == "-ERR syntax error\r\n");
  CHECK(f.run({"BF.RESERVE", "c", "1e-300", "9000000000000000000"}).starts_with("-ERR a Bloom"));
  CHECK(f.run({"EXISTS", "c"}) == ":0\r\n");
}

TEST_CASE("bloom: the settings give what a command leaves out") {
  CommandFixture f;
  const auto same = [&f](const std::string& key, std::vector<std::string> options) {
    options.insert(options.begin(), {"BF.INSERT", "like " + key});
    options.insert(options.end(), {"ITEMS", "x"});
    f.run(options);
    return f.run({"DUMP", key}) == f.run({"DUMP", "like " + key});
  };
  REQUIRE(f.run({"CONFIG", "SET", "bf-error-rate", "0.001", "bf-initial-size", "500",
                 "bf-expansion-factor", "4"}) == "+OK\r\n");
  f.run({"BF.ADD", "a", "x"});
  f.run({"CONFIG", "SET", "bf-error-rate", "0.5", "bf-expansion-factor", "0"});
  f.run({"BF.INSERT", "b", "CAPACITY", "7", "ITEMS", "x"});
  CHECK(same("a", {"ERROR", "0.001", "CAPACITY", "500", "EXPANSION", "4"}));
  CHECK(same("b", {"ERROR", "0.25", "CAPACITY", "7", "NONSCALING"}));
  CHECK(f.run({"CONFIG", "SET", "bf-error-rate", "1"}).starts_with("-ERR CONFIG SET failed"));
}

TEST_CASE("bloom: a filter whose error rate cannot be halved again says so") {
  CommandFixture f;
  f.run({"BF.RESERVE", "b", "1e-300", "1", "EXPANSION", "1"});
  std::string reply;
  for (int i = 0; i < 1000 && !reply.starts_with('-'); ++i) {
    reply = f.run({"BF.ADD", "b", std::to_string(i)});
  }
  CHECK(reply.starts_with("-ERR a Bloom filter may have no more layers"));
}

TEST_CASE("bloom: a restored filter does not grow beyond what can be loaded") {
  using namespace rdb_module;
  std::string value;
  begin(kBloomFilter, &value);
  // The items, the layers, the options and the expansion come first. Each layer is full.
  for (const uint64_t number : {2000, 2000, 5, 1}) put_unsigned(number, &value);
  for (int layer = 0; layer < 2000; ++layer) {
    put_unsigned(1, &value);
    put_double(0.5, &value);
    put_unsigned(1, &value);
    put_double(8, &value);
    put_unsigned(8, &value);
    put_unsigned(0, &value);
    begin_text(1, &value);
    value.push_back('\0');
    put_unsigned(1, &value);
  }
  value.push_back(kEnd);
  put_dump_footer(9, &value);
  CommandFixture f;
  REQUIRE(f.run({"RESTORE", "b", "0", value}) == "+OK\r\n");
  CHECK(f.run({"BF.ADD", "b", "x"}).starts_with("-ERR a Bloom filter may"));
  CHECK(f.run({"RESTORE", "copy", "0", flat(f.run({"DUMP", "b"}))}) == "+OK\r\n");
}

TEST_CASE("bloom: the work of one command is bounded" * doctest::test_suite("slow")) {
  CommandFixture f;
  f.run({"BF.RESERVE", "b", "1e-300", "1000"});
  f.run({"BF.ADD", "b", "x"});
  const auto with_items = [&f](const std::string& command, size_t items) {
    std::vector<std::string> words = {command, "b"};
    words.resize(2 + items, "x");
    return f.run(words);
  };
  const std::string error = "-ERR too many items for this Bloom filter: send fewer at a time\r\n";
  CHECK(with_items("BF.MEXISTS", 1000).starts_with("*1000\r\n:1\r\n"));
  CHECK(with_items("BF.MEXISTS", 40'000) == error);
  const std::string reply = with_items("BF.MADD", 40'000);
  CHECK(reply.starts_with("*40000\r\n:0\r\n"));
  CHECK(reply.ends_with(error));
}

TEST_CASE("bloom: rollback takes back items and layers") {
  CommandFixture f;
  ones(f, "BF.MADD", "b", 0, 90);
  const std::string before = f.run({"DUMP", "b"});
  f.run({"MULTI"});
  f.run({"ATOMIC"});
  ones(f, "BF.MADD", "b", 50, 400);
  f.run({"BF.ADD", "new", "x"});
  f.run({"INCR", "b"});
  CHECK(f.run({"EXEC"}).starts_with('-'));
  CHECK(f.run({"DUMP", "b"}) == before);
  CHECK(f.run({"EXISTS", "new"}) == ":0\r\n");
}

}  // namespace holdfast::bloom_test
