// Versions that this server tells its clients.
#pragma once

#include <string_view>

namespace holdfast {

inline constexpr std::string_view kRedisVersion = "7.4.0";  // whose commands and replies it has
inline constexpr std::string_view kHoldfastVersion = "0.4.0";

// Of the source that the program was built from, "-dirty" behind it if that was changed; "unknown".
std::string_view revision();

}  // namespace holdfast
