// Moments as people write them, and as they are shown: milliseconds since 1970 otherwise.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace holdfast {

// "2026-12-20 07:30:00", also with a T between, with parts of a second, without seconds, and with
// "Z" or "+02:00" behind it; else it is the time here. Or seconds or milliseconds since 1970. False
// for what is none, as the 31st of February or a date without separators.
bool parse_moment(std::string_view text, int64_t* ms);
// The refusal of a --to that parse_moment() does not take.
std::string not_a_time(std::string_view text);
// "2026-12-20 07:30:00.250+01:00", the time here.
std::string moment_text(int64_t ms);
// "20261220T063000.250Z": in the order of time, as the name of a file.
std::string moment_as_name(int64_t ms);

}  // namespace holdfast
