// Integers as Redis reads and writes them.
#pragma once

#include <cstdint>
#include <string_view>

namespace holdfast {

// Room to print an integer value.
struct IntScratch {
  char bytes[24];
};

bool parse_int64_digits(std::string_view text, int64_t* out);  // for parse_int64()
// Redis's rule for a string that is an integer: no sign but '-', no leading zero or space, fits.
inline bool parse_int64(std::string_view text, int64_t* out) {
  return !text.empty() && text[0] <= '9' && parse_int64_digits(text, out);  // Most are words.
}
// Writes the decimal form into `out` (at least 21 bytes) and returns it.
std::string_view format_int64(int64_t value, char* out);

}  // namespace holdfast
