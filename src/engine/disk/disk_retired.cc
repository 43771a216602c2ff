// What a DiskEngine does with retired entries: those that no recovery needs, but a member or a copy
// may still read.
//
// They stay in the ring until they are in the way. Their shard then releases them, or has them
// moved to the data file, in groups of about kMovedBytes. Nothing on the device names such a group,
// so a restart finds its blocks free.
#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "engine/disk/disk_engine.h"
#include "engine/log_group.h"

namespace holdfast {

using namespace disk;

namespace {

constexpr uint64_t kMovedBytes = 1 << 20;
// The places of so many groups take about 20 MB. A single shard's fill 9/16 of the default ring.
constexpr size_t kMaxRetiredGroups = 150'000;

}  // namespace

void DiskEngine::retire_prefix(ShardId shard, Seq seq) {
  if (!failure_.ok()) return;
  const auto meta = metas_.find(shard);
  HF_ASSERT(meta != metas_.end() && seq <= meta->second->seq);  // E5
  logs_[shard].pass_on(seq, &retired_[shard].in_ring);
  count_retired(shard);
  note_log_change(shard);
  data_->owes(log_bytes());
}

void DiskEngine::release_retired(ShardId shard, Seq seq) {
  const auto found = retired_.find(shard);
  if (found == retired_.end()) return;
  Retired& log = found->second;
  for (; !log.moved.empty() && log.moved.front().entries.last <= seq; log.moved.pop_front()) {
    log.moved_bytes -= log.moved.front().place.bytes;
    data_->give_back(log.moved.front().place.extent);
  }
  const Seq first = log.in_ring.first();
  log.in_ring.release(seq);
  if (log.in_ring.first() != first) log.moving = nullptr;
  count_retired(shard);
}

void DiskEngine::truncate_retired(ShardId shard, Seq last_kept) {
  const auto found = retired_.find(shard);
  if (found == retired_.end()) return;
  Retired& log = found->second;
  if (!log.moved.empty() && log.moved.back().entries.last > last_kept) {
    return release_retired(shard, UINT64_MAX);
  }
  if (log.in_ring.last() > last_kept) log.moving = nullptr;
  log.in_ring.truncate(last_kept);
  count_retired(shard);
}

void DiskEngine::count_retired(ShardId shard) {
  Retired& log = retired_.at(shard);
  log.memory.emplace(log.in_ring.groups().size() * sizeof(LoggedGroup));
  if (log.moved.empty() && log.in_ring.groups().empty()) retired_.erase(shard);
}

// Checkpoints hurry when five eighths of the ring are taken. Large values take little of the ring,
// so bytes count as well as blocks.
RetiredLog DiskEngine::retired_log(ShardId shard) const {
  const auto found = retired_.find(shard);
  if (found == retired_.end()) return {};
  const Retired& log = found->second;
  uint64_t groups = 0, bytes = 0;
  for (const auto& [id, each] : retired_) {
    groups += each.in_ring.groups().size();
    bytes += each.in_ring.bytes();
  }
  const uint64_t most = std::min(ring_blocks_, store_.superblock.wal_blocks) * 9 / 16;
  const bool is_long = !log.in_ring.groups().empty() && log.moving == nullptr &&
                       (wal_->end().block - log.in_ring.first_block() > most ||
                        bytes > most * kBlock || groups > kMaxRetiredGroups);
  return {log.moved_bytes + log.in_ring.bytes(), is_long || data_->out_of_space()};
}

// A new copy is then less work than the log.
bool DiskEngine::has_outgrown_data() const {
  uint64_t bytes = 0;
  for (const auto& [shard, log] : retired_) bytes += log.moved_bytes;
  return bytes > data_->segments().bytes() + ring_blocks_ * kBlock;
}

bool DiskEngine::move_retired_log(ShardId shard) {
  const auto found = retired_.find(shard);
  if (found == retired_.end()) return true;
  Retired& log = found->second;
  if (!failure_.ok() || log.cannot_move || data_->out_of_space() || has_outgrown_data()) {
    return false;
  }
  if (log.moving != nullptr || log.in_ring.groups().empty()) return true;
  log.moving = std::make_shared<std::string>();
  move_some(shard, log.in_ring.first());
  return true;
}

// Null if those entries were released meanwhile.
DiskEngine::Retired* DiskEngine::still_moving(ShardId shard,
                                              const std::shared_ptr<std::string>& moving) {
  const auto found = retired_.find(shard);
  return found != retired_.end() && found->second.moving == moving ? &found->second : nullptr;
}

void DiskEngine::move_some(ShardId shard, Seq next) {
  const Retired& from = retired_.at(shard);
  if (next > from.in_ring.last() || from.moving->size() >= kMovedBytes) {
    return write_moving(shard, next - 1);
  }
  const auto was_read = [this, shard, next, moving = from.moving](const Result<std::string>& read) {
    Retired* log = still_moving(shard, moving);
    if (log == nullptr) return;
    if (!read.ok()) {
      log_error("old entries of the log cannot be read", {{"reason", read.status().message()}});
      log->cannot_move = true;
      log->moving = nullptr;
      return;
    }
    *moving += read.value();
    move_some(shard, next + count_entries(read.value()));
  };
  fetch_log(shard, next, from.in_ring.last(), kMovedBytes, was_read);
}

void DiskEngine::write_moving(ShardId shard, Seq last) {
  const std::shared_ptr<std::string> moving = retired_.at(shard).moving;
  const auto written = [this, shard, last, moving](const Status& status, const SpilledGroup& at) {
    if (!status.ok() && status.code() != Code::kNoSpace) fail(status);
    Retired* log = still_moving(shard, moving);
    if (log == nullptr) {
      if (status.ok()) data_->give_back(at.extent);
      return;
    }
    log->moving = nullptr;
    log->cannot_move = !status.ok();
    if (log->cannot_move) return;
    LoggedGroup entries;
    entries.first = log->in_ring.first();
    entries.last = entries.written_last = last;
    log->moved.push_back({std::move(entries), at});
    log->moved_bytes += at.bytes;
    log->in_ring.release(last);
    HF_ASSERT(log->in_ring.groups().empty() || log->in_ring.first() == last + 1);
    count_retired(shard);
    trim();
    move_retired_log(shard);
  };
  data_->spill(std::shared_ptr<const std::string>(moving), written, DataStore::WhenFull::kFail);
}

}  // namespace holdfast
