// What the values of options and of Redis's settings have in common: words, sizes and bounds.
#pragma once

#include <cstdint>
#include <limits>
#include <string>
#include <string_view>

#include "base/status.h"
#include "base/text/parse_number.h"

namespace holdfast {

// "100mb", "1gb", "512" -> bytes, Redis's units (k = 1000, kb = 1024).
Result<uint64_t> parse_bytes(std::string_view text);

namespace kinds {

inline constexpr int64_t kMaxBytes = std::numeric_limits<int64_t>::max();
inline constexpr int64_t kMaxInt = std::numeric_limits<int32_t>::max();

std::string shown(std::string_view value);  // quoted, short, printable

}  // namespace kinds
}  // namespace holdfast
