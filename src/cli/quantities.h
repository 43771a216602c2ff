// Options whose values have a unit. A number without one is refused, unless it is 0: nobody can
// tell whether 30 was meant as days or seconds.
#pragma once

#include <CLI/CLI.hpp>
#include <cstdint>
#include <string>

namespace holdfast {

// Refuses a number without a unit. `examples` completes the words "as in".
CLI::Validator has_unit(const std::string& examples);
// Adds an option that takes a time such as 90s, 30m, 12h, 7d or 2w.
CLI::Option* add_duration(CLI::App& app, const std::string& name, int64_t& seconds, int64_t least,
                          const std::string& about);
// Adds --rate, which takes a size such as 64mb.
CLI::Option* add_rate(CLI::App& app, uint64_t& bytes_per_second, const std::string& about);

}  // namespace holdfast
