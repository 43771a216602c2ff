// LeftCopies: copies of shards that this node has no more: the shard has ended, or others have it.
//
// What they take in memory is given back at once. What they take on the device goes when the map
// that says so is kept there: a node that started with an older one would be a member again, and
// would have forgotten what it promised.
//
// A copy that may hold data which no other has is set aside before any of that. The shard's primary
// is asked whether it has the copy's newest commit, and silence counts as a no.
//
// The shards themselves stay, empty, since clients may refer to them.
//
// Threads: the reactor's.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "base/lifetime.h"
#include "base/reactor/reactor.h"
#include "engine/engine.h"
#include "replica/consensus/message.h"
#include "replica/set_aside.h"
#include "replica/shard.h"
#include "store/keyspace.h"

namespace holdfast {

// A shard that a process hosts.
struct HostedShard {
  std::unique_ptr<Engine> engine;  // null: the node's own
  std::unique_ptr<Keyspace> keyspace;
  std::unique_ptr<Shard> shard;
};

class LeftCopies {
 public:
  struct Hooks {
    std::function<bool(uint64_t revision)> is_kept;  // the map, or a newer one
    std::function<void()> forgotten;                 // one of them, by the device
    // The node may have no other copy, through which it would learn of this.
    std::function<void(const Status&)> write_failed;
    // Sends that question, if it can.
    std::function<void(Shard&)> ask_primary;
  };

  // Both references outlive it.
  LeftCopies(Reactor& reactor, SetAside& set_aside, Hooks hooks)
      : reactor_(reactor), set_aside_(set_aside), hooks_(std::move(hooks)) {}

  // Fences the copy, which is to promise `epoch` before it goes. `revision`: of the map that says
  // so. `may_be_last`: it is set aside first.
  void take(HostedShard copy, Epoch epoch, uint64_t revision, bool may_be_last);
  void answered(ShardId shard, const CommitIs& answer) { answers_[shard] = answer; }
  // The device has something of it still, so this node cannot have another copy yet.
  bool on_device(ShardId shard) const { return on_device_.contains(shard); }

 private:
  static constexpr int64_t kPollMs = 20;

  void fence(Shard& shard, Epoch epoch, uint64_t revision, bool may_be_last);
  void ask(Shard& shard, Epoch epoch, uint64_t revision, int tries_left);
  void set_aside(Shard& shard, Epoch epoch, uint64_t revision, std::string_view kind = "shard-");
  void leave(Shard& shard, Epoch epoch, uint64_t revision);
  void free(Shard& shard, uint64_t revision);
  void forget(Shard& shard, uint64_t revision);

  Reactor& reactor_;
  SetAside& set_aside_;
  const Hooks hooks_;
  std::vector<HostedShard> left_;
  std::set<ShardId> on_device_;
  std::map<ShardId, std::shared_ptr<SetAside::Job>> jobs_;
  std::map<ShardId, CommitIs> answers_;
  Lifetime lifetime_;
};

}  // namespace holdfast
