// Topology: which node serves which slot, as this gateway knows it: from the newest map that it was
// given, and from what nodes have said since (MOVED).
//
// T1 Of two maps the one with the larger revision holds; an older one is dropped. T2 What a node
// says about a slot holds until the next map. T3 generation() changes whenever the hub, or the node
// of any slot or device, does: a client with commands on the way must not send more of them
// elsewhere meanwhile, or they could be carried out in another order.
//
// Threads: the reactor's. Nodes live as long as the topology: who points at one may keep it. There
// are at most 65535 different addresses in its life.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/types.h"
#include "gateway/nodes/backend.h"
#include "replica/cluster_map.h"
#include "store/key.h"

namespace holdfast {

// A storage node, by the address where it serves clients.
struct GatewayNode {
  explicit GatewayNode(std::string address_in) : address(std::move(address_in)) {}

  const std::string address;
  uint16_t number = 0;             // among the topology's nodes, from 1
  NodeId id = 0;                   // in the map; 0: it is not in it
  bool primary = false;            // it serves a slot
  bool down = false;               // it does not report to the coordinators
  bool leads = false;              // a shard, by the map, which may be a device
  bool coordinates = false;        // it is no storage node, but is sent operators' commands
  SlotId first_slot = 0;           // of those that it serves
  MonoTime retired_at = {};        // since when it serves none, with commands on its connections
  MonoTime unreachable_at = {};    // when a subscriber last tried it; 0: the last attempt succeeded
  uint64_t lost_fences = 0;        // how often GATEWAY FENCE may not have reached it
  std::unique_ptr<Backend> own;    // see Nodes::own_link
  std::unique_ptr<Backend> trial;  // shows whether it takes the login for clients
};

class Topology {
 public:
  Topology() { owner_.fill(0); }

  // False: an older one than there is.
  bool set_map(ClusterMap map);
  // The next map holds, whatever its revision is: somebody else counts them from now on.
  void forget_revision() { map_.revision = 0; }
  const ClusterMap& map() const { return map_; }

  // Null: nobody serves it, as far as is known.
  GatewayNode* owner(SlotId slot) const { return by_number_[owner_[slot]]; }
  void learn(const SlotRange& slots, GatewayNode& node);
  // The slots that go to another shard together with that one, which has gone.
  SlotRange moved_with(SlotId slot) const;
  // Who leads that shard, by the map; null: it is not known.
  GatewayNode* leader(ShardId shard);
  // Who leads that device; empty: it is not known, and the node of its name's slot says who.
  std::string address_of_device(std::string_view name) const {
    const auto found = devices_.find(name);
    return found == devices_.end() ? std::string() : found->second;
  }
  // Made if it is new.
  GatewayNode& node(std::string_view address);
  const std::map<std::string, std::unique_ptr<GatewayNode>, std::less<>>& nodes() const {
    return nodes_;
  }
  // Every node that serves slots, in the order of the first slot of each.
  const std::vector<GatewayNode*>& primaries() const { return primaries_; }
  // The primary that carries all published messages, so that they keep their order, and answers
  // what any node can. Gateways with the same map choose the same one. Null: there is no primary.
  GatewayNode* hub() const { return hub_; }
  // A slot of the hub.
  SlotId any_slot() const { return hub_ == nullptr ? SlotId{0} : hub_->first_slot; }
  // One slot of each node that has some; never empty.
  std::vector<SlotId> slots_of_all() const;
  uint64_t generation() const { return generation_; }
  uint32_t ended_shards() const { return ended_shards_; }  // since the first map
  // The address of the coordinator that is thought to lead; empty if none is known.
  std::string coordinator() const;
  // A coordinator has refused, and named this leader. If it named none, the next one is tried.
  void try_coordinator(std::string leader) {
    leading_coordinator_ = std::move(leader);
    ++tried_coordinators_;
  }
  std::vector<GroupMember> coordinators;  // as configured; those of the map win
  // All slots have a node.
  bool complete() const { return unowned_ == 0; }
  // One node has all slots and knows nothing of them: keys of different slots may go together.
  bool unsharded = false;
  // A request may use the keys of several shards, and is atomic. A Redis cluster cannot do that.
  bool spans_shards = false;
  // One shard has all keys of that database.
  bool is_whole(int db) const { return unsharded || db != 0; }
  // The slot by which a key is routed and its commands are kept in order.
  SlotId slot_for(int db, std::string_view key) const {
    return unsharded ? SlotId{0} : db != 0 ? database_slot(db) : slot_of(key);
  }

 private:
  void find_primaries();
  void choose_hub();

  ClusterMap map_;
  std::map<std::string, std::unique_ptr<GatewayNode>, std::less<>> nodes_;
  std::vector<GatewayNode*> by_number_ = {nullptr};  // 0: nobody
  std::array<uint16_t, kSlotCount> owner_;           // half the cache lines of pointers, and less
  std::vector<GatewayNode*> primaries_;
  GatewayNode* hub_ = nullptr;
  std::map<std::string, std::string, std::less<>> devices_;  // and who leads them
  std::string leading_coordinator_;
  size_t tried_coordinators_ = 0;
  uint64_t generation_ = 1;
  uint32_t ended_shards_ = 0;
  int unowned_ = kSlotCount;
};

}  // namespace holdfast
