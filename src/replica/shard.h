// Shard: one replica of one shard: it numbers entries, applies and logs effects, takes checkpoints
// and recovers. Its Replica decides what is committed, and whether this shard serves clients or
// follows. A single server's is the only member of its group, whose device is the majority.
//
// The way of a write: begin_command -> emit... -> end_command gives the entry's seq; at the end of
// the turn submit() hands the new entries to the engine as one group; its completion
// moves commit_seq and calls on_commit. Replies wait for that, not writes.
//
// A follower applies what is committed and nothing else. A primary applies its own effects before
// they are: one that is deposed with such effects is reloaded from its checkpoint and log.
//
// Invariants:
//   S1  seqs have no gap; an entry is applied before it is submitted and submitted once.
//   S2  commit_seq only grows.
//   S3  a checkpoint contains committed state only (D13): a slice whose newest object is not
//       committed waits.
//   S4  after the first engine error nothing is emitted or committed any more: on_failure tells
//       the node once, and the node stops.
//   S5  effects that were undone are in no entry.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/assert.h"
#include "base/lifetime.h"
#include "base/metrics.h"
#include "base/random.h"
#include "base/reactor/reactor.h"
#include "base/status.h"
#include "engine/engine.h"
#include "replica/brakes.h"
#include "replica/change_listener.h"
#include "replica/checkpoint.h"
#include "replica/cold_values.h"
#include "replica/kept_log.h"
#include "replica/large_values.h"
#include "replica/parts/parts_loader.h"
#include "replica/replica_owner.h"
#include "replica/shard_reader.h"
#include "replica/transactions/key_locks.h"
#include "replica/write_traces.h"
#include "store/effects/effect.h"
#include "store/effects/quotes.h"
#include "store/effects/undo.h"
#include "store/keyspace.h"

namespace holdfast {

class LogApplier;
class Reads;
class Reload;
class Repairs;
class Replica;
struct ReplicaState;
class Snapshots;

struct ShardOptions {
  ShardId id = 0;
  uint64_t checkpoint_log_bytes = 256ULL << 20;
  // Asked while a store is loaded, or a snapshot, with what is still to come: when it says yes,
  // values stay on the device, or go there. May be empty.
  std::function<bool(uint64_t more)> memory_is_short = {};
  // Lets the reactor turn while a store is loaded. Empty: nothing can be waited for.
  std::function<void()> turn = {};
  // Called again and again while a store is loaded, after so many bytes more of its records and its
  // log. May be empty.
  std::function<void(uint64_t bytes)> loading = {};
  // Null hooks: there are no others, and will not be. The random numbers outlive the shard; null:
  // some of its own.
  ReplicaOptions replica = {};
  ReplicaHooks hooks = {};
  Random* random = nullptr;
  // The store is that of a single server, and joins a cluster: all that it logged is committed. One
  // that others have copies of is refused.
  bool was_single = false;
  // Meant to be the only copy, for now: a store that other members have a copy of is refused.
  bool single = false;
  bool shares_store = false;  // with other shards: what is damaged cannot be emptied for this one
  // The shard of a WAL device (wal_device.h) keeps all of its log until KeptLog::trim().
  bool is_device = false;
  uint64_t checkpoint_entries = UINT64_MAX;  // behind a checkpoint, before the next one begins
};

// What recovery did, for the log and for INFO.
struct RecoveryReport {
  uint64_t records = 0;
  uint64_t entries = 0;
  int64_t milliseconds = 0;
};

// What a shard tells those who run it. Each may be empty.
struct ShardEvents {
  std::function<void()> on_commit;  // also when a round is confirmed that replies wait for
  std::function<void(const Status&)> on_failure;
  // In a group: the shard serves from now on, or does no more; its clients have to know.
  std::function<void(bool serves)> on_serving;
  // The shard needs a new start of its store, which is damaged or has half of a snapshot. Nothing
  // may be read or applied any more. Empty: the shard is about to end, and is not reloaded either.
  std::function<void(std::string_view why)> on_outdated;
};

class Shard final : private ReplicaOwner {
 public:
  static constexpr uint64_t kMaxUncommittedBytes = 64ULL << 20;

  // All outlive the shard.
  Shard(Reactor& reactor, Engine& engine, Keyspace& keyspace, ShardOptions options);
  Shard(const Shard&) = delete;
  Shard& operator=(const Shard&) = delete;
  ~Shard() override;

