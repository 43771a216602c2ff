// See quantities.h.
#include "cli/quantities.h"

#include <algorithm>
#include <cctype>
#include <cstdio>
#include <map>

namespace holdfast {
namespace {

// Converts as `convert` does, and warns if it accepts a number other than 0 that has no unit.
CLI::Validator warn_without_unit(const CLI::Validator& convert, const std::string& name,
                                 const char* unit, const char* example) {
  const auto checked = [=](std::string& text) {
    const bool is_bare =
        std::ranges::none_of(text, [](unsigned char c) { return std::isalpha(c) != 0; });
    std::string refusal = convert(text);
    if (refusal.empty() && is_bare && text != "0") {
      std::fprintf(stderr,
                   "holdfast: warning: %s has no unit, so it means %s %s; add one, as in %s\n",
                   name.c_str(), text.c_str(), unit, example);
    }
    return refusal;
  };
  return {checked, ""};
}

}  // namespace

CLI::Option* add_duration(CLI::App& app, const std::string& name, int64_t& seconds, int64_t least,
                          const std::string& about) {
  constexpr int64_t kLongest = 100 * 366 * int64_t{86'400};
  // M is left out, because it may mean months.
  const std::map<std::string, int64_t> units = {
      {"s", 1},      {"S", 1},      {"m", 60},         {"h", 3600},      {"H", 3600},
      {"d", 86'400}, {"D", 86'400}, {"w", 7 * 86'400}, {"W", 7 * 86'400}};
  const auto convert = CLI::AsNumberWithUnit(units, CLI::AsNumberWithUnit::CASE_SENSITIVE);
  return app.add_option(name, seconds, about)
      ->type_name("DURATION")
      ->transform(warn_without_unit(convert, name, "seconds", "12h or 30d"))
      ->check(CLI::Range(least, kLongest));
}

CLI::Option* add_rate(CLI::App& app, uint64_t& bytes_per_second, const std::string& about) {
  const auto is_enough = [](const std::string& bytes) {
    return bytes.size() < 4 && bytes != "0" ? "less than 1 kb per second; add a unit, as in 64mb"
                                            : "";
  };
  return app.add_option("--rate", bytes_per_second, about)
      ->type_name("SIZE")
      ->transform(warn_without_unit(CLI::AsSizeValue(false), "--rate", "bytes per second", "64mb"))
      ->check(is_enough);
}

}  // namespace holdfast
