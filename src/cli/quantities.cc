// See quantities.h.
#include "cli/quantities.h"

#include <algorithm>
#include <cctype>
#include <map>

namespace holdfast {

CLI::Validator has_unit(const std::string& examples) {
  const auto refusal = [examples](const std::string& text) -> std::string {
    const auto is_unit = [](unsigned char c) { return std::isalpha(c) != 0 || c == '%'; };
    if (text == "0" || std::ranges::any_of(text, is_unit)) return {};
    return "\"" + text + "\" needs a unit, as in " + examples;
  };
  return {refusal, ""};
}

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
      ->transform(convert)
      ->transform(has_unit("90s, 30m, 12h or 30d"))  // The transform that is added last runs first.
      ->check(CLI::Range(least, kLongest));
}

CLI::Option* add_rate(CLI::App& app, uint64_t& bytes_per_second, const std::string& about) {
  const auto is_enough = [](const std::string& bytes) {
    return bytes.size() < 4 && bytes != "0" ? "less than 1 kb per second is too slow" : "";
  };
  return app.add_option("--rate", bytes_per_second, about)
      ->type_name("SIZE")
      ->transform(CLI::AsSizeValue(false))
      ->transform(has_unit("64mb"))
      ->check(is_enough);
}

}  // namespace holdfast
