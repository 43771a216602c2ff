// See checkpoint.h.
#include "replica/checkpoint.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "base/mutant.h"
#include "replica/required_format.h"
#include "store/effects/effect.h"

namespace holdfast {
namespace {

constexpr char kStopped[] =
    "a snapshot is being installed, or the shard is being reloaded or awaits its migration";

}  // namespace

Checkpoint::Checkpoint(Reactor& reactor, Engine& engine, Keyspace& keyspace, ShardId shard,
                       const LogSummary& committed)
    : reactor_(reactor),
      engine_(engine),
      keyspace_(keyspace),
      shard_(shard),
      committed_(committed),
      parts_(engine, keyspace, shard, [this](const Status& status) {
        if (!status.ok()) return ended(status);
        later(parts_.has_value() ? &Checkpoint::step_parts : &Checkpoint::next_slice);
      }) {}

void Checkpoint::later(void (Checkpoint::*step)()) {
  reactor_.post(lifetime_.guard([this, step] { (this->*step)(); }));
}

void Checkpoint::begin_tracking(Seq seq) {
  HF_ASSERT(!running_);
  halted_ = false;
  finished_seq_ = seq;
  finished_wall_ms_ = reactor_.clock().wall_ms();
  tracked_ = writing_ = DirtyKeys();
  if (engine_.info().wants_checkpoints) keyspace_.track_dirty(&tracked_);
}

void Checkpoint::stop(const std::function<void()>& done) {
  stopped_ = true;
  if (!running_) {
    reactor_.post(done);
    return;
  }
  waiters_.emplace_back([done](const Status&) { done(); });
  if (waits_for_commit_) abandon();
}

// One that waits for commits may wait for ever: a member that is behind has images of entries that
// only a snapshot can bring it to.
void Checkpoint::abandon() {
  waits_for_commit_ = false;
  running_ = false;
  forget_slice();
  reactor_.post([waiters = std::move(waiters_)] {
    for (const Done& done : waiters) done(Status::unavailable(kStopped));
  });
  waiters_.clear();
}

void Checkpoint::forget_slice() {
  const auto give_back = [](auto& part) { std::remove_reference_t<decltype(part)>().swap(part); };
  give_back(slice_);
  give_back(bytes_);
  give_back(large_);
  give_back(put_off_);
  linked_.clear();
  give_back(large_image_);
  give_back(start_.state);
  value_.reset();
  parts_.reset();
  is_stuck_ = false;
}

size_t Checkpoint::memory() const {
  size_t total = start_.state.size() + (bytes_.empty() ? 0 : bytes_.capacity());
  for (const std::string& part : large_image_) total += part.capacity();
  return total;
}

void Checkpoint::start(Done done) {
  if ((stopped_ || is_held()) && !running_) {
    if (done) {
      reactor_.post([done] { done(Status::unavailable(kStopped)); });
    }
    return;
  }
  if (done) waiters_.push_back(std::move(done));
  if (running_) return;
  running_ = true;
  if (!engine_.info().wants_checkpoints) {
    finished_seq_ = committed_.last.seq;
    reactor_.post([this] { ended({}); });
    return;
  }
  require_format(engine_, StoreFormat::kOf03);
  begin();
}

// Everything that slots were emptied of is listed first: its records are to go.
void Checkpoint::begin() {
  if (stopped_) return abandon();
  if (keyspace_.garbage().free_emptied(kSliceKeys)) return later(&Checkpoint::begin);
  // Everything up to here will be in the records; the map is taken at the same instant. It and the
  // drops of databases may be newer: then nothing is written before they are committed (S3).
  start_ = state_();
  ++begun_count_;
  cleaned_bytes_ = reshape_bytes_ = 0;
  writing_ = std::move(tracked_);
  tracked_ = DirtyKeys(!writing_.odd());
  slice_newest_ = std::max(writing_.flushed_at(), keyspace_.catalog().changed_at());
  slice_logged_ = 0;
  begun_ = false;
  cleans_ = !all_committed_ || durable_;  // the replay at a start has no time for it
  later(&Checkpoint::next_slice);
}

// Each checkpoint takes only a few values, so that it soon ends and frees their memory. Streams
// come into memory for it, so all shards together must keep to the bound.
bool Checkpoint::reshapes(DbId db, Object& object, bool can_wait) {
  constexpr uint64_t kShareOfLimit = 32;
  if (stopped_ || engine_.out_of_space()) return false;
  const bool cuts = parts_.wants_cut(object);
  if (!cuts && !parts_.wants_whole(object)) return false;
  const PartStore& store = keyspace_.parts();
  if (reshape_bytes_ > (cuts ? store.limit() : store.share()) / kShareOfLimit) return can_wait;
  reshape_bytes_ += object.memory();
  if (cuts) {
    parts_.cut(object);
  } else {
    parts_.make_whole(object);
  }
  rewrite(db, keyspace_.key(object.key()), object.ref());
  return true;
}

bool Checkpoint::would_free_room() const {
  constexpr uint64_t kMuch = 32 << 20;
  constexpr int64_t kPauseMs = 5000;
  if (has_cleaned_its_share()) return true;
  uint64_t keys = 0;
  for (int db = 0; db < kDbCount; ++db) keys += keyspace_.size(static_cast<DbId>(db));
  const bool most = tracked_.flushed().any() || tracked_.size() > keys ||
                    keyspace_.parts().dead_bytes() > std::max(kMuch, keyspace_.parts().bytes() / 8);
  return most && reactor_.clock().wall_ms() - finished_wall_ms_ > kPauseMs &&
         engine_.stats().record_bytes > kMuch;
}

bool Checkpoint::must_wait() {
  const bool uncommitted = slice_newest_ > committed_.last.seq && !all_committed_ &&
                           !mutant(Mutant::kCheckpointUncommitted);
  waits_for_commit_ = uncommitted || (durable_ && std::max(start_.seq, slice_logged_) > durable_());
  return waits_for_commit_;
}

void Checkpoint::erase_flushed() {
  dropped_ = writing_.flushed();
  for (int db = 0; db < kDbCount; ++db) {
    if (!dropped_.test(static_cast<size_t>(db))) continue;
    engine_.erase_database(shard_, static_cast<DbId>(db), [](const Status&) {});
    keyspace_.parts().forget(static_cast<DbId>(db));
  }
}

void Checkpoint::next_slice() {
  if (halted_) return abandon();
  if (!begun_) {
    if (must_wait()) {
      if (stopped_) abandon();
      return;
    }
    begun_ = true;
    erase_flushed();
  }
  if (writing_.empty() && parts_.write_queued()) return;
  if (writing_.empty() && !large_.empty()) {
    if (prepare_large(large_.front())) return later(&Checkpoint::next_slice);
    const Large large = std::move(large_.front());
    large_.pop_front();
    next_large(large, Take::kLarge);
    return;
  }
  if (writing_.empty() && !linked_.empty()) return next_linked();
  if (writing_.empty()) {
    if (parts_.tidy()) return;
    if (cleans_ && !has_cleaned_its_share()) {
      clean_some();
    } else {
      finish();
    }
    return;
  }
  gather_slice();
  write_when_committed();
}

void Checkpoint::write_when_committed() {
  if (!must_wait()) {  // S3
    write_slice();
  } else if (stopped_) {
    abandon();
  }
}

// The key stays in the list meanwhile, so nothing is lost if it is erased or made anew.
bool Checkpoint::prepare_large(const Large& large) {
  Object* object = keyspace_.find(large.db, keyspace_.key(large.key));
  return object != nullptr && object->dirty_in(writing_.odd()) && parts_.prepare(large.db, *object);
}

void Checkpoint::begin_slice() {
  slice_.clear();
  bytes_.clear();
  slice_newest_ = slice_logged_ = 0;
  slice_is_linked_ = false;
}

void Checkpoint::gather_key(DbId db, std::string_view key, RecordRef ref, Take take) {
  const KeyRef hashed = keyspace_.key(key);
  gather({.db = db, .slot = hashed.slot, .hash = hashed.hash, .ref = ref}, key, take);
}

void Checkpoint::next_large(const Large& large, Take take) {
  begin_slice();
  in_work_ = large;
  gather_key(in_work_.db, in_work_.key, in_work_.ref, take);
  if (parts_.has_value()) return step_parts();
  if (value_ == nullptr) return write_when_committed();
  later(&Checkpoint::step_large);
}

// Gives that key, and all that a chain of renames leads to, before this checkpoint began or since.
DirtyKeys::Refs Checkpoint::linked_keys(DbId db, const std::string& first) const {
  DirtyKeys::Refs keys = {{first, {}}};
  for (std::vector<std::string_view> unvisited = {first}; !unvisited.empty();) {
    const std::string_view key = unvisited.back();
    unvisited.pop_back();
    for (const auto* others : {writing_.linked_with(db, key), tracked_.linked_with(db, key)}) {
      if (others == nullptr) continue;
      for (const std::string& other : *others) {
        if (keys.try_emplace(other).second) unvisited.push_back(other);
      }
    }
  }
  return keys;
}

// Takes a step towards images that take no time, and lists the records of emptied slots, which
// these keys may have. False: nothing was left to do.
bool Checkpoint::prepare_linked(DbId db, const DirtyKeys::Refs& keys) {
  if (keyspace_.garbage().free_emptied(kSliceKeys)) return true;
  if (tracked_.flushed().test(db) || !engine_.info().refs) return false;
  return std::ranges::any_of(keys, [&](const auto& key) {
    Object* object = keyspace_.find(db, keyspace_.key(key.first));
    return object != nullptr && !object->has_ref() && is_large(*object) &&
           parts_.prepare(db, *object);
  });
}

// Some of the keys may be the next checkpoint's. Their records have to go now, and they are written
// again then.
void Checkpoint::next_linked() {
  auto& [db, waiting] = *linked_.begin();
  DirtyKeys::Refs keys = linked_keys(db, waiting.begin()->first);
  if (prepare_linked(db, keys)) return later(&Checkpoint::next_slice);
  tracked_.take_refs(db, &keys);
  begin_slice();
  slice_is_linked_ = true;
  slice_logged_ = keyspace_.renames().newest();  // N4
  for (auto& [key, refs] : keys) {
    if (const auto own = waiting.extract(key)) {
      refs.insert(refs.end(), own.mapped().begin(), own.mapped().end());
    }
    gather_key(db, key, refs.empty() ? 0 : refs.front(), Take::kLinked);
    for (size_t i = 1; i < refs.size(); ++i) gather_key(db, key, refs[i], Take::kGone);
  }
  if (waiting.empty()) linked_.erase(linked_.begin());
  step_parts();
}

// Parts need not wait for commits: without their head they are nobody's (V3).
void Checkpoint::step_parts() {
  if (parts_.write_some()) return;
  parts_.gives_up_values() ? take_slice_again() : write_when_committed();
}

// Only the old head and the log have such a value, so the checkpoint must not end before the page
// has been read, or the value is gone.
void Checkpoint::take_slice_again() {
  constexpr int64_t kPauseMs = 1000;
  constexpr char kReason[] =
      "a changed page of a hash or set cannot be read; if the disk does not recover, delete the "
      "key that the log names";
  if (stopped_) return abandon();
  is_stuck_ = true;
  log_error("a checkpoint cannot end", {{"reason", kReason}});
  for (size_t i = 0; slice_is_linked_ && i < slice_.size(); ++i) {
    std::vector<RecordRef>& refs = linked_[slice_[i].db][std::string(key_of(slice_[i]).bytes)];
    if (slice_[i].ref != 0) refs.push_back(slice_[i].ref);
  }
  const auto again = [this] {
    if (stopped_) return abandon();
    slice_is_linked_ ? next_slice() : next_large(Large(in_work_), Take::kAnew);
  };
  reactor_.run_after(from_ms(kPauseMs), lifetime_.guard(again));
  for (const Done& done : std::exchange(waiters_, {})) done(Status::corrupt(kReason));
}

void Checkpoint::step_large() {
  if (halted_) return abandon();
  if (value_->lost()) {
    value_.reset();
    large_image_.clear();
    next_large(Large(in_work_), Take::kAnew);
    return;
  }
  if (large_image_.back().size() >= kSliceBytes) large_image_.emplace_back();
  large_image_.back().reserve(kSliceBytes + kStepBytes);
  if (value_->append_some(std::min<size_t>(kStepBytes, keyspace_.limits().large_bytes),
                          &large_image_.back())) {
    later(&Checkpoint::step_large);
    return;
  }
  value_.reset();
  write_when_committed();
}

void Checkpoint::committed() {
  if (!waits_for_commit_ || must_wait()) return;
  if (begun_) {
    write_slice();
  } else {
    next_slice();
  }
}

// Images are taken between commands, so they never show half an entry. An absent key waits for
// whatever erased it, like an image waits for its newest change.
void Checkpoint::gather_slice() {
  begin_slice();
  while (!writing_.empty() && slice_.size() < kSliceKeys && bytes_.size() < kSliceBytes) {
    gather_batch();
  }
}

// Keys are listed in the order of their changes, so each lies elsewhere in memory: what is needed
// of a batch is asked for together (as Session::prefetch_batch).
void Checkpoint::prefetch(std::span<const Image> images) const {
  const auto place = [](const Image& image) { return KeyRef{{}, image.hash, image.slot}; };
  for (const Image& image : images) keyspace_.prefetch_slot(image.db, image.slot);
  for (const Image& image : images) keyspace_.prefetch_bucket(image.db, place(image));
  for (const Image& image : images) keyspace_.prefetch_object(image.db, place(image));
}

void Checkpoint::gather_batch() {
  Image batch[kBatchKeys];
  size_t count = 0;
  keys_.clear();
  for (; count < kBatchKeys && !writing_.empty(); ++count) {
    Image& image = batch[count];
    const KeyRef key = keyspace_.key(writing_.take(&image.db, &image.ref));
    if (dropped_.test(image.db)) image.ref = 0;
    image.slot = key.slot;
    image.hash = key.hash;
    image.key_at = keys_.size();
    keys_.append(key.bytes);
    image.end = keys_.size();
  }
  const auto key_at = [&](const Image& image) {
    return std::string_view(keys_).substr(image.key_at, image.end - image.key_at);
  };
  const std::span images(batch, count);
  prefetch(images);
  for (const Image& image : images) gather(image, key_at(image), Take::kListed);
}

bool Checkpoint::is_large(const Object& object) const {
  if (!object.is_collection()) return object.encoding() == Encoding::kLarge;
  return object.memory() >= keyspace_.limits().large_bytes ||
         in_parts(object, keyspace_.parts(), keyspace_.limits()) || parts_.wants_pages(object);
}

void Checkpoint::gather(Image image, std::string_view bytes, Take take) {
  // A database dropped since the start is the next checkpoint's, which drops its records and has
  // all its keys in its list. This one must not end before the drop is committed.
  if (tracked_.flushed().test(image.db)) {
    slice_newest_ = std::max(slice_newest_, tracked_.flushed_at());
    return;
  }
  if (!slice_is_linked_ && (writing_.linked_with(image.db, bytes) != nullptr ||
                            tracked_.linked_with(image.db, bytes) != nullptr)) {
    std::vector<RecordRef>& refs = linked_[image.db][std::string(bytes)];
    if (image.ref != 0) refs.push_back(image.ref);
    return;
  }
  const KeyRef key{bytes, image.hash, image.slot};
  Object* object = keyspace_.find(image.db, key);
  // A key can be listed more than once, and changed again since: a checkpoint holds one image of
  // it, and of a key that was made anew since the start none. Then only the ref is given back,
  // when what took the record's place is committed. Where records are found by key there is no ref
  // to give back, and the record of what was erased before the start must not stay: the log that
  // is replayed over it has no erase. The image of what is there now takes its place.
  const bool by_ref = engine_.info().refs;
  const bool listed_elsewhere = object != nullptr && !object->dirty_in(writing_.odd());
  const bool needs_none = take == Take::kLinked
                              ? object != nullptr && object->has_ref()
                              : take == Take::kGone || (listed_elsewhere && take != Take::kAnew);
  image.erase = object == nullptr || (needs_none && by_ref);
  slice_newest_ =
      std::max(slice_newest_, image.erase ? keyspace_.erased_at(image.db, key) : object->mod_seq());
  if (needs_none && image.ref == 0 && (by_ref || !object->dirty())) return;
  const bool large = !image.erase && by_ref && is_large(*object);
  const uint64_t id = image.hash ^ image.db;
  // A batch of values that are not quite large would make the slice many times as long.
  const bool overflows = !image.erase && by_ref && bytes_.size() >= 2 * kSliceBytes &&
                         object->memory() >= kSliceBytes / kBatchKeys;
  if (take == Take::kListed && (large || overflows || put_off_.contains(id))) {
    large_.push_back({image.db, image.ref, std::string(bytes)});
    put_off_.insert(id);
    return;
  }
  image.key_at = bytes_.size();
  bytes_.append(bytes);
  image.image_at = bytes_.size();
  if (!image.erase) {
    if (!listed_elsewhere) object->set_clean();
    image.mod_seq = object->mod_seq();
    image.logged = !slice_is_linked_ && !object->is_collection() &&
                   object->string_size() >= LogGroup::kLarge &&
                   (!all_committed_ || image.mod_seq <= committed_.last.seq) &&
                   engine_.has_logged_record(shard_, {image.db, key.slot, bytes}, image.mod_seq);
    if (image.logged) {
      slice_logged_ = std::max(slice_logged_, image.mod_seq);
    } else if (large && parts_.begin(image.db, *object)) {
      image.in_parts = true;
    } else if (large && !slice_is_linked_) {
      begin_large(*object);
    } else {
      encode_record(*object, &bytes_);
    }
  }
  image.end = bytes_.size();
  slice_.push_back(image);
}

// Without `value_` there is no other way than to encode it in one go.
void Checkpoint::begin_large(const Object& object) {
  std::string& first = large_image_.emplace_back();
  value_ = begin_record(object, &first);
  if (value_ != nullptr) return;
  first.reserve(object.memory());
  encode_record(object, &first);
}

KeyRef Checkpoint::key_of(const Image& image) const {
  const std::string_view bytes(bytes_);
  return {bytes.substr(image.key_at, image.image_at - image.key_at), image.hash, image.slot};
}

void Checkpoint::write_slice() {
  const auto written = [this](const Status& status, const std::vector<RecordRef>& refs) {
    if (!status.ok()) {
      ended(status);
      return;
    }
    keep_refs(refs);
    later(&Checkpoint::next_slice);
  };
  if (!large_image_.empty()) {
    const Image& image = slice_.front();
    engine_.write_large_record(shard_, {image.db, image.slot, key_of(image).bytes, image.ref},
                               std::exchange(large_image_, {}), written);
    return;
  }
  std::vector<RecordWrite> writes;
  writes.reserve(slice_.size());
  size_t heads = 0;
  for (const Image& image : slice_) {
    const std::string_view bytes(bytes_);
    writes.push_back({{image.db, image.slot, key_of(image).bytes, image.ref},
                      image.erase,
                      image.in_parts ? parts_.head(heads++)
                                     : bytes.substr(image.image_at, image.end - image.image_at),
                      image.logged ? image.mod_seq : 0,
                      slice_is_linked_});
  }
  engine_.write_records(shard_, writes, written);
}

// An object that is still as its image has the record from now on; a record that was overtaken
// while the slice was on its way is given back by the next checkpoint. So is one that is newer than
// what has been applied: a ref would take the place of the mod_seq that the replay still needs.
void Checkpoint::keep_refs(const std::vector<RecordRef>& refs) {
  if (refs.empty()) return;
  HF_ASSERT(refs.size() == slice_.size());
  is_stuck_ = false;
  for (size_t i = 0; i < refs.size(); ++i) {
    if (i % kBatchKeys == 0) {
      prefetch(std::span(slice_).subspan(i, std::min(kBatchKeys, refs.size() - i)));
    }
    const Image& image = slice_[i];
    if (image.ref != 0) keyspace_.parts().drop_head(image.ref);  // V2
    if (image.erase) continue;
    if (image.in_parts) parts_.end(refs[i]);
    const KeyRef key = key_of(image);
    Object* object = keyspace_.find(image.db, key);
    const bool same = object != nullptr && !object->dirty() && !object->has_ref() &&
                      object->mod_seq() == image.mod_seq &&
                      (!all_committed_ || image.mod_seq <= committed_.last.seq);
    if (same) {
      object->set_ref(refs[i]);
    } else {
      keyspace_.replace_record(image.db, key, refs[i], committed_.last.seq);
    }
  }
}

void Checkpoint::finish() {
  engine_.finish_checkpoint(shard_, start_, [this](const Status& status) {
    if (status.ok()) {
      finished_seq_ = start_.seq;
      if (on_finished_) on_finished_();
    }
    ended(status);
  });
}

void Checkpoint::ended(const Status& status) {
  running_ = false;
  forget_slice();
  if (status.ok()) {
    ++finished_count_;
    finished_wall_ms_ = reactor_.clock().wall_ms();
    log_info("checkpoint finished", {{"seq", finished_seq_}});
  } else if (on_failure_) {
    on_failure_(status);
  }
  std::vector<Done> waiters = std::move(waiters_);
  waiters_.clear();
  for (Done& done : waiters) done(status);
}

void Checkpoint::give_up_copy(const Membership& members, const Engine::Done& done) {
  stop([this, state = encode_unfinished_state(members), done] {
    engine_.finish_checkpoint(shard_, {finished_seq(), state}, done);
  });
}

}  // namespace holdfast
