// libFuzzer target: the words of FT.CREATE, FT.SEARCH and FT.AGGREGATE, one on each line, and the
// results that nodes send to gateways. Whatever is taken is run on a small index.
#include <cstdint>
#include <cstdlib>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "json/edit.h"
#include "search/aggregation.h"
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

std::vector<Hit> hits_of(const Definition& definition, const Request& request) {
  const ColdReader reader;
  Index index(std::make_shared<const Definition>(definition), some_documents(), 0, reader);
  while (index.work()) continue;
  Result<Search> search = Search::begin(request, {{&index, nullptr}}, false);
  if (!search.ok()) return {};
  while (search.value().step([] {})) continue;
  search.value().choose(0);
  while (search.value().has_unread()) search.value().read_next(UINT64_MAX);
  Results results = search.value().finish();
  if (!Results::decode(results.encode())) std::abort();
  return std::move(results.hits);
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
  }
  if (const auto request = Request::parse(words); request.ok()) hits_of(usual, request.value());
  if (const auto aggregation = Aggregation::parse(words); aggregation.ok()) {
    uint64_t total = 0;
    (void)aggregation.value().run(
        hits_of(usual, aggregation.value().request()), [] { return false; }, &total);
  }
  if (auto results = Results::decode(input)) results->order.cut_page(&results->hits);
  (void)IndexFacts::decode(input);
  return 0;
}
