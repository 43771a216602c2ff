// LogRetention: moves entries that have to be kept out of the ring's way, to the data file.
//
// *Retired* entries are those that no recovery needs, but a member or a copy may still read. They
// stay in the ring until they are in the way. Their shard then releases them, or has them moved, in
// groups of about 1 MiB. Nothing on the device names such a group, so a restart finds its blocks
// free.
//
// A shard without a majority can take no checkpoint, so it never releases its log. Such a log
// is *carried* forward: its entries are copied to the data file, in pieces, and the ring gets a
// truncation that removes them all, followed by one spilled group for each piece. These records
// share one block, so a crash leaves either the old entries or the new ones. All of them are
// ordinary records, and recovery needs to know nothing of this.
//
// The ring comes round again, so the log is copied once in each round for as long as the shard is
// stuck. The old copy cannot be named a second time: recovery refuses two records with one extent.
#pragma once

#include "engine/disk/checkpointer.h"
#include "engine/disk/log/fetcher.h"

namespace holdfast::disk {

class LogRetention {
 public:
  LogRetention(StoreFiles& files, DataSpace& space, const Segments& segments, LogOverflow& overflow,
               ShardLogs& logs, LogAppender& appender, LogFetcher& fetcher,
               Checkpointer& checkpointer);
  ~LogRetention() { files_.reactor.cancel(timer_); }

  // As Engine::retired_log and Engine::move_retired_log.
  RetiredLog retired_log(ShardId shard) const;
  bool move_retired_log(ShardId shard);
  // Carries the oldest log forward if it is stuck. LogAppender calls this when the ring is crowded.
  void make_room_soon();
  // Works like make_room_soon(), also after an attempt that has failed.
  void try_again();
  // The store closes.
  void stop();
  std::string why_log_is_full() const;

 private:
  struct Carry;

  bool has_outgrown_data() const;
  Retired* still_moving(ShardId shard, const std::shared_ptr<std::string>& moving);
  void move_some(ShardId shard, Seq next);
  void write_moving(ShardId shard, Seq last);
  void make_room();
  const LoggedGroup* last_to_carry(ShardId shard, const ShardLog& log) const;
  void carry_on(const std::shared_ptr<Carry>& carry);
  void write_piece(const std::shared_ptr<Carry>& carry);
  void give_up_carry(const Status& why);
  void log_carried();
  void carried(Carry& carry);

  StoreFiles& files_;
  DataSpace& space_;
  const Segments& segments_;
  LogOverflow& overflow_;
  ShardLogs& logs_;
  LogAppender& appender_;
  LogFetcher& fetcher_;
  Checkpointer& checkpointer_;
  TimerId timer_ = 0;
  std::shared_ptr<Carry> carry_;  // null: no log is being carried forward
  Status carry_failure_;          // of the last attempt, since try_again()
};

}  // namespace holdfast::disk
