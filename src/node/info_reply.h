// Reads the INFO text of another process.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "resp/metrics.h"

namespace holdfast {

// The value of a field; empty without it.
inline std::string_view info_field(std::string_view info, std::string_view name) {
  for (const auto& [each, value] : info_fields(info)) {
    if (each == name) return value;
  }
  return {};
}

// What is wrong, as its section "Health" has it.
inline std::vector<std::string> info_problems(std::string_view info) {
  std::vector<std::string> problems;
  for (const auto& [name, text] : info_fields(info)) {
    if (name == "problem" + std::to_string(problems.size())) problems.emplace_back(text);
  }
  return problems;
}

}  // namespace holdfast
