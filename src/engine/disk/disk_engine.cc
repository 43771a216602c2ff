// See disk_engine.h. Opening is in disk_recovery.cc, reading the log in disk_log.cc, how much room
// there is in disk_room.cc.
#include "engine/disk/disk_engine.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "base/mutant.h"
#include "engine/log_group.h"

namespace holdfast {

using namespace disk;

DiskEngine::DiskEngine(Reactor& reactor, Disk& disk, Random& random, std::string directory,
                       DiskEngineOptions options)
    : reactor_(reactor),
      disk_(disk),
      random_(random),
      directory_(std::move(directory)),
      options_(options) {}

DiskEngine::~DiskEngine() {
  reactor_.cancel(log_timer_);
  reactor_.cancel(watch_timer_);
  reactor_.cancel(fill_timer_);
  reactor_.cancel(room_timer_);
}

// Until all that was asked for is done, or the device does nothing any more: what is done asks for
// more, a few times.
bool DiskEngine::finish_writes() {
  constexpr int kMostRounds = 1000;
  const auto busy = [this] {
    if (!failure_.ok() || data_->waits_for_space())
      return false;  // what waits was not acknowledged
    return !(wal_->idle() && queue_.empty());
  };
  for (int i = 0; i < kMostRounds && wal_ != nullptr && busy(); ++i) {
    data_writer_->drain();
    wal_writer_->drain();
    if (wal_ != nullptr) end_standstill();
  }
  return wal_ == nullptr || !busy();
}

void DiskEngine::close() {
  carry_.reset();
  for (auto& [shard, log] : retired_) log.moving = nullptr;
  finish_writes();
  if (wal_ == nullptr) return;
  wal_->bear_witness();  // to all that was acknowledged
  data_writer_->drain();
  wal_writer_->drain();
  scrub_.reset();
  growth_.reset();
  wal_.reset();
  data_.reset();
  reader_.reset();
  wal_writer_.reset();
  data_writer_.reset();
  store_ = DiskStore();
  logs_.clear();
  retired_.clear();
  metas_.clear();
  large_group_.reset();
  spills_.clear();
  queue_.clear();
  to_finish_.clear();
  after_log_.clear();
  reactor_.cancel(std::exchange(log_timer_, 0));
  reactor_.cancel(std::exchange(watch_timer_, 0));
  reactor_.cancel(std::exchange(fill_timer_, 0));
  reactor_.cancel(std::exchange(room_timer_, 0));
}

bool DiskEngine::refused(const Done& done) {
  if (mutant(Mutant::kRetryFailedFlush)) failure_ = {};
  if (failure_.ok()) return false;
  reactor_.post([done, reason = failure_.message()] {
    done({Code::kPoisoned, "an earlier write failed: " + reason});
  });
  return true;
}

void DiskEngine::fail(const Status& status) {
  if (failure_.ok()) failure_ = status;
}

// Somebody may remove or move the files of a running server, to which nothing fails then. Where it
// is alone it goes on, for what it has can still be read and saved; else others have it all.
void DiskEngine::look_around() {
  constexpr int64_t kLookMs = 1000;
  constexpr uint64_t kIdleBytes = 1 << 20;
  watch_timer_ = reactor_.run_after(kLookMs, [this] { look_around(); });
  // Consumers of a queue log little, and cleaning would move the pages that they are about to free.
  const uint64_t bytes = stats_.appended_bytes + fetched_bytes_;
  idle_ = bytes - std::exchange(seen_bytes_, bytes) < kIdleBytes;
  const uint64_t kept_from = wal_->kept_from();
  const bool stands = std::exchange(kept_from_, kept_from) == kept_from;
  full_looks_ = stands && wants_pause() ? full_looks_ + 1 : 0;
  carry_failure_ = {};
  if (large_group_ != nullptr && !std::exchange(large_group_->used, false)) large_group_.reset();
  make_room_soon();
  const bool removed = store_.wal->removed() || store_.data->removed();
  if (removed == removed_) return;
  removed_ = removed;
  if (!removed) return log_info("the store's files are there again", {{"directory", directory_}});
  log_error("the store's files were removed or moved while the server uses them",
            {{"directory", directory_}});
  if (options_.alone || options_.of_machine) return;
  fail(Status::io("the files of " + directory_ + " were removed"));
}

// --- the log ---

void DiskEngine::append(ShardId shard, LogGroup group, Done done) {
  if (refused(done)) return;
  ++stats_.appended_groups;
  stats_.appended_bytes += group.bytes.size();
  auto append = std::make_unique<Append>();
  LoggedGroup logged;
  logged.first = group.first;
  logged.last = logged.written_last = group.last;
  logged.bytes = group.bytes.size();
  logged.at.batch.block = LoggedGroup::kUnplaced;
  const bool large = !group.large.empty() && append_large(shard, group, &logged, append.get());
  append->bytes = std::move(group.bytes);
  logged.in_memory = append->bytes;
  logs_[shard].append(std::move(logged));
  data_->owes(log_bytes());

  WalAppend& record = append->record;
  record.shard = shard;
  record.first = group.first;
  record.last = group.last;
  const bool wait = options_.wait_for_media;
  const uint64_t number = ++appended_;
  if (!wait) {
    reactor_.post([done] { done({}); });
    unlogged_.insert(unlogged_.end(), number);
    unlogged_bytes_ += append->bytes.size();
  }
  record.done = [this, shard, first = group.first, bytes = append->bytes, wait, number,
                 done = std::move(done)](const Status& status, const WalPlace& at) {
    if (status.ok()) {
      logs_[shard].placed(first, bytes, at);
    } else {
      fail(status);
    }
    if (wait) {
      done(status);
    } else {
      this->logged(number, bytes.size());
    }
  };
  Append* waiting = append.get();
  const bool spill = !large && append->bytes.size() > wal_->max_payload();
  append->ready = !large && !spill;
  queue_.push_back(std::move(append));
  if (spill) {
    data_->spill(waiting->bytes, [this, waiting](const Status& status, const SpilledGroup& where) {
      in_data(status, waiting, WalRecordType::kSpilled, encode_spilled(where), {where.extent});
    });
  }
  forward();
}

// Large values are written as records. False: not this group's, it goes as a whole.
bool DiskEngine::append_large(ShardId shard, const LogGroup& group, LoggedGroup* logged,
                              Append* append) {
  if (store_.superblock.format < kFormat || encoded_logged_size(group) > wal_->max_payload()) {
    return false;
  }
  auto payload = std::make_shared<std::string>();
  auto extents = std::make_shared<std::vector<Extent>>();
  logged->records =
      data_->log_records(shard, group, [this, append, payload, extents](const Status& status) {
        in_data(status, append, WalRecordType::kLarge, *payload, *extents);
      });
  *payload = encode_logged(logged->records, group.bytes);
  for (const LoggedRecord& record : logged->records) extents->push_back(record.extent);
  return !logged->records.empty();
}

// What the append's record in the log will name is on stable media: the record may follow.
void DiskEngine::in_data(const Status& status, Append* append, WalRecordType type,
                         const std::string& payload, const std::vector<Extent>& extents) {
  if (!status.ok()) {
    fail(status);
    for (const auto& waiting : std::exchange(queue_, {})) {
      if (waiting->record.done) waiting->record.done(status, {});
    }
    return;
  }
  append->record.type = type;
  append->record.payload = std::make_shared<const std::string>(payload);
  append->record.done = [this, extents, done = std::move(append->record.done)](const Status& logged,
                                                                               const WalPlace& at) {
    for (const Extent& extent : extents) {
      if (logged.ok()) spills_.push_back({extent, at.batch.block});
    }
    done(logged, at);
  };
  append->bytes = nullptr;
  append->ready = true;
  forward();
}

// Hands to the log what is ready and has room, each shard's in order. A truncation takes a block at
// most, to make others free.
void DiskEngine::forward() {
  std::vector<ShardId> waiting;
  for (size_t i = 0; i < queue_.size();) {
    const ShardId shard = queue_[i]->record.shard;
    const bool behind_another = std::ranges::find(waiting, shard) != waiting.end();
    const bool fits = queue_[i]->record.type == WalRecordType::kTruncate || has_room(*queue_[i]);
    if (behind_another || !queue_[i]->ready || !fits) {
      if (!behind_another) waiting.push_back(shard);
      ++i;
      continue;
    }
    const std::unique_ptr<Append> append = std::move(queue_[i]);
    queue_.erase(queue_.begin() + static_cast<ptrdiff_t>(i));
    if (append->bytes != nullptr) append->record.payload = append->bytes;
    note_log_change(shard);
    wal_->append(std::move(append->record));
  }
  make_room_soon();
  if (growth_ != nullptr) growth_->follow();
}

void DiskEngine::truncate_suffix(ShardId shard, Seq last_kept, Done done) {
  if (refused(done)) return;
  logs_[shard].truncate(last_kept);
  truncate_retired(shard, last_kept);
  note_log_change(shard);
  auto append = std::make_unique<Append>();
  append->record = {WalRecordType::kTruncate,
                    shard,
                    0,
                    last_kept,
                    {},
                    [this, done = std::move(done)](const Status& status, const WalPlace&) {
                      if (!status.ok()) fail(status);
                      done(status);
                    }};
  queue_.push_back(std::move(append));
  forward();
}

void DiskEngine::release_prefix(ShardId shard, Seq seq, Done done) {
  if (refused(done)) return;
  const auto meta = metas_.find(shard);
  HF_ASSERT(meta != metas_.end() && seq <= meta->second->seq);  // E5
  release_retired(shard, seq);
  logs_[shard].release(seq);
  note_log_change(shard);
  data_->owes(log_bytes());
  trim();
  reactor_.post([done = std::move(done)] { done({}); });
}

// --- hard states ---

void DiskEngine::save_hard_state(ShardId shard, const HardState& state, Done done) {
  if (refused(done)) return;
  auto& shards = store_.hard_states.shards;
  if (shards.size() >= kMaxHardStates && !shards.contains(shard)) {
    reactor_.post([done] {
      done(Status::invalid("a device holds at most " + std::to_string(kMaxHardStates) + " shards"));
    });
    return;
  }
  shards[shard] = state;
  next_save_waiters_.push_back(std::move(done));
  if (!saving_) write_hard_states();
}

// Both copies; what is saved meanwhile shares the next write.
void DiskEngine::write_hard_states() {
  saving_ = true;
  save_waiters_ = std::exchange(next_save_waiters_, {});
  ++store_.hard_states.sequence;
  auto left = std::make_shared<int>(2);
  for (const uint64_t copy : {0, 1}) {
    const uint64_t slot =
        store_.hard_states.sequence % (kHardStateSlots / 2) + copy * (kHardStateSlots / 2);
    AlignedBuffer block(kBlock);
    encode_hard_states(store_.hard_states, store_.superblock.uuid, slot, block.span());
    wal_writer_->write(kHardStateOffset + slot * kBlock, std::move(block),
                       [this, left](const Status& status) {
                         if (!status.ok()) fail(status);
                         if (--*left > 0) return;
                         for (const Done& done : std::exchange(save_waiters_, {})) done(failure_);
                         saving_ = false;
                         if (!next_save_waiters_.empty()) write_hard_states();
                       });
  }
}

// The log first: it would have no beginning without the checkpoint. That goes together with its
// records, behind those that a snapshot which was given up has still under way.
void DiskEngine::forget(ShardId shard, Done done) {
  const Done forgotten = [this, shard, done](const Status& status) {
    if (!status.ok()) return done(status);
    logs_.erase(shard);
    store_.hard_states.shards.erase(shard);
    next_save_waiters_.push_back(done);
    if (!saving_) write_hard_states();
  };
  truncate_suffix(shard, 0, [this, shard, forgotten](const Status& cut) {
    if (!cut.ok()) return forgotten(cut);
    write_records(shard, {}, [this, shard, forgotten](const Status& written, const auto&) {
      if (!written.ok()) return forgotten(written);
      end_checkpoint(shard, {}, forgotten);
    });
  });
}

// --- records and checkpoints ---

void DiskEngine::write_records(ShardId shard, const std::vector<RecordWrite>& writes,
                               RecordsDone done) {
  if (refused([done](const Status& status) { done(status, {}); })) return;
  note_activity(shard);
  data_->write(
      shard, writes,
      [this, shard](const RecordWrite& write) {
        const LoggedRecord* record = logged_record(shard, write.key, write.logged, true);
        HF_ASSERT(record != nullptr && !data_->shared(*record));
        return record;
      },
      [this, done = std::move(done)](const Status& status, const std::vector<RecordRef>& refs) {
        if (!status.ok()) fail(status);
        done(status, refs);
      });
}

void DiskEngine::write_large_record(ShardId shard, const RecordKey& key,
                                    std::vector<std::string> image, RecordsDone done) {
  if (refused([done](const Status& status) { done(status, {}); })) return;
  note_activity(shard);
  data_->write_large(
      shard, key, std::move(image),
      [this, done = std::move(done)](const Status& status, const std::vector<RecordRef>& refs) {
        if (!status.ok()) fail(status);
        done(status, refs);
      });
}

const LoggedRecord* DiskEngine::logged_record(ShardId shard, const RecordKey& key, Seq seq,
                                              bool on_device) const {
  const auto log = logs_.find(shard);
  return log == logs_.end() ? nullptr : log->second.record_of(key, seq, on_device);
}

// One that a checkpoint took already, before a restart, stays the record it is. Where completions
// do not wait for media, nobody could tell when one that is on its way is durable.
bool DiskEngine::has_logged_record(ShardId shard, const RecordKey& key, Seq seq) const {
  const LoggedRecord* record = logged_record(shard, key, seq, !options_.wait_for_media);
  return record != nullptr && !data_->shared(*record);
}

void DiskEngine::erase_database(ShardId shard, DbId db, Done done) {
  if (refused(done)) return;
  data_->drop_database(shard, db);
  reactor_.post([done = std::move(done)] { done({}); });
}

// Without a `meta` the shard has no checkpoint any more.
void DiskEngine::end_checkpoint(ShardId shard, std::optional<CheckpointMeta> meta, Done done) {
  if (refused(done)) return;
  if (finishing_) {
    auto held = std::make_shared<HeldMemory>(meta ? meta->state.size() : 0);
    to_finish_.emplace_back([this, shard, meta = std::move(meta), held, done]() mutable {
      held.reset();
      end_checkpoint(shard, std::move(meta), done);
    });
    return;
  }
  finishing_ = true;
  ShardMetas metas = metas_;
  metas.erase(shard);
  if (meta) metas[shard] = std::make_shared<const KeptMeta>(std::move(*meta));
  const Done ended = [this, done = std::move(done)](const Status& status) {
    done(status);
    finish_next();
  };
  // The records hold nothing newer than what was appended by now. If the log ended before that, the
  // entries that take those numbers after a crash would be taken for contained.
  const auto written = [this, metas, ended, newest = appended_](const Status& status,
                                                                CheckpointPointer pointer) {
    if (!status.ok()) {
      fail(status);
      ended(status);
      return;
    }
    pointer.wal = wal_->first_in_flight();
    when_logged(newest, [this, metas, pointer, ended]() mutable {
      if (refused(ended)) return;
      metas_ = metas;
      // Within a completion of the log, entries of the same batch may have no place yet.
      const WalPosition from = replay_from();
      if (from.block < pointer.wal.block) pointer.wal = from;
      write_superblock(pointer, ended);
    });
  };
  data_->write_root(store_.superblock.checkpoint.id + 1, shard, metas, written);
}

// Runs the task when that group and all before it are in the log.
void DiskEngine::when_logged(uint64_t group, Task task) {
  if (unlogged_.empty() || *unlogged_.begin() > group) return task();
  after_log_.emplace_back(group, std::move(task));
  watch_log();
}

void DiskEngine::watch_log() {
  constexpr int64_t kLookMs = 10;
  if (after_log_.empty() || log_timer_ != 0) return;
  log_timer_ = reactor_.run_after(kLookMs, [this] {
    log_timer_ = 0;
    end_standstill();
    watch_log();
  });
}

// A log without room waits for the checkpoint that waits for it: that one goes first. Should a
// crash come before the log has followed, it is the one that when_logged() is against.
void DiskEngine::end_standstill() {
  wal_->hurry();
  const bool waits = wal_->pending_records() > 0 || (!queue_.empty() && queue_.front()->ready);
  if (!waits || wal_->batches_in_flight() > 0 || after_log_.empty()) return;
  const Task next = std::move(after_log_.front().second);
  after_log_.pop_front();
  next();
}

void DiskEngine::logged(uint64_t group, uint64_t bytes) {
  unlogged_.erase(group);
  unlogged_bytes_ -= bytes;
  while (!after_log_.empty() &&
         (unlogged_.empty() || *unlogged_.begin() > after_log_.front().first)) {
    const Task next = std::move(after_log_.front().second);
    after_log_.pop_front();
    next();
  }
}

// After a failure all of them are refused.
void DiskEngine::finish_next() {
  while (!to_finish_.empty() && (!finishing_ || !failure_.ok())) {
    const Task next = std::move(to_finish_.front());
    to_finish_.pop_front();
    next();
  }
}

// The first batch with an entry that no checkpoint covers. Entries that have no place yet will get
// one at the end of the log.
WalPosition DiskEngine::replay_from() const {
  WalPosition from = wal_->first_in_flight();
  for (const auto& [shard, log] : logs_) {
    const auto meta = metas_.find(shard);
    const LoggedGroup* group = log.first_above(meta == metas_.end() ? 0 : meta->second->seq);
    if (group != nullptr && group->placed() && group->at.batch.block < from.block)
      from = group->at.batch;
  }
  return from;
}

// A checkpoint may be writing the other slot, so only the current one is rewritten. That is enough,
// because every release refuses a store if any superblock has a format that it does not know.
Status DiskEngine::set_format(StoreFormat format) {
  if (!failure_.ok()) return failure_;
  Status status = write_format(store_.superblock, format);
  if (status.ok() && format < format_ && store_.older) {
    HF_ASSERT(!finishing_);
    status = write_format(*store_.older, format);
  }
  if (status.ok()) {
    format_ = format;
  } else {
    fail(status);
  }
  return with_place(status);
}

// The copies are written one after the other, so that a crash leaves one of them whole.
Status DiskEngine::write_format(Superblock& superblock, StoreFormat format) {
  superblock.format = static_cast<uint32_t>(format);
  AlignedBuffer block(kBlock);
  for (const int copy : {0, 1}) {
    File& file = copy == 0 ? *store_.wal : *store_.data;
    encode_superblock(superblock, copy, block.span());
    Status status = file.write_at(superblock_offset(superblock.slot()), block.span());
    if (status.ok()) status = file.sync();
    if (!status.ok()) return status;
  }
  return {};
}

void DiskEngine::write_superblock(const CheckpointPointer& pointer, Done done) {
  auto next = std::make_shared<Superblock>(store_.superblock);
  ++next->sequence;
  next->format =
      static_cast<uint32_t>(has_parts_ ? std::max(format_, StoreFormat::kLastOf01) : format_);
  next->allows_parts = allows_parts();
  next->wal_blocks = ring_blocks_;
  next->durable_block = wal_->durable_block();
  next->checkpoint = pointer;
  write_copy(*next, 0, [this, next, done = std::move(done)](const Status& first) {
    if (!first.ok()) {
      done(first);
      return;
    }
    write_copy(*next, 1, [this, next, done](const Status& second) {
      if (!second.ok()) {
        done(second);
        return;
      }
      // A device that put the blocks elsewhere is found out before anything is given up for them.
      compare_copies(*next, 0, [this, next, done](const Status& status) {
        if (status.ok()) {
          checkpoint_current(*next);
        } else {
          fail(status);
        }
        done(with_place(status));
      });
    });
  });
}

void DiskEngine::write_copy(const Superblock& superblock, int copy, Done done) {
  AlignedBuffer block(kBlock);
  encode_superblock(superblock, copy, block.span());
  BlockWriter& writer = copy == 0 ? *wal_writer_ : *data_writer_;
  writer.write(superblock_offset(superblock.slot()), std::move(block),
               [this, done = std::move(done)](const Status& status) {
                 if (!status.ok()) fail(status);
                 done(status);
               });
}

namespace {

// The format may differ, because set_format() changes it in place.
Status check_copy(Superblock superblock, int copy, const AlignedBuffer& found) {
  const auto decoded = decode_superblock(found.span(), superblock.slot(), copy);
  if (decoded.ok() && decoded.value()) superblock.format = decoded.value()->format;
  AlignedBuffer expected(kBlock);
  encode_superblock(superblock, copy, expected.span());
  if (std::memcmp(found.data(), expected.data(), kBlock) == 0) return {};
  return Status::corrupt("a superblock reads back other than it was written");
}

}  // namespace

// With what the device has, from copy `first` on.
void DiskEngine::compare_copies(const Superblock& superblock, int first, Done done) {
  BlockWriter& device = first == 0 ? *wal_writer_ : *data_writer_;
  device.read(
      superblock_offset(superblock.slot()), kBlock,
      [this, superblock, first, done = std::move(done)](Status status, const AlignedBuffer& block) {
        if (status.ok()) status = check_copy(superblock, first, block);
        if (!status.ok() || first == 1) return done(status);
        compare_copies(superblock, 1, done);
      });
}

void DiskEngine::checkpoint_current(const Superblock& superblock) {
  store_.older = store_.superblock;
  store_.superblock = superblock;
  format_ = std::max(format_, static_cast<StoreFormat>(superblock.format));
  finishing_ = false;
  // Not sooner: should the newest be lost, the other one would look for the log behind that end.
  if (wal_->ring_ends() && store_.older->wal_blocks == ring_blocks_) {
    reader_->set_ring(ring_blocks_);
    wal_->set_ring(ring_blocks_);
  }
  data_->became_current();
  trim();
}

// Where the older superblock's checkpoint begins to replay.
WalPosition DiskEngine::older_wal() const {
  const bool older = store_.older && !mutant(Mutant::kTrimOlderLog);
  return older ? store_.older->checkpoint.wal : store_.superblock.checkpoint.wal;
}

// The log is kept from the older superblock's checkpoint on (D5), and as far back as its owners
// want it.
void DiskEngine::trim() {
  uint64_t block = older_wal().block;
  for (const auto& [shard, log] : logs_) block = std::min(block, log.first_block());
  for (const auto& [shard, log] : retired_) block = std::min(block, log.in_ring.first_block());
  while (!spills_.empty() && spills_.front().block < block) {
    data_->give_back(spills_.front().extent);
    spills_.pop_front();
  }
  wal_->trim(block);
  forward();
}

Result<std::string> DiskEngine::read_record(ShardId shard, const RecordKey& key) {
  return data_->read(shard, key);
}

void DiskEngine::fetch_record(ShardId shard, const RecordKey& key, const RecordRead& done) {
  fetched_bytes_ += key.most_bytes;
  data_->fetch(shard, key, done);
}

bool DiskEngine::on_device(RecordRef ref) const {
  const Segment* segment = data_->segments().find(ref);
  return segment != nullptr && data_->on_device(*segment);
}

Status DiskEngine::visit_records(ShardId shard, const RecordVisitor& visit) {
  return with_place(data_->visit(shard, visit));
}

Status DiskEngine::visit_records_of(ShardId shard, const RecordVisitor& visit,
                                    const DamageVisitor& damaged) {
  return with_place(data_->visit(shard, visit, damaged));
}

// The place is the block at which the search for the next segment begins.
void DiskEngine::fetch_records(ShardId shard, std::string* place, const RecordVisitor& visit,
                               const Done& done) {
  const uint64_t from = place->empty() ? 0 : load_fixed<uint64_t>(place->data());
  const Segment* segment = data_->next_segment(shard, from);
  if (segment == nullptr) return done(Status::not_found("no more records"));
  place->clear();
  put_fixed<uint64_t>(*place, segment->extent.block + 1);
  data_->fetch_segment(*segment, visit,
                       [this, done](const Status& status) { done(with_place(status)); });
}

void DiskEngine::clean(ShardId shard, RecordOwner& owner, const Done& done) {
  const auto visit = [&owner](const RecordKey& record, std::string_view image) {
    owner.visit(record, image);
    return true;
  };
  note_activity(shard);
  if (scrub_->take_damaged(shard, visit)) return done({});
  data_->clean(shard, owner, [this, done](const Status& status) { done(with_place(status)); });
}

Status DiskEngine::with_place(Status status) const {
  if (status.ok()) return status;
  return {status.code(), "store " + directory_ + ": " + status.message()};
}

}  // namespace holdfast
