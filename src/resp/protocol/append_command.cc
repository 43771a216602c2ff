// See append_command.h.
#include "resp/protocol/append_command.h"

namespace holdfast {

void append_command(std::string* out, std::span<const std::string_view> words) {
  out->append("*").append(std::to_string(words.size())).append("\r\n");
  for (const std::string_view word : words) {
    out->append("$").append(std::to_string(word.size())).append("\r\n");
    out->append(word).append("\r\n");
  }
}

}  // namespace holdfast
