// ReplicaCore: the protocol of one replica of a shard's log, without any I/O: events go in, actions
// come out. How a log is copied, committed, caught up and read behind is the same for every shard;
// how a replica comes to lead is not: CoordinatedCore is told by the coordinator, ElectedCore
// (Raft) by votes.
//
// The leader of an epoch writes entries and sends them to the members (Prepare), who acknowledge
// what is the same as the leader's and on stable media (PrepareOk). An entry is committed when W
// members have it so, and the epoch's first entry with it.
//
// Invariants, asserted (docs/internals/REPLICATION.md gives the history behind each):
//   R1  a promise is durable before any message that depends on it; it never decreases.
//   R2  PrepareOk(s): the log is that of this epoch's leader up to s, and on stable media.
//   R3  nothing is committed before the epoch's first entry is, nor before the epoch is active.
//   R4  nothing committed is ever truncated.
//   R5  one leader an epoch.
//   R6  a read is confirmed by messages sent after it was asked for. Only with `lease_reads` is a
//       lease enough, which ends before any later leader may begin.
//
// Time: that of the clock that runs on while the machine sleeps (Clock::boot), which is read anew
// for every event. Safety rests on no clock but for leases, which assume that two clocks drift by
// less than kDrift over one lease.
//
// Threads: the owner's.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "base/clock.h"
#include "base/random.h"
#include "engine/engine.h"
#include "replica/consensus/log_tail.h"
#include "replica/consensus/message.h"
#include "replica/consensus/replica_options.h"
#include "replica/consensus/view.h"

namespace holdfast {

// --- events ---

struct Tick {};  // time has passed; at least every heartbeat / 2
struct Received {
  Message message;
};
// REQUIRES: accepting(). The slice follows the log's end.
struct Proposed {
  LogSlice slice;
};
// The write of that number, asked for by an action, is on stable media. Appends and truncations
// complete in order, and so do hard states.
struct Written {
  uint64_t write = 0;
};
// May what is committed now be read? Answered once by ReadReady.
struct ReadAsked {
  uint64_t token = 0;
};
// The reads of a turn have been made, so the round that await_round() has named may begin.
struct ReadsGathered {};
// Let `to` lead, soon and in order. With a coordinator also the leader itself, of a view with other
// members.
struct HandOver {
  Member to;
};
// The coordinators want that one to get the log, too, from whoever leads; not valid(): nobody. It
// counts for nothing until it is a member.
struct LearnerIs {
  Member learner;
};
// These are the first members of an elected group, each of which has to be told the same. Nothing
// happens if there is a log already, unless it is a single server's and they are this one alone.
struct Found {
  Membership members;
};
// Of an elected group. REQUIRES: ElectedCore::may_change().
struct ChangeMembers {
  Membership to;
};
struct StoreFailed {};
// A checkpoint covers the log up to there, which may not be kept any more once this was taken.
// REQUIRES: it is committed, and durable() here: what a truncation takes away is neither.
struct Released {
  LogPosition upto;
};
// A snapshot was installed in place of the whole state, durably: the log goes on behind it.
// REQUIRES: wants_snapshot() when that began and now, and no write of the log on its way.
struct SnapshotInstalled {
  LogSummary log;
  Membership members;  // of an elected group, then
};
// The snapshot for that member was sent and installed there (or given up).
struct SnapshotSent {
  Member to;
  bool installed = false;
};
// What a ReadLog asked for, or why there is none. kNotFound: it is not kept any more.
struct LogRead {
  uint64_t read = 0;
  Status status;
  Bytes entries;
};
// That member computes and answers nothing meanwhile (beacon.h): it is not gone.
struct MemberBusy {
  Member member;
  Epoch may_lead_from = 0;  // its ReplicaCore::may_lead_from(), or 0 if it does not tell
};
// Whether the state that the log is applied to is all there. Without it nobody may lead.
struct StateWhole {
  bool whole = true;
};
// The coordinators have made a view of that epoch active, and this replica is none of its members,
// nor its learner.
struct LeftOut {
  Epoch epoch = 0;
};
// Whether anybody in this process reads the log as it is committed: then its newest entries stay in
// memory, though no other member may want them.
struct LogFollowed {
  bool followed = true;
};
// The entries behind that one stay in memory (LogTail::hold).
struct LogHeld {
  Seq behind = LogTail::kNothingHeld;
};
// Whether this member should leave elections to others, as long as one of them can win.
struct StandsBack {
  bool on = false;
};
using Event =
    std::variant<Tick, Received, Proposed, Written, ReadAsked, HandOver, Found, ChangeMembers,
                 StoreFailed, Released, SnapshotInstalled, SnapshotSent, LogRead, MemberBusy,
                 StateWhole, LeftOut, LearnerIs, LogFollowed, LogHeld, StandsBack, ReadsGathered>;

// --- actions, to be done in order ---

struct Send {
  Message message;
};
struct AppendLog {
  uint64_t write = 0;
  LogSlice slice;
};
struct TruncateLog {
  uint64_t write = 0;
  Seq last_kept = 0;
};
struct SaveHardState {
  uint64_t write = 0;
  HardState state;
};
// Everything up to here is committed.
struct Committed {
  LogPosition upto;
};
struct RoleChanged {
  Role role;
  Epoch epoch;
};
struct ReadReady {
  uint64_t token = 0;
  bool ok = false;  // false: this replica does not lead (any more)
};
// confirmed() has grown, and replies may have waited for that.
struct RoundConfirmed {};
// Entries from `from` on are to be read back from the device; LogRead is to follow. At least one,
// and no more once there are `max_bytes`.
struct ReadLog {
  uint64_t read = 0;
  Seq from = 0;
  uint64_t max_bytes = 0;
};
// That member is too far behind the log.
struct SendSnapshot {
  Member to;
};
// What ChangeMembers asked for can be done now: it is to be asked again, in a later step.
struct ChangeAgain {
  Membership to;
};
using Action = std::variant<Send, AppendLog, TruncateLog, SaveHardState, Committed, RoleChanged,
                            ReadReady, ReadLog, SendSnapshot, ChangeAgain, RoundConfirmed>;

// What a replica finds of itself at start.
struct ReplicaState {
  HardState hard_state;
  LogPosition base;     // of the checkpoint: committed
  LogSummary log;       // to its end
  bool trusted = true;  // false: the end of the log could not be proven
  bool whole = true;    // as StateWhole
  // No other store has ever had a part of this log (ElectedCore): there is nobody to ask for votes,
  // and what is on the device is committed.
  bool alone = false;
};

// How far a leader has brought a member.
struct PeerStatus {
  Member member;
  std::string_view state;
  Seq next = 0;     // to be sent
  Seq durable = 0;  // there
  uint64_t in_flight_bytes = 0;
  BootTime heard_at = {};
};

class ReplicaCore {
 public:
  static constexpr BootTime kNever = BootTime(Duration::min() / 2);
  // Steps are never that far apart: it was stopped, or was not given the processor.
  static constexpr Duration kAsleepTime = 100ms;
  // Such a sleep still counts as this much time, because the sleeper listens between two of them.
  // Otherwise a node whose turns are all long would never miss anybody.
  static constexpr Duration kCountedOfSleep = 20ms;

