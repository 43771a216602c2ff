// Files as editors save them: encodings and line ends.
#include "base/text/plain_text.h"

#include <doctest/doctest.h>

#include <string>

namespace holdfast::plain_text_test {
namespace {

// Each character in `unit` bytes.
std::string wide(std::u32string_view text, size_t unit, bool big_endian) {
  std::string out;
  for (const char32_t c : text) {
    for (size_t i = 0; i < unit; ++i) {
      out.push_back(static_cast<char>(c >> (8 * (big_endian ? unit - 1 - i : i))));
    }
  }
  return out;
}

}  // namespace

TEST_CASE("plain text: UTF-16 and UTF-32 are refused, with and without a mark") {
  for (const size_t unit : {2, 4}) {
    for (const bool big_endian : {false, true}) {
      for (const std::u32string_view text : {U"a: \u00fc\r\n", U"\ufeff\u20ac\u20ac"}) {
        CHECK(check_text(wide(text, unit, big_endian), "x.yaml").message() ==
              "x.yaml is in UTF-16, or is not text: save it in UTF-8");
      }
    }
  }
  CHECK(check_text("f\xfcr\n", "redis.conf").ok());
}

TEST_CASE("plain text: line ends of all systems, and bytes of no encoding") {
  CHECK(plain_text("") == "");
  CHECK(plain_text("\xef\xbb\xbf"
                   "a\r\nb\rc\n\rd\r") == "a\nb\nc\n\nd\n");
  CHECK(plain_text("f\xfcr\n") == "f\xfcr\n");
  CHECK(!is_utf8("f\xfcr"));
  for (const char* wrong : {"\xc3", "\xc0\xaf", "\xed\xa0\x80", "\xf4\x90\x80\x80"}) {
    CHECK(!is_utf8(wrong));
  }
  CHECK(is_utf8("f\xc3\xbcr"));
}

}  // namespace holdfast::plain_text_test
