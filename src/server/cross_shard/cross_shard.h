// CrossShard: a node's share of the transactions over several shards
// (docs/internals/CROSS_SHARD.md). It has a home and a participant for each shard, and carries
// their steps.
//
// Threads: the reactor's only.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/lifetime.h"
#include "base/problem.h"
#include "replica/transactions/home.h"
#include "server/cross_shard/branch_runner.h"
#include "server/cross_shard/checked_read.h"
#include "server/cross_shard/queued_keys.h"
#include "server/cross_shard/request_group.h"
#include "server/server_hooks.h"

namespace holdfast {

class Indexing;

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
  CrossShard(Reactor& reactor, Shards& shards, const ServerHooks& node, Indexing& indexing,
             const BranchRunner::Host& runner, Hooks hooks);

  Home& home(const Shard& shard) { return sides_.at(&shard)->home; }
  RequestGroup::Line& line() { return line_; }
  void serving_changed(Shard& shard);
  void committed(const Shard& shard);
  void receive(NodeId from, std::string_view step);
  // For a read of all keys of these shards, in the turn in which it reads (checked_read.h).
  // `of_indexes`: it shows only keys that are in an index. REQUIRES: the shards serve.
  CheckOutcome check_read(const ReadCheck& check, std::span<Shard* const> shards, bool of_indexes);
  // The node is ending, and sends nothing more.
  void stop() { lifetime_.end(); }

  Figures figures() const;
  // The transactions that have been waiting for long.
  std::vector<Problem> problems() const;
  std::string note() const { return queued_keys_.note(reactor_.clock().mono()); }

 private:
  struct Sides {
    Sides(CrossShard& all, Shard& shard);
    StepSender sender;
    Participant participant;
    Home home;
    uint64_t settlements = 0;
    uint64_t last_indexed = 0;  // the newest of those that changed a key of an index
  };
  struct Probe {
    HoldBack hold;
    MonoTime until = {};
  };

  ShardId owner(SlotId slot) const;
  NodeId primary(ShardId id) const;
  bool send(NodeId to, ShardStep step);
  void deliver(NodeId from, ShardStep& step);
  void after_steps(const Shard& shard);
  void tick_later();
  void count_settlement(Shard& shard, const BranchWork& work);
  HoldBack hold_back();
  void let_go();

  Reactor& reactor_;
  Shards& shards_;
  const ServerHooks& node_;
  Front& front_;
  Indexing& indexing_;
  BranchRunner runner_;
  const Hooks hooks_;
  Lifetime lifetime_;
  const ClusterLinks links_;
  std::map<const Shard*, std::unique_ptr<Sides>> sides_;
  std::vector<ShardStep> own_steps_;  // on their way to a shard of this node
  RequestGroup::Line line_;
  QueuedKeys queued_keys_;
  std::weak_ptr<void> held_back_;
  std::map<uint64_t, Probe> probes_;  // by reader, until its read comes
  bool ticks_ = false;
};

}  // namespace holdfast
