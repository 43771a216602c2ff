// Home: a primary's side of the cross-shard transactions that it leads, and Attempt: one of these
// until it is decided (docs/internals/CROSS_SHARD.md).
//
// The owner of an attempt runs its request again and again. Calls that were made before have their
// recorded results, and new ones are sent in the next round. A run without new calls is the last.
//
// Invariants:
//   T3  a decision is logged only after all locks were held at one moment, and every branch has
//       answered its Pledge.
//   T5  "commit" is said only of a committed decision, and "drop" only if there will never be one.
//   T6  a decision is kept until every settlement is committed.
//   T8  locks are waited for only in ascending order of shards.
//   T12 no branch is asked to pledge before every deferred call has run without an error.
//   T16 a batch is answered only when every shard that wrote has committed its part.
//
// Threads: the reactor's only.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/clock.h"
#include "replica/transactions/participant.h"

namespace holdfast {

inline constexpr std::string_view kWouldWait =
    "ERR these requests cannot go together, because one of them has to wait";

class Attempt;

class Home {
 public:
  // All outlive the home.
  Home(Clock& clock, Shard& shard, StepSender& sender, Participant& own)
      : clock_(clock), shard_(shard), sender_(sender), own_(own) {}
  Home(const Home&) = delete;
  Home& operator=(const Home&) = delete;

  Shard& shard() const { return shard_; }
  // The shard has begun, or ceased, to serve.
  void start();
  void stop();
  // REQUIRES: the shard serves, as for tick().
  void receive(NodeId from, ShardStep& step);
  void tick(const Excused& excused);

  // Whether every shard that wrote has committed its part. REQUIRES: the attempt was decided here,
  // in this epoch.
  bool is_settled(const AttemptId& attempt) const;
  // Whether all shards have committed what that entry may have decided, in any epoch.
  bool is_settled(Seq entry) const;

  size_t attempts() const { return attempts_.size(); }
  size_t decisions() const { return decisions_.size(); }
  uint64_t conflicts() const { return conflicts_; }  // attempts that began anew for a lock

 private:
  friend class Attempt;  // The two are one state machine, but an attempt belongs to its client.
  static constexpr Duration kTellTime = 100ms;
  static constexpr Duration kSilence = 1s, kMemoryTime = 60s;

  struct Decision {
    DecisionRecord unsettled;
    Seq seq = 0;  // 0: it was in the log when this home started
    MonoTime told_at = {};
  };

  bool gives_up(const AttemptId& attempt, MonoTime heard_at);
  void note_late(const ShardStep& step);
  void answer(NodeId from, const ShardStep& ask);
  void tell(const AttemptId& attempt, Decision& decision);
  void forget_settled();

  Clock& clock_;
  Shard& shard_;
  StepSender& sender_;
  Participant& own_;
  std::map<AttemptId, Attempt*> attempts_;
  std::map<AttemptId, Decision> decisions_;
  Seq started_at_ = 0;                      // the newest entry then
  std::map<AttemptId, MonoTime> given_up_;  // for silence, with the time at which that began
  Duration slow_answer_time_ = 0s;          // how long one of their answers took after all
  MonoTime slow_until_;
  uint64_t last_serial_ = 0, conflicts_ = 0;
};

class Attempt {
 public:
  enum class State : uint8_t {
    kRunning,  // The owner runs the request, and then calls end_run().
    kWaiting,  // The owner is woken when the state or the id has changed.
    kPledged,  // The owner calls decide().
    kFailed,   // Nothing has happened, and error() says why.
  };

  // An attempt begins as kRunning. `declared`: keys that it waits for after a conflict, although no
  // call has named them yet. REQUIRES: the home's shard serves.
  Attempt(Home& home, std::vector<LockedKey> declared, std::function<void()> wake);
  ~Attempt();
  Attempt(const Attempt&) = delete;
  Attempt& operator=(const Attempt&) = delete;

