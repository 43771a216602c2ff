// The steps in which an index follows its keys.
#include <doctest/doctest.h>

#include <memory>
#include <string>
#include <vector>

#include "search/index.h"
#include "tests/support/command_fixture.h"

namespace holdfast::indexing_test {

namespace {

// An index that the server does not know of, so that only the test moves it on.
struct Fixture : CommandFixture {
  void begin_index() {
    const std::vector<std::string_view> words = {"SCHEMA", "t", "TAG"};
    index = std::make_unique<search::Index>(
        std::make_shared<const search::Definition>(search::Definition::parse("i", words).value()),
        keyspace(), keyspace().physical(0), reader);
  }
  // All keys have one slot, so that they share buckets.
  static std::string key(int number) { return "{k}" + std::to_string(number); }
  void put_large(int number) { run({"HSET", key(number), "t", std::string(100'000, 'x')}); }
  void catch_up(int steps) {
    index->catch_up([&steps] { return steps-- > 0; });
  }
  size_t living_rows() const {
    size_t rows = 0;
    for (const auto& segment : index->segments()) rows += segment->living();
    return rows;
  }

  search::ColdReader reader;
  std::unique_ptr<search::Index> index;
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

TEST_CASE("indexing: changes that do not wait cannot pile up") {
  Fixture f;
  f.begin_index();
  f.put_large(0);
  f.index->note_changed(f.key(0));
  f.catch_up(0);
  CHECK(f.living_rows() == 0);
  for (int i = 0; i < 100; ++i) f.index->note_changed(std::string(1000, 'k'));
  f.catch_up(0);
  CHECK(f.living_rows() == 1);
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
