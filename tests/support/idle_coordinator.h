// IdleCoordinator: one that leads, and does nothing. A test overrides what it looks at.
#pragma once

#include <string>
#include <vector>

#include "server/cluster_admin.h"

namespace holdfast {

struct IdleCoordinator : ClusterAdmin {
  bool leads() const override { return true; }
  std::string leader_address() const override { return {}; }
  const ClusterMap& map() const override { return known; }
  std::vector<Decision> history(size_t) const override { return {}; }
  const std::string& waits_for() const override { return nothing; }
  std::vector<Problem> problems() const override { return {}; }
  const NodeReport* report(NodeId) const override { return nullptr; }
  int64_t silent_ms(NodeId) const override { return -1; }
  int64_t failure_reports(NodeId) const override { return 0; }
  Status can_stop(NodeId) const override { return {}; }
  Status drain(NodeId, bool) override { return {}; }
  Status forget(NodeId) override { return {}; }
  Status recover(const std::vector<NodeId>&) override { return {}; }
  Status hand_over(ShardId, NodeId) override { return {}; }
  Status fail_over(ShardId, NodeId) override { return {}; }
  Status compare_and_set(ShardId, Epoch, NodeId) override { return {}; }
  Result<uint64_t> carry_out(const ShardOrder&) override { return uint64_t{0}; }
  std::vector<SlotWork> slot_work() const override { return {}; }
  std::vector<BalanceStep> balance_plan() const override { return {}; }
  BalanceStatus balance_status() const override { return {}; }

  ClusterMap known;
  std::string nothing;
};

}  // namespace holdfast
