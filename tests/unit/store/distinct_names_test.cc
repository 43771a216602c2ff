// DistinctNames against a map.
#include "store/distinct_names.h"

#include <doctest/doctest.h>

#include <map>
#include <string>

#include "base/random.h"

namespace holdfast::distinct_names_test {

TEST_CASE("distinct names: each text keeps its number while the table grows") {
  SeededRandom random(1);
  DistinctNames names(7);
  std::map<std::string, DistinctNames::Id> model;
  for (int i = 0; i < 5000; ++i) {
    const uint64_t number = random.below(2000);
    const std::string text =
        number == 0 ? "" : std::string(number % 90, 'x') + std::to_string(number);
    REQUIRE(names.find(text).has_value() == model.contains(text));
    const auto [known, is_new] = model.emplace(text, model.size());
    REQUIRE(names.add(text) == is_new);
    REQUIRE(names.insert(text) == known->second);
    if (random.one_in(500)) names.reserve(random.below(4000));
  }
  CHECK(names.size() == model.size());
  for (const auto& [text, id] : model) REQUIRE(names.text(id) == text);
}

}  // namespace holdfast::distinct_names_test
