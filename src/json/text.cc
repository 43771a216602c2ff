// See text.h.
#include "json/text.h"

#include <fmt/format.h>

#include <charconv>
#include <cstdlib>
#include <cstring>

#include "base/assert.h"
#include "base/text/parse_number.h"

namespace holdfast::json {
namespace {

// The characters that have a short escape, and the letter of each.
constexpr std::string_view kEscaped = "\"\\\b\f\n\r\t";
constexpr std::string_view kEscapeLetters = "\"\\bfnrt";

// A quote ends the string unless an odd number of backslashes stands before it.
const char* skip_string(const char* at, const char* end) {
  while (++at < end) {
    at = static_cast<const char*>(std::memchr(at, '"', static_cast<size_t>(end - at)));
    if (at == nullptr) break;
    const char* escapes = at;
    while (escapes[-1] == '\\') --escapes;
    if ((at - escapes) % 2 == 0) return at + 1;
  }
  return nullptr;
}

const char* skip_container(const char* at, const char* end) {
  constexpr char kBraceBit = '{' ^ '[';
  for (size_t depth = 0; at != nullptr && at < end;) {
    if (*at == '"') {
      at = skip_string(at, end);
      continue;
    }
    const auto brace = static_cast<char>(*at++ | kBraceBit);
    if (brace == '{') ++depth;
    if (brace == '}' && --depth == 0) return at;
  }
  return nullptr;
}

template <typename Float>
void append_float(Float value, std::string* out) {
  const std::string digits = fmt::format("{}", value);
  out->append(digits).append(is_integer(digits) ? ".0" : "");
}

// Calls `put` with each piece of the result, and with how often that piece is repeated.
void lay_out(std::string_view text, const Layout& layout, const auto& put) {
  size_t depth = 0;
  const auto break_line = [&] {
    put(layout.newline, 1);
    put(layout.indent, depth);
  };
  const char* end = text.data() + text.size();
  for (const char* at = text.data(); at < end;) {
    const char c = *at;
    const bool empty = opens(c) && (at[1] == ']' || at[1] == '}');
    const char* next = c == '"' || empty ? skip_value(at, end) : at + 1;
    if (c == ']' || c == '}') {
      --depth;
      break_line();
    }
    put(std::string_view(at, next), 1);
    if (c == ':') put(layout.space, 1);
    if (opens(c) && !empty) ++depth;
    if (c == ',' || (opens(c) && !empty)) break_line();
    at = next;
  }
}

}  // namespace

Kind kind_of(char first) {
  switch (first) {
    case 'n':
      return Kind::kNull;
    case 't':
    case 'f':
      return Kind::kBoolean;
    case '"':
      return Kind::kString;
    case '[':
      return Kind::kArray;
    case '{':
      return Kind::kObject;
    default:
      return Kind::kNumber;
  }
}

const char* skip_value(const char* at, const char* end) {
  if (*at == '"') return skip_string(at, end);
  if (opens(*at)) return skip_container(at, end);
  while (at < end && *at != ',' && *at != ']' && *at != '}') ++at;
  return at;
}

bool TextCursor::next() {
  if (end_ - at_ <= 1) return false;
  const char* begin = at_ + 1;
  if (named_) {
    const char* colon = skip_string(begin, end_);
    name_ = {begin + 1, colon - 1};
    begin = colon + 1;
  }
  at_ = skip_value(begin, end_);
  value_ = {begin, at_};
  return true;
}

bool TextCursor::advance(size_t count) {
  while (count > 0 && next()) --count;
  return count == 0;
}

bool TextCursor::find(std::string_view name) {
  while (named_ && next()) {
    if (name_ == name) return true;
  }
  return false;
}

size_t count_children(std::string_view container) {
  size_t count = 0;
  for (TextCursor child(container); child.next();) ++count;
  return count;
}

void append_escaped(std::string_view text, std::string* out) {
  size_t copied = 0;
  for (size_t i = 0; i < text.size(); ++i) {
    const auto c = static_cast<unsigned char>(text[i]);
    if (c >= ' ' && c != '"' && c != '\\') continue;
    out->append(text, copied, i - copied).push_back('\\');
    copied = i + 1;
    if (const size_t known = kEscaped.find(text[i]); known != std::string_view::npos) {
      out->push_back(kEscapeLetters[known]);
    } else {
      out->append(fmt::format("u{:04x}", c));
    }
  }
  out->append(text, copied);
}

void append_string(std::string_view text, std::string* out) {
  out->push_back('"');
  append_escaped(text, out);
  out->push_back('"');
}

std::string_view unescaped(std::string_view escaped, std::string* scratch) {
  size_t at = escaped.find('\\');
  if (at == std::string_view::npos) return escaped;
  scratch->clear();
  for (; at != std::string_view::npos; at = escaped.find('\\')) {
    scratch->append(escaped, 0, at);
    uint8_t control = 0;
    if (escaped[at + 1] == 'u') {
      (void)parse_number(escaped.substr(at + 2, 4), &control, 16);
      scratch->push_back(static_cast<char>(control));
      escaped.remove_prefix(at + 6);
    } else {
      scratch->push_back(kEscaped[kEscapeLetters.find(escaped[at + 1])]);
      escaped.remove_prefix(at + 2);
    }
  }
  return scratch->append(escaped);
}

size_t number_length(std::string_view text) {
  size_t at = 0;
  const auto take = [&](char one, char other) {
    return at < text.size() && (text[at] == one || text[at] == other) && ++at > 0;
  };
  const auto take_digits = [&] {
    const size_t first = at;
    while (at < text.size() && text[at] >= '0' && text[at] <= '9') ++at;
    return at > first;
  };
  take('-', '-');
  if (!take('0', '0') && !take_digits()) return 0;
  if (take('.', '.') && !take_digits()) return 0;
  if (!take('e', 'E')) return at;
  take('+', '-');
  return take_digits() ? at : 0;
}

std::optional<int64_t> to_integer(std::string_view number) {
  int64_t value = 0;
  return parse_number(number, &value) == std::errc() ? std::optional(value) : std::nullopt;
}

// from_chars() does not say whether a number is too large or too small.
double to_double(std::string_view number) {
  double value = 0;
  const auto read = std::from_chars(number.data(), number.data() + number.size(), value);
  return read.ec == std::errc() ? value : std::strtod(std::string(number).c_str(), nullptr);
}

void append_number(double value, std::string* out) { append_float(value, out); }
void append_number(float value, std::string* out) { append_float(value, out); }

// The size is counted first, so that a refusal costs no more than a pass over the text.
std::optional<std::string> laid_out(std::string_view text, const Layout& layout, size_t most) {
  size_t bytes = 0;
  lay_out(text, layout, [&bytes, most](std::string_view piece, size_t times) {
    if (bytes <= most) bytes += piece.size() * times;
  });
  if (bytes > most) return std::nullopt;
  std::string out;
  out.reserve(bytes);
  lay_out(text, layout, [&out](std::string_view piece, size_t times) {
    for (size_t i = 0; i < times && !piece.empty(); ++i) out.append(piece);
  });
  HF_ASSERT(out.size() == bytes);
  return out;
}

}  // namespace holdfast::json
