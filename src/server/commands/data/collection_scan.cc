// See collection_scan.h.
#include "server/commands/data/collection_scan.h"

#include "base/mutant.h"
#include "base/text/parse_number.h"
#include "store/key.h"
#include "store/slot_table.h"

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

bool CollectionScan::take_over(MemberCursor* at, uint64_t seed, uint64_t size) const {
  if (at->is_foreign(seed) && !mutant(Mutant::kTrustForeignCursor)) {
    if (!restarts_now(at->restarts, size, c_.random())) return false;
    at->place = 0;
    ++at->restarts;
  }
  at->mark = MemberCursor::mark_of(seed);
  return true;
}

// Pages can stop at any entry. So the scan goes on until the next entry is in a later step than the
// last one, and the cursor neither skips nor repeats any.
void CollectionScan::reply_from_pages(PagedTable& table, const PagedTable::Visit& visit) {
  constexpr uint32_t kStep = MemberCursor::kStep;
  MemberCursor at = MemberCursor::read(cursor);
  if (!take_over(&at, table.seed, table.size())) return reply(at.value());
  uint64_t last = at.place;
  const PagedTable::Visit note_and_visit = [&](const PageEntry& entry) {
    last = SlotTable::position_of(hash_of(entry.field(), table.seed));
    visit(entry);
  };
  uint64_t next = table.scan(at.place, count, note_and_visit);
  while (next != 0 && next / kStep == last / kStep) {
    next = table.scan(static_cast<uint32_t>(next), 1, note_and_visit);
  }
  at.place = static_cast<uint32_t>(next - next % kStep);
  reply(at.value());
}

void CollectionScan::reply(uint64_t next) {
  c_.reply.array(2);
  c_.reply.bulk_integer(static_cast<int64_t>(next));
  c_.reply.array(strings_);
  reply_packed(c_, *found_);
}

}  // namespace holdfast
