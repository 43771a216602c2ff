// even_out(): which slots should change shards, so that each shard has its share of the bytes and
// of the load. No clock, no chance, no I/O.
//
// A shard's *level* is what it has, divided by its share; 1 is even. What must hold:
//  - nothing moves while all levels are tolerable;
//  - a part moves only if that leaves its new shard clearly below the level that its old one had,
//    so that the noise of measuring cannot send it back;
//  - load is never evened out at the price of bytes, since the load may end and the bytes stay. So
//    a plan that has been carried out is followed by an empty one, with or without the load.
#pragma once

#include <cstdint>
#include <vector>

#include "replica/consensus/message.h"
#include "server/shard_order.h"

namespace holdfast {

inline constexpr double kHighLevel = 1.15;
inline constexpr double kLowLevel = 0.7;

struct WeighedShard {
  ShardId id = 0;
  double share = 0;  // Those of all shards add up to 1.
  std::vector<SlotWeight> parts;
};

// What counts. Without bytes, only single slots move, so that the shards keep their numbers of
// slots.
struct Weighing {
  bool bytes = false;
  bool load = false;
};

// The steps are all moves, in order of their slots.
std::vector<BalanceStep> even_out(const std::vector<WeighedShard>& shards, Weighing what);

}  // namespace holdfast