  using Actions = std::vector<Action>;

  virtual ~ReplicaCore() = default;
  ReplicaCore(const ReplicaCore&) = delete;
  ReplicaCore& operator=(const ReplicaCore&) = delete;

  // Appends what is to be done to `actions`. Never calls back.
  void step(const Event& event, BootTime now, Actions* actions);

  const Member& self() const { return options_.self; }
  Role role() const { return role_; }
  Epoch epoch() const { return promised_.promised_epoch; }
  // What it goes by; it may not be durable yet.
  const HardState& promised() const { return promised_; }
  const Member& leader() const { return leader_; }  // of the epoch, as far as it is known
  const LogPosition& last() const { return tail_.last(); }
  const ReplicaOptions& options() const { return options_; }
  const LogTail& tail() const { return tail_; }
  // Drops from memory all that is on the device.
  void forget_log() {
    tail_.committed(last().seq, false);
    tail_.keep(0);
  }
  void evict_log(Seq upto) { tail_.evict(upto); }
  // A member has in memory what it was sent until its device has that, so the window shrinks too.
  void shrink_log(uint64_t bytes) {
    constexpr uint64_t kLeastWindowBytes = 512 << 10;
    tail_.shrink(bytes);
    options_.window_bytes = std::clamp(bytes, kLeastWindowBytes, ReplicaOptions().window_bytes);
  }
  const LogPosition& committed() const { return committed_; }
  Seq durable() const { return durable_; }
  bool trusted() const { return trusted_; }
  bool whole() const { return whole_; }
  bool log_idle() const { return log_writes_.empty(); }  // no write of it is on its way
  uint64_t unwritten_bytes() const { return log_write_bytes_; }
  // The device completed a write at that time, perhaps of another shard, so it had not stalled.
  void device_wrote(BootTime at) { device_wrote_at_ = std::max(device_wrote_at_, at); }
  // Whether its leader is to hear that the device has no room for more data.
  void set_full(bool full) { full_ = full; }
  // This leader has a quorum only with members whose disks are full.
  bool copies_are_full() const { return copies_are_full_; }
  // The newest commit index that the epoch's leader has told this replica; 0: none yet.
  Seq leader_commit() const { return leader_commit_; }
  const std::vector<Member>& members() const { return members_; }
  uint32_t write_quorum() const { return write_quorum_; }
  // Of an elected group; empty where the coordinator decides who is a member.
  virtual const Membership& membership() const;
  // As of that entry, for a checkpoint of it. REQUIRES: seq >= base.
  virtual const Membership& membership_at(Seq seq) const;
  // Whether any part of the log that this replica has had since its start names that member.
  virtual bool was_member(const Member&) const { return false; }
  // Why the leader cannot change the members so now; ok: ChangeMembers will do it.
  virtual Status may_change(const Membership& to) const;
  std::vector<PeerStatus> peer_status() const;
  // Whether this leader hears that member, and the member has nearly all of the log durably.
  bool nearly_caught_up(const Member& member) const;
  bool start_committed() const { return leading() && committed_.seq >= epoch_start_; }
  bool stands_back() const { return stands_back_; }
  // Still as ReplicaState says.
  bool alone() const { return alone_; }
  // Other members may want its log, now or later.
  bool has_others() const { return !only_voter() || !learners_.empty(); }
  // Its epoch's leader was heard from lately, or is itself.
  bool hears_leader(BootTime now) const {
    return leader_.valid() &&
           (leader_ == self() || awake(now) - leader_heard_at_ < options_.silence);
  }
  // This replica leads no epoch before that one, and never will. The number does not decrease.
  Epoch may_lead_from() const {
    return leading() || role_ == Role::kCandidate ? epoch() : epoch() + 1;
  }
  // Leads an active epoch.
  bool serving() const { return role_ == Role::kPrimary; }
  // Serves, and everything before its epoch is committed.
  bool ready() const { return serving() && start_committed(); }
  // Proposals may be made: it serves, its quorum and its disk answer, and it hands nothing over.
  bool accepting(BootTime now) const;
  // A member is to lead instead, soon.
  bool hands_over() const { return handover_.has_value(); }
  bool disk_stalled(BootTime now) const { return awake(now) >= disk_stalls_at(); }
  // When it will be, as long as nothing happens.
  BootTime disk_stalls_at() const;
  // Whether a snapshot of the log up to there may take the place of this one. Not if the log goes
  // on behind it: entries may have been acknowledged there (I26).
  bool wants_snapshot(const LogPosition& upto) const;
  // Until when the others have promised not to replace this leader, as long as nothing happens.
  BootTime lease_end() const;
  // Whether the lease is proof that this replica leads. Otherwise it only makes that likely.
  bool trusts_lease() const;
  // Such a proof covers this instant. The clock must have been read after the request came in.
  bool lease_valid(BootTime now) const { return trusts_lease() && now < lease_end(); }
  // What has been read so far may be shown when confirmed() has reached the round that this
  // returns. A leader does not hand over before that. REQUIRES: serving().
  uint64_t await_round() { return awaited_round_ = round_ + 1; }
  uint64_t confirmed() const { return confirmed_; }
  // That round has not begun yet, and no other is under way.
  bool may_begin_round() const { return awaited_round_ > round_ && confirmed_ == round_; }
  // Whether that message alone proves that this replica led when it was sent, because its sender
  // and this replica are W members.
  bool is_confirmed_by(const Message& message) const;

