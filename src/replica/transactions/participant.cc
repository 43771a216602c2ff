// See participant.h.
#include "replica/transactions/participant.h"

#include <algorithm>
#include <exception>
#include <new>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "base/mutant.h"
#include "base/text/quoted.h"
#include "replica/reads/reads.h"

namespace holdfast {
namespace {

// A pledge says that it keeps T10 by naming its last key twice. Older programs never do that, and
// they can read such a pledge, whereas they would fail on a further field.
PledgeRecord vetted_pledge(std::vector<LockedKey> keys, const std::string& effects) {
  if (!keys.empty()) keys.push_back(keys.back());
  return {std::move(keys), effects};
}

bool is_vetted(const PledgeRecord& record) {
  return std::ranges::adjacent_find(record.keys) != record.keys.end();
}

}  // namespace

void Participant::start() {
  if (mutant(Mutant::kForgetLocks)) return;
  for (const auto& [name, bytes] : shard_.keyspace().catalog().transactions()) {
    const std::optional<AttemptId> attempt = AttemptId::parse(name);
    HF_ASSERT(attempt.has_value());
    if (attempt->home == shard_.id()) continue;
    PledgeRecord record;
    HF_ASSERT(decode(bytes, &record));
    Branch& branch = branches_[*attempt];
    branch.attempt = *attempt;
    branch.vetted = is_vetted(record);
    branch.work.effects = std::move(record.effects);
    shard_.locks().enqueue(branch, record.keys);
    shard_.locks().restore(branch, now());  // T4
    branch.pledged = true;
    branch.asked_at = now() - kAskInterval;
  }
}

void Participant::stop() {
  for (auto& [attempt, branch] : branches_) shard_.locks().release(branch);
  branches_.clear();
  shard_.reads().drop_index_holds();
  behind_pledges_.clear();
  tallies_.clear();
  // Nobody waits here any more, so no slot is held back.
  shard_.locks().begin_look();
  shard_.locks().end_look();
}

void Participant::receive(NodeId from, ShardStep& step) {
  if (auto* tries = std::get_if<Try>(&step.body)) take(from, step.attempt, *tries);
  if (const auto* pledge = std::get_if<Pledge>(&step.body)) take(from, step.attempt, *pledge);
  if (const auto* decided = std::get_if<Decided>(&step.body)) take(from, step.attempt, *decided);
}

// --- trying ---

bool Participant::serves_all(std::span<const LockedKey> keys) const {
  return shard_.accepts_writes() && std::ranges::all_of(keys, [this](const LockedKey& key) {
           return hooks_.serves(owning_slot(key.db, slot_of(key.name)));
         });
}

void Participant::take(NodeId from, const AttemptId& attempt, Try& step) {
  const auto [at, is_new] = branches_.try_emplace(attempt);
  Branch& branch = at->second;
  if (is_new) {
    branch.attempt = attempt;
    branch.serial = {shard_.epoch(), ++last_serial_};
    branch.leader = from;
    // The home's own effects need no pledge, which every checkpoint would have to hold.
    if (attempt.home == shard_.id()) branch.work.most_bytes = Shard::kMaxEntryBytes / 2;
    branch.round = step.round;
    branch.came_at = now() - from_ms(step.age_ms);
  } else if (!branch.holds || branch.pledged || step.round != branch.round) {
    return;  // The step has come twice.
  }
  branch.progress_at = branch.asked_at = branch.called_at = now();
  branch.calls = std::move(step.calls);
  for (const ShardCall& call : branch.calls) {
    step.keys.insert(step.keys.end(), call.keys.begin(), call.keys.end());
  }
  if ((is_new && step.round != 0) || !serves_all(step.keys)) {
    return refuse(branch, Tried::kRefused, kShardChanges);
  }
  KeyLocks& locks = shard_.locks();
  if (is_new) locks.enqueue(branch, step.keys);
  if (is_new ? locks.grant(branch, now()) : locks.extend(branch, step.keys)) return run(branch);
  if (!step.waits) {
    for (const LockedKey& key : step.keys) {
      const KeyLocks::Owner* holder =
          locks.holder(key.db, shard_.keyspace().key(key.name), key.exclusive);
      if (holder != nullptr && holder != &branch) hooks_.found_locked(key);
    }
    return refuse(branch, Tried::kLocked);
  }
  if (KeyLocks::waits_in_vain(branch, now())) refuse(branch, Tried::kRefused, kKeyLocked);
}

// An earlier pledge may have been acknowledged, so a read of all keys has to see it. That wait
// cannot deadlock, because whoever has pledged waits for no lock.
bool Participant::waits_for_pledges(Branch& branch) {
  behind_pledges_.erase(branch.attempt);
  const auto reads_all = [](const ShardCall& call) {
    return call.kind == ShardCall::kReadAll || call.kind == ShardCall::kEndTally;
  };
  if (std::ranges::none_of(branch.calls, reads_all)) return false;
  const KeyLocks::Owner* earlier = shard_.locks().pledged_by(branch.called_at);
  if (earlier == nullptr) return false;
  if (earlier->stalled(now())) {
    refuse(branch, Tried::kRefused, kKeyLocked);
  } else {
    behind_pledges_.insert(branch.attempt);
  }
  return true;
}

Participant::Preparing Participant::preparing(Branch& branch) {
  // A value is pinned until the tasks that its callback posts have run.
  const auto waker = [this, &branch]() -> std::function<void()> {
    return lifetime_.guard([this, attempt = branch.attempt, serial = branch.serial] {
      reactor_.post(lifetime_.guard([this, attempt, serial] { prepare_again(attempt, serial); }));
    });
  };
  return {branch.preparation, waker};
}

void Participant::prepare_again(const AttemptId& attempt, const Serial& serial) {
  const auto found = branches_.find(attempt);
  if (found == branches_.end() || found->second.serial != serial) return;
  Branch& branch = found->second;
  HF_ASSERT(branch.preparation == nullptr || branch.holds);
  if (branch.preparation != nullptr && !branch.pledged) run_after_wait(branch);
}

void Participant::run_after_wait(Branch& branch) {
  if (serves_all(KeyLocks::keys_of(branch))) return run(branch);
  refuse(branch, Tried::kRefused, kShardChanges);
}

// A command that only reads still erases a key that has expired, and then needs it exclusively.
void Participant::run(Branch& branch) {
  Preparing state = preparing(branch);
  if (!hooks_.prepare(branch.calls, state) || waits_for_pledges(branch)) return;
  Tried tried{.round = branch.round, .branch = branch.serial};
  // Requests may join an attempt until its first calls, and none may run at a time before it came.
  if (branch.work.now_ms == 0 && !branch.calls.empty()) {
    branch.runs_at_ms = branch.work.now_ms = reactor_.clock().wall_ms();
  }
  const size_t before = branch.work.effects.size();
  const auto error = hooks_.run(branch.calls, state, branch.work, &tried.results);
  if (!error) return;
  branch.preparation = nullptr;
  const std::vector<ShardCall> calls = std::exchange(branch.calls, {});
  if (!error->empty()) return refuse(branch, Tried::kRefused, *error);
  for (size_t i = 0; i < calls.size(); ++i) keep_tally(branch.attempt, calls[i], &tried.results[i]);
  std::vector<LockedKey> written;
  visit_effects(std::string_view(branch.work.effects).substr(before), shard_.keyspace(),
                [&written](const Effect& effect) {
                  written.push_back({effect.db, std::string(effect.key.bytes), true});
                });
  if (!shard_.locks().extend(branch, written)) return refuse(branch, Tried::kLocked);
  ++branch.round;
  tried.wrote = branch.work.wrote();
  sender_.links().send(branch.leader, step_of(branch.attempt, std::move(tried)));
}

void Participant::keep_tally(const AttemptId& attempt, const ShardCall& call, CallResult* result) {
  if (call.kind == ShardCall::kBeginTally) tallies_[attempt] = {};
  if (call.kind != ShardCall::kEndTally) return;
  result->effects = encode(tallies_[attempt]);
  tallies_.erase(attempt);
}

void Participant::refuse(Branch& branch, Tried::Outcome outcome, std::string_view error) {
  sender_.links().send(branch.leader,
                       step_of(branch.attempt, Tried{branch.round, outcome, std::string(error)}));
  erase(branch);
}

void Participant::erase(Branch& branch) {
  if (branch.bound) shard_.reads().release_index(branch.index_hold, shard_.last_seq());
  shard_.locks().release(branch);
  behind_pledges_.erase(branch.attempt);
  tallies_.erase(branch.attempt);
  branches_.erase(AttemptId(branch.attempt));
  grant_soon();
}

// Commands that wait go first. Otherwise a stream of transactions on their key would starve them.
void Participant::grant_soon() {
  if (std::exchange(grants_soon_, true)) return;
  shard_.locks().begin_look();
  hooks_.wake();
  reactor_.post(lifetime_.guard([this] {
    grants_soon_ = false;
    shard_.locks().end_look();
    std::vector<AttemptId> next = shard_.locks().take_candidates();
    next.insert(next.begin(), behind_pledges_.begin(), behind_pledges_.end());
    for (const AttemptId& attempt : next) {
      Branch& branch = branches_.at(attempt);
      if (branch.holds || shard_.locks().grant(branch, now())) run_after_wait(branch);
    }
  }));
}

// --- pledging ---

bool Participant::has(const AttemptId& attempt, const Serial& branch) const {
  const auto found = branches_.find(attempt);
  return found != branches_.end() && found->second.holds &&
         (found->second.serial == branch || mutant(Mutant::kNoBranchSerial));
}

// A branch that is gone fails the attempt at its decision.
void Participant::bind(const AttemptId& attempt) {
  HF_ASSERT(attempt.home == shard_.id());
  const auto found = branches_.find(attempt);
  if (found == branches_.end() || std::exchange(found->second.bound, true)) return;
  found->second.index_hold = shard_.reads().hold_index();
}

void Participant::take(NodeId from, const AttemptId& attempt, const Pledge& step) {
  if (!has(attempt, step.branch) || !shard_.accepts_writes()) {
    sender_.links().send(from, step_of(attempt, Pledged{false}));
    return;
  }
  Branch& branch = branches_.at(attempt);
  if (branch.pledged) return;
  if (!step.writes) return confirm(branch);
  shard_.begin_command(reactor_.clock().wall_ms());
  try {
    const PledgeRecord record = vetted_pledge(KeyLocks::keys_of(branch), branch.work.effects);
    shard_.emit(Effect::put_transaction(library_image(attempt.text(), encode(record))));
  } catch (const std::bad_alloc&) {
    sender_.links().send(from, step_of(attempt, Pledged{false}));
    return erase(branch);
  }
  shard_.end_own_command("pledge");
  branch.pledged = true;
  branch.progress_at = branch.asked_at = now();
  branch.pledge_seq = shard_.last_seq();
  sender_.send_after(mutant(Mutant::kPledgeUncommitted) ? 0 : branch.pledge_seq, from,
                     step_of(attempt, Pledged{true}));
}

// What the branch has read is true if this is still the primary, and once it is committed.
void Participant::confirm(Branch& branch) {
  const Seq seen = mutant(Mutant::kReadBranchUncommitted) ? 0 : branch.work.seen;
  auto answer = lifetime_.guard([this, seen, to = branch.leader, attempt = branch.attempt,
                                 epoch = shard_.epoch()](bool leads) {
    const bool ok = leads && shard_.serves() && shard_.epoch() == epoch;
    sender_.send_after(ok ? seen : 0, to, step_of(attempt, Pledged{ok}));
  });
  erase(branch);
  shard_.reads().confirm_lead(std::move(answer));
}

// --- settling ---

// The trial has passed the limits. They must not be asked again, because memory.limit may be lower
// by now, and pages may have left memory (T10).
void Participant::emit_settled(const Branch& branch, const Effect& effect) {
  if (mutant(Mutant::kRefuseSettlement)) return shard_.emit(effect);
  {
    const PartStore::OtherLimit no_limit(shard_.keyspace().parts(), 0);
    if (branch.vetted) return shard_.emit(effect);
    load_pages(effect, shard_.keyspace());
  }
  // An older program also pledged an effect that was too large to be undone, although its client
  // got an error for it. The same test finds that effect again.
  try {
    shard_.emit(effect);
  } catch (const ValueTooLarge&) {
    constexpr size_t kShownBytes = 64;
    log_warning(
        "a transaction of an older version is settled without a change that memory.limit refuses",
        {{"transaction", branch.attempt.text()}, {"key", quoted(effect.key.bytes, kShownBytes)}});
  }
}

// The effects can be undone only so that a damaged page does not leave half of them in the entry.
bool Participant::settle(const AttemptId& attempt) {
  Branch& branch = branches_.at(attempt);
  const uint64_t keys_before = shard_.keyspace().size(0);
  shard_.begin_undoable();
  branch.holds = false;  // Its own locks are not in the way of its effects (T1).
  try {
    visit_effects(branch.work.effects, shard_.keyspace(),
                  [&](const Effect& effect) { emit_settled(branch, effect); });
  } catch (const std::exception& error) {
    HF_ASSERT(dynamic_cast<const ValueTooLarge*>(&error) == nullptr ||
              mutant(Mutant::kRefuseSettlement));  // T10
    shard_.undo_effects();
    branch.holds = true;
    log_warning("a transaction cannot be settled yet",
                {{"transaction", attempt.text()}, {"reason", error.what()}});
    return false;
  }
  shard_.keep_effects();
  if (const uint64_t keys = shard_.keyspace().size(0); keys != keys_before) {
    for (auto& [counter, tally] : tallies_) tally.changes.push_back({attempt, keys_before, keys});
  }
  hooks_.settled(branch.work);
  erase(branch);
  return true;
}

void Participant::end_pledge(Branch& branch, bool commits) {
  const AttemptId attempt = branch.attempt;
  shard_.begin_command(reactor_.clock().wall_ms());
  if (!commits) erase(branch);
  if (!commits || settle(attempt)) shard_.emit(Effect::erase_transaction(attempt.text(), commits));
  shard_.end_own_command("settle");
}

// A branch that has pledged nothing is not the one that a decision speaks of.
void Participant::take(NodeId from, const AttemptId& attempt, const Decided& step) {
  const bool commits = step.outcome == Decided::kCommit;
  if (const auto found = branches_.find(attempt); found != branches_.end()) {
    Branch& branch = found->second;
    if (!branch.pledged) branch.progress_at = now();
    if (step.outcome == Decided::kNotYet) return;
    if (!branch.pledged) {
      erase(branch);
    } else if (shard_.accepts_writes()) {
      end_pledge(branch, commits);
    }
  }
  if (commits && !branches_.contains(attempt) && shard_.epoch() >= step.pledged_in) {
    sender_.send_after(shard_.last_seq(), from, step_of(attempt, Settled{}));
  }
}

void Participant::tick(const Excused& excused) {
  const MonoTime now = this->now();
  for (auto next = branches_.begin(); next != branches_.end();) {
    Branch& branch = next++->second;
    branch.heard_at =
        std::min(std::max(branch.heard_at, branch.progress_at) + excused(branch.leader), now);
    const bool forsaken = now - branch.heard_at > kPatience;
    if (!branch.pledged && (forsaken || !shard_.accepts_writes())) {
      refuse(branch, Tried::kRefused, kShardChanges);
    } else if (!branch.holds && KeyLocks::waits_in_vain(branch, now)) {
      refuse(branch, Tried::kRefused, kKeyLocked);
    } else if (!shard_.accepts_writes()) {
      continue;
    } else if (branch.pledged && (sender_.links().has_ended(branch.attempt.home) ||
                                  (mutant(Mutant::kPledgeTimesOut) && branch.overdue(now)))) {
      log_warning(
          "a transaction is dropped, because its home has ended; if that shard was lost, "
          "other shards may have carried out their part",
          {{"transaction", branch.attempt.text()}, {"shard", uint64_t{shard_.id()}}});
      end_pledge(branch, false);
    } else if (now - branch.asked_at >= kAskInterval) {
      branch.asked_at = now;
      const bool busy = !branch.holds || branch.pledge_seq > shard_.commit_seq() ||
                        branch.preparation != nullptr || behind_pledges_.contains(branch.attempt);
      sender_.links().send(0, step_of(branch.attempt, Ask{busy}));
    }
  }
  grant_soon();  // Whoever held slots back may be gone.
}

}  // namespace holdfast
