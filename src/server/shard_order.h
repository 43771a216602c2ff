// ShardOrder: what an operator may ask of shards, their slots and copies, and of who coordinates
// them, and what he is told of the work that follows. The coordinators carry it out
// (src/coord/shard_orders.h).
#pragma once

#include <cstdint>
#include <string>
#include <variant>
#include <vector>

#include "replica/cluster_map.h"

namespace holdfast {

// Makes a shard without slots, on these nodes, or on those with the fewest copies. Answer: its
// number.
struct JoinShard {
  std::vector<NodeId> nodes;
};
// Its slots go to the others, and then it ends; `off`: it stays, with what it has.
struct LeaveShard {
  ShardId shard = 0;
  bool off = false;
};
// The copies on these nodes never run again, and too few are left to serve: what the shard had is
// lost. Slots that were on their way to it stay where they were, its own begin empty. Answer: how
// many do.
struct LoseShard {
  ShardId shard = 0;
  std::vector<NodeId> nodes;
};
// A shard that has lost most of its copies goes on from the longest log among those that are left.
// What only the lost ones had is lost. Answer: how many are left.
struct RescueShard {
  ShardId shard = 0;
  std::vector<NodeId> nodes;
};
// Answer: the goal's number.
struct MoveSlots {
  ShardId to = 0;
  std::vector<SlotRange> slots;
};
// Half of its slots go to a new shard on the same nodes. Answer: the new one's number.
struct SplitShard {
  ShardId shard = 0;
};
// All slots go to that shard, and then it ends. Answer: the goal's number.
struct MergeShard {
  ShardId shard = 0;
  ShardId into = 0;
};
// What has moved stays where it is.
struct CancelGoal {
  uint64_t goal = 0;
};
// Slots, copies and primaries spread evenly.
struct BalanceSlots {
  bool on = false;
};
// All stores get the newest format.
struct FinishUpgrade {};
// So many copies of that shard; 0: of all, and of those to come.
struct SetCopies {
  static constexpr uint32_t kMost = 5;
  uint32_t copies = 0;
  ShardId shard = 0;
};
// Its copies go to other nodes; `off`: it stays, with what it has.
struct LeaveNode {
  NodeId node = 0;
  bool off = false;
};
// It takes part in what the coordinators decide as soon as it is there and has their log.
struct AddCoordinator {
  GroupMember coordinator;
};
// It can be stopped when the others have decided without it.
struct RemoveCoordinator {
  NodeId node = 0;
};
// On the nodes with the fewest copies. Answer: its shard's number.
struct MakeDevice {
  DeviceRecord device;
};
// With all that it holds. Its size does not matter.
struct DropDevice {
  DeviceRecord device;
};
struct ResizeDevice {
  DeviceRecord device;
};
using ShardOrder =
    std::variant<JoinShard, LeaveShard, LoseShard, MoveSlots, SplitShard, MergeShard, CancelGoal,
                 BalanceSlots, SetCopies, LeaveNode, AddCoordinator, RemoveCoordinator, MakeDevice,
                 DropDevice, ResizeDevice, RescueShard, FinishUpgrade>;

// One step of what the balancer would do.
struct BalanceStep {
  enum Kind : uint8_t { kMove, kSplit, kMerge, kWait };
  Kind kind = kMove;
  ShardId from = 0, to = 0;
  std::vector<SlotRange> slots = {};
  uint64_t bytes = 0, commands = 0;  // 0 if slots are balanced by their number
  std::string waits_for = {};        // kWait: why no plan can be made yet
  bool operator==(const BalanceStep&) const = default;
};

struct BalanceStatus {
  struct OfShard {
    ShardId shard = 0;
    uint64_t keys = 0, bytes = 0;
    uint64_t commands = 0;  // a second
    bool measured = true;   // The bytes are current.
  };
  std::vector<OfShard> shards;
  std::vector<std::string> notes;    // what an operator should know, although it is no problem
  bool has_preferred_nodes = false;  // If so, nodes may lead different numbers of shards for good.
};

// A goal, a move that is a step of one or of what nobody asked for, or a shard that leaves.
struct SlotWork {
  uint64_t number = 0;  // 0: a shard that leaves
  uint64_t goal = 0;    // of a move: the goal that it is a step of; 0: none
  std::string state;
  ShardId from = 0, to = 0;  // 0: several, or not chosen yet
  std::vector<SlotRange> slots;
  uint64_t keys_moved = 0, keys_left = 0;
  std::string waits_for = {};
  uint64_t keys_per_second = 0;  // since the move began
  bool operator==(const SlotWork&) const = default;

  // What operators are told, by SHARD MOVES and the dashboard: calls `fact(name, value)`.
  template <typename Fact>
  void tell(Fact fact) const {
    fact("number", number);
    fact("goal", goal);
    fact("state", state);
    fact("from", from);
    fact("to", to);
    fact("slots", slots_text(slots));
    fact("keys_moved", keys_moved);
    fact("keys_left", keys_left);
    fact("waits_for", waits_for);
    fact("keys_per_second", keys_per_second);
    fact("seconds_left", keys_per_second == 0 ? 0 : keys_left / keys_per_second);
  }
};

}  // namespace holdfast
