// Snapshots: the copies of the whole state that a replica sends to members that are too far behind
// its log, and the one that it may be receiving itself.
//
// Threads: the reactor's.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "base/lifetime.h"
#include "base/random.h"
#include "base/reactor/reactor.h"
#include "engine/engine.h"
#include "replica/brakes.h"
#include "replica/checkpoint.h"
#include "replica/cold_values.h"
#include "replica/replica.h"
#include "replica/snapshots/catch_ups.h"
#include "store/keyspace.h"
#include "store/log_position.h"

namespace holdfast {

// What a shard lends to its snapshots. All of it outlives them.
struct SnapshotHost {
  Reactor& reactor;
  Engine& engine;
  Keyspace& keyspace;
  ColdValues& cold_values;
  Checkpoint& checkpoint;
  Replica& replica;
  Random& random;
  ShardId shard;
  const LogSummary& committed;
  const ReplicaHooks& links;
  CatchUps::Limits catch_up = {};
  // Of a copy that begins now: the log up to it, and the state as a checkpoint would keep it.
  std::function<LogSummary()> base = {};
  std::function<std::string(const LogSummary& base)> state = {};
  std::function<std::shared_ptr<Brake>()> brake = {};  // for a copy that begins now
  std::function<Seq()> applied = {};  // the newest entry that the keyspace may show
  // Values that come should stay on the device.
  std::function<bool()> memory_is_short = {};
  // All that the keyspace has is of no use any more. REQUIRES: no checkpoint runs.
  std::function<void()> forget_state = {};
  // The keyspace and the store have the state at the end of that log, and checkpoints track it.
  std::function<void(const LogSummary& log, const Membership& members)> take_state = {};
  // The store is to be read anew; nothing is called afterwards.
  std::function<void(std::string_view why)> start_anew = {};
  std::function<void(const Status&)> store_failed = {};
};

class SnapshotSender;
class SnapshotReceiver;

class Snapshots {
 public:
  explicit Snapshots(SnapshotHost host);
  ~Snapshots();
  Snapshots(const Snapshots&) = delete;
  Snapshots& operator=(const Snapshots&) = delete;

  // SnapshotSent follows, in a later turn.
  void send_to(const Member& to);
  void receive(const Message& message);
  void committed();
  // Of another role, or of another epoch than before.
  void role_changed();
  void stop_sending(std::string_view why);
  void disconnected(const Member& member);
  // The engine is about to release the log up to that entry. A snapshot that needs it is given up.
  void log_released(Seq upto);
  CatchUps& catch_ups() { return catch_ups_; }
  const CatchUps& catch_ups() const { return catch_ups_; }

  // The keyspace is of no use: another state is taking its place.
  bool installing() const;
  // Entries behind this one are still needed for who is being sent a snapshot, or was a moment ago
  // and has yet to say how far it is.
  Seq log_needed() const;

 private:
  static constexpr Duration kStartTime = 60s;
  static constexpr Duration kHopelessTime = 60s;  // before a hopeless snapshot is tried again

  void sent(const Member& to, bool installed);

  const SnapshotHost host_;
  CatchUps catch_ups_{host_.reactor, host_.replica, host_.catch_up};
  std::map<Member, std::unique_ptr<SnapshotSender>> senders_;
  std::unique_ptr<SnapshotReceiver> receiver_;
  Seq last_base_ = 0;  // of the last that was installed somewhere
  MonoTime last_installed_at_;
  Lifetime lifetime_;
};

}  // namespace holdfast
