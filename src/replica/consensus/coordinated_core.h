// CoordinatedCore: a replica whose views the coordinator makes (Vertical Paxos).
//
// A change of views, as the coordinator sees it: allocate an epoch; Fence the members of the last
// active view, of whom R must answer; choose the furthest log among them; Form the view with its
// owner as the candidate, who brings W members to its log and the epoch's first entry; Ready; wait
// until no older lease can last; Activate. Only then does anything of the epoch count.
//
// Between two views, the primary sends its log to a learner as well, which may be a member of the
// next. For a change that is planned, it hands over first, if need be to itself: then nothing is
// left that is not committed when it is fenced.
//
// A primary that restarts never leads its epoch again: its log may lack what it acknowledged.
#pragma once

#include <optional>

#include "base/clock.h"
#include "replica/consensus/replica_core.h"

namespace holdfast {

class CoordinatedCore final : public ReplicaCore {
 public:
  CoordinatedCore(const ReplicaOptions& options, ReplicaState state, LogSource& source,
                  Random& random, BootTime now);

 private:
  void policy_tick() override;
  bool policy_message(const Message& message) override;
  void policy_handover() override;
  void policy_durable_start() override;
  void policy_committed() override;
  void policy_learner(const Member& learner) override;

  void fence(const Message& message);
  bool commits_first(const Message& fence);
  void form(const Message& message, const View& view);
  void activate_view(const View& view);
  void adopt(const View& view);

  const Epoch restored_epoch_;  // promised before the start
  View view_;                   // the newest that named this replica its primary
  Member learner_;
  BootTime ready_sent_at_ = kNever;
  std::optional<Message> fence_;  // put off by commits_first()
  Epoch fenced_epoch_ = 0;        // the last epoch in which a fence was put off
  BootTime fenced_at_;            // when that epoch's first fence came
};

}  // namespace holdfast
