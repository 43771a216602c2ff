// CopiesPlanner: which nodes have the copies of which shard, and who leads. No clock, no chance, no
// I/O: the same map gives the same plan.
//
// What must hold:
//  - no change that is planned leaves a shard fewer copies, or copies in fewer zones. What is on a
//    node that leaves counts for nothing there, as it has to go;
//  - a copy moves only for a copy that is missing or on a node that leaves, unless the map
//  balances;
//  - it ends. Each step brings a missing copy, else a zone more, else makes the sum of the squares
//    of the nodes' copies smaller; and each handover that sum of who leads.
#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <set>
#include <string_view>
#include <vector>

#include "replica/cluster_map.h"
#include "replica/consensus/ranks.h"

namespace holdfast {

struct Placing {
  ShardId shard = 0;
  Member on;
  bool operator==(const Placing&) const = default;
};

class CopiesPlanner {
 public:
  // Keeps nothing of the map.
  explicit CopiesPlanner(const ClusterMap& map);

  // Of `able`, the best for one more copy beside these: in a zone without one, with the fewest
  // copies, the first. Not valid(): all have one.
  Member place(const std::vector<Member>& beside, const std::vector<Member>& able) const;
  // Counts a copy that is not in the map yet.
  void count(NodeId node) { ++nodes_[node].copies; }
  // Those of `members` that the shard is to keep. They are its members, and its learner behind
  // them, which is not kept if it is of no use.
  std::vector<Member> keep(const ClusterShard& shard, std::vector<Member> members) const;

  // A copy to begin with, and a primary that is to change; nothing: all is as wanted. `able`: who
  // can take one now. `busy`: shards that have to wait.
  std::optional<Placing> next_copy(const ClusterMap& map, const std::vector<Member>& able,
                                   const std::set<ShardId>& busy) const;
  std::optional<Placing> next_primary(const ClusterMap& map, const std::vector<Member>& able,
                                      const std::set<ShardId>& busy, const Ranks& ranks = {}) const;

 private:
  struct Node {
    size_t zone = 0;
    bool stays = false, down = false;
    size_t copies = 0, leads = 0;
  };

  const Node& node(const Member& member) const;
  size_t zones(const std::vector<Member>& members) const;

  std::map<NodeId, Node> nodes_;
  bool balances_;
};

// That it is to have.
inline size_t copies_wanted(const ClusterShard& shard) {
  return shard.copies != 0 ? shard.copies : shard.record.active.members.size();
}

}  // namespace holdfast