  // Loads the last checkpoint and replays the log, as far as the engine, which is open, has found
  // any of this shard. Nothing else may be called before it is ok.
  Result<RecoveryReport> recover(const RecoveredShard& found);

  ShardEvents& events() { return events_; }
  void set_listeners(const ChangeListeners& listeners);

  Keyspace& keyspace() { return keyspace_; }

  // --- in a group ---
  // It is meant to be one of several copies.
  bool in_group() const { return options_.hooks.send && !options_.single; }
  // REQUIRES: it has recovered, as for what follows.
  Replica* replica() { return replica_.get(); }
  const Replica* replica() const { return replica_.get(); }
  const Repairs* repairs() const { return repairs_.get(); }
  const Snapshots* snapshots() const { return snapshots_.get(); }  // null after end()
  // Commands of clients may run, as far as the lease allows.
  bool serves() const { return serves_; }
  // It follows, and its keyspace is what the log had made of it at some commit, not older than what
  // was committed when it started: it may be shown to who does not ask for the newest.
  bool shows_committed();
  // The keyspace is going to change even if nothing more is committed.
  bool applies() const;
  // The connection to a member is gone.
  void disconnected(const Member& member);
  // This node has no copy any more: nothing of it stays in memory. Whoever refers to the shard
  // finds it empty. REQUIRES: it serves nobody, nothing of it is on its way to the engine, and its
  // checkpoints have been stopped.
  void end();
  // Commands may run at once. Their replies still wait for a round, unless the lease is trusted.
  // To be asked after a command has come in.
  bool holds_lease() const;
  // Without a lease, and at a replica, reads are confirmed there.
  Reads& reads() { return *reads_; }
  // Commands that write may run.
  bool accepts_writes() const;

  // --- one command at a time ---
  // `now_ms`: wall clock of the command, for the entry's log clock. `run`: commands with the same
  // number, which is not 0, share an entry if no other comes between them. REQUIRES: nor does any
  // task of the reactor, which may take images of what is there (S3).
  void begin_command(int64_t now_ms, uint64_t run = 0) {
    HF_ASSERT(!emitted_);  // one that comes in the middle of another would split its entry
    now_ms_ = now_ms;
    moves_slots_ = false;
    if (writer_.open() && (run == 0 || run != run_ || writer_.size() > kMostShared)) end_entry();
    run_ = run;
  }
  // The same of a move of slots (moves.h), which alone may change what is hidden.
  void begin_move(int64_t now_ms) {
    begin_command(now_ms);
    moves_slots_ = true;
  }
  bool moves_slots() const { return moves_slots_; }  // since begin_move()
  int64_t now_ms() const { return now_ms_; }
  // Applies the effect now and adds it to the command's entry.
  void emit(const Effect& effect);
  // A transaction or script whose entry is larger already may write nothing more: an entry's length
  // has 32 bits.
  static constexpr uint64_t kMaxEntryBytes = 1ULL << 30;
  bool has_emitted() const { return emitted_; }  // since begin_command()
  size_t entry_bytes() const { return writer_.size(); }
  // What the command emits from here on is provisional, until one of the next two is called.
  // REQUIRES: begin_command() without a `run`, and nothing was emitted since.
  // With `tried`, the command is a *trial*: its effects go there (append_effect) instead of to the
  // log and the listeners, and must be undone.
  // With `cheap_bytes`, the effects are kept as soon as undoing them would go through more.
  void begin_undoable(std::string* tried = nullptr, uint64_t cheap_bytes = 0) {
    HF_ASSERT(!writer_.open());
    undo_.begin();
    cheap_bytes_ = cheap_bytes;
    tried_ = tried;
  }
  void keep_effects();
  // Effects that were kept leave the entry too, but not the keyspace. The shard then stops serving
  // with the command, hands over, and is reloaded as a deposed primary is.
  void undo_effects();
  const Undo& undo() const { return undo_; }
  KeyLocks& locks() { return locks_; }
  const KeyLocks& locks() const { return locks_; }
  // Its entry's seq, 0 when the command emitted nothing.
  Seq end_command();
  // The same of what the server does by itself; its trace says so. `what`: a literal.
  void end_own_command(std::string_view what);

  // --- of a log that is kept for its own sake (ShardOptions::is_device) ---
  // Logs an entry that is no effect, and gives its number. REQUIRES: accepts_writes(); no command
  // is begun.
  Seq append(std::string_view bytes, int64_t now_ms);
  // Logged and not submitted.
  size_t gathered_bytes() const { return writer_.written(); }

