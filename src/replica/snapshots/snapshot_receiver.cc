// See snapshot_receiver.h.
#include "replica/snapshots/snapshot_receiver.h"

#include <utility>

#include "base/assert.h"
#include "base/crc32c.h"
#include "base/log.h"
#include "replica/required_format.h"
#include "replica/snapshots/snapshot_rows.h"
#include "store/effects/effect.h"

namespace holdfast {
namespace {

// The members that a checkpoint's state names; an error if it is not the state of that log.
Result<Membership> members_of(const SnapshotBegin& begin) {
  Keyspace unused(0);
  LogSummary log;
  Membership members;
  bool whole = false;
  Status status = load_checkpoint_state(begin.state, &log, &members, unused, &whole);
  if (status.ok() && (!whole || log.last != begin.base.last)) {
    status = Status::corrupt("the state of a snapshot is of another log");
  }
  if (!status.ok()) return status;
  return members;
}

}  // namespace

bool SnapshotReceiver::may_begin(const SnapshotHost& host, const Message& message,
                                 const SnapshotBegin& begin) {
  const ReplicaCore& core = host.replica.core();
  const bool leads = message.epoch == core.epoch() && message.from == core.leader();
  if (!leads || core.role() != Role::kBackup) return false;
  if (!core.wants_snapshot(begin.base.last)) return false;  // its log has the base already
  // Writes that wait for room in the log need checkpoints, which a snapshot would stop for good.
  // The leader begins again when it has heard nothing.
  if (!core.log_idle() && host.engine.wants_pause()) return false;
  if (!host.engine.info().wants_checkpoints) {
    log_error("this engine keeps no records: it cannot take a snapshot", {});
    return false;
  }
  const Result<Membership> members = members_of(begin);
  if (!members.ok()) log_error("a snapshot is refused", {{"reason", members.status().message()}});
  return members.ok();
}

SnapshotReceiver::SnapshotReceiver(const SnapshotHost& host, const Member& from,
                                   const SnapshotBegin& begin)
    : host_(host),
      from_(from),
      begin_(begin),
      loader_(host.keyspace, begin.base.last.seq, host.memory_is_short),
      heard_at_(host.reactor.clock().mono()) {
  log_info("receiving a snapshot", {{"node", uint64_t{from.node}}, {"base", begin.base.last.seq}});
  host_.checkpoint.stop(when_under_way(&SnapshotReceiver::forget_old));
  tick_later();
}

std::function<void()> SnapshotReceiver::when_under_way(Step step) {
  return lifetime_.guard([this, step] {
    if (under_way()) (this->*step)();
  });
}

Engine::Done SnapshotReceiver::when_done(Step step) {
  return lifetime_.guard([this, step](const Status& status) {
    if (!under_way()) return;
    if (status.ok()) {
      (this->*step)();
    } else {
      state_ = State::kEnded;
      host_.store_failed(status);
    }
  });
}

// --- the old state ---

void SnapshotReceiver::forget_old() {
  host_.forget_state();
  host_.reactor.post(when_under_way(&SnapshotReceiver::free_old));
}

// Before there is a new one: there may not be room for both.
void SnapshotReceiver::free_old() {
  if (host_.keyspace.garbage().collect(kKeysPerTurn)) {
    host_.reactor.post(when_under_way(&SnapshotReceiver::free_old));
  } else {
    make_room();
  }
}

void SnapshotReceiver::make_room() {
  if (!host_.replica.core().log_idle()) {  // what came before this began
    constexpr Duration kPollInterval = 5ms;
    host_.reactor.run_after(kPollInterval, when_under_way(&SnapshotReceiver::make_room));
    return;
  }
  if (host_.engine.info().refs) {
    host_.engine.replace_records(host_.shard);
    ready();
    return;
  }
  const Result<Membership> members = members_of(begin_);
  host_.engine.finish_checkpoint(
      host_.shard, {host_.checkpoint.finished_seq(), encode_unfinished_state(members.value())},
      when_done(&SnapshotReceiver::erase_all));
}

void SnapshotReceiver::erase_all() {
  for (int db = 0; db < kDbCount; ++db) {
    host_.engine.erase_database(host_.shard, static_cast<DbId>(db), [](const Status&) {});
  }
  cut_log(0, &SnapshotReceiver::ready);
}

void SnapshotReceiver::cut_log(Seq keep, Step then) {
  if (host_.replica.core().last().seq <= keep) {
    (this->*then)();
  } else {
    host_.engine.truncate_suffix(host_.shard, keep, when_done(then));
  }
}

// --- the new one ---

void SnapshotReceiver::ready() {
  ready_ = true;
  next();
}

void SnapshotReceiver::receive(const Message& message) {
  if (state_ != State::kReceives || message.from != from_) return;
  const auto* chunk = std::get_if<SnapshotChunk>(&message.body);
  const auto* end = std::get_if<SnapshotEnd>(&message.body);
  const uint64_t id = chunk != nullptr ? chunk->id : end != nullptr ? end->id : 0;
  if (id != begin_.id) return;
  heard_at_ = host_.reactor.clock().mono();
  if (waiting_.size() >= kMostWaiting) {
    give_up("more of it came than was asked for");
    return;
  }
  waiting_.push_back(message.body);
  next();
}

void SnapshotReceiver::next() {
  if (!ready_ || busy_ || state_ != State::kReceives || waiting_.empty()) return;
  const MessageBody body = std::move(waiting_.front());
  waiting_.pop_front();
  if (const auto* chunk = std::get_if<SnapshotChunk>(&body)) {
    write(*chunk);
  } else {
    finish(std::get<SnapshotEnd>(body));
  }
}

Status SnapshotReceiver::read_rows(const SnapshotChunk& chunk) {
  if (chunk.number != chunks_ || chunk.records == nullptr) {
    return Status::corrupt("a part of it is missing");
  }
  require_format(host_.engine, StoreFormat::kOf03);
  rows_ = chunk.records.together();
  return visit_rows(*rows_, [&](DbId db, std::string_view key, std::string_view image) {
    if (!host_.engine.info().parts || !(is_head(image) || is_part(image))) {
      const Result<RecordImage> decoded = decode_record(key, image);
      if (!decoded.ok()) return decoded.status();
    }
    writes_.push_back({{db, slot_of(key), key}, false, image});
    return Status();
  });
}

void SnapshotReceiver::write(const SnapshotChunk& chunk) {
  const Status read = read_rows(chunk);
  if (!read.ok()) {
    give_up(read.message());
    return;
  }
  row_count_ += writes_.size();
  digest_ = crc32c(rows_->data(), rows_->size(), digest_);
  busy_ = true;
  host_.engine.write_records(
      host_.shard, writes_,
      lifetime_.guard([this](const Status& status, const std::vector<RecordRef>& refs) {
        if (!under_way()) return;
        if (status.ok()) {
          written(refs);
        } else {
          state_ = State::kEnded;
          host_.store_failed(status);
        }
      }));
}

void SnapshotReceiver::written(const std::vector<RecordRef>& refs) {
  busy_ = false;
  Status loaded;
  for (size_t i = 0; i < writes_.size() && loaded.ok(); ++i) {
    RecordKey& record = writes_[i].key;
    if (!refs.empty()) record.ref = refs[i];
    loaded = loader_.add(record, writes_[i].image);
  }
  writes_.clear();
  rows_ = {};
  if (!loaded.ok()) {
    give_up(loaded.message());
    return;
  }
  ++chunks_;
  tell(false);
  next();
}

void SnapshotReceiver::finish(const SnapshotEnd& end) {
  Status whole = loader_.finish();
  if (end.chunks != chunks_ || end.rows != row_count_ || end.digest != digest_) {
    whole = Status::corrupt("it is not what its sender says it is");
  }
  if (!whole.ok()) {
    give_up(whole.message());
    return;
  }
  // The leader may have sent its log meanwhile, and those entries have been acknowledged.
  if (!host_.replica.core().wants_snapshot(begin_.base.last)) {
    give_up("the log has overtaken it");
    return;
  }
  state_ = State::kFinishes;
  cut_log(begin_.base.last.seq, &SnapshotReceiver::change_over);
}

void SnapshotReceiver::change_over() {
  require_format(host_.engine, StoreFormat::kOf03);
  host_.engine.finish_checkpoint(host_.shard, {begin_.base.last.seq, begin_.state},
                                 when_done(&SnapshotReceiver::changed_over));
}

void SnapshotReceiver::changed_over() {
  host_.checkpoint.begin_tracking(begin_.base.last.seq);
  give_back_newer();
}

void SnapshotReceiver::give_back_newer() {
  if (loader_.replace_newer(kKeysPerTurn)) {
    host_.reactor.post(when_under_way(&SnapshotReceiver::give_back_newer));
  } else {
    install();
  }
}

void SnapshotReceiver::install() {
  const ReplicaCore& core = host_.replica.core();
  if (!core.log_idle() || !core.wants_snapshot(begin_.base.last)) {
    start_anew("the log went on while a snapshot was installed");
    return;
  }
  LogSummary log;
  Membership members;
  bool whole = false;
  const Status loaded = load_checkpoint_state(begin_.state, &log, &members, host_.keyspace, &whole);
  HF_ASSERT(loaded.ok() && whole);  // as may_begin() has found
  host_.engine.release_prefix(host_.shard, log.last.seq, [](const Status&) {});
  host_.take_state(log, members);
  state_ = State::kInstalled;
  log_info("a snapshot was installed",
           {{"shard", uint64_t{host_.shard}}, {"keys", row_count_}, {"base", log.last.seq}});
  tell(true);
}

// --- how it goes ---

void SnapshotReceiver::tell(bool installed) {
  host_.replica.send(SnapshotOk{begin_.id, chunks_, installed}, from_);
}

void SnapshotReceiver::tick_later() {
  host_.reactor.run_after(kTick, lifetime_.guard([this] {
    if (state_ == State::kInstalled || state_ == State::kEnded) return;
    tick();
    tick_later();
  }));
}

void SnapshotReceiver::tick() {
  const MonoTime now = host_.reactor.clock().mono();
  if (state_ == State::kGivenUp) {
    // Also where no leader is heard: the shard may have gone from this node, and what is left of
    // its log keeps room from others.
    const bool log_goes_on = host_.replica.core().committed().seq > host_.committed.last.seq;
    if (log_goes_on || now - heard_at_ > from_ms(kPatienceMs)) {
      start_anew("no other snapshot has come");
    }
    return;
  }
  const bool listens = state_ == State::kReceives && ready_ && !busy_;
  if (!listens) heard_at_ = now;
  if (host_.links.is_delayed(from_)) heard_at_ = std::min(heard_at_ + kTick, now);
  if (now - heard_at_ > kSilence) {
    give_up("no more of it has come");
  } else {
    tell(false);
  }
}

bool SnapshotReceiver::gives_way(const SnapshotBegin& to) const {
  return to.id != begin_.id && state_ != State::kFinishes && state_ != State::kEnded;
}

void SnapshotReceiver::role_changed() {
  const ReplicaCore& core = host_.replica.core();
  if (state_ == State::kInstalled || state_ == State::kEnded) return;
  if (core.role() == Role::kBackup && core.leader() == from_) return;
  const bool has_log = host_.engine.info().refs && state_ != State::kFinishes;
  if (has_log && core.leader() != core.self()) {
    give_up("another leader's turn");
  } else {
    start_anew("another leader's turn while a snapshot came");
  }
}

void SnapshotReceiver::give_up(std::string_view why) {
  if (state_ == State::kGivenUp) return;
  state_ = State::kGivenUp;
  heard_at_ = host_.reactor.clock().mono();
  waiting_.clear();
  log_warning("a snapshot was not finished",
              {{"shard", uint64_t{host_.shard}}, {"reason", std::string(why)}});
}

void SnapshotReceiver::start_anew(std::string_view why) {
  state_ = State::kEnded;
  host_.start_anew(why);
}

}  // namespace holdfast