  Home& home() const { return home_; }
  // After a conflict, the attempt has another id and no recorded calls.
  const AttemptId& id() const { return id_; }
  State state() const { return state_; }
  const std::string& error() const { return error_; }

  // --- while it is running ---
  ShardId shard_of(SlotId slot);  // the same throughout the attempt
  // The slots of each shard by that, as slots_text() gives them.
  const std::map<ShardId, std::string>& all_slots();
  // The result, if the call was made at this place of an earlier run; otherwise null.
  const CallResult* call(ShardId at, ShardCall call);
  // A call whose result nobody needs may wait for its shard's next round. If it fails there, the
  // attempt begins anew, and defers nothing. After defer(), no run may come to this place again.
  bool may_defer() const;
  void defer(ShardId at, ShardCall call);
  // Later runs begin at this place, to which rewind() goes back. REQUIRES: knows_all().
  void mark() { mark_ = place_; }
  void rewind() { place_ = mark_; }
  bool knows_all() const { return place_ <= sent_; }  // results of the calls so far
  // No run will make the calls so far again, so places count from 0. REQUIRES: knows_all().
  void forget_calls();
  size_t lock_bytes() const { return lock_bytes_; }      // roughly, for the keys of those calls
  size_t result_bytes() const { return result_bytes_; }  // of the calls that are not forgotten
  // `keeps`: whether the effects are to happen, if this was the last run.
  void end_run(bool keeps);
  void fail(std::string_view error);
  // From now on, a key that is locked fails the attempt with kWouldWait.
  void never_wait() { waits_ = false; }
  // If the other waits at the same home for a key that this one has waited for, this one wants the
  // other's keys too from now on. The owner must then end the other.
  bool take_over(const Attempt& other);

  // Emits the effects of the home's own branch, and the decision. False: the attempt has failed.
  // REQUIRES: a command is begun on the home's shard, and has emitted nothing.
  bool decide();
  bool took_effect() const { return took_effect_; }  // A decided attempt has written or published.

 private:
  friend class Home;
  static constexpr size_t kMaxDeferredBytes = 64 << 10;  // Then the next round takes them all.

  struct Recorded {
    ShardId at;
    ShardCall call;
    CallResult result = {};
  };
  struct Branch {
    NodeId node = 0;  // that was asked last
    Serial serial;
    uint32_t round = 0;
    bool wrote = false, awaited = false;
    std::vector<size_t> calls;  // of this round, by their places
    size_t deferred = 0;        // calls that go before those
    MonoTime heard_at = {};
  };

  bool awaits_any() const;
  void begin();
  void end();
  void send(ShardId to, ShardStep::Body body);
  void send_calls(bool all_deferred);
  void go_on();
  void pledge();
  void take(Branch& branch, Tried& step);
  void want_keys_of(const ShardCall& call);
  void begin_anew();
  void receive(ShardStep& step);
  void tick(const Excused& excused);

  Home& home_;
  const std::function<void()> wake_;
  const MonoTime came_at_ = home_.clock_.mono();
  AttemptId id_;
  State state_ = State::kRunning;
  std::string error_;
  std::set<LockedKey> wanted_;      // after a conflict, before the first run
  std::map<ShardId, Try> to_lock_;  // those of them that are not asked for yet
  std::unordered_map<SlotId, ShardId> shards_;
  std::vector<ShardId> all_shards_;  // by slot; it replaces shards_ once all_slots() was called
  std::map<ShardId, std::string> all_slots_;
  std::map<ShardId, Branch> branches_;
  std::deque<Recorded> calls_;
  size_t place_ = 0, mark_ = 0, sent_ = 0;  // in calls_
  std::map<ShardId, std::vector<ShardCall>> deferred_;
  size_t deferred_bytes_ = 0;  // roughly, since deferred_ was last empty
  size_t lock_bytes_ = 0, result_bytes_ = 0;
  uint32_t conflicts_ = 0;
  std::optional<bool> keeps_;  // after the last run
  bool waits_ = true, defers_ = true, pledging_ = false, took_effect_ = false;
};

}  // namespace holdfast
