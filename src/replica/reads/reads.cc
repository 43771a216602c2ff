// See reads.h.
#include "replica/reads/reads.h"

#include <algorithm>

#include "base/assert.h"
#include "base/mutant.h"
#include "replica/transactions/steps.h"

namespace holdfast {

void Reads::confirm_lead(Done done) {
  at_core_.emplace(++last_token_, std::move(done));
  host_.replica.step(ReadAsked{last_token_});
}

void Reads::confirm(Done done) {
  if (host_.serves) return confirm_lead(std::move(done));
  next_.push_back(std::move(done));
  if (asked_.empty()) ask_primary();
}

void Reads::on_ready(uint64_t token, bool ok) {
  const auto asked = at_core_.extract(token);
  if (!asked.empty()) asked.mapped()(ok);
}

void Reads::receive(const Message& message) {
  const ReplicaCore& core = host_.replica.core();
  if (const auto* question = std::get_if<ReadIndex>(&message.body)) {
    // A replica has one question under way, so it has given up an earlier one.
    std::erase_if(questions_, [&](const Question& each) { return each.asker == message.from; });
    questions_.push_back(
        {message.from, question->number, last_hold_, core.is_confirmed_by(message)});
    answer_questions();
  } else if (const auto* used = std::get_if<KeysUsed>(&message.body)) {
    if (host_.serves) take(*used);
  } else if (message.epoch == core.epoch() && message.from == core.leader()) {
    take(std::get<ReadIndexIs>(message.body));
  }
}

// --- the read index ---

bool Reads::may_ask_primary() const {
  const ReplicaCore& core = host_.replica.core();
  const bool has_rested = host_.reactor.clock().mono() >= rests_until_;
  return core.role() == Role::kBackup && host_.hooks.reaches(core.leader()) && has_rested &&
         (!asked_.empty() || host_.committed.last.seq >= index_);
}

// Questions are numbered by the clock, so that an answer to an earlier process fits none.
void Reads::ask_primary() {
  HF_ASSERT(asked_.empty() && !next_.empty());
  const bool may_ask = may_ask_primary();
  asked_.swap(next_);
  if (!may_ask) return end_question(false);
  question_ = std::max(
      question_ + 1, static_cast<uint64_t>(host_.reactor.clock().boot().time_since_epoch() / 1ns));
  index_ = 0;
  patience_ = host_.reactor.run_after(from_ms(kPatienceMs), lifetime_.guard([this] {
    patience_ = 0;
    end_question(false);
  }));
  host_.replica.send(ReadIndex{question_}, host_.replica.core().leader());
}

uint64_t Reads::hold_index() {
  holds_[++last_hold_] = UINT64_MAX;
  return last_hold_;
}

// The caller may be in the middle of a command, so an entry that is committed counts a turn later.
void Reads::release_index(uint64_t hold, Seq seq) {
  holds_.at(hold) = seq;
  if (seq > host_.committed.last.seq) return;
  host_.reactor.post(lifetime_.guard([this] { answer_questions(); }));
}

void Reads::drop_index_holds() {
  holds_.clear();
  questions_.clear();
}

void Reads::answer_questions() {
  while (!holds_.empty() && holds_.begin()->second <= host_.committed.last.seq) {
    holds_.erase(holds_.begin());
  }
  while (!questions_.empty() &&
         (holds_.empty() || holds_.begin()->first > questions_.front().last_hold)) {
    const Question question = questions_.front();
    questions_.pop_front();
    answer(question);
  }
}

void Reads::answer(const Question& question) {
  const auto tell = [this, question](bool leads) {
    const Seq index = leads && host_.serves ? host_.committed.last.seq : 0;
    host_.replica.send(ReadIndexIs{question.number, index, host_.reactor.clock().wall_ms()},
                       question.asker);
  };
  question.proves_lead ? tell(true) : confirm_lead(tell);
}

// With a slow clock, this replica would show keys that have expired at the primary.
void Reads::take(const ReadIndexIs& answer) {
  constexpr int64_t kMaxSkewMs = 100;
  if (asked_.empty() || answer.number != question_ || index_ != 0) return;
  const bool is_slow = answer.wall_ms - kMaxSkewMs > host_.reactor.clock().wall_ms();
  if (answer.index == 0 || is_slow) return end_question(false);
  index_ = answer.index;
  on_applied();
}

void Reads::on_applied() {
  if (!holds_.empty()) answer_questions();
  if (!asked_.empty() && index_ != 0 && host_.committed.last.seq >= index_) end_question(true);
}

void Reads::end_question(bool ok) {
  host_.reactor.cancel(std::exchange(patience_, 0));
  const MonoTime now = host_.reactor.clock().mono();
  if (!ok && now >= rests_until_) rests_until_ = now + kRestTime;
  const std::vector<Done> answered = std::exchange(asked_, {});
  if (!next_.empty()) ask_primary();
  for (const Done& done : answered) done(ok);
}

// --- what a replica cannot answer ---

bool Reads::lacks_slot(SlotId slot) const {
  const Holdings& holdings = host_.keyspace.catalog().holdings();
  return host_.keyspace.hides(slot) || (holdings.known && !holdings.has(slot));
}

const std::set<std::pair<DbId, std::string>>& Reads::pledged_keys() {
  const Seq applied = host_.committed.last.seq;
  if (std::exchange(pledged_at_, applied) == applied) return pledged_;
  pledged_.clear();
  if (mutant(Mutant::kReplicaPastPledge)) return pledged_;
  for (const auto& [name, bytes] : host_.keyspace.catalog().transactions()) {
    const std::optional<AttemptId> attempt = AttemptId::parse(name);
    HF_ASSERT(attempt.has_value());
    PledgeRecord record;
    if (attempt->home == host_.replica.core().options().shard || !decode(bytes, &record)) continue;
    for (LockedKey& key : record.keys) {
      if (key.exclusive) pledged_.emplace(key.db, std::move(key.name));
    }
  }
  return pledged_;
}

// --- keys that are in use ---

void Reads::note_use(DbId db, const Object& object) {
  constexpr Duration kTellTime = 100ms;
  constexpr size_t kBytesOfKey = 64, kMessageBytes = KeysUsed::kMaxKeys * kBytesOfKey;
  if (used_.keys.empty())
    host_.reactor.run_after(kTellTime, lifetime_.guard([this] { tell_uses(); }));
  const uint8_t frequency = host_.keyspace.use_clock().frequency(object.access());
  used_.keys.push_back({db, frequency, std::string(object.key())});
  used_bytes_ += kBytesOfKey + object.key().size();
  if (used_bytes_ >= kMessageBytes) tell_uses();
}

void Reads::tell_uses() {
  KeysUsed used = std::exchange(used_, {});
  HF_ASSERT(used.keys.size() <= KeysUsed::kMaxKeys);
  used_bytes_ = 0;
  const ReplicaCore& core = host_.replica.core();
  if (!used.keys.empty() && core.role() == Role::kBackup) {
    host_.replica.send(std::move(used), core.leader());
  }
}

void Reads::take(const KeysUsed& used) {
  Keyspace& keyspace = host_.keyspace;
  for (const KeysUsed::Key& key : used.keys) {
    Object* object = keyspace.find(key.db, keyspace.key(key.name));
    if (object != nullptr) keyspace.use_clock().note_use_elsewhere(*object, key.frequency);
  }
}

}  // namespace holdfast
