// CommitGuard: protects committed entries from stores that have forgotten them (forks.h). It sees
// each message before the shard's replica does.
//
// Members tell each other the newest commit that they know (CommitIs). A group then elects nobody
// whose log ends before one of those. In a cluster, the coordinators see to that (ViewChange).
//
// If the others have gone on without a commit all the same, the copy that has it *yields*: it falls
// silent, is set aside, and only then is given up, so that the primary sends a new one.
//
// The guard relies on a link's order: no message overtakes a LogMatch or a CommitIs.
//
// Threads: the reactor's.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/lifetime.h"
#include "node/cluster/node_role.h"
#include "replica/set_aside.h"

namespace holdfast {

class CommitGuard {
 public:
  struct Hooks {
    std::function<Shard*(ShardId)> find;  // also that of a device; null: it is not here
    NodeDevices::StartAnew start_anew;
    std::function<void(const Status&)> write_failed;
  };

  // The references outlive it. REQUIRES: the role has recovered.
  CommitGuard(const NodeSystem& system, NodeRole& role, SetAside& set_aside, Hooks hooks);

  void connected(NodeId node);
  // True: the replica must not get the message.
  bool intercepts(const Message& message);
  std::vector<Problem> problems() const;

 private:
  // What a peer has said of a shard since it last connected. It outlasts the connection.
  struct Told {
    LogPosition commit;
    bool forked = false;
  };

  void tell(Shard& shard, NodeId node, const LogPosition& commit);
  void hear(Shard& shard, const Member& from, const LogPosition& commit);
  static void tell_beginning(Shard& shard, const Member& to, const LogPosition& commit);
  void compare_beginning(Shard& shard, const Member& from, const LogPosition& first);
  static void answer(Shard& shard, const Message& question, const LogPosition& commit);
  bool may_follow(Shard& shard, const Message& message, bool forked);
  bool may_elect(const Shard& shard, const LogPosition& last) const;
  NodeId knows_more_than(const LogPosition& last) const;
  void yield(Shard& shard);
  void set_aside(Shard& shard);

  Reactor& reactor_;
  NodeRole& role_;
  SetAside& set_aside_;
  const Hooks hooks_;
  MonoTime listens_until_;  // Until then, members that run may not have connected yet.
  std::map<std::pair<NodeId, ShardId>, Told> told_;
  std::map<ShardId, std::shared_ptr<SetAside::Job>> yielding_;
  Lifetime lifetime_;
};

}  // namespace holdfast
