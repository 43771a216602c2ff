// Whose store a storage node was started on. A store does not record its node's number, but the
// cluster's map names each store together with one.
#pragma once

#include <algorithm>
#include <vector>

#include "replica/cluster_map.h"

namespace holdfast {

// Returns the node to which the map gives the store of `started`, if that is another node, and
// otherwise 0. A store that is no member of any shard may take a number that is free.
inline NodeId other_owner(const ClusterMap& map, const Member& started) {
  std::vector<Member> known;
  for (const ClusterShard& shard : map.shards) {
    for (const View* view : {&shard.record.active, &shard.record.forming}) {
      known.insert(known.end(), view->members.begin(), view->members.end());
    }
  }
  if (map.node(started.node) != nullptr) {
    for (const NodeRecord& node : map.nodes) known.push_back({node.id, node.store});
  }
  // Machines that were made from one image have stores of the same identity.
  if (std::ranges::find(known, started) != known.end()) return 0;
  const auto owner = std::ranges::find(known, started.store, &Member::store);
  return owner == known.end() ? 0 : owner->node;
}

}  // namespace holdfast
