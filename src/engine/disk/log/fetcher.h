// LogFetcher: reads the entries of a shard, wherever they lie: in memory, in the ring or in the
// data file. It serves DiskEngine, and the parts that copy or check the log.
//
// Invariant: what was read without waiting counts only if its group still lies in the same place.
#pragma once

#include "engine/disk/log/appender.h"
#include "engine/disk/wal_reader.h"

namespace holdfast::disk {

class LogFetcher {
 public:
  LogFetcher(StoreFiles& files, const ShardLogs& logs, LogOverflow& overflow,
             const LogAppender& appender)
      : files_(files), logs_(logs), overflow_(overflow), appender_(appender) {}

  // As Engine::read_log and Engine::fetch_log.
  Status read_log(ShardId shard, Seq from, Seq to, const Engine::EntryVisitor& visit);
  Seq fetch_log(ShardId shard, Seq from, Seq to, uint64_t max_bytes, const Engine::LogRead& done);
  // Frees the large group that read_log() has kept, unless it was used since the last call.
  void free_unused() {
    if (large_group_ != nullptr && !std::exchange(large_group_->used, false)) large_group_.reset();
  }

 private:
  // A group that was read from the device, and the entry of it that was last asked for.
  struct ReadGroup {
    WalPlace at;
    std::string bytes;
    Seq seq;
    size_t offset = 0;  // of that entry
    bool used = true;   // since the last free_unused()
  };
  struct LogFetch {
    ShardId shard;
    Seq from, to;
    WalPlace at;   // of the first group
    uint64_t end;  // block: so far is read
    Engine::LogRead done;
  };

  bool holds(ShardId shard, Seq from, Seq to) const;
  void fetch_moved(const MovedGroup& group, const LogFetch& fetch);
  Result<std::string> entries_of(const LoggedGroup& group, const Result<std::string>& bytes,
                                 const LogFetch& fetch) const;
  Status visit_group(const LoggedGroup& group, Seq from, const Engine::EntryVisitor& visit);
  const LoggedGroup* still_logged(const LogFetch& fetch) const;
  void fetch_again(const LogFetch& fetch);
  void take_fetched(const LogFetch& fetch, WalReader* reader);
  void fetch_large(const LogFetch& fetch, const WalRecord& record);

  StoreFiles& files_;
  const ShardLogs& logs_;
  LogOverflow& overflow_;
  const LogAppender& appender_;
  WalReader reader_{*files_.wal, {files_.uuid, 0}};
  std::shared_ptr<ReadGroup> large_group_;  // the last one that was read; null: none lately
};

}  // namespace holdfast::disk
