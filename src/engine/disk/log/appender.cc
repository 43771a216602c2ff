// See appender.h.
#include "engine/disk/log/appender.h"

#include "base/log.h"

namespace holdfast::disk {

LogAppender::LogAppender(StoreFiles& files, const Superblocks& superblocks, DataSpace& space,
                         LogOverflow& overflow, ShardLogs& logs, bool wait_for_media, Task crowded)
    : files_(files),
      superblocks_(superblocks),
      space_(space),
      overflow_(overflow),
      logs_(logs),
      wait_for_media_(wait_for_media),
      crowded_(std::move(crowded)) {}

void LogAppender::start(const WalPosition& next, uint64_t generation, uint64_t room, uint64_t ahead,
                        bool fills) {
  ring_blocks_ = superblocks_.newest().wal_blocks;
  const WalIdentity identity{files_.uuid, ring_blocks_};
  const bool ends = superblocks_.older() && superblocks_.older()->wal_blocks != ring_blocks_;
  const bool grows = room < ring_blocks_;
  wal_ = std::make_unique<Wal>(files_.reactor, *files_.wal_writer, identity, next, generation,
                               superblocks_.older_wal().block, grows || ends ? room : UINT64_MAX);
  if (ends) wal_->end_ring(ring_blocks_);
  if (!grows) return;
  const auto ended = [this](const Status& status, uint64_t blocks) {
    status.code() == Code::kNoSpace ? end_ring(blocks) : files_.note(status);
  };
  growth_.emplace(files_.reactor, *files_.wal_writer, *wal_, room, ahead, ended);
  if (fills) growth_->fill();
}

// The device is full. All blocks of the log lie before that place, so it may be the ring's end:
// once both superblocks say so, the log goes on at the front.
void LogAppender::end_ring(uint64_t blocks) {
  log_warning("the device is full: the log keeps its size for good",
              {{"wal_mb", blocks * kBlock >> 20}});
  ring_blocks_ = blocks;
  wal_->end_ring(blocks);
}

void LogAppender::append(ShardId shard, LogGroup group, Done done) {
  if (files_.refused(done)) return;
  appended_bytes_ += group.bytes.size();
  auto append = std::make_unique<Append>();
  LoggedGroup logged{group.first, group.last, group.last, group.bytes.size()};
  logged.at.batch.block = LoggedGroup::kUnplaced;
  const bool large = !group.large.empty() && append_large(shard, group, &logged, append.get());
  append->bytes = std::move(group.bytes);
  logged.in_memory = append->bytes;
  logs_.live(shard).append(std::move(logged));
  space_.owes(logs_.bytes());

  WalAppend& record = append->record;
  record.shard = shard;
  record.first = group.first;
  record.last = group.last;
  const bool wait = wait_for_media_;
  const uint64_t number = ++appended_;
  if (!wait) {
    files_.reactor.post([done] { done({}); });
    unlogged_.insert(unlogged_.end(), number);
    unlogged_bytes_ += append->bytes.size();
  }
  record.done = [this, shard, first = group.first, bytes = append->bytes, wait, number,
                 done = std::move(done)](const Status& status, const WalPlace& at) {
    if (status.ok()) logs_.live(shard).placed(first, bytes, at);
    files_.note(status);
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
    overflow_.spill(
        waiting->bytes, [this, waiting](const Status& status, const SpilledGroup& where) {
          in_data(status, waiting, WalRecordType::kSpilled, encode_spilled(where), {where.extent});
        });
  }
  forward();
}

// Large values are written as records. False: not this group's, it goes as a whole.
bool LogAppender::append_large(ShardId shard, const LogGroup& group, LoggedGroup* logged,
                               Append* append) {
  if (superblocks_.format() < StoreFormat::kAnyRelease ||
      encoded_logged_size(group) > wal_->max_payload()) {
    return false;
  }
  auto payload = std::make_shared<std::string>();
  auto extents = std::make_shared<std::vector<Extent>>();
  logged->records =
      overflow_.log_records(shard, group, [this, append, payload, extents](const Status& status) {
        in_data(status, append, WalRecordType::kLarge, *payload, *extents);
      });
  *payload = encode_logged(logged->records, group.bytes);
  for (const LoggedRecord& record : logged->records) extents->push_back(record.extent);
  return !logged->records.empty();
}

// What the append's record in the log will name is on stable media: the record may follow.
void LogAppender::in_data(const Status& status, Append* append, WalRecordType type,
                          const std::string& payload, const std::vector<Extent>& extents) {
  if (!status.ok()) {
    files_.note(status);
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
      if (logged.ok()) overflow_.hold(extent, at.batch.block);
    }
    done(logged, at);
  };
  append->bytes = nullptr;
  append->ready = true;
  forward();
}

