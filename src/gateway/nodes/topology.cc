// See topology.h.
#include "gateway/nodes/topology.h"

#include <algorithm>
#include <limits>
#include <tuple>
#include <utility>

#include "base/assert.h"

namespace holdfast {

GatewayNode& Topology::node(std::string_view address) {
  const auto found = nodes_.find(address);
  if (found != nodes_.end()) return *found->second;
  HF_ASSERT(by_number_.size() <= std::numeric_limits<uint16_t>::max());
  auto made = std::make_unique<GatewayNode>(std::string(address));
  made->number = static_cast<uint16_t>(by_number_.size());
  by_number_.push_back(made.get());
  return *nodes_.emplace(std::string(address), std::move(made)).first->second;
}

bool Topology::set_map(ClusterMap map) {
  if (map.revision < map_.revision) return false;
  for (const ClusterShard& shard : map_.shards) {
    if (shard.id <= map.last_shard && map.shard(shard.id) == nullptr) ++ended_shards_;
  }
  map_ = std::move(map);
  for (const auto& [address, node] : nodes_) {
    node->id = 0;
    node->leads = false;
  }
  for (const NodeRecord& each : map_.nodes) {
    if (each.resp_address.empty()) continue;
    GatewayNode& known = node(each.resp_address);
    known.id = each.id;
    known.down = each.state == NodeState::kDown;
  }
  std::array<uint16_t, kSlotCount> owner;
  owner.fill(0);
  std::map<std::string, std::string, std::less<>> devices;
  for (const ClusterShard& shard : map_.shards) {
    const NodeRecord* primary = map_.node(shard.primary().node);
    if (primary == nullptr || primary->resp_address.empty()) continue;
    GatewayNode& leader = node(primary->resp_address);
    leader.leads = true;
    if (shard.is_device()) devices[shard.device.name] = leader.address;
    const uint16_t serves = leader.number;
    for (const SlotRange& range : shard.slots) {
      for (int slot = range.first; slot <= range.last; ++slot) {
        owner[static_cast<size_t>(slot)] = serves;
      }
    }
  }
  if (devices != devices_) ++generation_;
  devices_ = std::move(devices);
  if (owner != owner_) {
    owner_ = owner;
    ++generation_;
    find_primaries();
  }
  choose_hub();
  return true;
}

void Topology::learn(const SlotRange& slots, GatewayNode& node) {
  bool changed = false;
  for (uint32_t slot = slots.first; slot <= slots.last; ++slot) {
    changed = std::exchange(owner_[slot], node.number) != node.number || changed;
  }
  if (!changed) return;
  ++generation_;
  find_primaries();
  choose_hub();
}

SlotRange Topology::moved_with(SlotId slot) const {
  if (unsharded) return {0, kSlotCount - 1};
  const auto move =
      std::ranges::find_if(map_.moves, [slot](const Move& each) { return each.slots.has(slot); });
  return move == map_.moves.end() ? SlotRange{slot, slot} : move->slots;
}

GatewayNode* Topology::leader(ShardId id) {
  const ClusterShard* shard = map_.shard(id);
  const NodeRecord* primary = shard == nullptr ? nullptr : map_.node(shard->primary().node);
  if (primary == nullptr || primary->resp_address.empty()) return nullptr;
  return &node(primary->resp_address);
}

std::string Topology::coordinator() const {
  const std::vector<GroupMember>& all =
      map_.coordinators.empty() ? coordinators : map_.coordinators;
  if (all.empty() || !leading_coordinator_.empty()) return leading_coordinator_;
  const GroupMember& next = all[tried_coordinators_ % all.size()];
  return Address::tcp(next.host, next.resp_port).to_string();
}

// Shards whose node is not known count too: what asks all has to wait for them.
std::vector<SlotId> Topology::slots_of_all() const {
  std::vector<SlotId> slots;
  for (const GatewayNode* node : primaries_) slots.push_back(node->first_slot);
  for (const ClusterShard& shard : map_.shards) {
    if (shard.slots.empty()) continue;
    if (owner(shard.slots[0].first) == nullptr) slots.push_back(shard.slots[0].first);
  }
  if (slots.empty()) slots.push_back(0);
  return slots;
}

void Topology::find_primaries() {
  for (GatewayNode* node : primaries_) node->primary = false;
  primaries_.clear();
  unowned_ = 0;
  for (int slot = 0; slot < kSlotCount; ++slot) {
    GatewayNode* node = owner(static_cast<SlotId>(slot));
    if (node == nullptr) {
      ++unowned_;
    } else if (!node->primary) {
      node->primary = true;
      node->first_slot = static_cast<SlotId>(slot);
      node->retired_at = {};
      primaries_.push_back(node);
    }
  }
}

// The choice goes by address and not by slot, so that most handovers do not change it. A
// node that is down stays a primary if its shard has no majority.
void Topology::choose_hub() {
  const auto best = std::ranges::min_element(
      primaries_, {}, [](const GatewayNode* node) { return std::tie(node->down, node->address); });
  GatewayNode* const hub = best == primaries_.end() ? nullptr : *best;
  if (std::exchange(hub_, hub) != hub) ++generation_;
}

}  // namespace holdfast
