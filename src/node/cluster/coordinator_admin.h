// CoordinatorAdmin: what the RESP commands of a coordinator may ask of it.
#pragma once

#include <algorithm>
#include <string>
#include <vector>

#include "coord/coordinator.h"
#include "node/cluster/group.h"
#include "replica/replica.h"
#include "replica/shard.h"
#include "server/cluster_admin.h"

namespace holdfast {

class CoordinatorAdmin final : public ClusterAdmin {
 public:
  // All outlive it.
  CoordinatorAdmin(Coordinator& coordinator, Group& group, Shard& shard, Clock& clock)
      : coordinator_(coordinator), group_(group), shard_(shard), clock_(clock) {}

  bool leads() const override { return coordinator_.leads(); }
  std::string leader_address() const override {
    const ReplicaCore& core = shard_.replica()->core();
    const bool other = core.leader().valid() && core.leader() != core.self();
    return other ? group_.client_address(core.leader().node) : std::string();
  }
  const ClusterMap& map() const override { return core().map(); }
  std::vector<Decision> history(size_t most) const override { return coordinator_.history(most); }
  const std::string& waits_for() const override { return core().waits_for(); }
  std::vector<Problem> problems() const override { return coordinator_.problems(); }
  const NodeReport* report(NodeId node) const override {
    const NodeReports::Node* found = core().nodes().find(node);
    return found == nullptr ? nullptr : &found->report;
  }
  int64_t silent_ms(NodeId node) const override {
    return core().nodes().silence(node, clock_.boot()) / 1ms;
  }
  int64_t failure_reports(NodeId node) const override {
    return core().nodes().failure_reports(node, clock_.boot());
  }
  Status can_stop(NodeId node) const override { return core().can_stop(node, clock_.boot()); }
  Status drain(NodeId node, bool on) override {
    return coordinator_.run(&ClusterCore::drain, node, on);
  }
  Status forget(NodeId node) override { return coordinator_.run(&ClusterCore::forget, node); }
  Status recover(const std::vector<NodeId>& gone) override {
    return coordinator_.run(&ClusterCore::recover, gone);
  }
  Status hand_over(ShardId shard, NodeId to) override {
    return coordinator_.run(&ClusterCore::hand_over, shard, to);
  }
  Status fail_over(ShardId shard, NodeId to) override {
    return coordinator_.run(&ClusterCore::fail_over, shard, to);
  }
  Status compare_and_set(ShardId shard, Epoch expected, NodeId to) override {
    return coordinator_.run(&ClusterCore::compare_and_set, shard, expected, to);
  }
  Result<uint64_t> carry_out(const ShardOrder& order) override {
    return coordinator_.run(&ClusterCore::carry_out, order);
  }
  std::vector<SlotWork> slot_work() const override { return core().moves().work(core().map()); }
  std::vector<BalanceStep> balance_plan() const override {
    return core().balancer().plan(core().map(), clock_.boot());
  }
  BalanceStatus balance_status() const override {
    BalanceStatus status = core().balancer().status(map());
    status.has_preferred_nodes = std::ranges::any_of(map().nodes, [this](const NodeRecord& node) {
      return group_.ranks.of(node.id) != group_.ranks.of(map().nodes[0].id);
    });
    return status;
  }

 private:
  const ClusterCore& core() const { return coordinator_.core(); }

  Coordinator& coordinator_;
  Group& group_;
  Shard& shard_;
  Clock& clock_;
};

}  // namespace holdfast
