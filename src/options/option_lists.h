// Values that are lists.
#pragma once

#include <algorithm>
#include <string_view>
#include <vector>

namespace holdfast::kinds {

// Between blanks or commas.
inline std::vector<std::string_view> split_words(std::string_view text) {
  constexpr std::string_view kBetween = " \t\r\n,";
  std::vector<std::string_view> words;
  while (true) {
    const size_t start = text.find_first_not_of(kBetween);
    if (start == std::string_view::npos) return words;
    text.remove_prefix(start);
    const size_t end = std::min(text.find_first_of(kBetween), text.size());
    words.push_back(text.substr(0, end));
    text.remove_prefix(end);
  }
}

}  // namespace holdfast::kinds
