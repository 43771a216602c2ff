// Feeds under memory.limit: their streams take an eighth of it at most, and not the room of the
// keys whose changes they tell. The oldest messages go; readers see by the numbers of those that
// are left that they missed some.
//
// Threads: the reactor's.
#pragma once

#include <cstdint>

#include "replica/shard.h"

namespace holdfast {

// Bytes of the streams that the shard's feeds write, as far as they are in memory.
uint64_t feed_bytes(Shard& shard);

// Trims the streams that the shard's feeds write, some of what is too much at a time. REQUIRES: the
// shard accepts writes.
void trim_feeds(Shard& shard, uint64_t memory_limit, int64_t now_ms);

}  // namespace holdfast
