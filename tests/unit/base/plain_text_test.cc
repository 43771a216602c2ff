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

TEST_CASE("plain text: UTF-16 and UTF-32, with and without a mark") {
  constexpr std::u32string_view kText = U"a: \u00fc\u20ac\r\n";
  const std::string utf8 = "a: \xc3\xbc\xe2\x82\xac\n";
  for (const size_t unit : {2, 4}) {
    for (const bool big_endian : {false, true}) {
      CHECK(plain_text(wide(kText, unit, big_endian)) == utf8);
      CHECK(plain_text(wide(U"\ufeff", unit, big_endian) + wide(kText, unit, big_endian)) == utf8);
    }
  }
  const std::string smile = wide(U"x", 2, false) + std::string("\x3d\xd8\x0a\xde", 4);
  CHECK(plain_text(smile) == "x\xf0\x9f\x98\x8a");
  for (const std::string_view half : {std::string_view("\x3d\xd8", 2),
                                      std::string_view("\x0a\xde", 2), std::string_view("z", 1)}) {
    CHECK(plain_text("x" + std::string(1, '\0') + std::string(half)) == "x\xef\xbf\xbd");
  }
}

TEST_CASE("plain text: line ends of all systems, and bytes of no encoding") {
  CHECK(plain_text("") == "");
  CHECK(plain_text("\xef\xbb\xbf"
                   "a\r\nb\rc\n\rd\r") == "a\nb\nc\n\nd\n");
  CHECK(plain_text("f\xfcr\n") == "f\xfcr\n");
  CHECK(!is_utf8("f\xfcr"));
  CHECK(!is_utf8("\xc3"));
  CHECK(is_utf8("f\xc3\xbcr"));
}

}  // namespace holdfast::plain_text_test
