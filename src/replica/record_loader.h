// RecordLoader: puts a checkpoint's records into the keyspace, at start or as a snapshot brings
// them.
//
// Records come in the order in which they were written, so each key's place in the tables is in
// another line of memory: the lines of a batch are asked for together, as Checkpoint and Session
// do.
//
// Once memory is short, values stay on the device, and what was loaded with its value makes room
// for the keys that follow.
//
// A store that an earlier version wrote may have several records of a key. The newest one counts.
//
// Threads: the reactor's.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "engine/engine.h"
#include "replica/parts/parts_loader.h"
#include "store/keyspace.h"

namespace holdfast {

class RecordLoader {
 public:
  static constexpr uint64_t kAskBytes = 1 << 20;

  // `covered`: the checkpoint's seq. The keyspace outlives the loader. `memory_is_short` (may be
  // empty) is asked after each kAskBytes of records. `at_start`: nobody else needs the thread.
  RecordLoader(Keyspace& keyspace, Seq covered, std::function<bool()> memory_is_short,
               bool at_start = false);

  // The image need not outlive the call.
  Status add(const RecordKey& record, std::string_view image);
  // Loads what is left. Nothing else may be called afterwards but the following. kCorrupt if a key
  // came twice, or a part is missing.
  Status finish();
  // Ends the loading of a store. Of a key that came twice, the newest record is loaded, and
  // the others are given back to the engine. kCorrupt if none is the newest. `damaged`: the records
  // that could not be read, if others can be asked for them; what is left in it are the keys to ask
  // for, each once.
  Status finish(Engine& engine, ShardId shard, std::vector<MissingRecord>* damaged = nullptr);
  uint64_t count() const { return count_; }
  // Gives the records that are newer than the checkpoint back to it: their seq is needed until the
  // log is replayed, so they wait here. So many at a time; true while there are more, and until
  // then no checkpoint may begin. REQUIRES: changes are tracked.
  bool replace_newer(size_t most = SIZE_MAX);

 private:
  static constexpr size_t kBatch = 64;
  static constexpr int kMostSteps = 16 << 10;  // of the search for values to forget, at a time

  struct Record {
    DbId db;
    RecordRef ref;
    KeyRef key;                    // without the bytes
    size_t key_at, image_at, end;  // in bytes_
  };
  struct Newer {
    DbId db;
    std::string key;
    RecordRef ref;
  };
  using Name = std::pair<DbId, std::string>;

  Status load_batch();
  Status load_newest(Engine& engine, ShardId shard, const Name& name, std::vector<RecordRef>* refs);
  Status load_one(const Record& record, const KeyRef& key, std::string_view image);
  void loaded(DbId db, RecordRef ref, Object& object);
  Status finish_parts(std::vector<MissingRecord>* damaged);
  void count_bytes(uint64_t bytes);
  void make_room();
  RecordRef first_to_cool() const;
  Result<Object*> load(const Record& record, const KeyRef& key, std::string_view image);

  Keyspace& keyspace_;
  const Seq covered_;
  PartsLoader parts_;
  std::vector<Record> batch_;
  std::string bytes_;
  std::function<bool()> memory_is_short_;
  uint64_t bytes_since_asked_ = kAskBytes;  // the first one is asked for
  bool values_stay_ = false;
  bool none_left_ = false;  // a round found no value to forget, and none has come since
  RecordRef lowest_ = UINT64_MAX, highest_ = 0;  // of the values that were loaded into memory
  const uint64_t first_round_ = keyspace_.cold().rounds();
  std::vector<Newer> newer_;
  std::map<Name, std::vector<RecordRef>> doubles_;  // records of keys that were loaded already
  uint64_t count_ = 0;
};

}  // namespace holdfast
