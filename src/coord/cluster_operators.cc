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

Status ClusterCore::hand_over(ShardId id, NodeId to, BootTime now, Actions* actions) {
  passed(now);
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
  state.handover_asked_at = now_;
  state.handover_to = to;
  state.next = std::move(next);
  actions->emplace_back(
      Send{{shard.id, view.epoch, kCoordinatorMember, view.primary, HandOverTo{to}}});
}

Status ClusterCore::fail_over(ShardId id, NodeId to, BootTime now, Actions* actions) {
  passed(now);
  return change_view(id, to, "an operator asked for it", actions);
}

Status ClusterCore::compare_and_set(ShardId id, Epoch expected, NodeId to, BootTime now,
                                    Actions* actions) {
  passed(now);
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
  constexpr Duration kWishedTime = 10s;
  ClusterCore::Shard& state = shards_[id];
  state.wished = target.value();
  state.wished_until = now_ + kWishedTime;
  begin(shard.value(), state, next_members(shard.value()), target.value(), why, actions);
  propose(actions);
  return {};
}

Status ClusterCore::can_stop(NodeId node, BootTime now) const {
  if (map_.node(node) == nullptr) return Status::not_found("no such node");
  for (const ClusterShard& shard : map_.shards) {
    const View& view = shard.record.active;
    if (!std::ranges::contains(view.members, node, &Member::node)) continue;
    if (!shards_.at(shard.id).change->idle()) {
      return Status::unavailable(of_shard(shard.id) + " changes its view");
    }
    const uint32_t others = watch_.copies_without(nodes_, shard, node, now);
    if (others < view.write_quorum) {
      return Status::unavailable(of_shard(shard.id) + " would have " + std::to_string(others) +
                                 " of the " + std::to_string(view.write_quorum) +
                                 " copies that a write needs");
    }
  }
  return {};
}

Status ClusterCore::drain(NodeId node, bool on, BootTime now, Actions* actions) {
  passed(now);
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

Status ClusterCore::forget(NodeId node, BootTime now, Actions* actions) {
  passed(now);
  const bool is_gateway = std::ranges::contains(wished_.gateways, node, &GatewayRecord::id);
  if (wished_.node(node) == nullptr && !is_gateway) return Status::not_found("no such node");
  if (!nodes_.is_down(node, now_)) {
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
  std::erase_if(wished_.gateways, [node](const GatewayRecord& each) { return each.id == node; });
  for (ClusterShard& shard : wished_.shards) {
    if (shard.learner.node == node) shard.learner = {};
  }
  nodes_.forget_if([node](const Node& each) { return each.member.node == node; });
  wish(of_node(node) + " is forgotten");
  propose(actions);
  return {};
}

Status ClusterCore::may_finish_upgrade() const {
  std::string missing;
  const auto is_behind = [this](NodeId node) {
    return !peers_.readable.contains(node) || peers_.readable.at(node) < kNewestFormat;
  };
  const auto look = [&](NodeId node, const std::string& kind) {
    if (is_behind(node)) missing += (missing.empty() ? "" : ", ") + kind + std::to_string(node);
  };
  for (const NodeId node : peers_.voters) look(node, "coordinator ");
  for (const NodeRecord& node : wished_.nodes) look(node.id, "node ");
  if (!missing.empty()) {
    return Status::unavailable(
        "an upgrade can be finished only when all nodes are connected and up to date: start, "
        "upgrade or forget " +
        missing);
  }
  const auto gateway = std::ranges::find_if(peers_.gateways, is_behind);
  if (gateway == peers_.gateways.end()) return {};
  return Status::unavailable("gateway " + std::to_string(*gateway) +
                             " has an older version: upgrade or stop it first");
}

Result<uint64_t> ClusterCore::carry_out(const ShardOrder& order, BootTime now, Actions* actions) {
  passed(now);
  if (Status status = may_propose(); !status.ok()) return status;
  Places places{able_nodes(), options_.replicas, options_.coordinators, peers_.voters, {}};
  for (const auto& [id, format] : peers_.readable) places.connected.insert(id);
  for (const auto& [id, heard] : nodes_.all()) {
    if (!nodes_.is_down(id, now)) places.connected.insert(id);
  }
  ClusterMap next = wished_;
  std::string why;
  const Result<uint64_t> answer = holdfast::carry_out(order, places, &next, &why);
  if (!answer.ok() || next == wished_) return answer;
  const auto* rescue = std::get_if<RescueShard>(&order);
  if (std::holds_alternative<FinishUpgrade>(order)) {
    if (Status status = may_finish_upgrade(); !status.ok()) return status;
  } else if (!next.elastic) {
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

std::vector<Problem> ClusterCore::problems(BootTime now) const {
  std::vector<Problem> found;
  if (!waits_for_.empty()) found.push_back({"waits", "the cluster waits: " + waits_for_});
  if (map_.shards.empty()) found.push_back({"no slots", "no slots are served yet"});
  const auto down = [&](NodeId node) { return nodes_.is_down(node, now); };
  for (const NodeRecord& node : map_.nodes) {
    if (!down(node.id)) continue;
    found.push_back({of_node(node.id), of_node(node.id) + " (" + node.resp_address + ") is down"});
  }
  for (const GatewayRecord& gateway : map_.gateways) {
    const std::string name = "gateway " + std::to_string(gateway.id);
    if (down(gateway.id)) found.push_back({name, name + " (" + gateway.resp_address + ") is gone"});
  }
  for (const GroupMember& coordinator : map_.coordinators) {
    if (std::ranges::contains(peers_.voters, coordinator.node)) continue;  // others tell
    const std::string name = "coordinator " + coordinator.text();
    std::string what = name;
    what += peers_.readable.contains(coordinator.node)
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
      const Node* heard = nodes_.find(member.node);
      if (heard == nullptr || down(member.node)) continue;
      const ReplicaReport* replica = nodes_.replica(member, shard.id);
      const std::string_view wrong =
          heard->member != member ? "is lost: the node has another store now"
          : replica == nullptr    ? "is not reported"
          : replica->stalled      ? "cannot be written: its device is full, or does not answer"
                                  : "";
      if (wrong.empty()) continue;
      const std::string copy = of_shard(shard.id) + ": the copy on " + of_node(member.node);
      found.push_back({copy, copy + " " + std::string(wrong)});
    }
  }
  watch_.add_lasting_doubts(map_, nodes_, now, &found);
  return found;
}

}  // namespace holdfast
