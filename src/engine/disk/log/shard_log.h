// ShardLog: the log of one shard: which groups it has, where each lies, and the bytes of those that
// are not on the device yet. ShardLogs has those of all shards, and their retired entries. It does
// no I/O: the other parts of the log tell it what they have written, and ask it where to read.
//
// Invariant: groups are in order of their entries, without a gap: first the retired ones that were
// moved to the data file, then those in the ring, then the live ones. Those in memory are the
// newest.
#pragma once

#include "base/clock.h"
#include "base/held_memory.h"
#include "engine/disk/data/data_space.h"
#include "engine/disk/logged_record.h"
#include "engine/disk/wal_format.h"

namespace holdfast::disk {

struct LoggedGroup {
  Seq first = 0;
  Seq last = 0;          // less than written_last after a truncation
  Seq written_last = 0;  // as it was appended
  uint64_t bytes = 0;
  WalPlace at = {};                        // block kUnplaced: not on the device yet
  Bytes in_memory = {};                    // until it is
  std::vector<LoggedRecord> records = {};  // of its large values
  bool carried = false;  // it is a copy of older groups, made since the store was opened

  static constexpr uint64_t kUnplaced = UINT64_MAX;
  bool placed() const { return at.batch.block != kUnplaced; }
};

class ShardLog {
 public:
  Seq first() const { return groups_.empty() ? 0 : groups_.front().first; }
  Seq last() const { return groups_.empty() ? 0 : groups_.back().last; }
  uint64_t bytes() const { return bytes_; }
  const std::deque<LoggedGroup>& groups() const { return groups_; }
  // Where its part of the ring begins; kUnplaced if it has none.
  uint64_t first_block() const {
    return groups_.empty() ? LoggedGroup::kUnplaced : groups_.front().at.batch.block;
  }

  // REQUIRES: the log is empty, or group.first == last() + 1.
  void append(LoggedGroup group);
  // The group with these bytes, which began with `first`, is on the device.
  void placed(Seq first, const Bytes& bytes, const WalPlace& at);
  void truncate(Seq last_kept);
  // Forgets groups that end at or below `seq`.
  void release(Seq seq);
  // Gives those groups to another log instead, as far as they are on the device.
  void pass_on(Seq seq, ShardLog* older);
  // Puts `copies` in the place of the groups that are on the device. Entries that were truncated
  // since the copies were made stay so. REQUIRES: the copies hold all entries of those groups.
  void replace_placed(std::vector<LoggedGroup> copies);
  // The first group with an entry of that number or above.
  std::deque<LoggedGroup>::const_iterator at_or_above(Seq seq) const;
  // The first group with an entry above `seq`, or null.
  const LoggedGroup* first_above(Seq seq) const;
  // The record of the key as the entry left it, if it has one, or null; `on_device`: only if the
  // log on the device names it.
  const LoggedRecord* record_of(const RecordKey& key, Seq seq, bool on_device) const;

  MonoTime active_at = {};  // when the shard last logged something, or worked at a checkpoint
  uint64_t version = 0;     // see ShardLogs::note_change()

 private:
  std::deque<LoggedGroup> groups_;
  uint64_t bytes_ = 0;
};

// Retired entries that were moved to the data file. Nothing on the device names them.
struct MovedGroup {
  LoggedGroup entries;
  SpilledGroup place;
};

// The retired entries of a shard, which come before its live ones.
struct Retired {
  std::deque<MovedGroup> moved;
  uint64_t moved_bytes = 0;
  ShardLog in_ring;  // the newer ones
  std::optional<HeldMemory> memory;
  std::shared_ptr<std::string> moving;  // the first of in_ring, as far as LogRetention has read
  bool cannot_move = false;
};

class ShardLogs {
 public:
  ShardLogs(Clock& clock, DataSpace& space) : clock_(clock), space_(space) {}

  const std::map<ShardId, ShardLog>& live() const { return logs_; }
  ShardLog& live(ShardId shard) { return logs_[shard]; }
  const std::map<ShardId, Retired>& retired() const { return retired_; }
  // Null if the shard has no retired entries.
  Retired* retired(ShardId shard);

  // Of a shard's entries, retired or not; 0 if it has none.
  Seq first(ShardId shard) const;
  Seq last(ShardId shard) const;
  // Null if the entry is not in the ring, or not in the data file.
  const ShardLog* log_with(ShardId shard, Seq seq) const;
  const MovedGroup* moved_with(ShardId shard, Seq seq) const;
  // Of the live entries.
  uint64_t bytes() const;
  uint64_t bytes_of(ShardId shard) const;
  const LoggedRecord* record_of(ShardId shard, const RecordKey& key, Seq seq, bool on_device) const;
  const std::pair<const ShardId, ShardLog>* oldest() const;  // null: all are empty

  void truncate(ShardId shard, Seq last_kept);
  void truncate_retired(ShardId shard, Seq last_kept);
  void retire(ShardId shard, Seq seq);
  // The retired entries in the ring, up to `last`, now lie in the data file.
  void moved(ShardId shard, Seq last, const SpilledGroup& place);
  void release(ShardId shard, Seq seq);
  void erase(ShardId shard) { logs_.erase(shard); }
  void note_activity(ShardId shard);
  // Notes activity, and gives the live log a version that none has had, so its copies are outdated.
  void note_change(ShardId shard);

 private:
  void release_retired(ShardId shard, Seq seq);
  void count_retired(ShardId shard);

  Clock& clock_;
  DataSpace& space_;
  std::map<ShardId, ShardLog> logs_;
  std::map<ShardId, Retired> retired_;  // None of them is empty.
  uint64_t changes_ = 0;
};

}  // namespace holdfast::disk
