// See cluster_map.h. The format is pinned by docs/internals/PROTOCOL.md and its test.
#include "replica/cluster_map.h"

#include <algorithm>

#include "base/assert.h"
#include "replica/transport/field_codec.h"

namespace holdfast {
namespace {

constexpr uint8_t kVersion = 1;
constexpr uint8_t kVersionElastic = 2;       // of a map whose slots may move
constexpr uint8_t kVersionDevices = 3;       // of such a map with devices
constexpr uint8_t kVersionTransactions = 4;  // of any map with cross-shard transactions
constexpr uint8_t kVersionOf03 = 6;          // of such a map with StoreFormat::kOf03
constexpr uint8_t kVersionOf04 = 7;          // of such a map with StoreFormat::kOf04
// Above these a decoder believes nothing.
constexpr size_t kMaxNodes = 4096;
constexpr size_t kMaxShards = kSlotCount;
constexpr size_t kMaxAddress = 256;
constexpr size_t kMaxDeviceName = 64;
constexpr size_t kMaxMoves = 1 << 16;

// REQUIRES: they are in order.
template <typename Items, typename Id>
auto find_by_id(Items& items, Id id) -> decltype(items.data()) {
  const auto at = std::ranges::lower_bound(items, id, {}, [](const auto& item) { return item.id; });
  return at == items.end() || at->id != id ? nullptr : &*at;
}

void fields(Fields& io, SlotRange& range) {
  io.number(range.first, kSlotCount - 1);
  io.number(range.last, kSlotCount - 1);
}

void zone_fields(Fields& io, ClusterMap& map) {
  for (NodeRecord& node : map.nodes) io.text(node.zone, kMaxAddress);
}

void elastic_fields(Fields& io, ClusterMap& map) {
  io.flags({&map.balances});
  io.numbers(map.last_number, map.last_shard);
  io.number(map.copies, kMaxMembers);
  zone_fields(io, map);
  for (ClusterShard& shard : map.shards) {
    io.flags({&shard.leaves});
    io.number(shard.copies, kMaxMembers);
    fields(io, shard.learner);
  }
  for (Goal& goal : io.list(map.goals, kMaxMoves)) {
    io.numbers(goal.id, goal.to);
    for (SlotRange& range : io.list(goal.slots, kSlotCount)) fields(io, range);
  }
  for (Move& move : io.list(map.moves, kMaxMoves)) {
    io.numbers(move.id, move.goal, move.from, move.to);
    fields(io, move.slots);
    io.require(move.slots.first <= move.slots.last);
    io.fixed(move.state, Move::kRefused);
  }
  for (GroupMember& coordinator : io.list(map.coordinators, GroupMember::kMost)) {
    io.number(coordinator.node);
    io.text(coordinator.host, kMaxAddress);
    io.number(coordinator.port, UINT16_MAX);
    io.number(coordinator.resp_port, UINT16_MAX);
  }
}

void device_fields(Fields& io, ClusterMap& map) {
  std::vector<ShardId> ids;
  for (const ClusterShard& shard : map.shards) {
    if (shard.is_device()) ids.push_back(shard.id);
  }
  for (ShardId& id : io.list(ids, map.shards.size())) {
    io.number(id);
    ClusterShard* shard = map.shard(id);
    if (!io.require(shard != nullptr)) return;
    io.fixed(shard->device.kind, DeviceRecord::kVolume);
    io.require(shard->is_device() && shard->slots.empty());
    io.text(shard->device.name, kMaxDeviceName);
    io.number(shard->device.bytes);
  }
}

// All that follows the version.
void map_fields(Fields& io, ClusterMap& map, uint8_t version) {
  io.number(map.revision);
  for (NodeRecord& node : io.list(map.nodes, kMaxNodes)) {
    io.number(node.id);
    io.fixed(node.store);
    io.text(node.address, kMaxAddress);
    io.text(node.resp_address, kMaxAddress);
    io.fixed(node.state, NodeState::kLeaving);
  }
  for (ClusterShard& shard : io.list(map.shards, kMaxShards)) {
    io.number(shard.id);
    for (SlotRange& range : io.list(shard.slots, kSlotCount)) fields(io, range);
    fields(io, shard.record.active);
    io.number(shard.record.allocated);
    fields(io, shard.record.forming);
  }
  if (version >= kVersionTransactions) io.flags({&map.elastic});
  if (version >= kVersionElastic && map.elastic) elastic_fields(io, map);
  if (version >= kVersionOf03 && !map.elastic) zone_fields(io, map);
  if (version >= kVersionDevices) device_fields(io, map);
  if (version < kVersionOf04) return;
  for (GatewayRecord& gateway : io.list(map.gateways, kMaxNodes)) {
    io.number(gateway.id);
    io.text(gateway.resp_address, kMaxAddress);
  }
}

}  // namespace

std::string_view node_state_name(NodeState state) {
  constexpr std::string_view kNames[] = {"up", "down", "draining", "leaving"};
  return kNames[static_cast<size_t>(state)];
}

std::string_view move_state_name(Move::State state) {
  constexpr std::string_view kNames[] = {"open", "cancelled", "taken", "refused"};
  return kNames[state];
}

std::string_view device_kind_name(DeviceRecord::Kind kind) {
  constexpr std::string_view kNames[] = {"", "WAL device", "volume"};
  return kNames[kind];
}

std::string device_text(const DeviceRecord& device) {
  if (device.kind == DeviceRecord::kNone) return {};
  return std::string(device_kind_name(device.kind)) + " " + device.name;
}

std::string_view phase_name(const ShardRecord& record) {
  if (record.forming.epoch != 0) return "forming";
  if (record.active.epoch == 0) return "new";
  return record.allocated > record.active.epoch ? "fencing" : "active";
}

const NodeRecord* ClusterMap::node(NodeId id) const { return find_by_id(nodes, id); }
NodeRecord* ClusterMap::node(NodeId id) { return find_by_id(nodes, id); }
const ClusterShard* ClusterMap::shard(ShardId id) const { return find_by_id(shards, id); }
ClusterShard* ClusterMap::shard(ShardId id) { return find_by_id(shards, id); }
const Move* ClusterMap::move(MoveId id) const { return find_by_id(moves, id); }

const ClusterShard* ClusterMap::device(std::string_view name) const {
  const auto at = std::ranges::find_if(shards, [name](const ClusterShard& shard) {
    return shard.is_device() && shard.device.name == name;
  });
  return at == shards.end() ? nullptr : &*at;
}

const Move* ClusterMap::move_of(ShardId id) const {
  const auto at = std::ranges::find_if(
      moves, [id](const Move& move) { return move.from == id || move.to == id; });
  return at == moves.end() ? nullptr : &*at;
}

std::string_view ClusterMap::state_of(const NodeRecord& node) const {
  const bool empty = std::ranges::none_of(shards, [&node](const ClusterShard& shard) {
    const auto has = [&node](const std::vector<Member>& members) {
      return std::ranges::find(members, node.id, &Member::node) != members.end();
    };
    return has(shard.record.active.members) || has(shard.record.forming.members) ||
           shard.learner.node == node.id;
  });
  return node.state == NodeState::kLeaving && empty ? "empty" : node_state_name(node.state);
}

bool ClusterMap::leads_any_shard(const Member& member) const {
  return std::ranges::count(shards, member, &ClusterShard::primary) > 0;
}

const ClusterShard* ClusterMap::shard_followed(const Member& member) const {
  const auto found = std::ranges::find_if(shards, [&member](const ClusterShard& shard) {
    return shard.primary().valid() && shard.record.active.has(member);
  });
  return found == shards.end() || leads_any_shard(member) ? nullptr : &*found;
}

uint64_t ClusterMap::primaries_on(const NodeRecord& node) const {
  const Member self{node.id, node.store};
  return static_cast<uint64_t>(std::ranges::count_if(
      shards, [&](const ClusterShard& shard) { return shard.record.active.primary == self; }));
}

uint64_t ClusterMap::copies_on(const NodeRecord& node) const {
  const Member self{node.id, node.store};
  return static_cast<uint64_t>(std::ranges::count_if(
      shards, [&](const ClusterShard& shard) { return shard.record.active.has(self); }));
}

bool ClusterMap::knows_store(StoreId store) const {
  const auto has_it = [store](const ClusterShard& shard) {
    const std::vector<Member>& members = shard.record.active.members;
    return std::ranges::find(members, store, &Member::store) != members.end();
  };
  return std::ranges::find(nodes, store, &NodeRecord::store) != nodes.end() ||
         std::ranges::any_of(shards, has_it);
}

std::string encode_cluster_map(const ClusterMap& map) {
  HF_ASSERT(map.elastic || std::ranges::none_of(map.shards, &ClusterShard::is_device));
  std::string out;
  Fields io = Fields::writing(&out);
  uint8_t version = map.allows(StoreFormat::kOf04) ? kVersionOf04 : kVersionOf03;
  io.fixed(version);
  map_fields(io, const_cast<ClusterMap&>(map), version);
  return out;
}

Result<ClusterMap> decode_cluster_map(std::string_view bytes) {
  Fields in = Fields::reading(bytes);
  uint8_t version = 0;
  in.fixed(version);
  if (version > kVersionOf04) return written_by_newer("map", version);
  if (version < kVersion) return Status::corrupt("cluster map: another version");
  ClusterMap map;
  map.elastic = version >= kVersionElastic;
  if (version < kVersionOf03) map.format = StoreFormat::kAnyRelease;
  if (version >= kVersionOf04) map.format = StoreFormat::kOf04;
  map_fields(in, map, version);
  if (!in.done()) return Status::corrupt("cluster map: not whole");
  return map;
}

SlotOwners::SlotOwners(const ClusterMap& map) : SlotOwners() {
  for (const ClusterShard& shard : map.shards) {
    for (const SlotRange& range : shard.slots) {
      for (size_t slot = range.first; slot <= range.last; ++slot) owner_[slot] = shard.id;
    }
  }
}

}  // namespace holdfast
