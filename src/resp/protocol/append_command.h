// A command in RESP, as clients send it: what RequestParser reads.
#pragma once

#include <initializer_list>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace holdfast {

void append_command(std::string* out, std::span<const std::string_view> words);
inline void append_command(std::string* out, std::initializer_list<std::string_view> words) {
  append_command(out, std::span(words.begin(), words.size()));
}

// Without a user, the command has the form that Redis before version 6 knows too.
inline std::vector<std::string_view> auth_command(std::string_view user,
                                                  std::string_view password) {
  if (user.empty()) return {"AUTH", password};
  return {"AUTH", user, password};
}

}  // namespace holdfast
