// See integer_text.h.
#include "store/integer_text.h"

#include <charconv>

namespace holdfast {

bool parse_int64_digits(std::string_view text, int64_t* out) {
  if (text.empty() || text.size() > 20) return false;
  const size_t digits = text[0] == '-' ? 1 : 0;
  if (text.size() == digits) return false;
  if (text[digits] == '0' && text.size() > 1) return false;  // "-0" and "01" stay strings
  const char* end = text.data() + text.size();
  const auto [stop, error] = std::from_chars(text.data(), end, *out);
  return error == std::errc() && stop == end;
}

std::string_view format_int64(int64_t value, char* out) {
  const auto [end, error] = std::to_chars(out, out + 21, value);
  return {out, static_cast<size_t>(end - out)};
}

}  // namespace holdfast
