// ClusterCore: what operators ask of it. See cluster_core.h.
#include <algorithm>

#include "coord/cluster_core.h"
#include "coord/shard_orders.h"

namespace holdfast {

// The shard, if its view may be changed now.
Result<ClusterShard> ClusterCore::idle_shard(ShardId id) const {
  const ClusterShard* shard = map_.shard(id);
  if (shard == nullptr) return Status::not_found("no such shard");
  if (!shards_.at(id).change->idle()) return Status::unavailable("its view is being changed");
  return *shard;
}

// Who is to lead, of those who can: that node's member, or with 0 any but the present primary.
Result<Member> ClusterCore::successor(const ClusterShard& shard, NodeId to) const {
  const View& view = shard.record.active;
  Member member = to == 0 ? choose_preferred(shard, view.primary.node) : Member{};
  for (const Member& each : view.members) {
    if (to != 0 && each.node == to) member = each;
  }
  if (!member.valid()) return Status::invalid("the shard has no such copy to make its primary");
  if (!fresh(member)) return Status::unavailable("that node does not report");
  return member;
}

Status ClusterCore::hand_over(ShardId id, NodeId to, int64_t now_ns, Actions* actions) {
  passed(now_ns);
  const Result<ClusterShard> shard = idle_shard(id);
  if (!shard.ok()) return shard.status();
  const Result<Member> target = successor(shard.value(), to);
  if (!target.ok()) return target.status();
  const View& view = shard.value().record.active;
  if (target.value() == view.primary) return Status::invalid("it is the primary already");
  ask_handover(shard.value(), target.value(), {}, actions);
  return {};
}

void ClusterCore::ask_handover(const ClusterShard& shard, const Member& to,
                               std::vector<Member> next, Actions* actions) {
  const View& view = shard.record.active;
  ClusterCore::Shard& state = shards_[shard.id];
  state.handover_asked_ns = now_;
  state.handover_to = to;
  state.next = std::move(next);
  actions->emplace_back(
      Send{{shard.id, view.epoch, kCoordinatorMember, view.primary, HandOverTo{to}}});
}

Status ClusterCore::fail_over(ShardId id, NodeId to, int64_t now_ns, Actions* actions) {
  passed(now_ns);
  return change_view(id, to, "an operator asked for it", actions);
}

Status ClusterCore::compare_and_set(ShardId id, Epoch expected, NodeId to, int64_t now_ns,
                                    Actions* actions) {
  passed(now_ns);
  const ClusterShard* shard = map_.shard(id);
  if (shard == nullptr) return Status::not_found("no such shard");
  const View& active = shard->record.active;
  if (active.epoch != expected) {
    return Status::stale(of_shard(id) + " is at epoch " + std::to_string(active.epoch) + ", not " +
                         std::to_string(expected));
  }
  if (active.primary.node == to) return Status::invalid("it is the primary already");
  return change_view(
      id, to, "an operator set " + of_node(to) + ", expecting epoch " + std::to_string(expected),
      actions);
}

// Who asks is answered when the last proposal is committed: what he wants has to be in it.
Status ClusterCore::may_propose() const {
  if (has_lost_its_map()) return Status::unavailable(waits_for_);
  return proposing_ ? Status::unavailable("another decision is on its way: try again") : Status();
}

Status ClusterCore::change_view(ShardId id, NodeId to, const std::string& why, Actions* actions) {
  const Result<ClusterShard> shard = idle_shard(id);
  if (!shard.ok()) return shard.status();
  const Result<Member> target = successor(shard.value(), to);
  if (!target.ok()) return target.status();
  if (Status status = may_propose(); !status.ok()) return status;
  constexpr int64_t kWishedNs = 10'000'000'000;
  ClusterCore::Shard& state = shards_[id];
  state.wished = target.value();
  state.wished_until_ns = now_ + kWishedNs;
  begin(shard.value(), state, next_members(shard.value()), target.value(), why, actions);
  propose(actions);
  return {};
}

Status ClusterCore::can_stop(NodeId node, int64_t now_ns) const {
  if (map_.node(node) == nullptr) return Status::not_found("no such node");
  for (const ClusterShard& shard : map_.shards) {
    const View& view = shard.record.active;
    const bool member =
        std::ranges::any_of(view.members, [&](const Member& each) { return each.node == node; });
    if (!member) continue;
    if (!shards_.at(shard.id).change->idle()) {
      return Status::unavailable(of_shard(shard.id) + " changes its view");
    }
    const uint32_t others = copies_without(shard, node, now_ns);
    if (others < view.write_quorum) {
      return Status::unavailable(of_shard(shard.id) + " would have " + std::to_string(others) +
                                 " of the " + std::to_string(view.write_quorum) +
                                 " copies that a write needs");
    }
  }
  return {};
}

Status ClusterCore::drain(NodeId node, bool on, int64_t now_ns, Actions* actions) {
  passed(now_ns);
  NodeRecord* known = wished_.node(node);
  if (known == nullptr) return Status::not_found("no such node");
  if (known->state == NodeState::kLeaving) {
    return Status::invalid("it leaves: NODE LEAVE " + std::to_string(node) + " OFF lets it stay");
  }
  if (Status status = may_propose(); !status.ok()) return status;
  known->state = on ? NodeState::kDraining : NodeState::kUp;
  wish(of_node(node) + (on ? " drains" : " serves again"));
  propose(actions);
  return {};
}

Status ClusterCore::forget(NodeId node, int64_t now_ns, Actions* actions) {
  passed(now_ns);
  if (wished_.node(node) == nullptr) return Status::not_found("no such node");
  if (alive(node, options_.down_ns)) {
    return Status::unavailable("the node is running, or was a moment ago: stop it first");
  }
  if (Status status = may_propose(); !status.ok()) return status;
  for (const ClusterShard& shard : map_.shards) {
    const auto& members = shard.record.active.members;
    if (std::ranges::find(members, node, &Member::node) != members.end()) {
      return Status::unavailable("it is a member of " + of_shard(shard.id) +
                                 ": another node has to take its place first");
    }
    if (!shards_.at(shard.id).change->idle()) {  // it may become one
      return Status::unavailable(of_shard(shard.id) + " changes its view");
    }
  }
  std::erase_if(wished_.nodes, [node](const NodeRecord& each) { return each.id == node; });
  for (ClusterShard& shard : wished_.shards) {
    if (shard.learner.node == node) shard.learner = {};
  }
  nodes_.erase(node);
  wish(of_node(node) + " is forgotten");
  propose(actions);
  return {};
}

void ClusterCore::know_moves(std::vector<NodeId> voters, std::set<NodeId> nodes) {
  voters_ = std::move(voters);
  know_moves_ = std::move(nodes);
}

Status ClusterCore::all_know(const std::set<NodeId>& who, std::string_view what,
                             const std::vector<NodeId>& but) const {
  std::string missing;
  const auto look = [&](NodeId node, const char* kind) {
    if (who.contains(node) || std::ranges::find(but, node) != but.end()) return;
    missing += (missing.empty() ? "" : ", ") + std::string(kind) + " " + std::to_string(node);
  };
  for (const NodeId node : voters_) look(node, "coordinator");
  for (const NodeRecord& node : map_.nodes) look(node.id, "node");
  if (missing.empty()) return {};
  return Status::unavailable(std::string(what) +
                             " only when all nodes are connected and up to date: start, "
                             "upgrade or forget " +
                             missing);
}

Status ClusterCore::all_and_gateways_know(const std::set<NodeId>& who,
                                          std::string_view what) const {
  if (Status status = all_know(who, what, {}); !status.ok()) return status;
  for (const NodeId gateway : gateways_) {
    if (who.contains(gateway)) continue;
    return Status::unavailable("gateway " + std::to_string(gateway) +
                               " has an older version: upgrade or stop it first");
  }
  return {};
}

Result<uint64_t> ClusterCore::carry_out(const ShardOrder& order, int64_t now_ns, Actions* actions) {
  passed(now_ns);
  if (Status status = may_propose(); !status.ok()) return status;
  Places places{able_nodes(), options_.replicas, options_.coordinators, voters_, know_moves_};
  for (const auto& [id, heard] : nodes_) {  // those of older versions, too
    if (alive(id, options_.down_ns)) places.connected.insert(id);
  }
  ClusterMap next = wished_;
  std::string why;
  const Result<uint64_t> answer = holdfast::carry_out(order, places, &next, &why);
  if (!answer.ok() || next == wished_) return answer;
  if (std::holds_alternative<MakeDevice>(order)) {
    const Status status = all_know(know_devices_, "WAL devices and volumes can be made", {});
    if (!status.ok()) return status;
  }
  const bool finishes = std::holds_alternative<FinishUpgrade>(order);
  const bool allows_transactions = finishes || std::holds_alternative<AllowTransactions>(order);
  if (allows_transactions) {
    const Status status =
        finishes ? all_and_gateways_know(readers_[kNewestFormat], "an upgrade can be finished")
                 : all_and_gateways_know(know_transactions_, "transactions can span shards");
    if (!status.ok()) return status;
  }
  const auto* rescue = std::get_if<RescueShard>(&order);
  if (!next.elastic && !allows_transactions) {
    std::vector<NodeId> gone;
    if (const auto* lose = std::get_if<LoseShard>(&order)) gone = lose->nodes;
    if (rescue != nullptr) gone = rescue->nodes;
    if (const auto* remove = std::get_if<RemoveCoordinator>(&order)) gone = {remove->node};
    // Such a format is set only when all nodes know moves, so those that are down know them too.
    const Status status =
        next.allows(StoreFormat::kOf02) ? Status() : all_know(know_moves_, "slots can move", gone);
    if (!status.ok()) return status;
    next.elastic = true;
    for (ClusterShard& shard : next.shards) {
      const View& view = shard.record.active;
      if (shard.copies != 0) continue;
      shard.copies =
          static_cast<uint32_t>(has_too_many(view) ? copies_of(shard) : view.members.size());
    }
  }
  wished_ = std::move(next);
  balancer_.drop_plan();
  if (rescue != nullptr) start_over(*wished_.shard(rescue->shard));
  wish(why);
  propose(actions);
  return answer;
}

// --- what is wrong ---

std::vector<Problem> ClusterCore::problems(int64_t now_ns) const {
  std::vector<Problem> found;
  if (!waits_for_.empty()) found.push_back({"waits", "the cluster waits: " + waits_for_});
  if (map_.shards.empty()) found.push_back({"no slots", "no slots are served yet"});
  const auto down = [&](NodeId node) { return silent_ns(node, now_ns) >= options_.down_ns; };
  for (const NodeRecord& node : map_.nodes) {
    if (!down(node.id)) continue;
    found.push_back({of_node(node.id), of_node(node.id) + " (" + node.resp_address + ") is down"});
  }
  for (const GroupMember& coordinator : map_.coordinators) {
    if (std::ranges::find(voters_, coordinator.node) != voters_.end()) continue;  // others tell
    const std::string name = "coordinator " + coordinator.text();
    std::string what = name;
    what += know_moves_.contains(coordinator.node)
                ? " has no vote yet: if it gets none within seconds, stop it and start it with an "
                  "empty data.dir, or COORDINATOR REMOVE "
                : " has not come: start it with an empty data.dir, or COORDINATOR REMOVE ";
    found.push_back({name, what + std::to_string(coordinator.node)});
  }
  for (const ClusterShard& shard : map_.shards) {
    if (const std::string_view phase = phase_name(shard.record); phase != "active") {
      found.push_back(
          {of_shard(shard.id), of_shard(shard.id) + " has no active view: " + std::string(phase)});
    }
    for (const Member& member : shard.record.active.members) {
      const auto heard = nodes_.find(member.node);
      if (heard == nodes_.end() || down(member.node)) continue;
      const ReplicaReport* replica = replica_report(member, shard.id);
      const std::string_view wrong =
          heard->second.member != member ? "is lost: the node has another store now"
          : replica == nullptr           ? "is not reported"
          : replica->stalled ? "cannot be written: its device is full, or does not answer"
                             : "";
      if (wrong.empty()) continue;
      const std::string copy = of_shard(shard.id) + ": the copy on " + of_node(member.node);
      found.push_back({copy, copy + " " + std::string(wrong)});
    }
  }
  add_lasting_doubts(now_ns, &found);
  return found;
}

}  // namespace holdfast