// Hands to the log what is ready and has room, each shard's in order. A truncation takes a block at
// most, to make others free.
void LogAppender::forward() {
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
    logs_.note_change(shard);
    wal_->append(std::move(append->record));
  }
  if (is_crowded()) crowded_();
  if (growth_) growth_->follow();
}

void LogAppender::truncate(ShardId shard, Seq last_kept, Done done) {
  if (files_.refused(done)) return;
  logs_.truncate(shard, last_kept);
  const auto written = [this, done = std::move(done)](const Status& status, const WalPlace&) {
    files_.note(status);
    done(status);
  };
  queue_.push_back(std::make_unique<Append>());
  queue_.back()->record = {WalRecordType::kTruncate, shard, 0, last_kept, {}, written};
  forward();
}

void LogAppender::trim() {
  uint64_t block = superblocks_.older_wal().block;
  for (const auto& [shard, log] : logs_.live()) block = std::min(block, log.first_block());
  for (const auto& [shard, log] : logs_.retired())
    block = std::min(block, log.in_ring.first_block());
  overflow_.trim(block);
  wal_->trim(block);
  forward();
}

// --- waiting for the log ---

void LogAppender::when_logged(uint64_t groups, Task task) {
  if (unlogged_.empty() || *unlogged_.begin() > groups) return task();
  after_log_.emplace_back(groups, std::move(task));
  watch_log();
}

void LogAppender::run_next() {
  Task next = std::move(after_log_.front().second);
  after_log_.pop_front();
  next();
}

void LogAppender::watch_log() {
  constexpr Duration kLookInterval = 10ms;
  if (after_log_.empty() || timer_ != 0) return;
  timer_ = files_.reactor.run_after(kLookInterval, [this] {
    timer_ = 0;
    end_standstill();
    watch_log();
  });
}

// A log without room waits for the checkpoint that waits for it: that one goes first. Should a
// crash come before the log has followed, it is the one that when_logged() is against.
void LogAppender::end_standstill() {
  wal_->hurry();
  const bool waits = wal_->pending_records() > 0 || (!queue_.empty() && queue_.front()->ready);
  if (!waits || wal_->batches_in_flight() > 0 || after_log_.empty()) return;
  run_next();
}

void LogAppender::logged(uint64_t group, uint64_t bytes) {
  unlogged_.erase(group);
  unlogged_bytes_ -= bytes;
  while (!after_log_.empty() &&
         (unlogged_.empty() || *unlogged_.begin() > after_log_.front().first)) {
    run_next();
  }
}

// What is done asks for more, a few times. What waits for space was not acknowledged.
bool LogAppender::finish_writes() {
  constexpr int kMostRounds = 1000;
  const auto busy = [this] {
    return files_.failure.ok() && !space_.waits_for_space() && !(wal_->idle() && queue_.empty());
  };
  for (int i = 0; i < kMostRounds && busy(); ++i) {
    files_.data_writer->drain();
    files_.wal_writer->drain();
    end_standstill();
  }
  return !busy();
}

// --- room ---

size_t LogAppender::queued(ShardId shard) const {
  size_t groups = 0;
  for (const auto& append : queue_) {
    if (append->record.shard != shard) continue;
    if (append->record.type == WalRecordType::kTruncate) return SIZE_MAX;
    ++groups;
  }
  return groups;
}

// An eighth of the ring is for the shard whose entries are the oldest. They may have to be
// committed before they can go, and that takes an entry more. If there are other shards, it must
// still leave a few blocks, with which its log can be carried forward.
bool LogAppender::has_room(const Append& append) const {
  const uint64_t ring = superblocks_.newest().wal_blocks;
  const uint64_t taken = wal_->pending_bytes() / kWalPayload + 1;
  if (wal_->free_blocks() > ring / 8 + taken) return true;
  const auto* oldest = logs_.oldest();
  if (oldest == nullptr) return true;
  if (oldest->first != append.record.shard) return false;
  const uint64_t own = append.bytes.size() / kWalPayload;
  return logs_.live().size() < 2 || wal_->free_blocks() > ring / 32 + taken + own;
}

bool LogAppender::wants_pause() const {
  const uint64_t unlogged = unlogged_bytes_ / kWalPayload;
  return unlogged_bytes_ > kMostUnloggedBytes ||
         wal_->free_blocks() < superblocks_.newest().wal_blocks / 4 + unlogged;
}

uint64_t LogAppender::room(uint64_t reserve) const {
  uint64_t waiting = wal_->pending_bytes();
  for (const auto& append : queue_) waiting += append->bytes.size();
  const uint64_t taken = superblocks_.newest().wal_blocks / reserve + waiting / kWalPayload + 1;
  const uint64_t free = wal_->free_blocks();
  return free <= taken ? 0 : (free - taken) * kWalPayload;
}

}  // namespace holdfast::disk
