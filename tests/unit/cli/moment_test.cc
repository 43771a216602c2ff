// Moments as people write them.
#include "cli/backup/moment.h"

#include <doctest/doctest.h>

#include <cstdlib>
#include <ctime>
#include <string>

namespace holdfast::moment_test {

TEST_CASE("moment: zones, parts of a second, and numbers") {
  struct Case {
    std::string_view text;
    int64_t ms;
  };
  constexpr int64_t kMorning = 1'766'215'800'000;  // 2025-12-20 07:30:00 UTC
  for (const Case& one : {Case{"2025-12-20 07:30:00Z", kMorning},
                          {"2025-12-20T07:30Z", kMorning},
                          {"2025-12-20 09:30:00 +02:00", kMorning},
                          {"2025-12-20T02:30:00-0500", kMorning},
                          {"2025-12-20 08:30:00.25+01", kMorning + 250},
                          {"2025-12-20T07:30:00,007Z", kMorning + 7},
                          {"1766215800", kMorning},
                          {"1766215800123", kMorning + 123}}) {
    CAPTURE(one.text);
    int64_t ms = 0;
    REQUIRE(parse_moment(one.text, &ms));
    CHECK(ms == one.ms);
  }
  CHECK(moment_as_name(kMorning + 7) == "20251220T073000.007Z");
}

TEST_CASE("moment: what is shown is read again") {
  for (const int64_t ms : {1'766'215'800'000, 1'781'000'000'999}) {
    int64_t again = 0;
    REQUIRE(parse_moment(moment_text(ms), &again));
    CHECK(again == ms);
  }
  // Also elsewhere, and where the clocks show an hour twice, or skip one.
  const char* before = std::getenv("TZ");
  const std::string zone = before == nullptr ? "" : before;
  ::setenv("TZ", "EST5EDT,M3.2.0,M11.1.0", 1);
  ::tzset();
  const std::string shown = moment_text(1'762'063'200'000);  // 2025-11-02 06:00 UTC
  int64_t again = 0;
  const bool skipped = parse_moment("2026-03-08 02:30", &again);
  if (before == nullptr) {
    ::unsetenv("TZ");
  } else {
    ::setenv("TZ", zone.c_str(), 1);
  }
  ::tzset();
  CHECK(shown == "2025-11-02 01:00:00.000-05:00");
  CHECK_FALSE(skipped);
  REQUIRE(parse_moment(shown, &again));
  CHECK(again == 1'762'063'200'000);
}

TEST_CASE("moment: what is none") {
  for (const std::string_view text :
       {"", "soon", "20.12.2025", "07:30", "2025-12-20 07:30 o'clock", "2025-12-20 07:30:00 CET",
        "-5", "0", "2026-02-31", "2025-02-29 12:00Z", "2026-12-20 24:00", "2026-04-31T10:00Z",
        "20261220", "1766215800123456", "26-12-20", "2025-12-20 07:30+99:00", "2025-12-20 07:30+1",
        "2025-12-20 07:30 +-5", "2025-12-20 07:30+02:0"}) {
    CAPTURE(text);
    int64_t ms = 0;
    CHECK_FALSE(parse_moment(text, &ms));
  }
}

}  // namespace holdfast::moment_test
