// Checkpointer: ends the checkpoints of all shards, one after the other, and keeps what the last
// one of each shard says. DiskEngine asks for that, and so does LogRetention.
//
// Invariant: a superblock is written when its root is on stable media, and the log holds all that
// it was given before the root was begun. Only then are blocks and log freed.
#pragma once

#include "engine/disk/log/appender.h"

namespace holdfast::disk {

class Checkpointer {
 public:
  Checkpointer(StoreFiles& files, Superblocks& superblocks, DataStore& data, const ShardLogs& logs,
               LogAppender& appender)
      : files_(files), superblocks_(superblocks), data_(data), logs_(logs), appender_(appender) {}

  // At open: loads the checkpoint that the newest superblock names.
  Status load();
  const ShardMetas& metas() const { return metas_; }
  // The last entry that the shard's checkpoint contains; 0 if it has none.
  Seq covered(ShardId shard) const { return metas_.contains(shard) ? metas_.at(shard)->seq : 0; }
  bool covers(ShardId shard, Seq seq) const {
    return metas_.contains(shard) && seq <= covered(shard);
  }
  // As Engine::finish_checkpoint. Without a `meta` the shard has no checkpoint any more.
  void finish(ShardId shard, std::optional<CheckpointMeta> meta, Done done);
  // A checkpoint is being ended, until its superblock is current.
  bool finishing() const { return finishing_; }
  // None is being ended, and the older superblock keeps the log before that block.
  bool keeps_log_before(uint64_t block) const {
    return !finishing_ && superblocks_.older_wal().block < block;
  }
  // The ring is short of room, and a checkpoint of this shard would make some.
  bool would_free_log(ShardId shard) const;

 private:
  WalPosition replay_from() const;
  void became_current();
  void finish_next();

  StoreFiles& files_;
  Superblocks& superblocks_;
  DataStore& data_;
  const ShardLogs& logs_;
  LogAppender& appender_;
  ShardMetas metas_;
  bool finishing_ = false;
  std::deque<Task> to_finish_;  // those that wait for it
};

}  // namespace holdfast::disk
