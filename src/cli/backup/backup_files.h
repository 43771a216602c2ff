// What a backup is on disk: for each shard one or more parts, each a directory with a copy of all
// that the shard had at some moment, and the log behind it.
//
//   shard-0/20261221T173400Z/
//     appendonly.aof.manifest         written last: without it there is no part
//     appendonly.aof.1.base.rdb       the copy
//     appendonly.aof.1.incr.aof       the log, as commands, with notes (committed_commands.h)
//   shards                            which shards there are since when, one line each time:
//                                     MS ID ID...
//     points                          of the log: how much was on disk when, one line each:
//                                     BYTES CRC64 EPOCH:SEQ:CRC CLOCK_MS
//
// So a part is an append-only log of Redis 7, which a redis-server starts from. The first point is
// the first moment that can be restored, the last one that the log reaches is the newest.
//
// Threads: an object is used by one at a time.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/io/disk.h"
#include "base/status.h"
#include "resp/protocol/parser.h"
#include "store/log_position.h"
#include "store/slot_set.h"

namespace holdfast {

struct BackupPoint {
  uint64_t bytes = 0;
  uint64_t crc = 0;  // CRC64 of all of them
  LogPosition at;
  int64_t clock_ms = 0;
};

struct BackupPart {
  ShardId shard = 0;
  std::string directory;
  std::vector<BackupPoint> points = {};  // at least one
  // The slots whose keys it has. Only the nodes of a cluster say, and older versions do not.
  std::optional<SlotSet> slots = {};

  std::string manifest() const { return directory + "/appendonly.aof.manifest"; }
  std::string copy() const { return directory + "/appendonly.aof.1.base.rdb"; }
  std::string log() const { return directory + "/appendonly.aof.1.incr.aof"; }
  std::string points_file() const { return directory + "/points"; }
};

struct BackupShards {
  int64_t since_ms = 0;
  std::vector<ShardId> shards;
};

struct FoundBackup {
  std::vector<BackupPart> parts;     // that are whole, by shard, the oldest first
  std::vector<BackupShards> shards;  // the oldest first
};

// kInvalid: there is none.
Result<FoundBackup> find_backup(Disk& disk, const std::string& directory);
Status save_shards(Disk& disk, const std::string& directory,
                   const std::vector<BackupShards>& shards);
std::string shard_directory(const std::string& directory, ShardId shard);
void remove_part(Disk& disk, const BackupPart& part);
// Removes parts that were never whole. REQUIRES: nobody writes them.
void remove_unfinished(Disk& disk, const std::string& directory);
// The newest moment that all shards have; 0: none.
int64_t newest_moment(const FoundBackup& backup);
// Of each shard the newest part that has that moment. kNotFound: some shard has none, or the parts
// do not have each slot exactly once.
Result<std::vector<BackupPart>> parts_at(const FoundBackup& backup, int64_t moment_ms);
// The newest part that has that entry. kInvalid: it has only some of the slots.
Result<BackupPart> part_with_entry(const FoundBackup& backup, Seq entry);
// Reads all of it. kCorrupt: says what is damaged, and what can still be restored.
Status verify_part(Disk& disk, const BackupPart& part);

// Writes the next bytes of a long file, and flushes it now and then. One flush of gigabytes would
// stall the log of a server on the same disk for so long that the server is taken for failed.
Status write_and_pace(File& file, uint64_t offset, std::string_view bytes);

// The last entry that a part is to have, and the time that the part then ends with. All that was
// written before is older than that time, and no transaction over several shards is half done.
struct BackupEnd {
  Seq seq = 0;
  int64_t clock_ms = 0;
};

// Writes a part, as it comes.
class BackupWriter {
 public:
  // `convert_ms`, if given, converts the times of the server's notes to those of the backup.
  explicit BackupWriter(Disk& disk, std::function<int64_t(int64_t)> convert_ms = {})
      : disk_(disk), convert_ms_(std::move(convert_ms)) {}

  Status begin(const std::string& directory);
  // Goes on behind the last point of a part that is there.
  Status go_on(const BackupPart& part);

  Status add_copy(std::string_view bytes);
  // Takes commands and notes, and writes what is whole entries.
  Status add_log(std::string_view bytes);
  // Whatever comes after that entry is dropped. REQUIRES: no later entry was added yet.
  void end_at(const BackupEnd& end) { end_ = end; }
  // On stable media, with a point; so there is a part, once all of the copy's moment has come.
  Status sync();
  // The same for good: that point too.
  Status finish();
  // The connection broke: what comes next follows the newest whole entry.
  void begin_anew();

  bool whole() const { return written_.whole && written_.clock_ms > 0; }
  const LogPosition& at() const { return written_.at; }  // the newest whole entry
  int64_t clock_ms() const { return written_.clock_ms; }
  // Up to at() is all that the shard had.
  bool caught_up() const { return written_.newest; }
  // Entries were written behind the last point.
  bool has_news() const { return logged_ != noted_; }

 private:
  // What there is at some place of the log.
  struct Place {
    LogPosition at;
    int64_t clock_ms = 0;  // 0: not known yet
    bool whole = false;    // the copy and the log up to there are of one moment
    bool newest = false;   // the shard had no more then
  };

  Status open(const std::string& directory);
  Status take_note(std::string_view line, size_t size);
  Status write_entries();

  Disk& disk_;
  const std::function<int64_t(int64_t)> convert_ms_;
  std::optional<BackupEnd> end_;
  BackupPart names_;  // of the files; without points
  std::unique_ptr<File> copy_, log_, points_;
  uint64_t copied_ = 0, logged_ = 0, points_end_ = 0, crc_ = 0;
  std::string pending_;    // what came behind the last whole entry
  size_t looked_ = 0;      // at so many bytes of it
  size_t ended_size_ = 0;  // so many are whole entries
  RequestParser parser_;   // of the command behind what was looked at
  Place written_, ended_, next_;
  bool has_manifest_ = false;
  uint64_t noted_ = 0;  // bytes of the log at the last point
};

}  // namespace holdfast
