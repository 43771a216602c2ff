// UpgradeKeeper: gives a node's store the newest format once its group or cluster has finished.
//
// An upgrade is *finished* when the stores have the newest format. That is decided by SHARD UPGRADE
// FINISH, or when a group or cluster begins, and only if all nodes can read the format. A cluster
// keeps the decision in its map. A group keeps it in the stores themselves, so each member follows
// any voter that is ahead. A new store that joins either one gets its format in the same way.
//
// Threads: the reactor's.
#pragma once

#include "engine/engine.h"
#include "node/cluster/node_role.h"

namespace holdfast {

class UpgradeKeeper {
 public:
  // The references outlive it. REQUIRES: the role has recovered.
  UpgradeKeeper(Engine& engine, NodeRole& role) : engine_(engine), role_(role) {}

  // Called at the end of each turn.
  void look();

 private:
  bool is_finished() const;

  Engine& engine_;
  NodeRole& role_;
};

}  // namespace holdfast
