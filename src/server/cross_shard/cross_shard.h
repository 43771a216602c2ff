// CrossShard: a node's share of the transactions over several shards
// (docs/internals/CROSS_SHARD.md). It has a home and a participant for each shard, and carries
// their steps.
//
// Threads: the reactor's only.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "base/lifetime.h"
#include "base/problem.h"
#include "replica/transactions/home.h"
#include "server/cross_shard/branch_runner.h"
#include "server/cross_shard/queued_keys.h"
#include "server/cross_shard/request_group.h"
#include "server/server_hooks.h"

namespace holdfast {

class CrossShard {
 public:
  struct Hooks {
    std::function<void()> wake;   // see Participant::Hooks
    std::function<void()> wrote;  // outside of any command
  };
  struct Figures {
    uint64_t conflicts = 0, locked_keys = 0, pledges = 0, decisions = 0;
    int64_t oldest_lock_ms = 0;
  };

  // All references outlive this.
  CrossShard(Reactor& reactor, Shards& shards, const ServerHooks& node,
             const BranchRunner::Host& runner, Hooks hooks);

  Home& home(const Shard& shard) { return sides_.at(&shard)->home; }
  RequestGroup::Line& line() { return line_; }
  void serving_changed(Shard& shard);
  void committed(const Shard& shard);
  void receive(NodeId from, std::string_view step);
  // The node is ending, and sends nothing more.
  void stop() { lifetime_.end(); }

  Figures figures() const;
  // The transactions that have been waiting for long.
  std::vector<Problem> problems() const;
  std::string note() const { return queued_keys_.note(reactor_.clock().mono_ns()); }

 private:
  struct Sides {
    Sides(CrossShard& all, Shard& shard);
    StepSender sender;
    Participant participant;
    Home home;
  };

  ShardId owner(SlotId slot) const;
  NodeId primary(ShardId id) const;
  bool send(NodeId to, ShardStep step);
  void deliver(NodeId from, ShardStep& step);
  void after_steps(const Shard& shard);
  void tick_later();

  Reactor& reactor_;
  Shards& shards_;
  const ServerHooks& node_;
  Front& front_;
  BranchRunner runner_;
  const Hooks hooks_;
  Lifetime lifetime_;
  const ClusterLinks links_;
  std::map<const Shard*, std::unique_ptr<Sides>> sides_;
  std::vector<ShardStep> own_steps_;  // on their way to a shard of this node
  RequestGroup::Line line_;
  QueuedKeys queued_keys_;
  bool ticks_ = false;
};

}  // namespace holdfast
