// The steps of an aggregation: how much each does, and what happens between them.
#include <doctest/doctest.h>

#include <algorithm>
#include <memory>
#include <stdexcept>
#include <string>
#include <vector>

#include "search/aggregate/aggregator.h"
#include "search/aggregate/merger.h"
#include "tests/support/command_fixture.h"

namespace holdfast::aggregation_test {

namespace {

using search::Aggregation;
using search::Aggregator;

std::unique_ptr<Charge> large_room() {
  Budget budget;
  return std::make_unique<Charge>(budget);
}

struct Numbers : CommandFixture {
  explicit Numbers(int count, const std::string& text = "x") {
    run({"FT.CREATE", "i", "SCHEMA", "n", "NUMERIC"});
    run({"EVAL", "for i = 0, ARGV[1] - 1 do redis.call('HSET', i, 'n', i, 'text', ARGV[2]) end",
         "0", std::to_string(count), text});
    run({"FT.SEARCH", "i", "*"});
  }

  std::unique_ptr<Aggregator> begin(const std::vector<std::string_view>& words,
                                    bool of_part = false) {
    plan = Aggregation::parse(words).value();
    const search::Source source{server().indexing().find(shard(), "i"), nullptr};
    return std::move(Aggregator::begin(plan, {source}, of_part, 1, large_room()).value());
  }

  Aggregation plan;
};

bool step(Aggregator& aggregator) {
  while (aggregator.has_unread()) aggregator.read_next();
  return aggregator.step(0, [] {});
}

int steps_of(Aggregator& aggregator) {
  int steps = 0;
  while (step(aggregator)) ++steps;
  return steps;
}

}  // namespace

TEST_CASE("aggregation: a step takes fewer rows if they are long") {
  Numbers f(40, std::string(100'000, 'x'));
  CHECK(steps_of(*f.begin({"*", "FILTER", "upper(@text) == 'a'"})) >= 40);
}

TEST_CASE("aggregation: a group with many values is finished, merged and freed in steps") {
  Numbers f(10'000);
  const std::vector<std::string_view> words{"*",        "GROUPBY", "0",  "REDUCE",
                                            "QUANTILE", "2",       "@n", "0.5"};
  const int adding = steps_of(*f.begin({"*", "GROUPBY", "0", "REDUCE", "SUM", "1", "@n"}));
  const std::unique_ptr<Aggregator> whole = f.begin(words);
  CHECK(steps_of(*whole) > adding + 10);

  const std::unique_ptr<Aggregator> node = f.begin(words, true);
  steps_of(*node);
  const search::NodePart part = node->node_part();
  search::Merger merger(f.plan, search::Results::decode(part.results).value(), {part.rows}, 1,
                        large_room());
  int merging = 0;
  while (merger.step()) ++merging;
  CHECK(merging > 30);
  CHECK(merger.table().value().rows == whole->table().rows);

  const std::unique_ptr<Aggregator> abandoned = f.begin(words);
  for (int i = 0; i < adding; ++i) step(*abandoned);
  int freeing = 0;
  while (abandoned->free_some()) ++freeing;
  CHECK(freeing > 10);
}

TEST_CASE("aggregation: it ends although its best rows keep going, as in a queue") {
  Numbers f(3000);
  const auto aggregator = f.begin({"*", "LOAD", "*", "SORTBY", "1", "@n", "MAX", "2"});
  int gone = 0;
  while (step(*aggregator) && gone < 1000) f.run({"DEL", std::to_string(gone++)});
  REQUIRE(gone < 1000);
  const search::Table table = aggregator->table();
  CHECK(table.size == 2);
  for (const uint64_t n : {3000 - table.total, 3001 - table.total}) {
    CHECK(table.rows.find(std::to_string(n)) != std::string::npos);
  }
}

TEST_CASE("aggregation: several at once leave some memory free") {
  constexpr uint64_t kMemory = 1 << 30, kPiece = 1 << 20;
  uint64_t used = 0;
  Budget budget;
  std::vector<std::unique_ptr<Charge>> rooms;
  for (int i = 0; i < 4; ++i) {
    rooms.push_back(
        std::make_unique<Charge>(budget, [&] { return (kMemory - std::min(kMemory, used)) / 2; }));
  }
  const auto grow = [&] {
    for (size_t i = 0;; ++i, used += kPiece) rooms[i % rooms.size()]->take(kPiece);
  };
  CHECK_THROWS_AS(grow(), std::length_error);
  CHECK(used > kMemory / 2);
  CHECK(used <= kMemory);
  CHECK(budget.bytes() >= used);
  rooms.clear();
  CHECK(budget.bytes() == 0);
}

}  // namespace holdfast::aggregation_test
