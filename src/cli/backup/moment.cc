// See moment.h.
#include "cli/backup/moment.h"

#include <fmt/chrono.h>

#include <cstdlib>
#include <ctime>

#include "base/clock.h"
#include "base/text/parse_number.h"

namespace holdfast {
namespace {

// Two digits from there on; -1: there is something else.
int two_digits(std::string_view text, size_t at) {
  if (at + 2 > text.size()) return -1;
  const int tens = text[at] - '0', ones = text[at + 1] - '0';
  return tens < 0 || tens > 9 || ones < 0 || ones > 9 ? -1 : tens * 10 + ones;
}

// Of "Z", "+02:00", "+0200" or "+02". False: it is none.
bool parse_offset(std::string_view text, int64_t* seconds) {
  constexpr int kMostHours = 14;
  *seconds = 0;
  if (text == "Z" || text == "z") return true;
  if (text.empty() || (text[0] != '+' && text[0] != '-')) return false;
  const int hours = two_digits(text, 1);
  const size_t behind = text.size() > 3 && text[3] == ':' ? 4 : 3;
  const int minutes = text.size() == 3 ? 0 : two_digits(text, behind);
  if (hours < 0 || hours > kMostHours || minutes < 0 || minutes > 59) return false;
  *seconds = (text[0] == '+' ? 60 : -60) * int64_t{hours * 60 + minutes};
  return text.size() == 3 || text.size() == behind + 2;
}

// `zone`: empty for the time here. False: there is no such time, as clocks may skip an hour.
bool to_unix_seconds(const std::tm& time, std::string_view zone, int64_t* seconds) {
  std::tm same = time;
  int64_t offset = 0;
  if (zone.empty()) {
    same.tm_isdst = -1;
    *seconds = std::mktime(&same);
  } else if (parse_offset(zone, &offset)) {
    *seconds = ::timegm(&same) - offset;
  } else {
    return false;
  }
  return same.tm_mon == time.tm_mon && same.tm_mday == time.tm_mday &&
         same.tm_hour == time.tm_hour && same.tm_min == time.tm_min && same.tm_sec == time.tm_sec;
}

}  // namespace

bool parse_moment(std::string_view text, int64_t* ms) {
  // Fewer digits are a date, or a time of day; more are no milliseconds.
  constexpr int64_t kFirstSecond = 1'000'000'000, kLastSecond = 99'999'999'999;
  if (parse_number(text, ms) == std::errc()) {
    if (*ms <= kLastSecond) *ms *= kMsPerSecond;
    return *ms >= kFirstSecond * kMsPerSecond && *ms / kMsPerSecond <= kLastSecond;
  }
  const std::string copy(text);
  std::tm time{};
  const char* rest = nullptr;
  for (const char* form :
       {"%Y-%m-%d %H:%M:%S", "%Y-%m-%dT%H:%M:%S", "%Y-%m-%d %H:%M", "%Y-%m-%dT%H:%M", "%Y-%m-%d"}) {
    time = {};
    rest = ::strptime(copy.c_str(), form, &time);
    if (rest != nullptr) break;
  }
  if (rest == nullptr) return false;
  int64_t part = 0;
  if (*rest == '.' || *rest == ',') {
    int64_t worth = kMsPerSecond / 10;
    for (++rest; *rest >= '0' && *rest <= '9'; ++rest, worth /= 10) part += worth * (*rest - '0');
  }
  while (*rest == ' ') ++rest;
  int64_t seconds = 0;
  if (!to_unix_seconds(time, rest, &seconds)) return false;
  *ms = seconds * kMsPerSecond + part;
  return *ms > 0;
}

std::string not_a_time(std::string_view text) {
  return fmt::format("--to: \"{}\" is not a time; write it as in \"2026-12-20 07:30:00\"", text);
}

std::string moment_text(int64_t ms) {
  const std::tm time = fmt::localtime(static_cast<std::time_t>(ms / kMsPerSecond));
  const int64_t east = time.tm_gmtoff / 60;
  return fmt::format("{:%Y-%m-%d %H:%M:%S}.{:03}{}{:02}:{:02}", time, ms % kMsPerSecond,
                     east < 0 ? '-' : '+', std::abs(east) / 60, std::abs(east) % 60);
}

std::string moment_as_name(int64_t ms) {
  const std::tm time = fmt::gmtime(static_cast<std::time_t>(ms / kMsPerSecond));
  return fmt::format("{:%Y%m%dT%H%M%S}.{:03}Z", time, ms % kMsPerSecond);
}

}  // namespace holdfast
