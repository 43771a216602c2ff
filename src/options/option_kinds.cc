// See option_kinds.h.
#include "options/option_kinds.h"
#include "base/text/plain_text.h"

#include <fmt/format.h>

#include <algorithm>
#include <limits>

namespace holdfast {
namespace kinds {

std::string shown(std::string_view value) {
  constexpr size_t kMaxShown = 60;
  std::string out = "\"";
  for (const char c : value.substr(0, kMaxShown)) {
    const auto byte = static_cast<uint8_t>(c);
    out += byte >= 0x20 && byte != 0x7f ? std::string(1, c) : fmt::format("\\x{:02x}", byte);
  }
  if (value.size() > kMaxShown) out.append("...");
  return out + '"';
}

}  // namespace kinds

using kinds::shown;

// As in Redis k is 1000 and kb 1024; ki and kib cannot mean anything else.
Result<uint64_t> parse_bytes(std::string_view text) {
  constexpr std::string_view kDigits = "0123456789";
  const size_t digits = std::min(text.find_first_not_of(kDigits), text.size());
  uint64_t number = 0;
  if (parse_number(text.substr(0, digits), &number) != std::errc()) {
    return Status::invalid(shown(text) + " is not a size in bytes");
  }
  std::string_view unit = text.substr(digits);
  std::string_view decimals;
  if (unit.starts_with('.')) {
    decimals = unit.substr(1, unit.find_first_not_of(kDigits, 1) - 1);
    if (!decimals.empty()) unit.remove_prefix(1 + decimals.size());
  }
  unit.remove_prefix(std::min(unit.find_first_not_of(' '), unit.size()));
  uint64_t factor = 1;
  if (!unit.empty() && !equals_ignoring_case(unit, "b")) {
    const std::string_view rest = unit.substr(1);
    const bool binary = equals_ignoring_case(rest, "b") || equals_ignoring_case(rest, "i") ||
                        equals_ignoring_case(rest, "ib");
    const size_t power = std::string_view("kmgtKMGT").find(unit[0]);
    if (power == std::string_view::npos || (!binary && !rest.empty())) {
      return Status::invalid(shown(text) +
                             " has an unknown unit; units are k, kb, m, mb, g, gb, t, tb");
    }
    for (size_t i = 0; i <= power % 4; ++i) factor *= binary ? 1024 : 1000;
  }
  if (factor == 1 && !decimals.empty()) {
    return Status::invalid(shown(text) + " is not a whole number of bytes");
  }
  uint64_t fraction = 0;  // in bytes, rounded down
  for (auto digit = decimals.rbegin(); digit != decimals.rend(); ++digit) {
    fraction = (static_cast<uint64_t>(*digit - '0') * factor + fraction) / 10;
  }
  if (number > (std::numeric_limits<uint64_t>::max() - fraction) / factor) {
    return Status::invalid(shown(text) + " is more than 64 bits can hold");
  }
  return number * factor + fraction;
}

}  // namespace holdfast
