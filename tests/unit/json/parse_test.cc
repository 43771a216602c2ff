// JSON as people send it becomes its normal form, or an error that says where it is wrong.
#include "json/parse.h"

#include <doctest/doctest.h>

#include <string>

#include "json/cbor.h"
#include "json/text.h"
#include "tests/support/random_json.h"

namespace holdfast::json_parse_test {

using namespace std::string_literals;

namespace {

std::string normal(std::string_view input) {
  std::string out = "kept";
  const Result<size_t> parsed = json::parse(input, &out);
  if (!parsed.ok()) CHECK(out == "kept");
  return parsed.ok() ? out.substr(4) : parsed.status().message();
}

}  // namespace

TEST_CASE("json: white space and a byte order mark go") {
  CHECK(normal("\xef\xbb\xbf {\r\n\t\"a\" : [ 1 , true , null ] , \"b\" : { } }\n") ==
        R"({"a":[1,true,null],"b":{}})");
  CHECK(normal(" \"a b \" ") == "\"a b \"");
  CHECK(normal("\xff\xfe{\0}\0"s) == "the text is not UTF-8, at line 1 column 1");
}

TEST_CASE("json: each character has one way to be written") {
  CHECK(normal(R"("\u00e9\/\u0041\ud83d\ude00")") == "\"é/A😀\"");
  CHECK(normal(R"({"\u000a\u0022":"\u0000\u001F\\\t"})") == R"({"\n\"":"\u0000\u001f\\\t"})");
  std::string scratch;
  CHECK(json::unescaped(R"(\u0000\u001f\\\t\"x)", &scratch) == "\0\x1f\\\t\"x"s);
}

TEST_CASE("json: numbers keep their digits") {
  const std::string numbers = "[1e3,-0,0.10,1E-400,123456789012345678901234567890,1.7e308]";
  CHECK(normal(numbers) == numbers);
  CHECK(normal("[1,\n 1.8e308]") == "a number is too large, at line 2 column 2");
  CHECK(normal(std::string(400, '9')) == "a number is too large, at line 1 column 1");
}

TEST_CASE("json: of repeated names, the last value stands in the first place") {
  CHECK(normal(R"({"a":1,"b":{"x":1,"x":[2]},"\u0061":3})") == R"({"a":3,"b":{"x":[2]}})");
  std::string many = "{";
  for (int i = 0; i < 100; ++i) many += '"' + std::to_string(i) + " long name\":0,";
  CHECK(normal(many + R"("0 long name":1})").starts_with(R"({"0 long name":1,"1 long name":0,)"));
  CHECK(json::count_children(normal(many + R"("0 long name":1})")) == 100);
}

TEST_CASE("json: an error names its place") {
  CHECK(normal("{\"é\":tru}") == "this is not valid JSON, at line 1 column 6");
  CHECK(normal("[\"a\",\n\"\xe9\"]") == "the text is not UTF-8, at line 2 column 2");
  CHECK(normal("[\"a\tb\"]") ==
        "a control character in a string needs an escape, at line 1 column 4");
  CHECK(normal(R"([1,"a\"])") == "a string does not end, at line 1 column 4");
  CHECK(normal(R"([1,"\ud83d"])").ends_with("half of a surrogate pair, at line 1 column 4"));
  CHECK(normal(R"("\ude00")").ends_with("half of a surrogate pair, at line 1 column 1"));
  for (const char* wrong :
       {"",          " ",        "[",   "[1",  "[1,]",     "{\"a\":1,}", "{\"a\"}", "{1:2}",
        "[\"a\":1]", "1],[2",    "1,2", "[1}", "{}}",      "[]]",        "01",      "1.",
        "-",         "+1",       ".5",  "1e",  "NaN",      "nulll",      "'a'",     "\"\\x\"",
        "[1 2]",     "{\"a\":}", "[,]", "]",   "{\"a\":1]"}) {
    CAPTURE(wrong);
    CHECK(normal(wrong).find(", at line 1 column ") != std::string::npos);
  }
}

TEST_CASE("json: depth is counted and bounded") {
  const auto nested = [](size_t depth) {
    return std::string(depth, '[') + std::string(depth, ']');
  };
  std::string out;
  CHECK(json::parse("1", &out).value() == 0);
  CHECK(json::parse(nested(128), &out).value() == 128);
  CHECK(normal(nested(129)).starts_with("arrays and objects nest more than 128 deep"));
  CHECK(normal(nested(100'000)).starts_with("arrays and objects nest more than 128 deep"));
}

TEST_CASE("json: a document that is laid out reads as it was") {
  CHECK(*json::laid_out(R"({"a":[1,{}],"b":":,"})", {"\t", "\n", " "}, 100) ==
        "{\n\t\"a\": [\n\t\t1,\n\t\t{}\n\t],\n\t\"b\": \":,\"\n}");
  CHECK_FALSE(json::laid_out("[[1]]", {"wide", "", ""}, 10));
  CHECK(json::laid_out("[[1]]", {"wide", "", ""}, 21));
  CHECK_FALSE(json::laid_out("[[1]]", {"wide", "", ""}, 20));
  SeededRandom random(1);
  for (int i = 0; i < 200; ++i) {
    const std::string text = random_json(random, 3);
    CHECK(normal(*json::laid_out(text, {"  ", "\r\n", " "}, SIZE_MAX)) == text);
  }
}

TEST_CASE("json: CBOR with typed arrays") {
  const auto read = [](const std::string& bytes) {
    return json::from_cbor(bytes).value_or("none");
  };
  CHECK(read("\xa2\x61\x61\x83\x01\x38\x63\xf6\x61\"\xf5"s) == R"({"a":[1,-100,null],"\"":true})");
  CHECK(read("\x83\xf9\x3e\x00\xfa\x47\xc3\x50\x00\xfb\x3f\xf1\x99\x99\x99\x99\x99\x9a"s) ==
        "[1.5,100000.0,1.1]");
  CHECK(read("\xd8\x4d\x44\xff\xff\x02\x01"s) == "[-1,258]");   // 16 bits, signed
  CHECK(read("\xd8\x55\x44\xcd\xcc\xcc\x3d"s) == "[0.1]");      // a float
  CHECK(read("\xda\x00\x01\x00\x00\x42\xc0\x3f"s) == "[1.5]");  // a brain float
  for (const std::string& wrong :
       {""s, "\x82\x01"s, "\x01\x01"s, "\x41x"s, "\xf9\x7c\x00"s, "\xd8\x55\x43xyz"s,
        "\x9b\xff\xff\xff\xff\xff\xff\xff\xff"s, std::string(1000, '\x81')}) {
    CHECK(read(wrong) == "none");
  }
}

}  // namespace holdfast::json_parse_test