  // Hands the entries since the last call to the engine. Called at the end of each turn, when a few
  // entries may stay behind to gather others, for about a millisecond.
  enum class Haste : uint8_t { kAtOnce, kMayGather };
  void submit(Haste haste = Haste::kAtOnce);

  // That entry is one of those which the next submit() makes one group: all of them are committed,
  // or none.
  bool gathers(Seq seq) const { return !pending_.empty() && seq >= pending_first_; }

  Seq last_seq() const { return last_.seq; }
  int64_t log_clock_ms() const { return log_clock_ms_; }  // of the newest entry; never goes back
  Seq commit_seq() const { return committed_.last.seq; }
  bool failed() const { return !failure_.ok(); }
  // Bytes logged and not committed.
  uint64_t uncommitted_bytes() const { return uncommitted_bytes_; }
  // Nothing more should be written: too much is not committed, the log has no room, memory is
  // being freed, or a member or a copy has to catch up.
  bool wants_pause() const {
    return slowed_ || uncommitted_bytes_ > kMaxUncommittedBytes || engine_.wants_pause() ||
           memory_behind || brakes_.hold();
  }
  // Of what this replica wrote as primary. Who ends a command adds its trace.
  WriteTraces& traces() { return traces_; }
  KeptLog& kept_log() { return kept_log_; }
  Brakes& brakes() { return brakes_; }
  // Entries since the last finished checkpoint.
  uint64_t changes_since_checkpoint() const { return last_.seq - checkpoint_.finished_seq(); }

  ShardId id() const { return options_.id; }
  Epoch epoch() const;
  Checkpoint& checkpoint() { return checkpoint_; }
  const Checkpoint& checkpoint() const { return checkpoint_; }
  ColdValues& cold_values() { return cold_values_; }
  Engine& engine() { return engine_; }
  const RecoveryReport& recovery() const { return recovery_; }

  // The search indexes have work left that must not grow. Clients and moves wait for it. Expiry and
  // eviction do not, because they only take away, and others may be waiting for the memory.
  bool indexes_behind = false;
  // Memory is far over its limit, and some is about to be free. Meanwhile a replica applies
  // nothing, and the writers of a primary wait.
  bool memory_behind = false;

 private:
  static constexpr size_t kMostShared = 64 << 10;  // an entry takes no further command above this

  static constexpr uint64_t kMostLogs = 8;  // checkpoints' worth of log that others may keep here

  Status load(const RecoveredShard& recovered);
  void loaded(uint64_t bytes);
  void forget_all();
  bool others_have_it(const Membership& named) const;
  Status check_owner(const Membership& named, const Member& self) const;
  Status load_records(const RecoveredShard& recovered);
  Status replay(const RecoveredShard& recovered);
  uint64_t fetch_for_replay(Seq to);
  Status replay_some(Seq to, uint64_t* bytes);
  bool should_empty_memory(uint64_t replayed_bytes) const;
  Status empty_memory();
  Status join(const RecoveredShard& recovered, bool trusted);
  bool was_always_alone(const RecoveredShard& recovered);
  Status check_single(const RecoveredShard& recovered) const;
  Status start_replica(ReplicaState state, const Membership& newest);
  void start_snapshots(Random& random);
  void start_applier();
  void reload();
  void stop_serving_spoilt();
  void hand_over_spoilt(int tries_left);
  void drop_uncommitted();
  void forget_state();
  void take_state(const LogSummary& log, const Membership& members);
  Status read_positions(const RecoveredShard& recovered, LogSummary* log, Membership* newest);
  Status drop_replaced_log(const RecoveredShard& recovered);
  Status join_emptied(RecoveredShard recovered);
  void try_effect(const Effect& effect);
  void save_for_undo(const Effect& effect);
  void spell_out_replies();
  void end_entry();
  void free_memory();
  std::string checkpoint_state(const LogSummary& log) const;
  LogSummary durable_log() const;
  LogSummary snapshot_base() const;
  void release_log(const LogPosition& upto);
  void log_shrank(uint64_t from_bytes);
  void checkpoint_finished();
  bool checkpoint_due() const;
  void begin_entry(EntryKind kind);
  size_t first_listener() const;
  bool has_others() const;
  void committed(const LogPosition& upto);
  bool apply_upto(Seq seq);
  void before_own_entry() override { submit(); }
  void after_own_entry() override;
  std::vector<LogGroup::Large> on_received(std::string_view entries) override;
  void on_committed(const LogPosition& upto) override;
  void on_copy(NodeId at, Seq upto) override;
  void on_role(Role role) override;
  void on_read_ready(uint64_t token, bool ok) override;
  void on_confirmed() override;
  void on_store_failed(const Status& status) override { fail(status); }
  void on_send_snapshot(const Member& to) override;
  void on_snapshot(const Message& message) override;
  void on_repair(const Message& message) override;
  void on_reads(const Message& message) override;
  void on_log_damaged(const Status& status) override;
  void start_repairs();
  void on_part_damaged();
  void give_up_copy();
  bool exact();
  void set_whole(bool whole);
  void fail(const Status& status);

