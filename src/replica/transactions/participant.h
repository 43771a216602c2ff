// Participant: a primary's side of the cross-shard transactions that use its keys
// (docs/internals/CROSS_SHARD.md). It has a *branch* of each: the locks, and the effects that the
// transaction will have here if its home decides so.
//
// Invariants:
//   T1  nothing changes a locked key but its own settlement, and nothing reads one that is locked
//       exclusively.
//   T2  between turns, the keyspace shows no effects of an undecided transaction.
//   T4  only the home's word ends a pledge. A new primary locks the keys of all pledges before it
//       serves.
//   T10 a pledge holds no effect of a refused command, and no limit refuses its settlement.
//
// Threads: the reactor's only.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/lifetime.h"
#include "replica/consensus/published.h"
#include "replica/shard.h"
#include "replica/transactions/drafts.h"
#include "replica/transactions/step_sender.h"

namespace holdfast {

inline constexpr std::string_view kShardChanges =
    "TRYAGAIN A shard of this transaction is changing its primary or its slots";
inline constexpr std::string_view kTooLargeForShards =
    "ERR a request over several shards may write or copy at most 64 MiB at each: split it, or give "
    "its keys a common hash tag";

// What a branch has done so far. None of it has happened until the branch is settled.
struct BranchWork {
  int64_t now_ms = 0;  // for all its commands
  std::string effects = {};
  size_t most_bytes = Drafts::kMaxBytes;  // of those
  Drafts drafts = {};
  Seq seen = 0;  // the newest entry that its replies show
  // The messages for this node's subscribers, as PubSub holds them, and for the other nodes. They
  // are not logged, so a failover loses them.
  std::string messages = {};
  std::vector<Published> relayed = {};

  bool wrote() const { return !effects.empty() || !messages.empty() || !relayed.empty(); }
};

// What the hooks keep for a branch until its calls have run.
struct BranchPreparation {
  virtual ~BranchPreparation() = default;
};

class Participant {
 public:
  // A hook that waits calls what `waker` gives in a later turn, and is then called again.
  struct Preparing {
    std::unique_ptr<BranchPreparation>& preparation;
    std::function<std::function<void()>()> waker;
  };
  struct Hooks {
    // Gets what the calls need from the device. False: it waits.
    std::function<bool(std::span<const ShardCall>, Preparing&)> prepare;
    // Runs the calls as a trial, and adds to the work. Returns an error if they cannot run, and
    // nothing if they have met a page for which it waits.
    std::function<std::optional<std::string>(std::span<const ShardCall>, Preparing&, BranchWork&,
                                             std::vector<CallResult>*)>
        run;
    std::function<bool(SlotId)> serves;
    // The work is in the shard's newest entry.
    std::function<void(BranchWork&)> settled;
    // Commands that wait for locks should look again, in a task that this posts.
    std::function<void()> wake;
    std::function<void(const LockedKey&)> found_locked;
  };

  // All references outlive the participant.
  Participant(Reactor& reactor, Shard& shard, StepSender& sender, Hooks hooks)
      : reactor_(reactor), shard_(shard), sender_(sender), hooks_(std::move(hooks)) {}
  ~Participant() { stop(); }
  Participant(const Participant&) = delete;
  Participant& operator=(const Participant&) = delete;

  // The shard has begun, or ceased, to serve.
  void start();
  void stop();
  // REQUIRES: the shard serves, as for what follows.
  void receive(NodeId from, ShardStep& step);
  void tick(const Excused& excused);
  // Lets all who wait for locks look again, as when a branch has ended.
  void grant_soon();

  // The home's own branch needs no pledge, because its effects go into the decision's entry.
  bool has(const AttemptId& attempt, const Serial& branch) const;
  // Other shards are about to unlock what the attempt has read. From now on, readers of all keys
  // and readers at replicas wait for the home's own branch, as they would for a pledge (T14).
  void bind(const AttemptId& attempt);
  // Emits the effects and ends the branch. False: the device or the allocator has failed, and
  // nothing has changed. REQUIRES: a command is begun, and has emitted nothing.
  bool settle(const AttemptId& attempt);

 private:
  static constexpr Duration kAskInterval = 100ms;
  static constexpr Duration kPatience = 5s;  // of a branch that has pledged nothing

  struct Branch : KeyLocks::Owner {
    Serial serial;
    NodeId leader = 0;                               // of the attempt
    uint32_t round = 0;                              // that comes next
    std::vector<ShardCall> calls;                    // of this round
    MonoTime called_at = {};                         // when they came
    std::unique_ptr<BranchPreparation> preparation;  // of those; null if they have lacked nothing
    BranchWork work;
    Seq pledge_seq = 0;
    uint64_t index_hold = 0;  // see Reads::hold_index(), while it is bound
    MonoTime asked_at = {};
    MonoTime heard_at = {};  // when its home was last heard, plus the silence that is excused
    bool vetted = true;      // false: an older program pledged it, possibly with refused effects
  };

  void take(NodeId from, const AttemptId& attempt, Try& step);
  void take(NodeId from, const AttemptId& attempt, const Pledge& step);
  void take(NodeId from, const AttemptId& attempt, const Decided& step);
  bool serves_all(std::span<const LockedKey> keys) const;
  bool waits_for_pledges(Branch& branch);
  Preparing preparing(Branch& branch);
  void prepare_again(const AttemptId& attempt, const Serial& serial);
  void run_after_wait(Branch& branch);
  void run(Branch& branch);
  void keep_tally(const AttemptId& attempt, const ShardCall& call, CallResult* result);
  void refuse(Branch& branch, Tried::Outcome outcome, std::string_view error = {});
  void confirm(Branch& branch);
  void emit_settled(const Branch& branch, const Effect& effect);
  void end_pledge(Branch& branch, bool commits);
  void erase(Branch& branch);
  ShardStep step_of(const AttemptId& attempt, ShardStep::Body body) const {
    return {attempt, shard_.id(), std::move(body)};
  }
  MonoTime now() const { return reactor_.clock().mono(); }

  Reactor& reactor_;
  Shard& shard_;
  StepSender& sender_;
  const Hooks hooks_;
  std::map<AttemptId, Branch> branches_;
  std::set<AttemptId> behind_pledges_;  // whose calls read all keys, and have to wait
  std::map<AttemptId, Tally> tallies_;  // that branches have begun
  uint64_t last_serial_ = 0;
  bool grants_soon_ = false;
  Lifetime lifetime_;
};

}  // namespace holdfast
