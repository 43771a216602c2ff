// ViewChange: how the coordinator changes the view of one coordinated shard, without any I/O.
//
//   allocate   a number that no view had
//   fence      the members of the last active view: each promises it, durably, and testifies
//   choose     the furthest log among the trusted testimonies, of which there must be R
//   form       its owner becomes the candidate, with the members and the write quorum from now on
//   wait       until it is ready and no lease of an older primary can last: they are over, or it is
//              fenced
//   activate   it
//
// Every decision (allocate, form, activate) is an action that the coordinator's group commits
// before it counts: decided() comes back. Evidence is always of the last *active* view, however
// many tries there were since, and is taken only from who has promised the new epoch.
//
// After a restart of the coordinator the record says how far the change was: what was forming is
// abandoned and begun anew with a new number.
//
// Time: as in replica_core.h. Threads: the owner's.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <variant>
#include <vector>

#include "base/clock.h"
#include "replica/cluster_map.h"
#include "replica/consensus/replica_core.h"

namespace holdfast {

class ViewChange {
 public:
  struct Options {
    ShardId shard = 0;
    Duration retry_after = 30ms;  // fences and forms are sent anew
    // Testimonies enough, but not the preferred one's: it is waited for so long.
    Duration preferred_wait = 30ms;
    // A candidate that is not ready, or too few testimonies: another try, which may take twice as
    // long: the members it needs may have to be sent everything first.
    Duration give_up_after = 1s;
    Duration most_patience = 64s;
    // The same for a candidate that is at it.
    Duration most_patience_alive = 24h;
  };
  // Make the record this one; then call decided().
  struct Decide {
    ShardRecord record;
  };
  using Action = std::variant<Send, Decide>;
  using Actions = std::vector<Action>;

  ViewChange(const Options& options, ShardRecord record);

  // Begins a change; while one is under way, its next try goes by this. `members`, `write_quorum`:
  // of the new view; its candidate is taken from both the old and the new members. `preferred`:
  // leads if its log is as far as the furthest. `in_order`: the last primary is well, and is fenced
  // before the others, so that it can commit what it has.
  void begin(std::vector<Member> members, uint32_t write_quorum, Member preferred, BootTime now,
             Actions* actions, bool in_order = false);
  void receive(const Message& message, BootTime now, Actions* actions);
  void decided(BootTime now, Actions* actions);
  // `candidate_alive`: that of the view that is being formed says that it forms it.
  void tick(BootTime now, Actions* actions, bool candidate_alive = false);

  // The member has reported that commit. Until it testifies, nobody with a shorter log is chosen,
  // because then one of the others has forgotten what it acknowledged.
  void note_commit(const Member& member, Seq seq) { commits_[member] = seq; }
  // The member that the change waits for because of that; not valid(): none.
  const Member& awaited() const { return awaited_; }

  bool idle() const { return step_ == Step::kIdle; }
  const ShardRecord& record() const { return record_; }

 private:
  enum class Step : uint8_t { kIdle, kAllocating, kFencing, kDecidingForm, kForming, kActivating };
  struct Wanted {
    std::vector<Member> members;
    uint32_t write_quorum = 0;
    Member preferred;
    bool in_order = false;
  };
  struct Testimony {
    FenceOk ok;
    BootTime lease_until;
  };

  void decide(ShardRecord record, Step step, Actions* actions);
  void send(const Member& to, Epoch epoch, MessageBody body, Actions* actions) const;
  void allocate(Actions* actions);
  void try_again(bool patient, Actions* actions);
  void send_fences(Actions* actions);
  void choose(Actions* actions);
  void maybe_activate(Actions* actions);

  const Options options_;
  ShardRecord record_;
  ShardRecord deciding_;
  Step step_ = Step::kIdle;
  BootTime now_;
  BootTime since_;
  Duration patience_ = 0s;
  BootTime sent_at_;
  Wanted wanted_;  // by the present try
  Wanted next_;
  Member failed_;  // candidate of the last try; another one that is as far is better
  std::map<Member, Testimony> testimonies_;
  std::map<Member, Seq> commits_;
  Member awaited_;
  bool ready_ = false;
};

}  // namespace holdfast