  Reactor& reactor_;
  Engine& engine_;
  Keyspace& keyspace_;
  const ShardOptions options_;
  Checkpoint checkpoint_;
  ColdValues cold_values_;
  ShardEvents events_;
  ChangeListeners listeners_ = {};
  size_t listeners_end_ = 0;  // one more than the last place that is taken

  SeededRandom own_random_{1};
  std::unique_ptr<Replica> replica_;
  std::unique_ptr<Reads> reads_;
  std::unique_ptr<Snapshots> snapshots_;
  std::unique_ptr<Repairs> repairs_;
  std::unique_ptr<LogApplier> applier_;
  std::unique_ptr<Reload> reload_;
  bool exact_ = false;                  // see exact()
  std::vector<MissingRecord> missing_;  // found damaged at start
  bool serves_ = false;
  bool deposed_ = false;  // The keyspace is wrong, or the shard has ended.
  bool spoilt_ = false;   // The keyspace has effects that are in no entry, but the log goes on.
  bool slowed_ = false;   // by CatchUps

  Epoch epoch_ = 1;
  LogPosition last_;      // applied
  Seq last_effects_ = 0;  // the newest entry with effects that this replica has made
  LogSummary committed_;
  LogPosition releasable_;  // the checkpoint before the newest
  LogPosition checkpointed_;
  LogPosition checkpoint_at_;        // of the one that runs, or ran last
  uint64_t log_bytes_at_start_ = 0;  // of the newest checkpoint
  uint64_t log_bytes_kept_ = 0;      // that it did not make superfluous, though it covers them
  Membership members_;               // as of the checkpoint
  int64_t now_ms_ = 0;
  int64_t log_clock_ms_ = 0;
  Status failure_;

  std::string pending_;            // entries that are not submitted
  LargeValues large_values_;       // among them
  EntryWriter writer_{&pending_};  // open between commands, too, while others may share the entry
  uint64_t run_ = 0;               // as given to begin_command()
  bool emitted_ = false;
  bool moves_slots_ = false;  // the command is begin_move()'s
  uint64_t cheap_bytes_ = 0;
  std::string* tried_ = nullptr;
  KeyLocks locks_{keyspace_.limits().hash_seed};
  KeptLog kept_log_{reactor_, *this, options_.is_device, kMostLogs * options_.checkpoint_log_bytes,
                    [this](const LogPosition& upto) { release_log(upto); }};
  Brakes brakes_{reactor_.clock(), engine_, options_.checkpoint_log_bytes};
  Seq pending_first_ = 0;
  TimerId submit_timer_ = 0;                        // while they wait for a later turn
  std::deque<std::pair<Seq, uint64_t>> submitted_;  // groups: last entry, bytes
  uint64_t uncommitted_bytes_ = 0;
  WriteTraces traces_;
  RecoveryReport recovery_;
  uint64_t loaded_bytes_ = 0;  // that nobody was told of yet
  Undo undo_{keyspace_};
  EndangeredReplies endangered_{keyspace_};  // by the command at hand
  Lifetime lifetime_;
};

// At a primary: too few other members have room on their disks for a write that adds data.
bool copies_are_full(const Shard& shard);

// Opens the engine. In a group, what is damaged and can be had from the others is given up, as
// little as it may. `id`: whose promise says so, durably.
Result<std::vector<RecoveredShard>> open_store(Engine& engine, ShardId id, bool in_group);
// The start of a shard that has its engine for itself, which is opened first. `whole` false: a new
// store may take the place of one that had acknowledged something.
Result<RecoveryReport> open_and_recover(Shard& shard, bool whole = true);

inline ShardReader::Source to_read(Shard& shard) {
  return {shard.keyspace(), shard.cold_values(), shard.checkpoint()};
}

}  // namespace holdfast
