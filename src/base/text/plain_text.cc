// See plain_text.h.
#include "base/text/plain_text.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <utility>

namespace holdfast {
namespace {

constexpr uint32_t kReplacement = 0xfffd;

struct Encoding {
  std::string_view start;  // of a file; a '?' is any character but 0
  size_t unit;             // bytes of one
  bool big_endian;
  size_t mark;  // bytes of the byte-order mark
};

// The longer starts first: that of UTF-16 begins that of UTF-32.
constexpr std::array<Encoding, 9> kEncodings = {{{{"\xff\xfe\0\0", 4}, 4, false, 4},
                                                 {{"\0\0\xfe\xff", 4}, 4, true, 4},
                                                 {{"?\0\0\0", 4}, 4, false, 0},
                                                 {{"\0\0\0?", 4}, 4, true, 0},
                                                 {{"\xff\xfe", 2}, 2, false, 2},
                                                 {{"\xfe\xff", 2}, 2, true, 2},
                                                 {{"?\0", 2}, 2, false, 0},
                                                 {{"\0?", 2}, 2, true, 0},
                                                 {{"\xef\xbb\xbf", 3}, 1, false, 3}}};

bool starts_like(std::string_view text, std::string_view start) {
  return text.size() >= start.size() &&
         std::equal(start.begin(), start.end(), text.begin(),
                    [](char a, char b) { return a == '?' ? b != 0 : a == b; });
}

void append_utf8(uint32_t c, std::string* out) {
  const auto more = [c](int shift) { return static_cast<char>(0x80 | ((c >> shift) & 0x3f)); };
  if (c > 0x10ffff || (c >= 0xd800 && c < 0xe000)) return append_utf8(kReplacement, out);
  if (c < 0x80) {
    out->push_back(static_cast<char>(c));
  } else if (c < 0x800) {
    out->append({static_cast<char>(0xc0 | (c >> 6)), more(0)});
  } else if (c < 0x10000) {
    out->append({static_cast<char>(0xe0 | (c >> 12)), more(6), more(0)});
  } else {
    out->append({static_cast<char>(0xf0 | (c >> 18)), more(12), more(6), more(0)});
  }
}

std::string to_utf8(std::string_view text, const Encoding& encoding) {
  std::string out;
  uint32_t high = 0;  // the first half of a character above U+FFFF
  for (size_t at = 0; at + encoding.unit <= text.size(); at += encoding.unit) {
    uint32_t c = 0;
    for (size_t i = 0; i < encoding.unit; ++i) {
      const size_t byte = encoding.big_endian ? i : encoding.unit - 1 - i;
      c = (c << 8) | static_cast<uint8_t>(text[at + byte]);
    }
    const bool low = encoding.unit == 2 && c >= 0xdc00 && c < 0xe000;
    if (high != 0 && low) {
      append_utf8(0x10000 + ((high - 0xd800) << 10) + (c - 0xdc00), &out);
      high = 0;
      continue;
    }
    if (high != 0) append_utf8(kReplacement, &out);
    high = encoding.unit == 2 && c >= 0xd800 && c < 0xdc00 ? c : 0;
    if (high == 0) append_utf8(c, &out);
  }
  if (high != 0 || text.size() % encoding.unit != 0) append_utf8(kReplacement, &out);
  return out;
}

void end_lines_in_lf(std::string* text) {
  size_t end = 0;
  for (size_t i = 0; i < text->size(); ++i) {
    const char c = (*text)[i];
    if (c == '\r' && i + 1 < text->size() && (*text)[i + 1] == '\n') continue;
    (*text)[end++] = c == '\r' ? '\n' : c;
  }
  text->resize(end);
}

}  // namespace

std::string plain_text(std::string_view file) {
  const auto found = std::ranges::find_if(
      kEncodings, [file](const Encoding& each) { return starts_like(file, each.start); });
  std::string text;
  if (found == kEncodings.end()) {
    text = file;
  } else {
    const std::string_view rest = file.substr(found->mark);
    text = found->unit == 1 ? std::string(rest) : to_utf8(rest, *found);
  }
  end_lines_in_lf(&text);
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
  const auto byte = [text](size_t i) { return static_cast<unsigned char>(text[i]); };
  const unsigned char lead = byte(0);
  if (lead < 0x80) return 1;
  const size_t length = lead >= 0xf0 ? 4 : lead >= 0xe0 ? 3 : 2;
  if (lead < 0xc2 || lead > 0xf4 || text.size() < length) return 0;
  for (size_t i = 1; i < length; ++i) {
    if ((byte(i) & 0xc0) != 0x80) return 0;
  }
  if (lead == 0xe0 && byte(1) < 0xa0) return 0;
  if (lead == 0xed && byte(1) > 0x9f) return 0;
  if (lead == 0xf0 && byte(1) < 0x90) return 0;
  if (lead == 0xf4 && byte(1) > 0x8f) return 0;
  return length;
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