 protected:
  // All outlive the core.
  ReplicaCore(const ReplicaOptions& options, ReplicaState state, LogSource& source, Random& random,
              BootTime now);

  struct Peer {
    enum State : uint8_t { kMatching, kReplicating, kSnapshot };
    struct InFlight {
      Seq last;
      uint64_t bytes;
    };
    struct Round {
      uint64_t number;
      Seq next;  // what would have been sent next then
    };

    State state = kMatching;
    LogPosition sent;             // the last entry that was, or that both have
    Seq common = 0;               // both had it when that was last found out
    BootTime probed_at = kNever;  // whether entries were lost was asked
    uint64_t read = 0;            // of the entries behind it, on its way; 0: none
    Seq durable = 0;              // there, in this epoch
    uint64_t match_round = 0;
    BootTime match_sent_at = {};
    uint64_t asked = 0;  // by a MatchPoint
    std::deque<InFlight> in_flight;
    uint64_t in_flight_bytes = 0;
    std::deque<Round> rounds;
    uint64_t round_ok = 0;               // newest that was answered
    BootTime round_ok_sent_at = kNever;  // when that one was sent
    bool is_quick = false;               // It was needed for the last round that was confirmed.
    BootTime heard_at = kNever;
    BootTime stuck_at = kNever;  // when it last answered as one that counts for no write
    bool full = false;
  };

