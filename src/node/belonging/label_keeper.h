// LabelKeeper: checks a store's label before the store is opened, writes the label once the node
// has an identity, and tells peers and the node's gateway of it.
//
// cluster.label_copy names a second copy outside of data.dir. By that, a machine remembers its
// deployment while data.dir is empty or another's.
//
// Threads: the reactor's.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/problem.h"
#include "node/belonging/label.h"
#include "node/cluster/node_role.h"

namespace holdfast {

class LabelKeeper {
 public:
  // The references outlive it.
  LabelKeeper(const NodeSystem& system, const Options& options, NodeRole& role)
      : system_(system), options_(options), role_(role) {}

  // Refuses a label that contradicts the settings. It writes nothing.
  Status check();
  // A single server's store that was never used is as good as an empty one.
  Status forget_single();
  // Writes the label at once, if the node has an identity.
  Status write();
  // Called at the end of each turn. An error is a failed write. REQUIRES: the role has recovered.
  Status look(const Engine& engine);

  bool is_labelled() const { return labelled_; }
  // The store is empty, and no group or cluster has admitted it. It may have a label all the same.
  bool is_nobody() const;
  // Lets the deployment be founded in the next few seconds, if all its first nodes are empty.
  void order_founding();
  std::vector<Problem> problems() const;

 private:
  Label current() const;
  void follow_order();
  Status save(const Label& label);
  void save_copy(const Label& label);

  const NodeSystem& system_;
  const Options& options_;
  NodeRole& role_;
  Label stored_, copied_;
  bool labelled_ = false;
  MonoTime ordered_until_;
  MonoTime retry_at_;         // after a write that has failed
  std::string copy_trouble_;  // why the copy is not up to date; empty if it is
};

}  // namespace holdfast
