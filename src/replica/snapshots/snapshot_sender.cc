// See snapshot_sender.h.
#include "replica/snapshots/snapshot_sender.h"

#include <numeric>
#include <utility>

#include "base/crc32c.h"
#include "base/log.h"
#include "base/mutant.h"
#include "replica/transport/message_codec.h"
#include "store/effects/effect.h"

namespace holdfast {

SnapshotSender::SnapshotSender(const SnapshotHost& host, CatchUps& catch_ups, const Member& to,
                               std::function<void(bool)> ended)
    : host_(host),
      catch_ups_(catch_ups),
      to_(to),
      on_ended_(std::move(ended)),
      id_(host.random.next() | 1),
      base_(host.base().last.seq),
      created_at_(host.reactor.clock().mono()) {
  host_.reactor.post(later(&SnapshotSender::begin));
  watch();
}

std::function<void()> SnapshotSender::later(void (SnapshotSender::*task)()) {
  return lifetime_.guard([this, task] {
    if (!ended_) (this->*task)();
  });
}

// The link may still be full of an earlier snapshot, or a rename may not be committed yet (N2).
// Then watch() tries again.
void SnapshotSender::begin() {
  if (reader_ || !has_room() || host_.keyspace.renames().newest() > host_.committed.last.seq)
    return;
  sends_parts_ = host_.links.share_parts(to_, host_.engine.info().parts);
  reader_.emplace(ShardReader::Source{host_.keyspace, host_.cold_values, host_.checkpoint},
                  ShardReader::all_databases(), ShardReader::Order::kOfDevice, sends_parts_,
                  later(&SnapshotSender::gather_later));
  // A new primary may send a snapshot before it has applied the renames of its predecessors (N2).
  *copy_ = [this](DbId, const KeyRef&, Seq) {
    if (!gathered_) give_up("a key was renamed meanwhile");
  };
  const LogSummary base = host_.base();
  base_ = base.last.seq;
  checkpoints_ = host_.checkpoint.finished_count() - (host_.checkpoint.running() ? 1 : 0);
  log_info("sending a snapshot", {{"node", uint64_t{to_.node}}, {"base", base_}});
  catch_ups_.began(to_, base_);
  brake_ = host_.brake();
  host_.replica.send(SnapshotBegin{id_, base, host_.state(base)}, to_);
  pump();
}

// Silence is counted in looks, not in time: one long turn of this thread is not the member's fault.
void SnapshotSender::watch() {
  host_.reactor.run_after(from_ms(kLookMs), lifetime_.guard([this] {
    if (ended_) return;
    const bool is_excused = !has_room() || host_.links.is_delayed(to_);
    if (!has_room()) silent_ = 0;
    if (is_excused) tell_progress();
    if (!is_excused && ++silent_ > kMostSilent) {
      give_up("nothing was heard for too long");
    } else if (stands_still()) {
      host_.start_anew("its writes wait for a member that waits for a snapshot without them");
    } else {
      watch();
      begin();
      close_chunk();  // While the reader passes cold keys, few rows come.
      pump();
    }
  }));
}

// A member whose engine overwrites has no vote while it is sent a snapshot: who started anew then
// could not lead again. The members' engines are taken to be alike.
bool SnapshotSender::stands_still() {
  const Seq before = std::exchange(committed_, host_.committed.last.seq);
  const bool waits = host_.applied() > committed_ && committed_ == before;
  still_ = waits && host_.engine.info().refs ? still_ + 1 : 0;
  return still_ >= kMostStill;
}

bool SnapshotSender::has_room() const {
  if (mutant(Mutant::kSendIntoFullQueue)) return true;
  return host_.links.has_room(to_, host_.shard, FrameType::kSnapshotChunk);
}

void SnapshotSender::tell_progress() {
  uint64_t keys = 0;
  for (int db = 0; db < kDbCount; ++db) keys += host_.keyspace.size(static_cast<DbId>(db));
  keys += host_.keyspace.parts().count();
  catch_ups_.advanced(to_, row_count_, gathered_ ? row_count_ : keys);
}

void SnapshotSender::acknowledged(const SnapshotOk& ok) {
  if (ended_ || ok.id != id_) return;
  silent_ = 0;
  if (ok.chunks <= sent_ && sent_ - ok.chunks < unacknowledged_.size()) {
    while (unacknowledged_.size() > sent_ - ok.chunks) unacknowledged_.pop_front();
    tell_progress();
  }
  if (ok.installed && end_sent_) {
    end(true);
  } else {
    pump();
  }
}

void SnapshotSender::pump() {
  if (ended_ || !reader_) return;
  while (!chunks_.empty() && unacknowledged_.size() < kWindow &&
         std::reduce(unacknowledged_.begin(), unacknowledged_.end()) < kWindowBytes && has_room()) {
    unacknowledged_.push_back(chunks_.front().size());
    host_.replica.send(SnapshotChunk{id_, sent_++, std::move(chunks_.front())}, to_);
    chunks_.pop_front();
  }
  if (!chunks_.empty()) return;
  if (!gathered_) {
    if (!reader_->waits() && !waits_) gather_later();
  } else if (!end_sent_ && host_.committed.last.seq >= shown_ && has_room()) {
    send_end();
  }
}

void SnapshotSender::gather_later() {
  if (gathering_) return;
  gathering_ = true;
  host_.reactor.post(later(&SnapshotSender::gather));
}

void SnapshotSender::gather() {
  gathering_ = waits_ = false;
  try {
    if (chunks_.empty() && !records_) {
      reader_->read([this](DbId db, const Object& object) { return take(db, object); });
    }
    add_parts();
  } catch (const ValueUnreadable& unreadable) {
    return give_up(unreadable.what());
  }
  if (reader_->at_end() && !records_ && !gathered_) {
    gathered_ = true;
    close_chunk();
    shown_ = host_.applied();  // the absence of a key may rest on the newest entry too
  }
  pump();
}

// A base that a checkpoint is making is worth waiting for.
ShardReader::Verdict SnapshotSender::take(DbId db, const Object& object) {
  using enum ShardReader::Verdict;
  const Keyspace& keyspace = host_.keyspace;
  if (sends_parts_ && in_parts(object, keyspace.parts(), keyspace.limits())) {
    FrozenValue value = *freeze(object, keyspace.parts(), keyspace.limits());
    if (object.has_ref() && value.head.mod_seq == 0 && !records_are_old()) {
      value.head.mod_seq = host_.committed.last.seq;
    }
    records_.emplace(value, &last_number_, later(&SnapshotSender::gather_later));
    records_of_ = {db, std::string(object.key())};
    brake_->advance(0);  // Its first reads already take memory.
    return kLast;
  }
  const auto* changes = sends_parts_ ? changes_of(object) : nullptr;
  waits_ = changes != nullptr && *changes != nullptr && host_.checkpoint.running();
  if (waits_) {
    constexpr Duration kAgain = 10ms;
    host_.reactor.run_after(kAgain, later(&SnapshotSender::gather_later));
    return kLater;
  }
  add_row(db, object);
  return chunks_.empty() && !ended_ ? kTaken : kLast;
}

void SnapshotSender::add_parts() {
  while (records_ && chunks_.empty() && !ended_) {
    waits_ = !records_->ready();
    if (waits_) return;
    image_.clear();
    records_->take(&image_);
    brake_->advance(image_.size());
    add_image(records_of_.first, records_of_.second);
    if (records_ && records_->at_end()) records_.reset();
  }
}

// Whoever has a record has forgotten when it was changed. It was before the base, unless a
// checkpoint wrote records since.
bool SnapshotSender::records_are_old() const {
  return !host_.checkpoint.running() && host_.checkpoint.finished_count() == checkpoints_;
}

void SnapshotSender::add_row(DbId db, const Object& object) {
  const Parts* pages = pages_of(object, host_.keyspace.limits());
  if (pages != nullptr && pages->home() != nullptr &&
      !host_.keyspace.parts().has_room(pages->bytes())) {
    hopeless_ = true;
    return give_up(
        "a value is larger than memory.limit, and the member keeps values whole: give it "
        "engine.type disk");
  }
  image_.clear();
  if (object.is_collection()) image_.reserve(object.memory());
  encode_record(object, &image_);
  // What is in a record is committed.
  if (object.has_ref() && !records_are_old()) set_record_seq(&image_, host_.committed.last.seq);
  add_image(db, object.key());
}

void SnapshotSender::add_image(DbId db, std::string_view key) {
  ++row_count_;
  if (image_.size() >= kChunkBytes) {
    return add_chunk(SnapshotRows::one(db, key, std::exchange(image_, {})));
  }
  rows_.add(db, key, image_);
  if (rows_.bytes() >= kChunkBytes) close_chunk();
}

void SnapshotSender::close_chunk() {
  if (rows_.bytes() > 0) add_chunk(rows_.take());
}

void SnapshotSender::add_chunk(Bytes rows) {
  if (rows.size() > kMaxBulkBytes) {
    hopeless_ = true;
    return give_up("a value is larger than 4 GiB, which cannot be copied: shorten or delete it");
  }
  for (size_t at = 0; at < rows.size(); at += rows.from(at).size()) {
    digest_ = crc32c(rows.from(at).data(), rows.from(at).size(), digest_);
  }
  bytes_ += rows.size();
  chunks_.push_back(std::move(rows));
}

void SnapshotSender::send_end() {
  end_sent_ = true;
  host_.replica.send(SnapshotEnd{id_, sent_, row_count_, digest_}, to_);
}

void SnapshotSender::give_up(std::string_view why) {
  if (ended_) return;
  log_warning("a snapshot was given up",
              {{"node", uint64_t{to_.node}}, {"reason", std::string(why)}});
  catch_ups_.failed(to_, why);
  end(false);
}

void SnapshotSender::end(bool installed) {
  ended_ = true;
  chunks_.clear();
  records_.reset();
  brake_.reset();
  // The reader holds room on the device, and may be the caller.
  host_.reactor.post(lifetime_.guard([this] { reader_.reset(); }));
  if (installed) {
    catch_ups_.installed(to_);
    const Duration took = host_.reactor.clock().mono() - created_at_;
    log_info("a snapshot was sent", {{"node", uint64_t{to_.node}},
                                     {"keys", row_count_},
                                     {"bytes", bytes_},
                                     {"ms", static_cast<uint64_t>(took / 1ms)}});
  }
  on_ended_(installed);
}

}  // namespace holdfast
