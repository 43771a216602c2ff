// What a replica gets from who owns it (shard.h), and what it tells its owner. The protocol's own
// types are not needed for that: most of what sees a shard does not know them.
#pragma once

#include <functional>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "engine/engine.h"
#include "replica/consensus/replica_options.h"
#include "replica/consensus/view.h"
#include "store/log_position.h"

namespace holdfast {

enum class FrameType : uint8_t;
struct Message;
class PeerLink;
class ReplicaCore;

// To be set by who owns the group's network.
struct ReplicaHooks {
  std::function<void(const Message&)> send;
  // The link to that node, or null. If this is not set, links have no limit and no delay.
  std::function<const PeerLink*(NodeId)> link = {};
  // The rank of that node (ranks.h). If this is not set, all have the same.
  std::function<uint64_t(NodeId)> rank = {};
  // The store is old, and this primary has just committed its first entry. It is not serving yet.
  std::function<void(const ReplicaCore&)> on_lead = {};

  // False: send() would drop such a message, because the link's queue is full. A sender that cannot
  // afford the loss asks first, and asks again when its last message is acknowledged.
  bool has_room(const Member& to, ShardId shard, FrameType type) const;
  // True: that member's silence means nothing now (PeerConn::is_delayed).
  bool is_delayed(const Member& from) const;
  // Whether that member and this one keep values in parts. `here`: this one does.
  bool share_parts(const Member& with, bool here) const;
  bool reaches(const Member& member) const;
};

// What the shard does with what the core decides. Called inside step().
class ReplicaOwner {
 public:
  virtual ~ReplicaOwner() = default;
  // The core may append an entry of its own, or step down: the entries of this turn go first.
  virtual void before_own_entry() = 0;
  // It has, or has not: the next entry follows core().last().
  virtual void after_own_entry() = 0;
  // The leader's, about to be logged here; they may never be committed. Gives those of their
  // values that are to be written once.
  virtual std::vector<LogGroup::Large> on_received(std::string_view entries) = 0;
  virtual void on_committed(const LogPosition& upto) = 0;
  // The log up to there is on that node's media, as this one has just learned: before what
  // follows from it.
  virtual void on_copy(NodeId at, Seq upto) = 0;
  virtual void on_role(Role role) = 0;
  // The answer to ReadAsked.
  virtual void on_read_ready(uint64_t token, bool ok) = 0;
  // core().confirmed() has grown.
  virtual void on_confirmed() = 0;
  virtual void on_store_failed(const Status& status) = 0;
  // That member needs a snapshot; SnapshotSent is to follow.
  virtual void on_send_snapshot(const Member& to) = 0;
  // A message about snapshots, which the core knows nothing of.
  virtual void on_snapshot(const Message& message) = 0;
  // Likewise of damaged records.
  virtual void on_repair(const Message& message) = 0;
  // A message about reads at replicas.
  virtual void on_reads(const Message& message) = 0;
  // An entry of the log, on the device, cannot be read back.
  virtual void on_log_damaged(const Status& status) = 0;
};

}  // namespace holdfast
