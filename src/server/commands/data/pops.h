// Commands that take elements from the first of several lists or sorted sets that is there, and may
// wait for one.
//
// A command that waits is written as if it did not: it runs from its beginning each time that one
// of its keys may have come into being (server/blocked_keys.h).
#pragma once

#include "resp/help.h"
#include "server/commands/data/values.h"

namespace holdfast {

// Waits for `keys` keys from argument `first` on if the command is a blocking one and may wait;
// otherwise replies as at the end of the timeout, with a null array.
inline void wait_for_keys(CommandContext& c, ObjectType type, size_t first, size_t keys,
                          int64_t timeout_ms) {
  if (!c.command.has(kBlocking) || !c.may_block()) return c.reply.null_array();
  c.block_on(c.args.subspan(first, keys), timeout_ms,
             {type, [](ReplyWriter& reply) { reply.null_array(); }});
}

// Finds the first of the keys that is there, or waits for one.
inline Lookup find_first(CommandContext& c, ObjectType type, size_t first, size_t keys,
                         int64_t timeout_ms) {
  for (size_t i = first; i < first + keys; ++i) {
    if (const Lookup found = find_to_change(c, i, type)) return found;
  }
  wait_for_keys(c, type, first, keys, timeout_ms);
  return {};
}

// BLPOP and BZPOPMIN with their kin: key [key ...] timeout
inline Lookup find_for_blocking_pop(CommandContext& c, ObjectType type) {
  int64_t timeout_ms;
  if (!timeout_in_seconds(c, c.argc() - 1, &timeout_ms)) return {};
  return find_first(c, type, 1, c.argc() - 2, timeout_ms);
}

// LMPOP, ZMPOP and their blocking forms: [timeout] numkeys key [key ...] <low | high> [COUNT count]
// `*count` is no more than there is.
inline Lookup find_for_multi_pop(CommandContext& c, ObjectType type, std::string_view low,
                                 std::string_view high, bool* from_high, uint64_t* count) {
  const bool blocking = c.command.has(kBlocking);
  const size_t first = blocking ? 3 : 2;
  uint64_t keys = 0;
  int64_t timeout_ms = 0;
  *count = 1;
  const auto parse = [&] {
    if (!c.number_from(first - 1, 1, "ERR numkeys should be greater than 0", &keys)) return false;
    if (keys >= c.argc() - first) return refuse(c);
    const size_t end_at = first + keys;
    if (!choice_argument(c, end_at, {{low, false}, {high, true}}, from_high)) return false;
    const size_t behind = c.argc() - end_at - 1;
    if (behind > 0) {
      if (behind == 1 || !c.is(end_at + 1, "count")) return refuse(c);
      if (!c.number_from(end_at + 2, 1, "ERR count should be greater than 0", count)) return false;
      if (behind > 2) return refuse(c);
    }
    return !blocking || timeout_in_seconds(c, 1, &timeout_ms);
  };
  const Lookup found = parse() ? find_first(c, type, first, keys, timeout_ms) : Lookup{};
  if (!found.answered) *count = std::min(*count, found.size());
  return found;
}

}  // namespace holdfast
