// libFuzzer target: the words of FT.CREATE, FT.SEARCH and FT.AGGREGATE, one on each line, and all
// that nodes and gateways send each other for these. Whatever is taken is run on a small index.
#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <memory>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

#include "json/edit.h"
#include "search/aggregate/aggregator.h"
#include "search/aggregate/merger.h"
#include "search/search.h"
#include "store/effects/effect.h"

using namespace holdfast;
using namespace holdfast::search;

namespace {

std::vector<std::string_view> split(std::string_view text, char separator) {
  std::vector<std::string_view> words;
  for (size_t end = 0; end != std::string_view::npos; text.remove_prefix(end + 1)) {
    end = text.find(separator);
    words.push_back(text.substr(0, end));
  }
  return words;
}

Keyspace& some_documents() {
  static Keyspace keyspace(1);
  if (keyspace.size(0) > 0) return keyspace;
  keyspace.set_limits({.segment_rows = 2});
  for (const std::string_view text :
       {R"({"t":"running dogs é","g":["a","b c"],"n":1,"p":"1,2","v":[1,0]})", R"({"n":"x"})",
        R"({"t":["the dog",""],"g":"","n":[2,3],"v":[0,0]})", "{}"}) {
    std::string operands;
    json::Edit{.text = text}.encode(&operands);
    apply(Effect::edit(EffectType::kJsonPut, 0, keyspace.key(text), operands), 1, keyspace);
  }
  return keyspace;
}

std::vector<Hit> hits_of(Definition definition, const Request& request) {
  for (Field& field : definition.fields) field.packed = field.type == Field::kVector;
  const ColdReader reader;
  Headroom headroom;
  Index index(std::make_shared<const Definition>(definition), some_documents(), 0, reader,
              headroom);
  while (index.work()) continue;
  Result<Search> search = Search::begin(request, {{&index, nullptr}}, false);
  if (!search.ok()) return {};
  while (search.value().step(0, [] {})) continue;
  search.value().choose(0);
  while (search.value().has_unread()) search.value().read_next(UINT64_MAX);
  Results results = search.value().finish();
  if (!Results::decode(results.encode())) std::abort();
  return std::move(results.hits);
}

std::unique_ptr<Charge> small_room() {
  Budget budget;
  return std::make_unique<Charge>(budget, nullptr, 8 << 20);
}

Result<Table> merged(const Aggregation& plan, const Results& results, std::string rows) {
  Merger merger(plan, results, {std::move(rows)}, 1, small_room());
  while (merger.step()) continue;
  return merger.table();
}

bool draws_sample(const Stage& stage) {
  return std::ranges::count(stage.reducers, Reducer::kSample, &Reducer::kind) > 0;
}

// A server, and a gateway before one node, must find the same rows.
void aggregate(const Definition& definition, const Aggregation& plan) {
  const ColdReader reader;
  Headroom headroom;
  Index index(std::make_shared<const Definition>(definition), some_documents(), 0, reader,
              headroom);
  while (index.work()) continue;
  std::vector<std::string> answers;
  for (const bool of_part : {false, true}) {
    const auto begun = Aggregator::begin(plan, {{&index, nullptr}}, of_part, 1, small_room());
    if (!begun.ok()) return;
    Aggregator& aggregator = *begun.value();
    while (aggregator.step(0, [] {})) {
      while (aggregator.has_unread()) aggregator.read_next();
    }
    NodePart part = of_part ? aggregator.node_part() : NodePart();
    const std::optional<Results> results = Results::decode(part.results);
    if (results && results->statistics) return;
    const Result<Table> table =
        of_part ? merged(plan, results.value(), std::move(part.rows)) : aggregator.table();
    if (table.ok() && !table.value().is_sound(UINT64_MAX)) std::abort();
    answers.push_back(table.ok() ? table.value().rows : table.status().message());
  }
  if (answers[0] != answers[1] && std::ranges::none_of(plan.stages, draws_sample)) std::abort();
}

void start_anywhere(const Definition& definition, std::string_view input) {
  Aggregation plan = Aggregation::parse(split("* SORTBY 2 @n @g LIMIT 1 2", ' ')).value();
  plan.narrow(RowsWish::decode(input).value_or(RowsWish{true, std::string(input), 1}));
  aggregate(definition, plan);
}

void merge_any(std::string_view input) {
  for (const char* steps : {"* SORTBY 1 @n LIMIT 1 2",
                            "* GROUPBY 1 @g REDUCE QUANTILE 2 @n 0.5 REDUCE FIRST_VALUE 3 @t BY @n "
                            "REDUCE TOLIST 1 @n"}) {
    (void)merged(Aggregation::parse(split(steps, ' ')).value(),
                 Results::decode(input).value_or(Results()), std::string(input));
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  static const Definition usual =
      Definition::parse("i",
                        split("ON JSON SCHEMA $.t AS t TEXT INDEXEMPTY $.g AS g TAG SORTABLE "
                              "INDEXMISSING $.n AS n NUMERIC $.p AS p GEO $.v AS v VECTOR FLAT 6 "
                              "TYPE FLOAT32 DIM 2 DISTANCE_METRIC COSINE",
                              ' '))
          .value();
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  const std::vector<std::string_view> words = split(input, '\n');
  if (const auto index = Definition::parse("i", words); index.ok()) {
    hits_of(index.value(), Request::parse(split("dog|-a", ' ')).value());
    if (!Definition::decode("i", index.value().words).ok()) std::abort();
  }
  if (const auto request = Request::parse(words); request.ok()) hits_of(usual, request.value());
  try {
    if (const auto plan = Aggregation::parse(words); plan.ok()) aggregate(usual, plan.value());
    start_anywhere(usual, input);
    merge_any(input);
  } catch (const std::length_error&) {  // NOLINT(bugprone-empty-catch): a refusal is no fault.
  }
  if (auto results = Results::decode(input)) (void)results->cut_page(1);
  (void)Table{.size = 2, .rows = std::string(input)}.is_sound(size);
  (void)Definition::decode("i", input);
  (void)usual.with_fields(words);
  (void)aliased_by(input);
  (void)NodePart::decode(input);
  (void)PageBounds::decode(input);
  (void)IndexFacts::decode(input);
  return 0;
}
