// StorageRole: a storage node. It hosts the shards and devices that its store holds, and later
// those that the coordinators place on it, until they take them away again.
//
// Threads: the reactor's.
#pragma once

#include <map>
#include <vector>

#include "base/lifetime.h"
#include "node/cluster/cluster_agent.h"
#include "node/cluster/left_copies.h"
#include "node/cluster/node_role.h"

namespace holdfast {

class StorageRole final : public NodeRole {
 public:
  // The references outlive the role.
  StorageRole(const NodeSystem& system, Options& options, SetAside& set_aside, Hooks hooks);

  Peering& peering() override { return agent_; }
  Shards& shards() override { return shards_; }
  std::vector<Shard*> hosted() const override;
  NodeDevices* devices() override { return &devices_; }

  void add_hooks(ServerHooks& hooks) override;
  Result<std::vector<RecoveredShard>> open(Engine& engine) override;
  Status recover(const std::vector<RecoveredShard>& found) override;
  Status join(Server& server) override;

  void suspect(NodeId node) override { agent_.suspect(node); }
  const ClusterMap* map() const override { return &agent_.map(); }
  std::vector<Problem> problems() const override { return agent_.problems(); }

 private:
  ClusterAgent::Hooks agent_hooks();
  LeftCopies::Hooks left_hooks();
  Status host(const RecoveredShard& found);
  void host(const ClusterShard& shard);
  void let_go(ShardId id, Epoch epoch, bool may_be_last);
  void assign_slots(bool always);

  Engine* engine_ = nullptr;  // since open()
  Server* server_ = nullptr;  // since join(), before which the agent calls no hook that needs it
  ClusterAgent agent_;
  LeftCopies left_copies_;
  std::map<ShardId, HostedShard> hosted_;
  Shards shards_;  // those
  NodeDevices devices_;
  bool has_joined_ = false;       // Until then, no map has said which copies the store had.
  bool awaits_room_ = false;      // for copies of devices; it is looked again
  bool was_made_single_ = false;  // the store, which is a storage node's now
  Lifetime lifetime_;
};

}  // namespace holdfast
