// Replica: a protocol core with the things it acts on: the engine's log and hard state, the other
// members, a clock and a timer. It holds no keyspace: what is committed, it tells its shard.
//
// Actions are done in the order in which the core gave them. What the core does in one turn leaves
// for the other members at the turn's end, together.
//
// Threads: the reactor's.
#pragma once

#include <deque>
#include <memory>

#include "base/lifetime.h"
#include "base/random.h"
#include "base/reactor/reactor.h"
#include "engine/engine.h"
#include "replica/consensus/replica_core.h"
#include "replica/replica_owner.h"

namespace holdfast {

class Replica final : public LogSource {
 public:
  // All outlive the replica.
  Replica(Reactor& reactor, Engine& engine, Random& random, ReplicaOwner& owner,
          ReplicaHooks hooks);
  Replica(const Replica&) = delete;
  Replica& operator=(const Replica&) = delete;

  // Begins, with what is there. `members`: of an elected group.
  void start(const ReplicaOptions& options, ReplicaState state, Membership members);
  // Its shard has ended: nothing more is done, and none of its log stays in memory.
  void end();
  // Keeps no more of the log in memory than this, as far as the rest can be read back.
  void shrink_log(uint64_t bytes) { core_->shrink_log(bytes); }
  // REQUIRES: start() was called.
  const ReplicaCore& core() const { return *core_; }

  // While it is absent, a replica neither hears nor says anything, as if its node were down. Its
  // keyspace is being made anew (reload.h), and may not be read.
  void set_absent(bool absent) { absent_ = absent; }
  bool is_absent() const { return absent_; }

  // The newest entry of the log that is known to be committed, be it from before this start.
  LogPosition known_commit() const;
  // That entry was committed before this start. It is ignored unless it is of this log.
  void recall_commit(const LogPosition& at);
  // The node has lost its record of commits, so any entry that the log has now may be committed.
  void doubt_commits() { doubted_ = core_->last(); }
  // The newest entry that must not be dropped unseen: known_commit(), unless there is such a doubt.
  LogPosition possible_commit() const;
  // The second entries of the newest epochs that have commits, as far as this node has seen them.
  // They outlast the log, and tell apart two epochs that have the same number (forks.h).
  const std::vector<LogPosition>& beginnings();
  // Restores a beginning that was known before this start. Beginnings are given oldest first.
  void recall_beginning(const LogPosition& at);

  void receive(const Message& message);
  void send(MessageBody body, const Member& to);
  // An event that comes while actions are done (an engine may complete at once) waits for its turn.
  void step(const Event& event);
  // Lets the best other member lead, before this node stops. False: there is none, or this replica
  // does not lead.
  bool hand_over();
  // REQUIRES: core().serving(). `group` is the slice, for the engine.
  void propose(LogGroup group, LogSlice slice);

  // Fresh readings of the clock, as leases need them.
  bool holds_lease() const { return lease_end_ == BootTime::max() || now() < lease_end_; }
  // The round that has to confirm what has been read so far; 0 if the lease, which the reader has
  // checked, is trusted. REQUIRES: core().serving().
  uint64_t await_round() { return core_->trusts_lease() ? 0 : core_->await_round(); }
  bool accepting() const { return core_ != nullptr && core_->accepting(now()); }
  // An entry that was committed here five to ten seconds ago. A member that lacks it lags far.
  Seq committed_earlier() const { return old_; }

  Result<LogSlice> read_entries(Seq from, uint64_t max_bytes) override;

 private:
  BootTime now() const { return reactor_.clock().boot(); }
  void tick_later();
  void evict_old_entries();
  void handle(const Event& event);
  void perform(Action& action);
  void append(const AppendLog& append);
  void read(const ReadLog& read);
  void note_damage(const Status& read);
  // `upto`: of the log; 0: it was no write of that.
  Engine::Done when_written(uint64_t write, Seq upto);
  void note_copy(const Message& message);

  Reactor& reactor_;
  Engine& engine_;
  Random& random_;
  ReplicaOwner& owner_;
  const ReplicaHooks hooks_;
  ShardId shard_ = 0;
  Duration silence_ = 0s;  // ReplicaOptions::silence
  std::unique_ptr<ReplicaCore> core_;
  LogGroup proposed_;         // of the step that runs
  std::deque<Event> events_;  // that came while actions were done
  bool acting_ = false;
  BootTime aged_at_;       // when the next two were last moved on
  Seq aging_ = 0;          // was committed then
  Seq old_ = 0;            // was committed the time before
  bool followed_ = false;  // as LogFollowed says
  bool ticking_ = false;
  BootTime lease_end_ = ReplicaCore::kNever;  // the core's, asked for once an event
  Seq logged_ = 0;                            // given to the engine
  LogPosition recalled_, doubted_;
  std::vector<LogPosition> beginnings_;
  Epoch looked_up_ = 0;  // the newest epoch whose beginning was looked for
  bool failed_ = false;
  bool absent_ = false;
  Lifetime lifetime_;
};

}  // namespace holdfast
