// See nearest_copies.h.
#include "gateway/nodes/nearest_copies.h"

#include <algorithm>

namespace holdfast {

void NearestCopies::map_changed() {
  by_slot_.clear();
  ++generation_;
}

// The gateway's own node answers or refuses at once, so it is never worth avoiding.
void NearestCopies::avoid(const GatewayNode& node, MonoTime now) {
  constexpr Duration kAvoidTime = 10s;
  if (options_.mode != Mode::kGateway && node.id == options_.cluster_node) return;
  if (avoided_until_.insert_or_assign(node.id, now + kAvoidTime).second) map_changed();
}

void NearestCopies::every_100ms(MonoTime now) {
  const auto is_over = [now](const auto& each) { return each.second <= now; };
  if (std::erase_if(avoided_until_, is_over) > 0) map_changed();
}

void NearestCopies::choose() {
  by_slot_.assign(kSlotCount, nullptr);
  for (const ClusterShard& shard : topology_.map().shards) {
    GatewayNode* const node = choose(shard);
    for (const SlotRange& range : shard.slots) {
      std::fill(by_slot_.begin() + range.first, by_slot_.begin() + range.last + 1, node);
    }
  }
}

// The map of a group names no members, because all its nodes are.
GatewayNode* NearestCopies::choose(const ClusterShard& shard) {
  std::vector<const NodeRecord*> near;
  for (const NodeRecord& node : topology_.map().nodes) {
    const bool has_copy = topology_.unsharded || shard.record.active.has({node.id, node.store});
    if (!has_copy || node.resp_address.empty() || avoided_until_.contains(node.id)) continue;
    if (options_.mode != Mode::kGateway && node.id == options_.cluster_node) {
      return &topology_.node(node.resp_address);
    }
    const bool is_near = options_.cluster_zone.empty() || node.zone == options_.cluster_zone;
    if (is_near && node.state == NodeState::kUp) near.push_back(&node);
  }
  if (near.empty()) return nullptr;
  return &topology_.node(near[(spread_ + shard.id) % near.size()]->resp_address);
}

}  // namespace holdfast
