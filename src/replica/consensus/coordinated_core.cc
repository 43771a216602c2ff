// See coordinated_core.h.
#include "replica/consensus/coordinated_core.h"

#include <utility>

#include "base/assert.h"
#include "base/mutant.h"

namespace holdfast {
namespace {

ReplicaOptions coordinated(ReplicaOptions options) {
  options.coordinated = true;
  return options;
}

}  // namespace

CoordinatedCore::CoordinatedCore(const ReplicaOptions& options, ReplicaState state,
                                 LogSource& source, Random& random, BootTime now)
    : ReplicaCore(coordinated(options), std::move(state), source, random, now),
      restored_epoch_(epoch()) {}

bool CoordinatedCore::policy_message(const Message& message) {
  if (std::holds_alternative<Fence>(message.body)) {
    fence(message);
  } else if (const auto* body = std::get_if<Form>(&message.body)) {
    form(message, body->view);
  } else if (const auto* active = std::get_if<Activate>(&message.body)) {
    activate_view(active->view);
  } else {
    return false;
  }
  return true;
}

void CoordinatedCore::fence(const Message& message) {
  if (message.epoch < epoch()) {
    send(message.from, Stale{epoch()});
    return;
  }
  if (commits_first(message)) return;
  if (message.epoch > epoch() && !mutant(Mutant::kTestifyUnfenced)) promise(message.epoch, 0);
  if (leading()) return;  // a late copy of the fence that made it candidate
  const Duration left = mutant(Mutant::kForgetLease) ? 0s : lease_left();
  const bool trusted_now = trusted() || mutant(Mutant::kTestifyUntrusted);
  FenceOk ok{last(), committed().seq, trusted_now, static_cast<uint32_t>((left + 999ns) / 1us)};
  Message answer{options().shard, message.epoch, self(), message.from, ok};
  if (mutant(Mutant::kTestifyUnfenced)) {
    act(Send{std::move(answer)});
  } else {
    send_when_promised(message.from, ok);
  }
}

// A primary that is fenced with uncommitted entries has to reload its shard, and closes the clients
// whose replies wait. So it puts the fence off until none do. That is safe: to everybody else the
// fence is just a late message.
bool CoordinatedCore::commits_first(const Message& fence) {
  if (fence.epoch == epoch() || !serving() || may_step_down()) return false;
  if (std::exchange(fenced_epoch_, epoch()) != epoch()) fenced_at_ = now();
  if (now() - fenced_at_ >= options().handover_time) return false;
  fence_ = fence;
  take_no_proposals();
  return true;
}

void CoordinatedCore::policy_committed() {
  check_handover();
  if (fence_ && may_step_down()) fence(*std::exchange(fence_, {}));
}

void CoordinatedCore::form(const Message& message, const View& view) {
  if (message.epoch < epoch()) {
    send(message.from, Stale{epoch()});
    return;
  }
  const bool resumes = view.epoch <= restored_epoch_ && !mutant(Mutant::kResumeEpoch);
  if (view.primary != self() || resumes || !trusted()) return;
  if (view.epoch == epoch() && leader().valid()) return;  // a copy
  // Its testimony was given with a promise of this epoch: whoever has not made that did not
  // testify.
  if (view.epoch > epoch() && !mutant(Mutant::kTestifyUnfenced)) return;
  if (view.epoch > epoch()) promise(view.epoch, 0);
  adopt(view);
  lead(Role::kCandidate, {});
}

void CoordinatedCore::adopt(const View& view) {
  view_ = view;
  std::vector<Member> learners;
  if (learner_.valid() && !view.has(learner_)) learners.push_back(learner_);
  set_members(view.members, std::move(learners), view.write_quorum);
}

void CoordinatedCore::policy_learner(const Member& learner) {
  if (learner == learner_) return;
  learner_ = learner;
  if (leading()) adopt(view_);
}

void CoordinatedCore::policy_durable_start() {
  ready_sent_at_ = now();
  send_when_promised(kCoordinatorMember, Ready{});
}

void CoordinatedCore::policy_tick() {
  if (fence_) fence(*std::exchange(fence_, {}));
  const bool waits = role() == Role::kCandidate && start_durable();
  if (waits && now() - ready_sent_at_ >= options().heartbeat) policy_durable_start();
}

void CoordinatedCore::activate_view(const View& view) {
  if (mutant(Mutant::kResumeEpoch) && view.epoch == restored_epoch_ && !leader().valid() &&
      view.primary == self() && epoch() == restored_epoch_) {
    adopt(view);
    lead(Role::kCandidate, {});
  }
  if (view.epoch != epoch() && !mutant(Mutant::kStaleActivate)) return;
  if (role() != Role::kCandidate) return;
  view_ = view;
  activate();
}

void CoordinatedCore::policy_handover() {
  const Member to = handing_over()->to;
  send(kCoordinatorMember, HandedOver{to});
}

}  // namespace holdfast
