// A number as text, and nothing else in it.
#pragma once

#include <charconv>
#include <string_view>
#include <system_error>

namespace holdfast {

template <typename N>
std::errc parse_number(std::string_view text, N* out, int base = 10) {
  const char* end = text.data() + text.size();
  const auto [stop, error] = std::from_chars(text.data(), end, *out, base);
  if (error == std::errc::result_out_of_range) return error;
  return error == std::errc() && stop == end ? error : std::errc::invalid_argument;
}

}  // namespace holdfast
