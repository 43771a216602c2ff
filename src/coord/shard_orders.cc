// See shard_orders.h.
#include "coord/shard_orders.h"

#include <algorithm>
#include <utility>

#include "coord/copies_planner.h"
#include "coord/names.h"
#include "replica/devices/devices.h"
#include "store/slot_set.h"

namespace holdfast {
namespace {

constexpr auto kMostDevices = static_cast<ptrdiff_t>(Devices::kMost);

struct Orders {
  const Places& places;
  ClusterMap& map;
  std::string& why;

  Result<uint64_t> operator()(const JoinShard& join) {
    Result<std::vector<Member>> members =
        join.nodes.empty() ? emptiest_nodes() : members_on(join.nodes);
    if (!members.ok()) return members.status();
    // The first is to lead: whoever leads the fewest.
    std::ranges::stable_sort(members.value(), {}, [this](const Member& member) {
      return std::ranges::count(map.shards, member, &ClusterShard::primary);
    });
    ClusterShard shard;
    for (const ClusterShard& each : map.shards) map.last_shard = std::max(map.last_shard, each.id);
    shard.id = ++map.last_shard;
    shard.record.active.phase = ViewPhase::kActive;
    shard.record.active.members = std::move(members.value());
    shard.copies = static_cast<uint32_t>(shard.record.active.members.size());
    shard.record.active.write_quorum = majority(shard.copies);
    map.shards.push_back(shard);
    say(of_shard(shard.id) + " joins");
    return uint64_t{shard.id};
  }

  Result<uint64_t> operator()(const LeaveShard& leave) {
    const Result<ClusterShard*> shard = find_with_slots(leave.shard);
    if (!shard.ok()) return shard.status();
    if (shard.value()->leaves == !leave.off) return uint64_t{0};
    if (Status status = leave.off ? Status() : may_leave(leave.shard); !status.ok()) return status;
    shard.value()->leaves = !leave.off;
    say(of_shard(leave.shard) + (leave.off ? " stays" : " leaves"));
    return uint64_t{0};
  }

  Result<uint64_t> operator()(const LoseShard& lose) {
    const Result<ClusterShard*> found = find(lose.shard);
    if (!found.ok()) return found.status();
    Status stay = found.value()->is_device() ? Status() : others_stay(lose.shard);
    if (!stay.ok()) return stay;
    const ShardRecord& record = found.value()->record;
    for (const View* view : {&record.active, &record.forming}) {
      if (Status status = is_lost(lose, *view); !status.ok()) return status;
    }
    const size_t slots = slot_set(found.value()->slots).count();
    for (Move& move : map.moves) {
      const bool ended = move.state == Move::kTaken || move.state == Move::kRefused;
      if (move.to == lose.shard && !ended) move.state = Move::kRefused;
      if (move.from != lose.shard) continue;
      move.from = 0;
      if (!ended) move.state = Move::kCancelled;
    }
    std::erase_if(map.goals, [&lose](const Goal& goal) { return goal.to == lose.shard; });
    map.last_shard = std::max(map.last_shard, lose.shard);  // it is given out no more
    std::erase_if(map.shards, [&lose](const ClusterShard& each) { return each.id == lose.shard; });
    say(of_shard(lose.shard) + " is lost, with the keys of " + std::to_string(slots) + " slots");
    return uint64_t{slots};
  }

