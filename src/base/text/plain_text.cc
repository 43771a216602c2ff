// See plain_text.h.
#include "base/text/plain_text.h"

#include <utf8proc.h>

#include <algorithm>
#include <array>
#include <utility>

namespace holdfast {

Status check_text(std::string_view file, std::string_view name) {
  if (!file.contains('\0') && !file.starts_with("\xff\xfe") && !file.starts_with("\xfe\xff")) {
    return {};
  }
  return Status::invalid(std::string(name) + " is in UTF-16, or is not text: save it in UTF-8");
}

std::string plain_text(std::string_view file) {
  constexpr std::string_view kMark = "\xef\xbb\xbf";
  if (file.starts_with(kMark)) file.remove_prefix(kMark.size());
  std::string text;
  for (size_t i = 0; i < file.size(); ++i) {
    if (!file.substr(i).starts_with("\r\n")) text += file[i] == '\r' ? '\n' : file[i];
  }
  return text;
}

std::vector<std::string_view> lines_of(std::string_view text) {
  std::vector<std::string_view> lines;
  while (!text.empty()) {
    const size_t end = std::min(text.find('\n'), text.size());
    lines.push_back(text.substr(0, end));
    text.remove_prefix(std::min(text.size(), end + 1));
  }
  return lines;
}

std::string_view trimmed(std::string_view text) {
  const size_t start = std::min(text.find_first_not_of(" \t"), text.size());
  return text.substr(start, text.find_last_not_of(" \t") + 1 - start);
}

bool equals_ignoring_case(std::string_view a, std::string_view b) {
  const auto lower = [](char c) { return c >= 'A' && c <= 'Z' ? char(c - 'A' + 'a') : c; };
  return std::ranges::equal(a, b, {}, lower, lower);
}

size_t utf8_length(std::string_view text) {
  utf8proc_int32_t character = 0;
  const auto* bytes = reinterpret_cast<const utf8proc_uint8_t*>(text.data());
  return std::max<utf8proc_ssize_t>(utf8proc_iterate(bytes, std::ssize(text), &character), 0);
}

bool is_utf8(std::string_view text) {
  while (!text.empty()) {
    const size_t length = utf8_length(text);
    if (length == 0) return false;
    text.remove_prefix(length);
  }
  return true;
}

std::string invisible_character(std::string_view text) {
  constexpr std::array<std::pair<std::string_view, std::string_view>, 8> kKnown = {
      {{"\xc2\xa0", "U+00A0"},
       {"\xc2\xad", "U+00AD"},
       {"\xe2\x80\x8b", "U+200B"},
       {"\xe2\x80\x8e", "U+200E"},
       {"\xe2\x80\xaf", "U+202F"},
       {"\xe2\x81\xa0", "U+2060"},
       {"\xe3\x80\x80", "U+3000"},
       {"\xef\xbb\xbf", "U+FEFF"}}};
  for (const auto& [bytes, name] : kKnown) {
    if (text.find(bytes) != std::string_view::npos) return std::string(name);
  }
  return {};
}

}  // namespace holdfast
