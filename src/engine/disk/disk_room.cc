// How much room a DiskEngine has for its log, and what is to be done for more; see disk_engine.h.
#include "engine/disk/disk_engine.h"

namespace holdfast {

using namespace disk;

uint64_t DiskEngine::log_bytes() const {
  uint64_t bytes = 0;
  for (const auto& [shard, log] : logs_) bytes += log.bytes();
  return bytes;
}

uint64_t DiskEngine::log_bytes_of(ShardId shard) const {
  const auto found = logs_.find(shard);
  return found == logs_.end() ? 0 : found->second.bytes();
}

// A quarter of the ring for the log of each of: the older checkpoint, the newest one, the one that
// should be on its way, and what arrives meanwhile. A checkpoint gives free what the one before it
// kept, so when room is short another one helps even if little was logged since the last. On a full
// device that is so for the data file too.
//
// Of several shards, those are asked whose entries lie in the old part of the ring, however little
// they log: a checkpoint of another one would not make it free. If there is none, any will do.
bool DiskEngine::wants_checkpoint(ShardId shard) const {
  if (wal_ == nullptr) return false;
  if (data_->wants_checkpoint(log_bytes() > 0)) return true;
  // Members of a group keep the log between two checkpoints for those who are away: more of them
  // would make it short.
  if (options_.alone && idle_ && data_->wants_cleaning(shard)) return true;
  const uint64_t ring = store_.superblock.wal_blocks;
  const uint64_t since = wal_->end().block - store_.superblock.checkpoint.wal.block;
  if (since <= ring / 4 && wal_->free_blocks() >= ring / 8 * 3) return false;
  bool held = false;
  for (const auto& [id, log] : logs_) {
    const uint64_t end = wal_->end().block;
    const bool old = log.first_block() < end && end - log.first_block() > ring / 4;
    if (old && id == shard) return true;
    held = held || old;
  }
  return !held;
}

// An eighth of the ring is for the shard whose entries are the oldest. They may have to be
// committed before they can go, and that takes an entry more. If there are other shards, it must
// still leave a few blocks, with which its log can be carried forward.
bool DiskEngine::has_room(const Append& append) const {
  const uint64_t ring = store_.superblock.wal_blocks;
  const uint64_t taken = wal_->pending_bytes() / kWalPayload + 1;
  if (wal_->free_blocks() > ring / 8 + taken) return true;
  const auto* oldest = oldest_log();
  if (oldest == nullptr) return true;
  if (oldest->first != append.record.shard) return false;
  const uint64_t own = append.bytes.size() / kWalPayload;
  return logs_.size() < 2 || wal_->free_blocks() > ring / 32 + taken + own;
}

void DiskEngine::note_activity(ShardId shard) {
  const auto log = logs_.find(shard);
  if (log != logs_.end()) log->second.active_ns = reactor_.clock().mono_ns();
}

std::string DiskEngine::why_log_is_full() const {
  const auto* oldest = oldest_log();
  const std::string whose =
      oldest == nullptr || logs_.size() < 2 ? "" : " of shard " + std::to_string(oldest->first);
  std::string why = "they wait for a checkpoint" + whose;
  if (carry_failure_.ok()) return why + ". If that lasts, check the disk and the other copies";
  return why + ", whose entries cannot be moved out of the way: " + carry_failure_.message();
}

bool DiskEngine::wants_pause() const {
  if (wal_ == nullptr) return false;
  const uint64_t unlogged = unlogged_bytes_ / kWalPayload;
  return unlogged_bytes_ > kMostUnloggedBytes ||
         wal_->free_blocks() < store_.superblock.wal_blocks / 4 + unlogged;
}

uint64_t DiskEngine::log_room(uint64_t reserve) const {
  if (wal_ == nullptr) return 0;
  uint64_t waiting = wal_->pending_bytes();
  for (const auto& append : queue_) waiting += append->bytes.size();
  const uint64_t taken = store_.superblock.wal_blocks / reserve + waiting / kWalPayload + 1;
  const uint64_t free = wal_->free_blocks();
  return free <= taken ? 0 : (free - taken) * kWalPayload;
}

bool DiskEngine::out_of_space() const { return data_ != nullptr && data_->out_of_space(); }

}  // namespace holdfast