  // With a write quorum of one, every copy that is left has to testify for the next view.
  Result<uint64_t> operator()(const RescueShard& rescue) {
    const Result<ClusterShard*> found = find(rescue.shard);
    if (!found.ok()) return found.status();
    ClusterShard& shard = *found.value();
    const std::string name = of_shard(shard.id);
    View& view = shard.record.active;
    const Result<std::vector<Member>> left = left_of(view, rescue.nodes);
    if (!left.ok()) return left.status();
    if (left.value().empty() || view.epoch == 0) {
      return Status::invalid(name + " has no copy left: SHARD LEAVE ... LOST gives it up");
    }
    for (const Member& member : left.value()) {
      const NodeRecord* node = map.node(member.node);
      if (places.connected.contains(member.node) && node != nullptr &&
          node->store == member.store) {
        continue;
      }
      return Status::unavailable("the copy on " + of_node(member.node) +
                                 " is not there: bring it back, or name the node as lost");
    }
    if (left.value().size() >= std::max(view.fence_quorum(), view.write_quorum)) {
      return Status::invalid(name + " has enough copies to go on by itself");
    }
    if (const Move* move = map.move_of(shard.id); move != nullptr) {
      return Status::invalid(name + " takes part in " + of_move(move->id) +
                             ", and its copies may not know how that ended: give it up with SHARD "
                             "LEAVE ... LOST, and read what is set aside with holdfast rescue");
    }
    if (shard.copies == 0) shard.copies = static_cast<uint32_t>(view.members.size());
    view.members = left.value();
    view.write_quorum = 1;
    shard.learner = {};
    shard.record.forming = {};
    shard.record.allocated = (era_of(shard.record.allocated) + 1) * kEpochsPerEra;
    say(name + " is rescued; acknowledged writes may be lost");
    return uint64_t{view.members.size()};
  }

  Result<uint64_t> operator()(const MoveSlots& move) {
    const Result<ClusterShard*> to = find_with_slots(move.to);
    if (!to.ok()) return to.status();
    if (to.value()->leaves) {
      return Status::invalid(of_shard(move.to) + " leaves: SHARD LEAVE " + std::to_string(move.to) +
                             " OFF lets it stay");
    }
    const SlotSet wanted = slot_set(move.slots);
    if ((wanted & ~slot_set(to.value()->slots)).none()) {
      return Status::invalid(of_shard(move.to) + " has these slots already");
    }
    for (const Goal& goal : map.goals) {
      if ((wanted & slot_set(goal.slots)).none()) continue;
      return Status::invalid("some of these slots are to go to " + of_shard(goal.to) +
                             ": wait for that, or SHARD CANCEL " + std::to_string(goal.id));
    }
    map.goals.push_back({++map.last_number, move.to, ranges_of(wanted)});
    say(of_goal(map.last_number) + ": " + std::to_string(wanted.count()) + " slots to " +
        of_shard(move.to));
    return map.last_number;
  }

  Result<uint64_t> operator()(const SplitShard& split) {
    const Result<ClusterShard*> shard = find_with_slots(split.shard);
    if (!shard.ok()) return shard.status();
    SlotSet half = slot_set(shard.value()->slots);
    if (half.count() < 2) return Status::invalid("it has too few slots to be split");
    size_t stay = half.count() / 2;
    for (size_t slot = 0; stay > 0; ++slot) {
      if (!half[slot]) continue;
      half.reset(slot);
      --stay;
    }
    JoinShard join;
    for (const Member& member : shard.value()->record.active.members) {
      join.nodes.push_back(member.node);
    }
    Result<uint64_t> made = (*this)(join);
    if (!made.ok()) return made;
    const Result<uint64_t> goal =
        (*this)(MoveSlots{static_cast<ShardId>(made.value()), ranges_of(half)});
    return goal.ok() ? made : goal;
  }

  Result<uint64_t> operator()(const MergeShard& merge) {
    const Result<ClusterShard*> shard = find_with_slots(merge.shard);
    if (!shard.ok()) return shard.status();
    if (merge.shard == merge.into) return Status::invalid("that is the same shard");
    if (shard.value()->slots.empty()) {
      return Status::invalid("it has no slots: SHARD LEAVE " + std::to_string(merge.shard) +
                             " ends it");
    }
    const Result<uint64_t> goal = (*this)(MoveSlots{merge.into, shard.value()->slots});
    if (!goal.ok()) return goal;
    const Result<uint64_t> leaves = (*this)(LeaveShard{merge.shard});
    return leaves.ok() ? goal : leaves;
  }

