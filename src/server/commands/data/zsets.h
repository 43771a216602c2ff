// What the files of the sorted set family, and the geo commands, share.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

#include "server/commands/data/values.h"
#include "store/types/zset.h"

namespace holdfast {

std::span<const CommandSpec> zset_range_rows();
std::span<const CommandSpec> zset_combine_rows();

// False when there is no such sorted set or member.
inline bool find_score(const Lookup& zset, std::string_view member, double* score) {
  return zset && Zset(zset.collection()).score(member, score);
}

// One of the members that begin_items() has announced.
inline void reply_item(CommandContext& c, const ZsetItem& item, bool with_score) {
  if (with_score && c.reply.resp3()) c.reply.array(2);
  c.reply.bulk(item.member);
  if (with_score) c.reply.real(item.score);
}

// ZADD, with its options at argument 2, of items that are computed. No score is NaN.
void zadd_items(CommandContext& c, std::span<const ZsetItem> items);

// Puts the sorted set in the place of whatever is at the key, or erases that if it is empty, tells
// of it and replies the size.
void store_zset(CommandContext& c, const KeyRef& key, ZsetBuilder&& zset, std::string_view event);

}  // namespace holdfast
