// Variables of a shell or a template that nobody has expanded.
#pragma once

#include <string_view>

namespace holdfast {

// Recognizes ${NAME}, ${NAME:-default} and $(NAME) anywhere, but $NAME only as the whole text and
// in capitals, because many a real password has a dollar sign in it.
inline bool looks_like_a_variable(std::string_view text) {
  constexpr std::string_view kName =
      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_0123456789";
  constexpr std::string_view kCapitals = kName.substr(kName.find('A'));
  for (size_t at = text.find('$'); at != text.npos; at = text.find('$', at + 1)) {
    const std::string_view rest = text.substr(at + 1);
    if (at == 0 && !rest.empty() && rest.find_first_not_of(kCapitals) == rest.npos) return true;
    if (!rest.starts_with('{') && !rest.starts_with('(')) continue;
    const size_t end = rest.find_first_not_of(kName, 1);
    if (end > 1 && rest.find(rest[0] == '{' ? '}' : ')', end) != rest.npos) return true;
  }
  return false;
}

}  // namespace holdfast
