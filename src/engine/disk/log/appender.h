// LogAppender: brings the groups and truncations of all shards into the ring, and knows how much
// room that has. DiskEngine gives them to it; Checkpointer and LogRetention have it trim the ring.
//
// Groups too large for a record of the log, and the large values of others, go to the data file
// first; the log then holds where they are. They are acknowledged when both are durable.
//
// Invariants:
//   - the records of a shard reach the ring in the order of the calls;
//   - the log before the older superblock's checkpoint, and before what its owner released, is the
//     only log that is overwritten (D5).
#pragma once

#include "engine/disk/log/overflow.h"
#include "engine/disk/log/shard_log.h"
#include "engine/disk/superblocks.h"
#include "engine/disk/wal_growth.h"

namespace holdfast::disk {

class LogAppender {
 public:
  // `crowded` is called whenever the log goes on and is_crowded().
  LogAppender(StoreFiles& files, const Superblocks& superblocks, DataSpace& space,
              LogOverflow& overflow, ShardLogs& logs, bool wait_for_media, Task crowded);
  ~LogAppender() { files_.reactor.cancel(timer_); }

  // The log goes on at `next`. Of its ring, `room` blocks lie on the device; see WalGrowth.
  void start(const WalPosition& next, uint64_t generation, uint64_t room, uint64_t ahead,
             bool fills);
  Wal& wal() const { return *wal_; }
  // The size of the ring that the next superblock names.
  uint64_t ring_blocks() const { return ring_blocks_; }

  // As Engine::append and Engine::truncate_suffix.
  void append(ShardId shard, LogGroup group, Done done);
  void truncate(ShardId shard, Seq last_kept, Done done);
  // Frees the part of the ring that neither a superblock nor a shard needs any more.
  void trim();
  // Runs the task when the first `groups` of appended_groups() are in the log.
  void when_logged(uint64_t groups, Task task);
  // Waits until all that was asked for is done. False: the device does nothing any more.
  bool finish_writes();

  uint64_t appended_groups() const { return appended_; }
  uint64_t appended_bytes() const { return appended_bytes_; }
  // The shard's groups that wait for the ring; SIZE_MAX if a truncation does.
  size_t queued(ShardId shard) const;
  // As Engine::wants_pause and Engine::log_room.
  bool wants_pause() const;
  uint64_t room(uint64_t reserve) const;
  // Several shards have taken half of the ring. That is never so before the first append: until
  // then shards recover, and let the reactor turn in the middle of read_log().
  bool is_crowded() const {
    return appended_ != 0 && logs_.live().size() >= 2 && wal_->free_blocks() <= ring_blocks_ / 2;
  }

 private:
  // Answered and not in the log: a crash of the process loses so much, if completions do not wait.
  static constexpr uint64_t kMostUnloggedBytes = 16 << 20;

  // An append in order: a large group holds up those behind it until its bytes are written.
  struct Append {
    WalAppend record;
    Bytes bytes;
    bool ready = true;
  };

  void end_ring(uint64_t blocks);
  void forward();
  bool has_room(const Append& append) const;
  bool append_large(ShardId shard, const LogGroup& group, LoggedGroup* logged, Append* append);
  void in_data(const Status& status, Append* append, WalRecordType type, const std::string& payload,
               const std::vector<Extent>& extents);
  void logged(uint64_t group, uint64_t bytes);
  void run_next();
  void watch_log();
  void end_standstill();

  StoreFiles& files_;
  const Superblocks& superblocks_;
  DataSpace& space_;
  LogOverflow& overflow_;
  ShardLogs& logs_;
  const bool wait_for_media_;
  Task crowded_;
  std::unique_ptr<Wal> wal_;
  std::optional<WalGrowth> growth_;
  uint64_t ring_blocks_ = 0;
  std::deque<std::unique_ptr<Append>> queue_;
  // Where completions do not wait: the groups that are not in the log yet, by the order of
  // append().
  std::set<uint64_t> unlogged_;
  uint64_t unlogged_bytes_ = 0;
  uint64_t appended_ = 0;
  std::deque<std::pair<uint64_t, Task>> after_log_;  // what waits for all groups up to a number
  uint64_t appended_bytes_ = 0;
  TimerId timer_ = 0;
};

}  // namespace holdfast::disk