  Result<uint64_t> operator()(const CancelGoal& cancel) {
    // Who takes a step's number for its goal's means the goal.
    const Move* step = map.move(cancel.goal);
    const uint64_t id = step != nullptr && step->goal != 0 ? step->goal : cancel.goal;
    const auto goal = std::ranges::find(map.goals, id, &Goal::id);
    if (goal == map.goals.end()) {
      return Status::not_found("no such goal: SHARD MOVES lists them");
    }
    for (Move& move : map.moves) {
      if (move.goal == id && move.state == Move::kOpen) move.state = Move::kCancelled;
    }
    const SlotSet wanted = slot_set(goal->slots);
    for (ClusterShard& shard : map.shards) {  // that was to be merged
      const bool merges = !shard.slots.empty() && (slot_set(shard.slots) & ~wanted).none();
      if (merges) shard.leaves = false;
    }
    map.goals.erase(goal);
    say(of_goal(id) + " is cancelled");
    return uint64_t{0};
  }

  Result<uint64_t> operator()(const BalanceSlots& balance) {
    if (map.balances != balance.on) say(balance.on ? "slots are balanced" : "no balance any more");
    map.balances = balance.on;
    return uint64_t{0};
  }

  Result<uint64_t> operator()(const FinishUpgrade&) {
    if (std::exchange(map.format, kNewestFormat) != kNewestFormat) say("the upgrade is finished");
    return uint64_t{0};
  }

  Result<uint64_t> operator()(const SetCopies& order) {
    if (order.shard != 0 && !find(order.shard).ok()) return find(order.shard).status();
    const auto nodes = static_cast<size_t>(std::ranges::count_if(
        map.nodes, [](const NodeRecord& node) { return node.state != NodeState::kLeaving; }));
    if (order.copies > nodes) {
      return Status::invalid("there are " + std::to_string(nodes) + " nodes for " +
                             std::to_string(order.copies) + " copies: start more first");
    }
    for (ClusterShard& shard : map.shards) {
      if (order.shard == 0 || order.shard == shard.id) shard.copies = order.copies;
    }
    if (order.shard == 0) map.copies = order.copies;
    say((order.shard == 0 ? "each shard" : of_shard(order.shard)) + " is to have " +
        std::to_string(order.copies) + " copies");
    return uint64_t{0};
  }

  Result<uint64_t> operator()(const LeaveNode& leave) {
    NodeRecord* node = map.node(leave.node);
    if (node == nullptr) return Status::not_found("no such node: NODE LIST shows all");
    if ((node->state == NodeState::kLeaving) == !leave.off) return uint64_t{0};
    if (Status status = leave.off ? Status() : can_leave(leave.node); !status.ok()) return status;
    node->state = leave.off ? NodeState::kUp : NodeState::kLeaving;
    say(of_node(leave.node) + (leave.off ? " stays" : " leaves"));
    return uint64_t{0};
  }

  Result<uint64_t> operator()(const AddCoordinator& add) {
    const GroupMember& added = add.coordinator;
    std::vector<GroupMember>& all = coordinators();
    const auto same = std::ranges::find(all, added.node, &GroupMember::node);
    if (same != all.end() && *same == added) return uint64_t{0};
    if (same != all.end()) {
      return Status::invalid("coordinator " + same->text() +
                             " exists already: give a coordinator at another address a new number");
    }
    if (map.node(added.node) != nullptr) {
      return Status::invalid("a storage node has the number " + std::to_string(added.node));
    }
    if (all.size() == GroupMember::kMost) {
      return Status::invalid("a cluster has at most 9 coordinators");
    }
    all.push_back(added);
    std::ranges::sort(all, {}, &GroupMember::node);
    say("coordinator " + added.text() + " is added");
    return uint64_t{0};
  }

