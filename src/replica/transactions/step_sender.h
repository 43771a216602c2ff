// StepSender: how the home and the participant of one shard reach those of other shards.
//
// Threads: the reactor's only.
#pragma once

#include <functional>
#include <map>
#include <utility>

#include "base/clock.h"
#include "replica/shard.h"
#include "replica/transactions/steps.h"

namespace holdfast {

// What a node knows of its cluster. The answers may be out of date.
struct ClusterLinks {
  std::function<ShardId(SlotId)> owner;    // 0: nobody has the slot
  std::function<NodeId(ShardId)> primary;  // 0: none is known
  std::function<bool(ShardId)> has_ended;
  // Sends the step to that node; 0 means the primary of its receiver. It arrives in a later turn,
  // if at all. False: it has certainly not left.
  std::function<bool(NodeId, ShardStep)> send;
};

// For how many nanoseconds since the last tick a node's silence has meant nothing.
using Excused = std::function<Duration(NodeId)>;

class StepSender {
 public:
  // Both outlive the sender.
  StepSender(const Shard& shard, const ClusterLinks& links) : shard_(shard), links_(links) {}

  const ClusterLinks& links() const { return links_; }
  // Sends the step once that entry of the shard is committed.
  void send_after(Seq seq, NodeId to, ShardStep step) {
    waiting_.emplace(seq, std::pair(to, std::move(step)));
    committed();
  }
  void committed() {
    while (!waiting_.empty() && waiting_.begin()->first <= shard_.commit_seq()) {
      auto [to, step] = std::move(waiting_.extract(waiting_.begin()).mapped());
      links_.send(to, std::move(step));
    }
  }
  // The shard has stopped serving, so other entries may get the numbers that steps wait for.
  void clear() { waiting_.clear(); }

 private:
  const Shard& shard_;
  const ClusterLinks& links_;
  std::multimap<Seq, std::pair<NodeId, ShardStep>> waiting_;
};

}  // namespace holdfast
