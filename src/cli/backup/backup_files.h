// What a backup is on disk: for each shard one or more parts, each a directory with a copy of all
// that the shard had at some moment, and the log behind it.
//
//   shard-0/20261221T173400Z/
//     appendonly.aof.manifest         written after the first point. While the part is not
//                                     written, a comment seals the file of points:
//                                     # points BYTES CRC64
//     appendonly.aof.1.base.rdb       the copy
//     appendonly.aof.1.incr.aof       the log, as commands, with notes (committed_commands.h)
//   shards                            which shards there are since when, one line each time:
//                                     MS ID ID...
//     points                          of the log: how much was on disk when, one line each:
//                                     BYTES CRC64 EPOCH:SEQ:CRC CLOCK_MS [holds SLOTS...]
//
// Only a file of points that begins with the line "version 2" says "holds". Older programs, which
// would take the keys of moving slots for the shard's own, cannot read that line.
//
// So a part is an append-only log of Redis 7, which a redis-server starts from. The first point is
// the first moment that can be restored, the last one that the log reaches is the newest.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/io/disk.h"
#include "base/status.h"
#include "cli/backup/aof_files.h"
#include "store/log_position.h"
#include "store/slot_set.h"

namespace holdfast {

inline constexpr std::string_view kPointsWithHoldings = "version 2\n";

// The slots of a shard from some entry on.
struct BackupHolding {
  std::vector<SlotRange> served;
  std::vector<SlotRange> given;  // These slots count until the shard `to` serves them.
  ShardId to = 0;

  bool operator==(const BackupHolding&) const = default;
};
// Reads words such as "100-163>2 0-99".
std::optional<BackupHolding> parse_holding(std::string_view text);

struct BackupPoint {
  uint64_t bytes = 0;
  uint64_t crc = 0;  // CRC64 of all of them
  LogPosition at;
  int64_t clock_ms = 0;
  std::optional<BackupHolding> holds = {};  // if that may have changed with the entry
};

struct BackupPart {
  ShardId shard = 0;
  std::string directory;
  // The part's first and last point, and those that say what it holds. Its file has all points.
  std::vector<BackupPoint> points = {};
  // The slots whose keys it has. Only the nodes of a cluster say, and older versions do not. If the
  // part follows moves, these are known only once a moment has been chosen.
  std::optional<SlotSet> slots = {};
  std::vector<BackupPoint> changes = {};  // the points at which it holds other slots than before

  void add(const BackupPoint& point);
  // Whether its files can have keys of other slots than `slots`.
  bool follows_moves() const { return !changes.empty(); }
  std::string manifest() const { return directory + "/appendonly.aof.manifest"; }
  std::string copy() const { return directory + "/appendonly.aof.1.base.rdb"; }
  std::string log() const { return directory + "/appendonly.aof.1.incr.aof"; }
  std::string points_file() const { return directory + "/points"; }
};

struct BackupShards {
  int64_t since_ms = 0;
  std::vector<ShardId> shards;
};

// Says why the directory of a part has fewer moments than it seems to have, or none.
struct BackupFlaw {
  ShardId shard = 0;
  std::string what;
  bool is_damage = true;  // False: a backup that is being written or copied looks like that, too.
  bool is_at_end = true;  // The shard still exists, and has no later part.
};

struct FoundBackup {
  std::vector<BackupPart> parts;     // that are whole, by shard, the oldest first
  std::vector<BackupShards> shards;  // the oldest first
  std::vector<BackupFlaw> flaws = {};
  std::vector<BackupPart> ruins = {};  // Damage has left these parts without any moment.
};

std::string points_text(std::span<const BackupPoint> points);
// The last line may be torn; what follows a damaged one is of no use.
std::vector<BackupPoint> read_points(std::string_view text);
// Gives `take` the points of the part's file, a few in memory at a time, until it returns false.
// The result is the size of the file up to the end of the last point that was taken.
Result<uint64_t> visit_points(Disk& disk, const BackupPart& part,
                              const std::function<bool(const BackupPoint&)>& take);
std::vector<BackupShards> read_shards(std::string_view text);
std::set<ShardId> all_shards(const std::vector<BackupShards>& lines);
// Gives the manifest of a part whose file of points ends for now after so many bytes.
Result<std::string> sealed_manifest(File& points, uint64_t bytes);
// Reads the notes with which a log begins. If they are damaged, verify_part() says so.
std::optional<SlotSet> read_slots(std::string_view log);

// Gives what the directory has, even if no moment of it can be restored.
Result<FoundBackup> read_backup(Disk& disk, const std::string& directory);
// kInvalid: there is none.
Result<FoundBackup> find_backup(Disk& disk, const std::string& directory);
// Gives what was found in that place. kInvalid: no moment of it can be restored.
Result<FoundBackup> if_restorable(FoundBackup found, const std::string& place);
Status save_shards(Disk& disk, const std::string& directory,
                   const std::vector<BackupShards>& shards);
std::string shard_directory(const std::string& directory, ShardId shard);
void remove_part(Disk& disk, const BackupPart& part);
// Removes parts that were never whole, and gives each other part a manifest if it has none.
// REQUIRES: nobody writes them.
void remove_unfinished(Disk& disk, const std::string& directory);
// The ruins that cannot have had a moment which is needed from `oldest_ms` on.
std::vector<BackupPart> outdated_ruins(const FoundBackup& backup, int64_t oldest_ms);
// The newest moment that all shards have; 0: none.
int64_t newest_moment(const FoundBackup& backup);
// Of each shard the newest part that has that moment. kNotFound: some shard has none, or the parts
// do not have each slot exactly once.
Result<std::vector<BackupPart>> parts_at(const FoundBackup& backup, int64_t moment_ms);
// The clocks of two shards differ a little, so for that long a handover can seem to leave its slots
// to both or to neither. Gives the last moment before such a handover, if `moment_ms` lies within
// one or is close to it; 0: there is none after `since_ms`.
int64_t before_handover(const FoundBackup& backup, int64_t moment_ms, int64_t since_ms);
inline constexpr int64_t kMaxClockErrorMs = 1000;
// Sets the slots of the parts to those that they have after the points that are `reached`.
// kNotFound: that does not give each slot exactly once.
using Reached = std::function<bool(size_t part, const BackupPoint& point)>;
Status assign_slots(std::vector<BackupPart>& parts, const Reached& reached);
// The newest part that has that entry. kInvalid: it has only some of the slots.
Result<BackupPart> part_with_entry(const FoundBackup& backup, Seq entry);
// Reads all of it. kCorrupt: says what is damaged, and what can still be restored.
Status verify_part(Disk& disk, const BackupPart& part);
// Says what is damaged, and how to restore the moment that is the last one before it; 0: none.
Status damaged_after(int64_t moment_ms, const std::string& what);

}  // namespace holdfast
