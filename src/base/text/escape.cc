// See escape.h.
#include "base/text/escape.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/text/plain_text.h"

namespace holdfast {

void append_escaped(std::string& out, std::string_view text, bool json) {
  constexpr std::string_view kSpecial = "\"\\\n\r\t", kLetters = "\"\\nrt";
  while (!text.empty()) {
    const auto code = static_cast<unsigned char>(text[0]);
    const size_t length = utf8_length(text);
    if (const size_t special = kSpecial.find(text[0]); special != std::string_view::npos) {
      out.append({'\\', kLetters[special]});
    } else if (length > 0 && code >= 0x20 && code != 0x7f) {
      out += text.substr(0, length);
    } else if (json) {
      out += length == 0 ? "\\ufffd" : fmt::format("\\u{:04x}", code);
    } else {
      out += fmt::format("\\x{:02x}", code);
    }
    text.remove_prefix(std::max<size_t>(length, 1));
  }
}

void append_json_string(std::string& out, std::string_view text) {
  out += '"';
  append_escaped(out, text, true);
  out += '"';
}

}  // namespace holdfast
