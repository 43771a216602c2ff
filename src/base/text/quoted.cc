// See quoted.h.
#include "base/text/quoted.h"

#include <fmt/format.h>

namespace holdfast {

void append_quoted(std::string_view arg, std::string* out) {
  static constexpr char kHex[] = "0123456789abcdef";
  constexpr std::string_view kSpecial = "\\\"\n\r\t\a\b", kLetters = "\\\"nrtab";
  out->push_back('"');
  for (const char c : arg) {
    const auto byte = static_cast<unsigned char>(c);
    if (byte >= 0x20 && byte < 0x7f && c != '"' && c != '\\') {
      out->push_back(c);
    } else if (const size_t special = kSpecial.find(c); special != std::string_view::npos) {
      out->append({'\\', kLetters[special]});
    } else {
      out->append({'\\', 'x', kHex[byte >> 4], kHex[byte & 15]});
    }
  }
  out->push_back('"');
}

std::string quoted(std::string_view bytes, size_t most) {
  std::string out;
  append_quoted(bytes.substr(0, most), &out);
  if (bytes.size() > most) out += "... (" + std::to_string(bytes.size()) + " bytes)";
  return out;
}

std::string hex16(uint64_t value) { return fmt::format("{:016x}", value); }

}  // namespace holdfast
