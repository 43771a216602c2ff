// See view_change.h.
#include "coord/view_change.h"

#include <algorithm>

#include "base/assert.h"
#include "base/mutant.h"

namespace holdfast {
namespace {

// The last primary has this long to commit what it has before the other members are fenced.
constexpr Duration kInOrderTime = ReplicaOptions().handover_time + 50ms;

}  // namespace

ViewChange::ViewChange(const Options& options, ShardRecord record)
    : options_(options), record_(std::move(record)) {}

void ViewChange::send(const Member& to, Epoch epoch, MessageBody body, Actions* actions) const {
  actions->emplace_back(
      Send{Message{options_.shard, epoch, kCoordinatorMember, to, std::move(body)}});
}

void ViewChange::decide(ShardRecord record, Step step, Actions* actions) {
  step_ = step;
  since_ = now_;
  deciding_ = std::move(record);
  actions->emplace_back(Decide{deciding_});
}

void ViewChange::begin(std::vector<Member> members, uint32_t write_quorum, Member preferred,
                       BootTime now, Actions* actions, bool in_order) {
  HF_ASSERT(write_quorum >= 1 && write_quorum <= members.size());
  now_ = now;
  next_ = {std::move(members), write_quorum, preferred, in_order};
  if (step_ != Step::kIdle) return;
  patience_ = options_.give_up_after;
  failed_ = {};
  allocate(actions);
}

void ViewChange::allocate(Actions* actions) {
  ShardRecord next = record_;
  next.allocated = std::max({record_.allocated, record_.active.epoch, record_.forming.epoch}) + 1;
  if (mutant(Mutant::kReuseEpoch) && record_.allocated != 0) next.allocated = record_.allocated;
  next.forming = {};
  wanted_ = next_;
  testimonies_.clear();
  ready_ = false;
  decide(std::move(next), Step::kAllocating, actions);
}

// `patient`: with a candidate that was at it. Only that earns more than the usual patience.
void ViewChange::try_again(bool patient, Actions* actions) {
  const Duration most =
      patient ? options_.most_patience_alive : std::max(patience_, options_.most_patience);
  patience_ = std::min(2 * patience_, most);
  next_.in_order = false;
  failed_ = record_.forming.primary;
  allocate(actions);
}

void ViewChange::send_fences(Actions* actions) {
  sent_at_ = now_;
  const Member& primary = record_.active.primary;
  const bool alone = wanted_.in_order && testimonies_.empty() && now_ - since_ < kInOrderTime;
  for (const Member& member : record_.active.members) {
    if (testimonies_.contains(member) || (alone && member != primary)) continue;
    send(member, record_.allocated, Fence{}, actions);
  }
}

void ViewChange::receive(const Message& message, BootTime now, Actions* actions) {
  now_ = now;
  if (message.shard != options_.shard) return;
  if (const auto* ok = std::get_if<FenceOk>(&message.body)) {
    const bool member = record_.active.has(message.from) || mutant(Mutant::kIgnoreStore);
    const bool decided = step_ == Step::kDecidingForm || step_ == Step::kForming;
    // Late words change nothing, but for the last primary's: that it is fenced.
    const bool counts =
        step_ == Step::kFencing || (decided && message.from == record_.active.primary);
    if (!counts || !member || message.epoch != record_.allocated) return;
    const Duration left = ok->lease_left_us * 1us;
    const bool first = testimonies_.empty();
    testimonies_[message.from] = {*ok, now_ + left + left / ReplicaOptions::kDrift};
    if (step_ == Step::kFencing) choose(actions);
    if (step_ == Step::kFencing && first && wanted_.in_order) {
      since_ = now_;  // from now on the preferred one is waited for
      send_fences(actions);
    }
    maybe_activate(actions);
  } else if (std::holds_alternative<Ready>(message.body)) {
    const bool candidate = step_ == Step::kForming && message.epoch == record_.forming.epoch &&
                           message.from == record_.forming.primary;
    if (!candidate) return;
    ready_ = true;
    maybe_activate(actions);
  }
}

void ViewChange::choose(Actions* actions) {
  const Member* best = nullptr;
  uint32_t trusted = 0;
  for (const auto& [member, testimony] : testimonies_) {
    if (!testimony.ok.trusted) continue;
    ++trusted;
    if (best == nullptr) {
      best = &member;
      continue;
    }
    const FenceOk& top = testimonies_[*best].ok;
    const bool further = mutant(Mutant::kChooseByCommit) ? testimony.ok.commit > top.commit
                         : mutant(Mutant::kChooseByLength)
                             ? testimony.ok.last.seq > top.last.seq
                             : testimony.ok.last.further_than(top.last);
    const bool better = member != failed_ && (member == wanted_.preferred || *best == failed_);
    if (further || (testimony.ok.last == top.last && better)) best = &member;
  }
  const uint32_t quorum = record_.active.fence_quorum();
  const uint32_t needed = mutant(Mutant::kFenceTooFew) ? std::max(1U, quorum - 1) : quorum;
  if (trusted < needed) return;
  const auto knows_more = std::ranges::find_if(record_.active.members, [&](const Member& member) {
    return !testimonies_.contains(member) && commits_[member] > testimonies_[*best].ok.last.seq;
  });
  awaited_ = knows_more == record_.active.members.end() ? Member() : *knows_more;
  if (awaited_.valid() && !mutant(Mutant::kElectForgetful)) return;
  const bool hears_preferred =
      testimonies_.contains(wanted_.preferred) || !record_.active.has(wanted_.preferred);
  // Nobody waits for a shard's first view yet.
  const Duration wait =
      record_.active.epoch == 0 ? options_.give_up_after / 2 : options_.preferred_wait;
  if (!hears_preferred && now_ - since_ < wait) return;
  ShardRecord next = record_;
  next.forming = {record_.allocated, ViewPhase::kForming, *best, wanted_.members,
                  wanted_.write_quorum};
  if (!next.forming.has(*best)) next.forming.members.push_back(*best);
  decide(std::move(next), Step::kDecidingForm, actions);
}

void ViewChange::decided(BootTime now, Actions* actions) {
  now_ = now;
  record_ = deciding_;
  since_ = now_;
  switch (step_) {
    case Step::kAllocating:
      step_ = Step::kFencing;
      send_fences(actions);
      return;
    case Step::kDecidingForm:
      step_ = Step::kForming;
      sent_at_ = now_;
      send(record_.forming.primary, record_.forming.epoch, Form{record_.forming}, actions);
      return;
    case Step::kActivating:
      step_ = Step::kIdle;
      commits_.clear();
      send(record_.active.primary, record_.active.epoch, Activate{record_.active}, actions);
      return;
    default:
      HF_ASSERT(false);
  }
}

void ViewChange::maybe_activate(Actions* actions) {
  if (step_ != Step::kForming || !ready_) return;
  // Only the last primary can have a lease. If it is fenced itself, it reads by none any more,
  // whoever granted it.
  const bool lease_is_over =
      testimonies_.contains(record_.active.primary) || mutant(Mutant::kActivateUnderLease);
  for (const auto& [member, testimony] : testimonies_) {
    if (now_ < testimony.lease_until && !lease_is_over) return;
  }
  ShardRecord next = record_;
  next.active = record_.forming;
  next.active.phase = ViewPhase::kActive;
  next.forming = {};
  decide(std::move(next), Step::kActivating, actions);
}

void ViewChange::tick(BootTime now, Actions* actions, bool candidate_alive) {
  now_ = now;
  const bool patient = step_ == Step::kForming && candidate_alive;
  const Duration patience = patient ? patience_ : std::min(patience_, options_.most_patience);
  const bool again = now_ - sent_at_ >= options_.retry_after;
  const bool other = next_.members != wanted_.members || next_.write_quorum != wanted_.write_quorum;
  const bool late = now_ - since_ >= (other ? options_.give_up_after : patience);
  if (step_ == Step::kIdle && record_.active.epoch != 0 && again) {
    sent_at_ = now_;
    send(record_.active.primary, record_.active.epoch, Activate{record_.active}, actions);
  } else if (step_ == Step::kFencing) {
    choose(actions);
    if (step_ != Step::kFencing) return;
    if (late) {
      try_again(patient, actions);
    } else if (again) {
      send_fences(actions);
    }
  } else if (step_ == Step::kForming) {
    maybe_activate(actions);
    if (step_ != Step::kForming) return;
    if (late) {
      try_again(patient, actions);
    } else if (again && !ready_) {
      sent_at_ = now_;
      send(record_.forming.primary, record_.forming.epoch, Form{record_.forming}, actions);
    }
  }
}

}  // namespace holdfast