  // Who never had a vote is missed by nobody, however many such there are. That cannot make two
  // majorities: the list says who is wanted, and not who votes. That is in the group's own log,
  // which takes one voter in or out at a time, by a majority of those who vote at that moment
  // (ElectedCore::may_change). A mistake here could only leave them without one.
  Result<uint64_t> operator()(const RemoveCoordinator& remove) {
    std::vector<GroupMember>& all = coordinators();
    const auto at = std::ranges::find(all, remove.node, &GroupMember::node);
    if (at == all.end())
      return Status::not_found("no such coordinator: COORDINATOR LIST shows all");
    all.erase(at);
    size_t voters = 0, there = 0;
    for (const GroupMember& each : all) {
      if (std::ranges::find(places.voters, each.node) == places.voters.end()) continue;
      ++voters;
      if (places.connected.contains(each.node)) ++there;
    }
    if (there < majority(voters)) {
      return Status::unavailable("only " + std::to_string(there) + " of the " +
                                 std::to_string(voters) +
                                 " remaining coordinators are connected, so there would be no "
                                 "majority: start or add others first");
    }
    say("coordinator " + std::to_string(remove.node) + " is removed");
    return uint64_t{0};
  }

  Result<uint64_t> operator()(const MakeDevice& make) {
    const DeviceRecord& device = make.device;
    if (Status status = check_device_name(device.name); !status.ok()) return status;
    if (const ClusterShard* same = map.device(device.name); same != nullptr) {
      return Status::invalid("there is a " + device_text(same->device));
    }
    if (std::ranges::count_if(map.shards, &ClusterShard::is_device) >= kMostDevices) {
      return Status::invalid("there are " + std::to_string(kMostDevices) +
                             " devices, which is the most");
    }
    const Result<uint64_t> made = (*this)(JoinShard{});
    if (!made.ok()) return made;
    map.shards.back().device = device;
    say("it is " + device_text(device));
    return made;
  }

  Result<uint64_t> operator()(const DropDevice& drop) {
    const Result<ClusterShard*> found = find_device(drop.device);
    if (!found.ok()) return found.status();
    const ShardId id = found.value()->id;
    map.last_shard = std::max(map.last_shard, id);  // it is given out no more
    std::erase_if(map.shards, [id](const ClusterShard& each) { return each.id == id; });
    say(device_text(drop.device) + " is dropped");
    return uint64_t{0};
  }

  Result<uint64_t> operator()(const ResizeDevice& resize) {
    const Result<ClusterShard*> found = find_device(resize.device);
    if (!found.ok()) return found.status();
    found.value()->device.bytes = resize.device.bytes;
    say(device_text(resize.device) + " has " + std::to_string(resize.device.bytes) + " bytes");
    return uint64_t{0};
  }

 private:
  std::vector<GroupMember>& coordinators() {
    if (map.coordinators.empty()) map.coordinators = places.coordinators;
    return map.coordinators;
  }

  void say(const std::string& what) { add_reason(&why, what); }

  Result<ClusterShard*> find(ShardId id) {
    if (ClusterShard* shard = map.shard(id); shard != nullptr) return shard;
    return Status::not_found("no " + of_shard(id) + ": VIEW LIST shows all");
  }
  Result<ClusterShard*> find_with_slots(ShardId id) {
    Result<ClusterShard*> shard = find(id);
    if (!shard.ok() || !shard.value()->is_device()) return shard;
    return Status::invalid(of_shard(id) + " is " + device_text(shard.value()->device) +
                           ", which has no slots: its DROP ends it");
  }
  Result<ClusterShard*> find_device(const DeviceRecord& device) {
    const ClusterShard* found = map.device(device.name);
    if (found != nullptr && found->device.kind == device.kind) return map.shard(found->id);
    return Status::not_found("no such " + std::string(device_kind_name(device.kind)));
  }

