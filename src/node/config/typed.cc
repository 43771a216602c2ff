// See typed.h.
#include "node/config/typed.h"

#include <algorithm>
#include <cctype>
#include <cstdlib>
#include <filesystem>
#include <tuple>
#include <vector>

#include "options/option_kinds.h"

namespace holdfast {
namespace {

bool has_variable(std::string_view path) {
  for (size_t at = path.find('$'); at != path.npos; at = path.find('$', at + 1)) {
    const char next = at + 1 < path.size() ? path[at + 1] : '\0';
    if (next == '{' || next == '_' || std::isalpha(static_cast<unsigned char>(next)) != 0) {
      return true;
    }
  }
  return false;
}

// Recognizes "host:/dir", "host:~/dir" and "user@host:dir", as scp and rsync take them. Other
// colons are left alone, because names with a time of day have them.
bool is_on_another_host(std::string_view path) {
  const std::string_view first = path.substr(0, path.find('/'));
  const size_t colon = first.rfind(':');
  if (colon == first.npos) return false;
  const bool remote = first.ends_with(':') || first[colon + 1] == '~' || first.find('@') < colon;
  std::error_code ignored;
  return remote && !std::filesystem::exists(first, ignored);
}

size_t edit_distance(std::string_view a, std::string_view b) {
  std::vector<size_t> row(b.size() + 1);
  for (size_t j = 0; j <= b.size(); ++j) row[j] = j;
  for (size_t i = 1; i <= a.size(); ++i) {
    size_t diagonal = row[0];
    row[0] = i;
    for (size_t j = 1; j <= b.size(); ++j) {
      const size_t replaced = diagonal + (a[i - 1] == b[j - 1] ? 0 : 1);
      diagonal = row[j];
      row[j] = std::min({row[j] + 1, row[j - 1] + 1, replaced});
    }
  }
  return row[b.size()];
}

}  // namespace

Result<std::string> typed_path(std::string_view text) {
  const auto refused = [text](const char* why) {
    return Status::invalid(kinds::shown(text) + " " + why);
  };
  std::error_code ignored;
  if (text.find("://") != text.npos) {
    return refused("is an address; what is wanted is a path on this machine");
  }
  if (is_on_another_host(text)) {
    return refused(
        "names another host; what is wanted is a path on this machine. If it is one, write ./ "
        "before it");
  }
  if (!text.starts_with('~')) {
    // What is there was meant.
    if (!has_variable(text) || std::filesystem::exists(text, ignored)) return std::string(text);
    return refused("has a variable, which only a shell replaces; write the path itself");
  }
  const char* home = std::getenv("HOME");
  if (text.size() > 1 && text[1] != '/') {
    return refused("begins with the home directory of another user, which is not looked up");
  }
  if (home == nullptr || *home == '\0') {
    return refused("begins with the home directory, and HOME is not set");
  }
  if (std::filesystem::exists(text, ignored)) {
    return refused(
        "is the home directory, and here is a folder named ~, too; if that is meant, write ./~");
  }
  return home + std::string(text.substr(1));
}

std::string_view nearest_word(std::string_view typed, std::span<const std::string_view> words) {
  constexpr size_t kLongest = 64;  // nothing longer can be near
  std::string_view nearest;
  size_t distance = typed.size() / 3 + 2;  // farther is a guess
  if (typed.size() > kLongest) return nearest;
  for (const std::string_view word : words) {
    const size_t d = edit_distance(typed, word);
    if (!word.empty() && d < distance) std::tie(nearest, distance) = std::pair(word, d);
  }
  return nearest;
}

}  // namespace holdfast
