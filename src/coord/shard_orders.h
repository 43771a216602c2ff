// What operators ask of shards and their slots, as changes of the map. The rest follows from it:
// planner.h begins the moves. No I/O, no clock.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "base/status.h"
#include "replica/cluster_map.h"
#include "server/shard_order.h"

namespace holdfast {

// What there is for them.
struct Places {
  std::vector<Member> nodes;              // that report, and are to serve
  uint32_t replicas = 3;                  // copies, if no nodes are named
  std::vector<GroupMember> coordinators;  // while the map names none
  std::vector<NodeId> voters;             // those of the coordinators that have a vote
  std::set<NodeId> connected;             // nodes of all kinds, with this one
};

// Answers as ShardOrder says, or 0; `why`: for the history. What is refused says what helps; the
// map is of no use then.
Result<uint64_t> carry_out(const ShardOrder& order, const Places& places, ClusterMap* map,
                           std::string* why);

}  // namespace holdfast
