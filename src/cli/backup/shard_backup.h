// ShardBackup: one part of a backup in the making: a thread that follows a shard, as a Redis would,
// and writes down what it is sent. Whatever breaks the connection, it goes on where it was, at
// whoever is the shard's primary then.
//
// Threads: made, asked and ended by one; the rest is its own thread's.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include "base/clock.h"
#include "base/net/net.h"
#include "cli/backup/backup_destination.h"
#include "cli/backup/backup_writer.h"
#include "cli/backup/one_moment.h"
#include "cli/wait.h"
#include "resp/protocol/resp_client.h"

namespace holdfast {

class ShardBackup {
 public:
  struct Work {
    ShardId shard = 0;
    std::function<Result<Address>()> primary;  // looked up each time; called by any thread
    Credentials credentials;
    uint64_t bytes_per_second = 0;
    bool patient = false;            // as long as it takes, until the shard is there again
    std::string directory;           // of a new part
    std::optional<BackupPart> part;  // to go on with, if that can be
    int64_t absent_ms = 0;           // a time at which the shard did not exist yet; 0: not known
  };

  ShardBackup(BackupDestination& destination, Work work);
  ~ShardBackup();
  ShardBackup(const ShardBackup&) = delete;
  ShardBackup& operator=(const ShardBackup&) = delete;

  ShardId shard() const { return work_.shard; }
  const std::string& directory() const {
    return work_.part ? work_.part->directory : work_.directory;
  }
  bool whole() const { return whole_; }
  // What there was at that time is on disk.
  int64_t clock_ms() const { return clock_ms_; }
  uint64_t bytes() const { return bytes_; }
  // So long ago all that the shard had was on disk.
  int64_t behind_s() const;
  // Why it does not go on, for now or for good; ok: it does.
  Status problem() const;
  bool ended() const { return ended_; }  // for good
  // Nothing is added to the part while the lock is held.
  using Hold = std::unique_lock<std::mutex>;
  Hold hold() { return Hold(adding_); }
  // See BackupWriter::end_at(). REQUIRES: hold(), since before that entry was the newest.
  void end_at(const BackupEnd& end) { end_ = end; }
  // Ends it. What it wrote is on stable media, or why not.
  Status end();

 private:
  static constexpr int kPatienceS = 20;  // the server notes each second how far it is

  void run();
  Status follow();
  Status greet(RespClient& client);
  Status take_copy(RespClient& client, SyncReader& sync);
  Status take_log(RespClient& client, const Address& primary);
  Status add_log(std::string_view part);
  void make_writer();
  void measure_clock(const Address& primary);
  Status pace(uint64_t bytes);
  void tell(const Status& status);

  BackupDestination& destination_;
  const Work work_;
  std::optional<BackupWriter> writer_;
  std::mutex adding_;
  std::optional<BackupEnd> end_;  // guarded by adding_
  RemoteClock remote_clock_;      // of the primary
  std::optional<RespClient> time_client_;
  MonoTime measured_at_;
  bool warned_of_clock_ = false;
  MonoTime begun_at_;
  Wait wait_;       // It is silent, because the main thread tells the problems of all shards.
  int copies_ = 0;  // that were begun
  std::atomic<bool> stops_ = false, whole_ = false, ended_ = false;
  std::atomic<bool> failed_ = false;  // the destination has
  std::atomic<int64_t> clock_ms_ = 0;
  std::atomic<MonoTime> caught_up_at_ = {};  // all that there was, was on disk
  std::atomic<uint64_t> bytes_ = 0;
  mutable std::mutex mutex_;
  Status problem_;      // guarded by mutex_
  std::thread thread_;  // last: it uses all others
};

}  // namespace holdfast