  // --- what the ways to lead decide ---
  virtual void policy_tick() = 0;
  // True: the message was its own.
  virtual bool policy_message(const Message& message) = 0;
  virtual void policy_promised() {}         // the newest promise is durable
  virtual void policy_handover() = 0;       // the target has everything
  virtual void policy_durable_start() = 0;  // the epoch's first entry is on W members' media
  virtual void policy_committed() {}        // or confirmed
  virtual void policy_log_changed(Seq /*from*/) {}  // entries from there on are new
  virtual void policy_released() {}
  virtual void policy_snapshot(const SnapshotInstalled&) {}
  virtual void policy_found(const Membership&) {}
  virtual void policy_change(const Membership&) {}
  virtual void policy_not_whole() {}
  virtual void policy_slept(Duration /*time*/) {}  // That time was no silence of the leader.
  virtual void policy_learner(const Member&) {}

  // --- both ways ---
  BootTime now() const { return now_; }
  Random& random() { return random_; }
  template <typename Action>
  void act(Action action) {
    actions_->emplace_back(std::in_place_type<Action>, std::move(action));
  }
  void send(const Member& to, Epoch epoch, MessageBody body);
  void send(const Member& to, MessageBody body) { send(to, epoch(), std::move(body)); }
  // Sends when the newest promise is durable (R1), unless a later one is made before.
  void send_when_promised(const Member& to, MessageBody body);
  // Promises an epoch, follows nobody. REQUIRES: epoch >= epoch(), or a first vote in this one.
  void promise(Epoch epoch, StoreId vote);
  void save_promise();
  bool promise_durable() const { return saved_ == promised_; }
  void set_role(Role role);
  void follow(const Member& leader);
  // Begins to lead the promised epoch with its first entry.
  void lead(Role role, std::string_view start_payload);
  void activate();
  // Leads the first epoch from the start on, without an entry or a promise that says so. REQUIRES:
  // the state is `alone`, and whole.
  void lead_alone();
  // Other stores are going to have the log, too.
  void end_alone();
  // Leads no more, in an epoch that goes on without a leader.
  void resign();
  void set_members(std::vector<Member> members, std::vector<Member> learners, uint32_t quorum);
  void append_local(const LogSlice& slice);
  // Appends an entry of the leader's own and has it sent.
  void append_own(EntryKind kind, std::string_view payload);
  bool leading() const { return leader_ == self(); }
  // Nobody else could lead: whatever its device does, there is nobody to look dead for.
  bool only_voter() const { return !options_.coordinated && members_.size() == 1 && has(self()); }
  bool start_durable() const { return start_durable_; }
  // Whether W members, self counted, that are good for that were heard from after that instant.
  enum class GoodFor : uint8_t { kReads, kWrites, kMoreData };
  bool heard_quorum(GoodFor use, BootTime since) const;
  // What a lease that was granted to others may still last.
  Duration lease_left() const;
  BootTime leader_heard_at() const { return leader_heard_at_; }
  BootTime busy_heard_at() const { return busy_heard_at_; }
  BootTime led_since() const { return led_since_; }
  // No lease for the rest of the epoch: somebody was told to lead without waiting for it, and that
  // word may be heard late, when the handover was given up.
  void renounce_lease() { lease_renounced_ = true; }
  bool has(const Member& member) const;
  std::map<Member, Peer>& peers() { return peers_; }
  LogTail& log() { return tail_; }
  void advance_commit();
  const HandOver* handing_over() const { return handover_ ? &*handover_ : nullptr; }
  // As while it hands over, to nobody whom it knows.
  void take_no_proposals() {
    if (!handover_) handover_since_ = now_;
    if (!handover_) handover_ = HandOver{};
  }
  void check_handover();
  // No reply waits for a commit or a round, so no client loses anything if this leader goes.
  bool may_step_down() const { return committed_ == last() && !awaits_round(); }
  bool awaits_round() const { return confirmed_ < awaited_round_; }

