// Replies as short text, for tests that are about their contents: [2 a [b nil]], {name value}.
#pragma once

#include <string>
#include <string_view>

#include "resp/protocol/reply_framer.h"

namespace holdfast {

inline std::string flat(ReplyCursor& cursor) {
  ReplyElement element;
  if (!cursor.next(&element)) return "(cut off)";
  if (element.null) return "nil";
  if (!element.is_aggregate()) return (element.is_error() ? "-" : "") + std::string(element.text);
  std::string text;
  for (int64_t i = 0; i < element.count; ++i) text += (i > 0 ? " " : "") + flat(cursor);
  return element.kind == '%' ? '{' + text + '}' : '[' + text + ']';
}

inline std::string flat(std::string_view reply) {
  ReplyCursor cursor(reply);
  const std::string text = flat(cursor);
  return cursor.rest().empty() ? text : text + " (and more)";
}

}  // namespace holdfast
