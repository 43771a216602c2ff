// See collection_scan.h.
#include "server/commands/data/collection_scan.h"

#include "base/text/parse_number.h"

namespace holdfast {

bool parse_cursor(std::string_view text, uint64_t* cursor) {
  text = text.substr(0, text.find('\0'));
  *cursor = 0;
  if (text.empty()) return true;
  const bool negative = text[0] == '-';
  if (negative || text[0] == '+') text.remove_prefix(1);
  if (parse_number(text, cursor) != std::errc()) return false;
  if (negative) *cursor = 0 - *cursor;
  return true;
}

bool parse_scan_options(CommandContext& c, size_t from, ScanArguments* scan) {
  for (size_t i = from; i < c.argc(); ++i) {
    const bool more = i + 1 < c.argc();
    if (more && c.is(i, "count")) {
      if (!integer_within(c, ++i, 1, INT64_MAX, errors::kSyntax, &scan->count)) return false;
    } else if (more && c.is(i, "match")) {
      scan->pattern = c.args[++i];
      if (scan->pattern == "*") scan->pattern.reset();
    } else if (more && c.is(i, "type") && c.command.spec.name == "scan") {
      scan->type = c.args[++i];
    } else if ((c.is(i, "novalues") && c.command.spec.name == "hscan") ||
               (c.is(i, "noscores") && c.command.spec.name == "zscan")) {
      scan->no_values = true;
    } else {
      return refuse(c);
    }
  }
  return true;
}

Lookup CollectionScan::begin(ObjectType of) {
  if (!parse_cursor(c_.args[2], &cursor)) {
    c_.fail(errors::kInvalidCursor);
    return {};
  }
  const Lookup found = find_to_read(c_, 1, of);
  found_ = &c_.operands();
  if (!found) reply(0);  // as in Redis, without a look at the options
  return found && !found.answered && parse_scan_options(c_, 3, this) ? found : Lookup{};
}

void CollectionScan::reply(uint64_t next) {
  c_.reply.array(2);
  c_.reply.bulk_integer(static_cast<int64_t>(next));
  c_.reply.array(strings_);
  reply_packed(c_, *found_);
}

}  // namespace holdfast
