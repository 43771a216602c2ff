// GroupRole: a member of a group, which has one shard with all slots. A single server is a group of
// one. The coordinators of a cluster are a group too, whose shard holds the map.
//
// Threads: the reactor's.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "coord/coordinator.h"
#include "node/cluster/coordinator_admin.h"
#include "node/cluster/group.h"
#include "node/cluster/node_role.h"

namespace holdfast {

class GroupRole final : public NodeRole {
 public:
  // The references outlive the role.
  GroupRole(const NodeSystem& system, Options& options, Hooks hooks);

  Peering& peering() override { return group_; }
  Shards& shards() override { return shards_; }
  std::vector<Shard*> hosted() const override;
  NodeDevices* devices() override { return devices_.get(); }
  std::string address_at_gateway() override { return address_at_gateway_; }

  void add_hooks(ServerHooks& hooks) override;
  Result<std::vector<RecoveredShard>> open(Engine& engine) override;
  Status recover(const std::vector<RecoveredShard>& found) override;
  Status join(Server& server) override;

  const Coordinator* coordinator() const override { return coordinator_.get(); }
  std::vector<Problem> problems() const override { return group_.problems(); }

 private:
  bool coordinates() const { return options_.mode == Mode::kCoordinator; }
  Shard& only_shard() const { return *only_.shard; }
  Group::Others cluster_nodes();
  void make_coordinator(Server& server);
  void tell_gateway(const Server& server);
  Status change_group(const Options& to);

  Group group_;
  HostedShard only_;
  Shards shards_;                             // that one, once it is loaded
  std::unique_ptr<NodeDevices> devices_;      // null: it keeps none
  std::unique_ptr<Coordinator> coordinator_;  // null: none
  std::unique_ptr<CoordinatorAdmin> admin_;   // its operators'
  Member gateway_knows_;                      // who serves the group
  std::string address_at_gateway_;
};

}  // namespace holdfast
