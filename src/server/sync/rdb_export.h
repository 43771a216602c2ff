// RdbExport: all that a server has, as an RDB file, made while it goes on serving.
//
// Keys are read a few at a time (ShardReader): every key is as it was at some moment since the
// beginning, but not all at the same one. It is known which (shows()), so who then gets the log has
// just what is here. Nothing may leave before all that was written up to then is committed.
//
// A large value is held at that moment, and is written in steps (RdbLargeDump).
//
// Threads: the reactor's.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "replica/shard_reader.h"
#include "replica/shards.h"
#include "store/rdb/rdb_large_dump.h"
#include "store/rdb/rdb_value.h"

namespace holdfast {

class FollowerModules;

// Appends an auxiliary field. Readers skip those that they do not know.
void put_about(std::string_view name, std::string_view value, std::string* out);

class RdbExport {
 public:
  // `sections`: to come before the keys. The shards outlive it.
  RdbExport(std::vector<Shard*> shards, std::string_view sections, RdbDialect dialect);

  // The reader needs the log behind the file, too.
  void brake_writers();
  // Leaves out the values whose module the reader lacks, because one would make it reject the file.
  void suit(FollowerModules& modules) { modules_ = &modules; }
  // Includes the keys that are on their way from or to another shard.
  void include_moving_keys() { includes_moving_ = true; }
  // Appends the next part, of up to about kPartBytes; false: that was the last. Throws
  // ValueUnreadable.
  bool take(std::string* out);
  // The device is being read for the next part, and the turn that brings it will call take() again.
  bool waits() const { return waits_; }
  // A database was flushed or swapped when a part of it was read: the file is of no use.
  bool spoilt() const { return spoilt_; }
  // Whether the file has that effect of the entry `seq`, on a key or a whole database.
  // REQUIRES: take() has come to its end.
  bool shows(const Shard& shard, const Effect& effect, Seq seq) const;
  // Commands that give fields of hashes the expiries that the file has no room for.
  const std::string& expiries() const { return expiries_; }

 private:
  static constexpr size_t kPartBytes = 32 << 10;
  // The keys from the mark before up to `end` were read when `seq` was the newest entry. The first
  // mark is of the moment at which the database was begun.
  struct Mark {
    ShardReader::Place end;
    Seq seq;
  };

  struct Large {
    std::unique_ptr<RdbLargeDump> value;
    std::string head;  // what comes before the value's type
    std::string key;
    std::shared_ptr<Brake> brake;
    bool begun = false;
    uint64_t silent_steps = 0;
  };

  // A key that was read ahead of its turn, and waits for its place in the file.
  struct Early {
    std::string bytes;
    std::optional<Large> large;
  };
  using Name = std::tuple<const Shard*, DbId, std::string>;

  void begin_database();
  void read_early(Shard& shard, DbId db, const KeyRef& key, Seq seq);
  bool read_some();
  ShardReader::Verdict put(Shard& shard, DbId db, const Object& object);
  void put_key(const Object& object);
  bool put_later(Shard& shard, const Object& object);
  bool put_some_large();
  void put_expiries(std::string_view key, const std::vector<FieldExpiry>& expiries);
  std::string expiring_hash(std::string_view key, std::string value);
  void look_for_changes();

  const std::vector<Shard*> shards_;
  const RdbDialect dialect_;
  std::map<std::pair<const Shard*, DbId>, std::vector<Mark>> marks_;
  std::vector<Seq> mapped_at_;  // by shard
  std::map<const Shard*, std::shared_ptr<Brake>> brakes_;
  std::optional<ShardReader> reader_;  // of db_ in the shard at shard_; nothing: db_ is not begun
  size_t shard_ = 0;
  std::optional<Large> large_;      // the key that was read last
  std::map<Name, Seq> read_early_;  // each when that entry was the newest
  std::deque<Early> early_;
  FollowerModules* modules_ = nullptr;
  bool includes_moving_ = false;
  bool waits_ = false;
  bool spoilt_ = false;
  std::string part_, expiries_;
  uint64_t crc_ = 0;
  int db_;
  int named_db_ = -1, expiring_db_ = -1;
};

}  // namespace holdfast