  // The members that are not on the nodes named as lost. A named node may be connected only if it
  // has come back with another store.
  Result<std::vector<Member>> left_of(const View& view, const std::vector<NodeId>& lost) const {
    std::vector<Member> left;
    for (const Member& member : view.members) {
      const NodeRecord* node = map.node(member.node);
      const bool named = std::ranges::find(lost, member.node) != lost.end();
      const bool same_store = node == nullptr || node->store == member.store;
      if (named && same_store && places.connected.contains(member.node)) {
        return Status::invalid(of_node(member.node) + " is connected: it is not lost");
      }
      if (!named) left.push_back(member);
    }
    return left;
  }

  // Who is there, or may be, cannot serve or elect a primary without those that are named.
  Status is_lost(const LoseShard& lose, const View& view) const {
    const Result<std::vector<Member>> left = left_of(view, lose.nodes);
    if (!left.ok()) return left.status();
    if (view.members.empty() || left.value().size() < majority(view.members.size())) return {};
    std::string others;
    for (const Member& member : left.value()) others += " " + std::to_string(member.node);
    return Status::invalid("it can still get a majority from nodes" + others +
                           ": name those of them that are lost too");
  }

  Status may_leave(ShardId id) const {
    for (const Goal& goal : map.goals) {
      if (goal.to != id) continue;
      return Status::invalid("slots are to come to it: wait for that, or SHARD CANCEL " +
                             std::to_string(goal.id));
    }
    return others_stay(id);
  }

  Status others_stay(ShardId id) const {
    const bool others = std::ranges::any_of(map.shards, [id](const ClusterShard& each) {
      return each.id != id && !each.leaves && !each.is_device();
    });
    if (others) return {};
    return Status::invalid("no other shard can take its slots: SHARD JOIN makes one");
  }

  // Others have to be there for its copies.
  Status can_leave(NodeId id) const {
    for (const ClusterShard& shard : map.shards) {
      const auto has_copy = [&shard](NodeId node) {
        return std::ranges::contains(shard.record.active.members, node, &Member::node);
      };
      if (shard.leaves || !has_copy(id)) continue;
      const auto left =
          static_cast<size_t>(std::ranges::count_if(map.nodes, [&](const NodeRecord& node) {
            const bool keeps = has_copy(node.id) && node.state != NodeState::kLeaving;
            return node.id != id && (keeps || node.state == NodeState::kUp);
          }));
      if (left >= copies_wanted(shard)) continue;
      const std::string fewer = std::to_string(std::max<size_t>(left, 1));
      return Status::invalid(
          of_shard(shard.id) + " has " + std::to_string(copies_wanted(shard)) + " copies, and " +
          std::to_string(left) + " nodes would be left for them: start another" +
          (left == 0 ? "" : ", or SHARD COPIES " + fewer + " " + std::to_string(shard.id)));
    }
    return {};
  }

  Result<std::vector<Member>> members_on(const std::vector<NodeId>& nodes) const {
    std::vector<Member> members;
    for (const NodeId node : nodes) {
      const std::string name = of_node(node);
      const auto at = std::ranges::find(places.nodes, node, &Member::node);
      if (at == places.nodes.end()) {
        return Status::unavailable(name + " does not report, or drains: NODE LIST shows all");
      }
      if (std::ranges::find(members, *at) != members.end()) {
        return Status::invalid(name + " is named twice");
      }
      members.push_back(*at);
    }
    return members;
  }

  Result<std::vector<Member>> emptiest_nodes() const {
    const size_t copies = map.copies != 0 ? map.copies : places.replicas;
    if (places.nodes.size() < copies) {
      return Status::unavailable(std::to_string(places.nodes.size()) + " nodes can take one of " +
                                 std::to_string(copies) + " copies: start more, or name the nodes");
    }
    const CopiesPlanner planner(map);
    std::vector<Member> members;
    while (members.size() < copies) members.push_back(planner.place(members, places.nodes));
    return members;
  }
};

}  // namespace

Result<uint64_t> carry_out(const ShardOrder& order, const Places& places, ClusterMap* map,
                           std::string* why) {
  if (map->shards.empty()) return Status::unavailable("the cluster has no shards yet");
  return std::visit(Orders{places, *map, *why}, order);
}

}  // namespace holdfast
