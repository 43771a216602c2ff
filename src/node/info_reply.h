// Reads the INFO text of another process.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "server/metrics/metrics.h"

namespace holdfast {

// The value of a field; empty without it.
inline std::string_view info_field(std::string_view info, std::string_view name) {
  for (const auto& [each, value] : info_fields(info)) {
    if (each == name) return value;
  }
  return {};
}

// The values of the fields PREFIX0, PREFIX1 and so on.
inline std::vector<std::string> info_list(std::string_view info, const std::string& prefix) {
  std::vector<std::string> values;
  for (const auto& [name, text] : info_fields(info)) {
    if (name == prefix + std::to_string(values.size())) values.emplace_back(text);
  }
  return values;
}

}  // namespace holdfast
