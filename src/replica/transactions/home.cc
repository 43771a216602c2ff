// See home.h.
#include "replica/transactions/home.h"

#include <algorithm>
#include <iterator>
#include <ranges>
#include <utility>

#include "base/assert.h"
#include "base/mutant.h"

namespace holdfast {
namespace {

std::string shard_is_silent(ShardId shard) {
  return "TRYAGAIN Shard " + std::to_string(shard) +
         ", which this transaction needs, does not answer";
}

size_t bytes_of_words(const Try& step) {
  size_t bytes = 0;
  for (const ShardCall& call : step.calls) {
    for (const std::string& word : call.words) bytes += word.size();
  }
  return bytes;
}

}  // namespace

// --- Home ---

void Home::start() {
  started_at_ = shard_.last_seq();
  for (const auto& [name, bytes] : shard_.keyspace().catalog().transactions()) {
    const std::optional<AttemptId> attempt = AttemptId::parse(name);
    HF_ASSERT(attempt.has_value());
    if (attempt->home != shard_.id()) continue;
    Decision& decision = decisions_[*attempt];
    HF_ASSERT(decode(bytes, &decision.unsettled));
    shard_.locks().pin(*attempt, kAllSlots);  // The log does not say whose decision this is.
    tell(*attempt, decision);
  }
}

void Home::stop() {
  while (!attempts_.empty()) attempts_.begin()->second->fail(shard_is_silent(shard_.id()));
  for (const auto& [attempt, decision] : std::exchange(decisions_, {})) {
    shard_.locks().unpin(attempt);
    if (!mutant(Mutant::kDropWhenDeposed) || decision.seq <= shard_.commit_seq()) continue;
    for (const auto& writer : decision.unsettled.writers) {
      sender_.links().send(0, {attempt, writer.shard, Decided{Decided::kDrop}});
    }
  }
}

void Home::receive(NodeId from, ShardStep& step) {
  if (std::holds_alternative<Ask>(step.body)) answer(from, step);
  if (const auto found = attempts_.find(step.attempt); found != attempts_.end()) {
    return found->second->receive(step);
  }
  note_late(step);
  const auto decision = decisions_.find(step.attempt);
  if (decision == decisions_.end() || !std::holds_alternative<Settled>(step.body)) return;
  std::erase_if(decision->second.unsettled.writers,
                [&step](const auto& writer) { return writer.shard == step.participant; });
}

bool Home::is_settled(const AttemptId& attempt) const {
  HF_ASSERT(attempt.home == shard_.id() && !attempts_.contains(attempt));
  const auto found = decisions_.find(attempt);
  return found == decisions_.end() || found->second.unsettled.writers.empty();
}

bool Home::is_settled(Seq entry) const {
  const Seq seq = entry <= started_at_ ? 0 : entry;
  return std::ranges::all_of(std::views::values(decisions_), [seq](const Decision& each) {
    return each.seq != seq || each.unsettled.writers.empty();
  });
}

bool Home::gives_up(const AttemptId& attempt, MonoTime heard_at) {
  const MonoTime now = clock_.mono();
  if (now - heard_at <= (now < slow_until_ ? 3 * slow_answer_time_ : kSilence)) return false;
  std::erase_if(given_up_, [now](const auto& each) { return now - each.second > kMemoryTime; });
  given_up_[attempt] = heard_at;
  return true;
}

// The answer was slow rather than lost, as with large values. So its retry needs more patience.
void Home::note_late(const ShardStep& step) {
  const auto found = given_up_.find(step.attempt);
  const auto* tried = std::get_if<Tried>(&step.body);
  if (found == given_up_.end() || (tried == nullptr ? !std::holds_alternative<Pledged>(step.body)
                                                    : tried->outcome != Tried::kDone)) {
    return;
  }
  slow_answer_time_ = std::min(clock_.mono() - found->second, kMemoryTime);
  slow_until_ = clock_.mono() + kMemoryTime;
  given_up_.erase(found);
}

// A primary of the attempt's epoch or a later one has every decision that can still be committed.
void Home::answer(NodeId from, const ShardStep& ask) {
  if (shard_.epoch() < ask.attempt.serial.epoch && !mutant(Mutant::kOldHomeAnswers)) return;
  Decided decided{attempts_.contains(ask.attempt) ? Decided::kNotYet : Decided::kDrop};
  if (const auto found = decisions_.find(ask.attempt); found != decisions_.end()) {
    const bool committed = found->second.seq <= shard_.commit_seq();
    decided.outcome = committed ? Decided::kCommit : Decided::kNotYet;  // T5
    // The participant has the branch, so only tell() can prove that it has been settled.
    decided.pledged_in = UINT64_MAX;
  }
  sender_.links().send(from, {ask.attempt, ask.participant, decided});
}

void Home::tell(const AttemptId& attempt, Decision& decision) {
  decision.told_at = clock_.mono();
  const Seq seq = mutant(Mutant::kSettleUncommitted) ? 0 : decision.seq;
  for (const auto& [shard, pledged_in] : decision.unsettled.writers) {
    sender_.send_after(seq, 0, {attempt, shard, Decided{Decided::kCommit, pledged_in}});
  }
  if (mutant(Mutant::kForgetDecisionEarly)) decision.unsettled.writers.clear();
}

// REQUIRES: a command is begun.
void Home::forget_settled() {
  std::erase_if(decisions_, [this](const auto& each) {
    const auto& [attempt, decision] = each;
    if (!decision.unsettled.writers.empty()) return false;  // T6
    shard_.emit(Effect::erase_transaction(attempt.text(), false));
    shard_.locks().unpin(attempt);
    return true;
  });
}

void Home::tick(const Excused& excused) {
  for (auto next = attempts_.begin(); next != attempts_.end();) next++->second->tick(excused);
  if (decisions_.empty() || !shard_.accepts_writes()) return;
  for (auto& [attempt, decision] : decisions_) {
    if (decision.seq > shard_.commit_seq() || clock_.mono() - decision.told_at < kTellTime)
      continue;
    std::erase_if(decision.unsettled.writers,
                  [this](const auto& writer) { return sender_.links().has_ended(writer.shard); });
    tell(attempt, decision);
  }
  shard_.begin_command(clock_.wall_ms());
  forget_settled();
  shard_.end_own_command("settle");
}

// --- Attempt ---

Attempt::Attempt(Home& home, std::vector<LockedKey> declared, std::function<void()> wake)
    : home_(home), wake_(std::move(wake)) {
  std::ranges::move(declared, std::inserter(wanted_, wanted_.end()));
  begin();
}

Attempt::~Attempt() { end(); }

void Attempt::begin() {
  id_ = {home_.shard_.id(), {home_.shard_.epoch(), ++home_.last_serial_}};
  home_.attempts_.emplace(id_, this);
  shards_.clear();
  all_shards_.clear();
  all_slots_.clear();
  deferred_.clear();
  deferred_bytes_ = 0;
  keeps_.reset();
  calls_.clear();
  place_ = mark_ = sent_ = result_bytes_ = 0;
}

// An attempt that ends undecided is never decided, so its branches may be dropped (T5).
void Attempt::end() {
  home_.attempts_.erase(id_);
  for (const auto& [shard, branch] : std::exchange(branches_, {})) {
    home_.sender_.links().send(0, {id_, shard, Decided{Decided::kDrop}});
  }
  to_lock_.clear();
}

void Attempt::fail(std::string_view error) {
  if (state_ == State::kFailed) return;
  error_ = error;
  state_ = State::kFailed;
  end();
  wake_();
}

bool Attempt::awaits_any() const {
  return std::ranges::any_of(branches_, [](const auto& each) { return each.second.awaited; });
}

ShardId Attempt::shard_of(SlotId slot) {
  if (!all_shards_.empty()) return all_shards_[slot];
  const auto [at, is_new] = shards_.try_emplace(slot);
  if (is_new) at->second = home_.sender_.links().owner(slot);
  return at->second;
}

const std::map<ShardId, std::string>& Attempt::all_slots() {
  if (!all_slots_.empty()) return all_slots_;
  std::map<ShardId, std::vector<SlotRange>> ranges;
  all_shards_.resize(kSlotCount);
  for (SlotId slot = 0; slot < kSlotCount; ++slot) {
    const auto known = shards_.find(slot);
    all_shards_[slot] = known != shards_.end() ? known->second : home_.sender_.links().owner(slot);
    add_slot(&ranges[all_shards_[slot]], slot);
  }
  for (const auto& [shard, slots] : ranges) all_slots_[shard] = slots_text(slots);
  return all_slots_;
}

const CallResult* Attempt::call(ShardId at, ShardCall call) {
  if (state_ != State::kRunning) return nullptr;
  const size_t place = place_++;
  if (place >= sent_) {
    if (place == calls_.size()) calls_.push_back({at, std::move(call)});
    return nullptr;
  }
  const Recorded& recorded = calls_[place];
  if (recorded.at == at && recorded.call == call) return &recorded.result;
  fail(kShardChanges);
  return nullptr;
}

bool Attempt::may_defer() const {
  return state_ == State::kRunning && defers_ && deferred_bytes_ < kMaxDeferredBytes &&
         knows_all() && place_ == calls_.size();
}

void Attempt::defer(ShardId at, ShardCall call) {
  constexpr size_t kCallBytes = 128;
  HF_ASSERT(defers_ && knows_all() && place_ == calls_.size());
  deferred_bytes_ += kCallBytes;
  for (const std::string& word : call.words) deferred_bytes_ += word.size();
  want_keys_of(call);
  deferred_[at].push_back(std::move(call));
}

bool Attempt::take_over(const Attempt& other) {
  constexpr size_t kMostKeys = 64;  // More make a request too long for the others to wait for.
  HF_ASSERT(other.state_ == State::kWaiting && other.calls_.empty());
  const auto is_wanted = [this](const LockedKey& key) {
    const auto found = wanted_.lower_bound({key.db, key.name});
    return found != wanted_.end() && found->db == key.db && found->name == key.name;
  };
  if (&other.home_ != &home_ || other.wanted_.size() > kMostKeys ||
      std::ranges::none_of(other.wanted_, is_wanted)) {
    return false;
  }
  wanted_.insert(other.wanted_.begin(), other.wanted_.end());
  return true;
}

void Attempt::want_keys_of(const ShardCall& call) {
  constexpr size_t kLockBytes = 200;
  for (const LockedKey& key : call.keys) {
    if (wanted_.insert(key).second) lock_bytes_ += kLockBytes + key.name.size();
  }
}

void Attempt::forget_calls() {
  HF_ASSERT(knows_all() && calls_.size() == sent_);
  for (const Recorded& recorded : calls_) want_keys_of(recorded.call);
  calls_.clear();
  place_ = mark_ = sent_ = result_bytes_ = 0;
}

void Attempt::send(ShardId to, ShardStep::Body body) {
  if (state_ == State::kFailed) return;
  state_ = State::kWaiting;
  Branch& branch = branches_[to];
  branch.awaited = true;
  branch.heard_at = home_.clock_.mono();
  if (auto* tries = std::get_if<Try>(&body)) {
    tries->age_ms = static_cast<uint32_t>((branch.heard_at - came_at_) / 1ms);
  }
  const ClusterLinks& links = home_.sender_.links();
  branch.node = links.primary(to);
  if (!links.send(branch.node, {id_, to, std::move(body)})) fail(shard_is_silent(to));
}

void Attempt::end_run(bool keeps) {
  if (state_ != State::kRunning) return;
  if (calls_.size() > sent_) return send_calls(deferred_bytes_ >= kMaxDeferredBytes);
  if (place_ != sent_ && keeps) return fail(kShardChanges);
  keeps_ = keeps;
  deferred_.empty() ? pledge() : send_calls(true);
}

void Attempt::send_calls(bool all_deferred) {
  std::map<ShardId, Try> tries;
  const auto try_at = [&](ShardId shard) -> Try& {
    const auto [step, is_new] = tries.try_emplace(shard);
    if (!is_new) return step->second;
    auto deferred = deferred_.extract(shard);
    if (deferred) step->second.calls = std::move(deferred.mapped());
    Branch& branch = branches_[shard];
    branch.deferred = step->second.calls.size();
    step->second.round = branch.round;
    step->second.waits = branch.round == 0 && mutant(Mutant::kWaitOutOfOrder);
    return step->second;
  };
  for (; sent_ < calls_.size(); ++sent_) {
    const Recorded& recorded = calls_[sent_];
    try_at(recorded.at).calls.push_back(recorded.call);
    branches_.at(recorded.at).calls.push_back(sent_);
  }
  while (all_deferred && !deferred_.empty()) try_at(deferred_.begin()->first);
  if (deferred_.empty()) deferred_bytes_ = 0;
  // A larger step would only be refused, and may take so long that the request is sent again first.
  for (const auto& [shard, step] : tries) {
    if (shard != id_.home && bytes_of_words(step) > Drafts::kMaxBytes)
      return fail(kTooLargeForShards);
  }
  for (auto& [shard, step] : tries) send(shard, std::move(step));
}

// Asks the branches that wrote, and when called again, those that only read. These unlock at once,
// and a write behind them comes after this attempt. So whoever reads after that write must already
// be kept from the old values, also where no lock is looked at (T14).
void Attempt::pledge() {
  HF_ASSERT(deferred_.empty() && !awaits_any());  // T12
  const bool asks_writers = !std::exchange(pledging_, true);
  const bool is_mistaken = mutant(Mutant::kReplicaPastLock);
  std::map<ShardId, Pledge> pledges, of_readers;
  for (auto& [shard, branch] : branches_) {
    branch.wrote = branch.wrote && keeps_ == true;
    if (!branch.wrote && !mutant(Mutant::kTrustReadBranch)) {
      of_readers[shard] = {branch.serial, false};
    } else if (branch.wrote && asks_writers && shard != id_.home) {
      pledges[shard] = {branch.serial, true};
    }
  }
  if (!of_readers.empty() && (pledges.empty() || is_mistaken)) {
    pledges.merge(of_readers);
    const auto own = branches_.find(id_.home);
    if (own != branches_.end() && own->second.wrote && !is_mistaken) home_.own_.bind(id_);
  }
  if (pledges.empty()) state_ = State::kPledged;
  for (const auto& [shard, step] : pledges) send(shard, step);
}

// Called when no answer is outstanding.
void Attempt::go_on() {
  if (keeps_) {
    pledge();
    if (state_ != State::kPledged) return;
  }
  if (to_lock_.empty()) {
    state_ = pledging_ ? State::kPledged : State::kRunning;
    return wake_();
  }
  const bool backwards = mutant(Mutant::kLockInAnyOrder) && id_.serial.count % 2 == 0;
  auto next = to_lock_.extract(backwards ? std::prev(to_lock_.end()) : to_lock_.begin());  // T8
  send(next.key(), std::move(next.mapped()));
}

// The next attempt first waits for all keys that are known by now.
void Attempt::begin_anew() {
  for (const Recorded& recorded : calls_) want_keys_of(recorded.call);
  ++conflicts_;
  end();
  begin();
  for (const LockedKey& key : wanted_) {
    Try& step = to_lock_[shard_of(owning_slot(key.db, slot_of(key.name)))];
    step.waits = true;
    step.keys.push_back(key);
    // Readers that all want to erase an expired key would otherwise refuse each other for ever.
    if (conflicts_ > 1) step.keys.back().exclusive = true;
  }
  wake_();
  go_on();
}

void Attempt::take(Branch& branch, Tried& step) {
  if (step.outcome == Tried::kLocked) {
    ++home_.conflicts_;
    return waits_ ? begin_anew() : fail(kWouldWait);
  }
  // A refusal counts too, because the calls might have been admitted one by one.
  const auto is_error = [](const CallResult& result) { return result.reply.starts_with('-'); };
  if (branch.deferred > 0 &&
      (step.outcome == Tried::kRefused ||
       std::ranges::any_of(step.results | std::views::take(branch.deferred), is_error))) {
    defers_ = false;
    return begin_anew();  // T12
  }
  if (step.outcome == Tried::kRefused) return fail(step.error);
  // A doubled Try can make a second branch, whose results are not those that would be pledged.
  if (branch.round > 0 && step.branch != branch.serial) return;
  HF_ASSERT(step.results.size() == branch.deferred + branch.calls.size());
  for (size_t i = 0; i < branch.calls.size(); ++i) {
    CallResult& result = step.results[branch.deferred + i];
    result_bytes_ += result.reply.size() + result.effects.size();
    calls_[branch.calls[i]].result = std::move(result);
  }
  branch.calls.clear();
  branch.deferred = 0;
  if (branch.round++ == 0) branch.serial = step.branch;
  branch.wrote = step.wrote;
  branch.awaited = false;
  if (!awaits_any()) go_on();
}

void Attempt::receive(ShardStep& step) {
  const auto found = branches_.find(step.participant);
  if (found == branches_.end() || !found->second.awaited) return;
  Branch& branch = found->second;
  if (step.body == ShardStep::Body(Ask{.busy = true})) branch.heard_at = home_.clock_.mono();
  auto* tried = std::get_if<Tried>(&step.body);
  if (tried != nullptr && !pledging_ && tried->round == branch.round) return take(branch, *tried);
  const auto* pledged = std::get_if<Pledged>(&step.body);
  if (pledged == nullptr || !pledging_) return;
  if (!pledged->ok) return fail(shard_is_silent(step.participant));
  branch.awaited = false;
  if (!branch.wrote) branches_.erase(found);
  if (!awaits_any()) go_on();
}

// A branch that is busy keeps saying so. Without that or an answer, a step or a node is lost.
void Attempt::tick(const Excused& excused) {
  if (!home_.shard_.accepts_writes()) return fail(shard_is_silent(id_.home));
  for (auto& [shard, branch] : branches_) {
    if (!branch.awaited) continue;
    branch.heard_at = std::min(branch.heard_at + excused(branch.node), home_.clock_.mono());
    if (home_.sender_.links().primary(shard) != branch.node ||
        home_.gives_up(id_, branch.heard_at)) {
      return fail(shard_is_silent(shard));
    }
  }
}

bool Attempt::decide() {
  HF_ASSERT(state_ == State::kPledged && !awaits_any());  // T3
  std::erase_if(branches_, [](const auto& each) { return !each.second.wrote; });
  took_effect_ = !branches_.empty();
  if (const auto own = branches_.find(id_.home); own != branches_.end()) {
    if (!home_.own_.has(id_, own->second.serial) || !home_.own_.settle(id_)) {
      fail(shard_is_silent(id_.home));
      return false;
    }
    branches_.erase(own);
  }
  home_.attempts_.erase(id_);
  if (branches_.empty()) return true;
  home_.forget_settled();
  Home::Decision& decision = home_.decisions_[id_];
  for (const auto& [shard, branch] : std::exchange(branches_, {})) {
    decision.unsettled.writers.push_back({shard, branch.serial.epoch});
  }
  Shard& shard = home_.shard_;
  shard.emit(Effect::put_transaction(library_image(id_.text(), encode(decision.unsettled))));
  decision.seq = shard.last_seq();
  home_.tell(id_, decision);
  return true;
}

}  // namespace holdfast
