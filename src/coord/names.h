// How reasons, the history and refusals call things, and are put together.
#pragma once

#include <string>

#include "replica/consensus/view.h"

namespace holdfast {

inline std::string of_node(NodeId node) { return "node " + std::to_string(node); }
inline std::string of_shard(ShardId shard) { return "shard " + std::to_string(shard); }
inline std::string of_move(MoveId move) { return "move " + std::to_string(move); }
inline std::string of_goal(uint64_t goal) { return "goal " + std::to_string(goal); }

inline void add_reason(std::string* all, const std::string& more) {
  if (!all->empty()) *all += "; ";
  *all += more;
}

}  // namespace holdfast
