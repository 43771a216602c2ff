// ClusterMap: what the coordinator's group has decided about the whole cluster: its nodes, its
// shards, who owns which slot and who serves it. One value, with a revision that grows with every
// change; whoever holds an older one than it has seen drops it (I40).
//
// The coordinator's group keeps it as one encoded value; nodes and gateways are sent it whole. It
// is small: some 50 bytes a node, and as much for each member of a shard.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "base/store_format.h"
#include "base/types.h"
#include "options/group_member.h"
#include "replica/consensus/view.h"
#include "store/key.h"

namespace holdfast {

// What the coordinator's group holds of a shard's views.
struct ShardRecord {
  View active;          // the last that was; epoch 0: none yet, its members are those of the first
  Epoch allocated = 0;  // the highest number given out
  View forming;         // epoch 0: none
  bool operator==(const ShardRecord&) const = default;
};

// "new", "forming", "fencing" (a number is given out), "active".
std::string_view phase_name(const ShardRecord& record);

// A store of its own that applications use (devices.h), with copies like any shard's.
struct DeviceRecord {
  enum Kind : uint8_t { kNone, kWal, kVolume };
  Kind kind = kNone;
  std::string name = {};
  uint64_t bytes = 0;
  bool operator==(const DeviceRecord&) const = default;
};
std::string_view device_kind_name(DeviceRecord::Kind kind);  // "WAL device"
// "WAL device pg"; empty: it is none.
std::string device_text(const DeviceRecord& device);

struct ClusterShard {
  ShardId id = 0;  // from 1; 0 is the coordinators' own
  std::vector<SlotRange> slots;
  ShardRecord record;
  bool leaves = false;  // its slots go to others, and then it ends
  uint32_t copies = 0;  // that it is to have; 0: as many as it has
  Member learner;       // gets a copy, to be a member then; not valid(): nobody
  DeviceRecord device;  // that it is; then it has no slots, and never gets any

  // Who leads it, as far as the coordinator knows; not valid(): nobody.
  const Member& primary() const { return record.active.primary; }
  bool is_device() const { return device.kind != DeviceRecord::kNone; }
  bool operator==(const ClusterShard&) const = default;
};

enum class NodeState : uint8_t {
  kUp,        //
  kDown,      // it does not report
  kDraining,  // an operator wants it to serve nothing
  kLeaving,   // nor to have any copies. Only once slots may move
};
std::string_view node_state_name(NodeState state);
// It is to lead nothing, and gets no new copies.
inline bool steps_back(NodeState state) {
  return state == NodeState::kDraining || state == NodeState::kLeaving;
}

// A storage node.
struct NodeRecord {
  NodeId id = 0;
  StoreId store = 0;         // that it reported last
  std::string address;       // "HOST:PORT" for other nodes
  std::string resp_address;  // "HOST:PORT" for clients
  NodeState state = NodeState::kUp;
  std::string zone = {};  // what may fail as one; empty: the node itself
  bool operator==(const NodeRecord&) const = default;
};

// A gateway that runs in a process of its own. It is expected until an operator forgets it.
struct GatewayRecord {
  NodeId id = 0;
  std::string resp_address;  // "HOST:PORT" for clients
  bool operator==(const GatewayRecord&) const = default;
};

// Slots on their way from one shard to another (docs/internals/REPLICATION_MOVES.md). It is in the
// map until both have said that it has ended. From none: their shard was lost, and they begin
// empty.
struct Move {
  enum State : uint8_t {
    kOpen,
    kCancelled,  // the target is asked to refuse them, unless it has taken them by now
    kTaken,      // they are the target's
    kRefused,    // they have stayed with the source
  };
  MoveId id = 0;
  uint64_t goal = 0;  // that it is a step of; 0: none
  ShardId from = 0, to = 0;
  SlotRange slots;
  State state = kOpen;
  bool operator==(const Move&) const = default;
};
std::string_view move_state_name(Move::State state);

// These slots are to be that shard's. What it takes is done in moves.
struct Goal {
  uint64_t id = 0;
  ShardId to = 0;
  std::vector<SlotRange> slots;
  bool operator==(const Goal&) const = default;
};

struct ClusterMap {
  uint64_t revision = 0;             // 0: nothing was decided yet
  std::vector<NodeRecord> nodes;     // in order of their ids
  std::vector<ClusterShard> shards;  // in order of their ids

  // What all stores are to have. Only a map that an older release has stored is below kOf03.
  StoreFormat format = StoreFormat::kOf03;

  // Slots and copies may move, since an operator first asked for that. What follows, and what a
  // shard has behind its record, is empty until then.
  bool elastic = false;
  bool balances = false;     // slots and copies move without being asked for
  uint64_t last_number = 0;  // of a move or goal that was given out
  ShardId last_shard = 0;    // likewise
  uint32_t copies = 0;       // of shards to come; 0: as cluster.replicas says
  std::vector<Goal> goals;   // in order of their numbers
  std::vector<Move> moves;   // likewise
  // In order of their numbers; none: as each node's cluster.coordinators says.
  std::vector<GroupMember> coordinators;
  std::vector<GatewayRecord> gateways;  // in order of their ids; none below kOf04

  // A random number that tells this cluster from every other; 0: it has no shards yet, or the map
  // is old. It is kept and sent beside the encoded map, and not in it.
  uint64_t identity = 0;

  bool allows(StoreFormat wanted) const { return format >= wanted; }
  bool is_old() const { return format < StoreFormat::kOf03; }
  // Null: there is none.
  const NodeRecord* node(NodeId id) const;
  NodeRecord* node(NodeId id);
  const ClusterShard* shard(ShardId id) const;
  ClusterShard* shard(ShardId id);
  // No two devices have one name. Null: there is none.
  const ClusterShard* device(std::string_view name) const;
  const Move* move(MoveId id) const;
  // The one that the shard takes part in; null: none.
  const Move* move_of(ShardId id) const;
  // As operators are told: who leaves is "empty" when nothing of any shard is there, nor will be.
  std::string_view state_of(const NodeRecord& node) const;
  bool leads_any_shard(const Member& member) const;
  // The shard whose primary CLUSTER NODES names as that member's master; null if it leads one.
  const ClusterShard* shard_followed(const Member& member) const;
  uint64_t primaries_on(const NodeRecord& node) const;
  uint64_t copies_on(const NodeRecord& node) const;
  // Whether that store is a node's, or a member of a shard.
  bool knows_store(StoreId store) const;
  bool operator==(const ClusterMap&) const = default;
};

// Bytes with a version in front (docs/internals/PROTOCOL.md). A decoder takes nothing that is not
// whole. An old map is encoded as one of kOf03.
std::string encode_cluster_map(const ClusterMap& map);
Result<ClusterMap> decode_cluster_map(std::string_view bytes);

// Which shard owns a slot, of one map. 64 KiB.
class SlotOwners {
 public:
  SlotOwners() { owner_.fill(0); }
  explicit SlotOwners(const ClusterMap& map);
  // 0: nobody.
  ShardId owner(SlotId slot) const { return owner_[slot]; }

 private:
  std::array<ShardId, kSlotCount> owner_;
};

}  // namespace holdfast
