// What paths select, in a text and in a tree alike.
#include "json/path.h"

#include <doctest/doctest.h>

#include <string>

#include "json/select.h"

namespace holdfast::json_path_test {

namespace {

constexpr std::string_view kShop = R"({"name":"shop","first-write":true,"a\"b":0,"items":[)"
                                   R"({"id":9007199254740993,"price":2.5,"tags":["x","y"]},)"
                                   R"({"id":9007199254740992,"price":10,"tags":[]},)"
                                   R"({"id":3,"name":"é","price":1e1}],"limit":5})";

std::string selected(std::string_view path, std::string_view document = kShop) {
  const Result<json::Path> parsed = json::Path::parse(path);
  if (!parsed.ok()) return parsed.status().message();
  std::string_view text = document;
  const json::Tree tree(&text, 16);
  std::string found[2];
  for (const bool of_tree : {false, true}) {
    const json::Value root = of_tree ? json::Value(tree) : json::Value(document);
    std::string& all = found[of_tree];
    const auto add = [&](const json::Value& value, const json::Place& place) {
      value.append_to(&all.append(all.empty() ? "" : " "));
      if (all.size() < 1000) CHECK(json::equal(*root.at(place), value));
    };
    StepBudget budget;
    if (!json::select(parsed.value(), root, budget, add)) return "too long";
  }
  CHECK(found[0] == found[1]);
  return found[0];
}

}  // namespace

TEST_CASE("json path: names, positions, slices and descendants") {
  CHECK(selected("$.name") == "\"shop\"");
  CHECK(selected("$['a\"b', \"limit\"]") == "0 5");
  CHECK(selected("$.items[-1].id") == "3");
  CHECK(selected("$.items[*].price") == "2.5 10 1e1");
  CHECK(selected("$.items[::-2].price") == "1e1 2.5");
  CHECK(selected("$.items[1:].price") == "10 1e1");
  CHECK(selected("$..name") == "\"shop\" \"é\"");
  CHECK(selected("$..tags[0,0]") == "\"x\" \"x\"");
  CHECK(selected("$.items[3]").empty());
  CHECK(selected("$.name[0]").empty());
}

TEST_CASE("json path: Redis's forms") {
  CHECK(selected("$.first-write") == "true");
  CHECK(selected("$.items.[0].tags.*") == "\"x\" \"y\"");
  for (const char* legacy : {"items[2].id", ".items[2].id", "[\"items\"][2]['id']"}) {
    CHECK(selected(legacy) == "3");
    CHECK(json::Path::parse(legacy).value().legacy);
  }
  CHECK(json::Path::parse(".").value().is_root());
  CHECK(selected("$ref", R"({"$ref":1})") == "1");
}

TEST_CASE("json path: filters") {
  CHECK(selected("$.items[?(@.price == 10)].id") == "9007199254740992 3");
  CHECK(selected("$.items[?@.id > 9007199254740992].price") == "2.5");
  CHECK(selected("$.items[?@.price < $.limit || @.name == 'é'].price") == "2.5 1e1");
  CHECK(selected("$.items[?!@.tags].id") == "3");
  CHECK(selected("$.items[?length(@.name) == 1 && count(@.*) == 3].id") == "3");
  CHECK(selected("$[?@ == $[0]]", R"([{"a":1,"b":[2]},{"b":[2.0],"a":1},{"a":1}])") ==
        R"({"a":1,"b":[2]} {"b":[2.0],"a":1})");
}

TEST_CASE("json path: an error names its place") {
  CHECK(selected("$.a[1") == "at character 6 of the path, ']' must follow");
  CHECK(selected("$.a b") == "at character 4 of the path, a dot or a bracket must follow");
  CHECK(selected("$[?@.a =~ 'x']").ends_with("regular expressions are not supported"));
  CHECK(selected("$[?@.* == 1]").ends_with("the path before may have several"));
  CHECK(selected("$[?" + std::string(10'000, '(')).ends_with("it nests too deep"));
  CHECK(selected("") == "at character 1 of the path, a name must follow");
}

TEST_CASE("json path: the work is bounded" * doctest::test_suite("slow")) {
  const std::string deep = std::string(100, '[') + std::string(100, ']');
  CHECK(selected("$..*..*..*..*..*..*..*.none", deep) == "too long");
}

}  // namespace holdfast::json_path_test
