// The planner: which moves of slots are to begin now, so that what is wanted comes about: first
// that slots of a lost shard begin empty at another one, then the goals of operators, then that
// shards which leave get rid of their slots, then balance. No clock, no chance, no I/O: the same
// map gives the same moves.
//
// What must hold:
//  - a shard takes part in one move at a time, and one comes to each node at a time;
//  - it ends: when what was planned is done again and again, there comes a time when nothing is
//    planned;
//  - a move is small: others get their turn, and what is lost with a failed one is little.
//
// Balance by size and load is the Balancer's matter. The planner itself evens out only the numbers
// of slots.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "replica/cluster_map.h"
#include "replica/consensus/message.h"

namespace holdfast {

// A shard was lost, and nobody has its slots yet.
bool lacks_slots(const ClusterMap& map);

struct Balancing {
  bool by_count = true;              // Even out the numbers of slots.
  std::vector<Goal> transfers = {};  // The Balancer's plan. Goals of operators come first.
};

// Without numbers. `loads`: what is known of the shards, for the size of moves. `busy`: take part
// in none now, beside the shards that are in one.
std::vector<Move> plan_moves(const ClusterMap& map, const std::map<ShardId, ShardLoad>& loads,
                             const std::set<ShardId>& busy, const Balancing& balancing = {});
// The moves that would begin now to even out the numbers of slots.
std::vector<Move> plan_by_count(ClusterMap map);

}  // namespace holdfast