 private:
  struct Outstanding {
    uint64_t write;
    BootTime since;  // when a slow device would begin to be late with it
    Seq last;        // durable with it
    uint64_t bytes;
  };
  struct Read {
    uint64_t token;
    uint64_t round;  // confirms it
  };

  void slept(Duration time);
  // The time up to which silence counts, before a step has seen that it slept.
  BootTime awake(BootTime now) const { return std::min(now, now_ + kAsleepTime); }
  void receive(const Message& message);
  bool from_leader(const Message& message);
  // replica_follower.cc
  void on(const Message& message, const Prepare& prepare);
  void on(const Message& message, const Heartbeat& heartbeat);
  void on(const Message& message, const LogMatch& match);
  bool append_prepared(const Prepare& prepare, const LogSlice& slice);
  void acknowledge(bool even_if_nothing_new);
  Seq acknowledged() const;  // 0 while the end of the log is not proven
  void regain_trust();
  void left_out(Epoch active);
  void truncate(Seq last_kept);
  void learn_commit(Seq of_leader);
  void commit_to(Seq seq);
  // replica_leader.cc
  void on(const Message& message, const PrepareOk& ok);
  void on(const Message& message, const PrepareReject& reject);
  void on(const Message& message, const HeartbeatOk& ok);
  void on(const Message& message, const MatchPoint& point);
  void propose(const LogSlice& slice);
  void peer_has(Peer& peer, Seq durable, Seq matched);
  void copied(const Member& id);
  void begin_match(const Member& id, Peer& peer);
  void look_for_loss(const Member& id, Peer& peer, Seq matched);
  void send_match(const Member& id, Peer& peer);
  void replicate(const Member& id, Peer& peer);
  void send_entries(const Member& id, Peer& peer, const LogSlice& slice);
  void take(const LogRead& read);
  void beat();
  void begin_read_round();
  void note_quick_members(uint64_t round);
  void leader_tick();
  void look_at_room();
  void answer_reads();
  uint64_t confirmed_round() const;
  template <typename Value>
  Value reached_by(size_t others, Value Peer::* field, Value none) const;
  Seq quorum_durable() const;
  void written(uint64_t write);
  void stop_leading();

  ReplicaOptions options_;
  Random& random_;
  BootTime now_;
  Actions* actions_ = nullptr;

  LogTail tail_;
  HardState promised_;  // what we go by
  HardState saved_;     // what is durable
  Role role_ = Role::kFenced;
  Member leader_;
  LogPosition committed_;
  Seq durable_;
  bool trusted_;
  bool whole_;
  bool stands_back_ = false;
  bool full_ = false;
  const Epoch started_epoch_;  // promised before the start
  uint64_t trust_asks_ = 0;    // names this start, if the end of the log could not be proven
  Seq trust_from_ = 0;  // with everything up to here from a leader, the end of the log is proven
  uint64_t next_write_ = 1;
  std::deque<Outstanding> log_writes_;
  uint64_t log_write_bytes_ = 0;  // of all of them
  BootTime device_wrote_at_ = kNever;
  BootTime busy_heard_at_ = kNever;  // from any voter
  std::map<uint64_t, std::pair<HardState, BootTime>> saves_;
  std::vector<Message> deferred_;  // wait for the newest promise

  // As a follower.
  Seq matched_ = 0;       // same as the leader's up to here
  Seq acknowledged_ = 0;  // told so
  Seq leader_commit_ = 0;
  BootTime leader_heard_at_;
  BootTime granted_at_;  // when a lease was granted last; at start: it may have been just before

  // As a leader.
  std::vector<Member> members_, learners_;
  uint32_t write_quorum_ = 0;
  std::map<Member, Peer> peers_;
  Seq epoch_start_ = 0;
  bool alone_ = false;
  bool active_ = false;
  bool start_durable_ = false;
  uint64_t round_ = 0;
  uint64_t confirmed_ = 0;      // the newest round that W members have answered
  uint64_t awaited_round_ = 0;  // see await_round()
  uint64_t ticked_round_ = 0;   // the newest at the last tick
  uint64_t beat_round_ = 0;     // the newest that was sent to all
  uint64_t match_round_ = 0;
  uint64_t reads_asked_ = 0;
  std::deque<std::pair<uint64_t, BootTime>> rounds_;  // some of them, with the time of each
  BootTime beat_at_;
  BootTime led_since_;
  bool lease_renounced_ = false;
  bool copies_are_full_ = false;
  std::deque<Read> reads_;  // in order of their rounds
  std::optional<HandOver> handover_;
  BootTime handover_since_;
};

}  // namespace holdfast
