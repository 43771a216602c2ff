// Engine: the storage interface. Everything above sees one interface; MemEngine, RocksEngine and
// DiskEngine stand behind it and pass one contract test suite (tests/unit/engine).
//
// An engine keeps, for each shard: a log of entries (the oplog, which is also the redo log), a
// hard state, records (one checksummed image per object) and the metadata of the last checkpoint.
// It knows nothing of the network, of views or of Redis commands: entries and images are bytes.
//
// Order and durability:
//   E1  append completions arrive in the order of the appends, and only after the group and
//       everything appended before it are on stable media (engines with durable() == true).
//   E2  a group is atomic: after a crash either all of its entries are read back or none.
//   E3  after the first error every later append, hard state and checkpoint call completes with
//       kPoisoned: the caller stops the node, nothing is retried.
//   E4  a crash before finish_checkpoint is done leaves either the old image or the new one of
//       each object, both of which are states the log can be replayed over (an image carries its
//       mod_seq).
//   E5  release_prefix never frees an entry above the finished checkpoint's seq.
//   E6  everything read back was checked; damage is kCorrupt, never a shorter log.
//
// Threads: every call is made on the reactor's thread and every completion runs on it, never
// inside the call that asked for it, except where the engine's info says `inline_completion`.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "base/assert.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/problem.h"
#include "base/status.h"
#include "base/store_format.h"
#include "base/types.h"

namespace holdfast {

// One turn's entries, back to back as store/effects/effect.h encodes them. first..last without a
// gap.
//
// `large` names parts of the bytes that are so large that they should be written once only: an
// engine may put each into a record right away, have the log refer to it, and let a checkpoint take
// that record for the object's (RecordWrite::logged). What is read back is the same bytes. In the
// order of their places.
struct LogGroup {
  static constexpr uint64_t kLarge = 64 << 10;  // bytes of a part, at least

  struct Large {
    uint64_t at = 0;  // in `bytes`
    uint64_t size = 0;
    Seq seq = 0;  // of the entry
    DbId db = 0;
    SlotId slot = 0;
    std::string key;
    std::string image_head;  // before the part, it makes an image of the key's object
    bool final = true;       // that image is what the entry leaves of the key
  };

  Seq first = 0;
  Seq last = 0;
  Bytes bytes;  // never null
  std::vector<Large> large = {};
};

// What a replica must never forget: flushed before any message that depends on it.
struct HardState {
  Epoch promised_epoch = 0;
  uint64_t voted_for = 0;
  // The log may have lost entries at its end that were acknowledged.
  bool distrusted = false;
  bool operator==(const HardState&) const = default;
};

// `ref` is kept by the owner, with the object, so that an engine needs no index of its own.
struct RecordKey {
  DbId db = 0;
  SlotId slot = 0;
  std::string_view key;
  RecordRef ref = 0;
  uint64_t most_bytes = 0;  // of the image, to be read; 0: not known
};

// One object's image for a checkpoint, or its absence.
struct RecordWrite {
  RecordKey key;  // `ref`: of the record that this one replaces or erases
  bool erase = false;
  std::string_view image;  // as store/effects/effect.h encodes it
  // Not 0: instead of the image, the record that the entry of this number made of the key.
  // REQUIRES: has_logged_record() said so of it, and the entry is durable.
  Seq logged = 0;
  // A crash leaves all writes of the slice or none. REQUIRES: all of them say so, and none is
  // `logged`.
  bool together = false;
};

// What a finished checkpoint says of itself. `state` is the owner's own (database map, epochs).
struct CheckpointMeta {
  Seq seq = 0;  // every entry up to here is contained in the records
  std::string state;
};

// What open() found of one shard.
struct RecoveredShard {
  ShardId shard = 0;
  HardState hard_state;
  CheckpointMeta checkpoint;
  Seq first_seq = 0;  // of the log that is kept; 0 and 0 when it is empty
  Seq last_seq = 0;
  std::map<DbId, uint64_t> records = {};  // of each database; empty if it is not known
};

// That one of them; a shard that was not found is new and empty.
inline RecoveredShard recovered_shard(const std::vector<RecoveredShard>& found, ShardId id) {
  for (const RecoveredShard& one : found) {
    if (one.shard == id) return one;
  }
  RecoveredShard fresh;
  fresh.shard = id;
  return fresh;
}

struct EngineInfo {
  std::string_view name;               // "mem", "rocks", "disk"
  bool durable = false;                // completions mean stable media
  bool wants_checkpoints = false;      // false: records are never read back, don't write them
  bool inline_completion = false;      // completions may run inside the call
  bool refs = false;                   // records are found by ref, so values can stay on the device
  bool parts = false;                  // large values are kept in parts
  bool is_new = false;                 // open() has made the store
  StoreFormat format = kNewestFormat;  // known once it is open

  // Whether what is new in that format may be written. A store gets kOf04 only when all nodes of
  // its group or cluster can read it (node/upgrade_keeper.h).
  bool allows(StoreFormat wanted) const { return format >= wanted; }
  // The store has not been migrated yet.
  bool is_old() const { return format < StoreFormat::kOf03; }
};

struct EngineStats {
  uint64_t appended_groups = 0;
  uint64_t appended_bytes = 0;
  uint64_t flushes = 0;        // groups joined by one flush count once
  uint64_t flush_ns_last = 0;  //
  uint64_t flush_ns_max = 0;
  uint64_t log_bytes = 0;        // kept now
  uint64_t record_bytes = 0;     // kept now, estimated
  uint64_t damaged_records = 0;  // on the device, as far as the newest scrub came
};

// What an engine tells an operator about itself, a part at a time, in the order to show it.
enum class EnginePart : uint8_t { kFiles, kSuperblock, kLog, kSegments, kScrub };
struct EngineFact {
  std::string name;
  std::variant<uint64_t, std::string> value;
};

// What operators ask of an engine, whatever the shard. These are the answers of one that has
// nothing to show.
class EngineMonitor {
 public:
  virtual ~EngineMonitor() = default;
  virtual std::vector<Problem> problems() const { return {}; }
  // Empty: this engine has no such part. May take milliseconds.
  virtual std::vector<EngineFact> describe(EnginePart) const { return {}; }
  // Reads all that is on the device and nothing else would read, at that pace, beside everything
  // else, and reports what is damaged; describe(kScrub) tells how far it is. kUnavailable: one is
  // running.
  virtual Status start_scrub(uint64_t /*bytes_per_second*/) {
    return Status::not_found("this engine has no scrub");
  }
  virtual void stop_scrub() {}
};

// How the device of a store is doing. It is cheap to ask for.
struct DeviceState {
  // When it last completed a write of any shard, by Clock::boot(); 0 if that is not known. A
  // write that waits behind others has not stalled.
  BootTime last_write_at = {};
  bool out_of_space = false;     // Nothing should be added, while deleting goes on.
  bool waits_for_space = false;  // Even the reserve is used up, so checkpoints wait.
  bool removed = false;          // The files are gone: what is written outlives no restart.
};

// Keeps the refs of records, some of which an engine moves.
class RecordOwner {
 public:
  enum class Wish : uint8_t {
    kNothing,  // the record is not of use any more
    kCopy,     // elsewhere: its object is as the record has it
    kVisit,    // visit()
  };
  virtual ~RecordOwner() = default;
  virtual void look(std::span<const RecordKey> records, std::span<Wish> wishes) = 0;
  // Right after look(): the copy of the n-th record has that ref, and the record is no more.
  virtual void copied(size_t n, RecordRef ref) = 0;
  // It shall be written anew. No image: it is damaged.
  virtual void visit(const RecordKey& record, std::string_view image) = 0;
};

// Reads many records in the order of the device, and in large pieces. A record can be read from
// add() on, even if it is replaced meanwhile.
class RecordSweep {
 public:
  virtual ~RecordSweep() = default;
  // False: the record is better read by itself.
  virtual bool takes(RecordRef ref) const = 0;
  // REQUIRES: takes() it; ready() was not called yet.
  virtual void add(RecordRef ref) = 0;
  virtual bool at_end() const = 0;
  // Whether the next record has been read. Asks the device for more. REQUIRES: !at_end().
  virtual bool ready() = 0;
  // Gives the next record, whose views live until the next call. kNoSpace: the device is full, and
  // has taken the record's place back. After any other error `record` has only its ref, which no
  // other record gets while the sweep lives. REQUIRES: ready().
  virtual Status next(RecordKey* record, std::string_view* image) = 0;
  // Goes on to the record behind that one.
  virtual void pop() = 0;
};

// The entries of a shard that were retired (Engine::retire_prefix), and are not released yet.
struct RetiredLog {
  uint64_t bytes = 0;
  bool in_the_way = false;  // They have to be released or moved, or writes will soon wait.
};

// What a store may give up that others have, where open() refused it for damage.
enum class Salvage : uint8_t {
  kCutLog,  // the log from the damage on
  kEmpty,   // everything but its identity and its hard states
};

inline Status no_salvage() {
  return Status::invalid("this engine does not start without what is damaged");
}

class Engine {
 public:
  using Done = std::function<void(Status)>;
  using RecordsDone = std::function<void(Status, const std::vector<RecordRef>& refs)>;
  // Return false to stop early. The views die when the visitor returns.
  using EntryVisitor = std::function<bool(Seq seq, std::string_view entry)>;
  using RecordVisitor = std::function<bool(const RecordKey& key, std::string_view image)>;

  virtual ~Engine() = default;

  virtual EngineInfo info() const = 0;

  // Opens or creates the store; called once, before anything else.
  virtual Result<std::vector<RecoveredShard>> open() = 0;
  // Drawn when the store was made, never 0; 0: what is in it does not outlive the process.
  // REQUIRES: open.
  virtual uint64_t identity() const { return 0; }
  // In place of open(), after it failed, or of all that was read since: of a member of a group,
  // which gets from the others what is given up. What is given up never comes back, and the shard's
  // hard state says `distrusted`, durably before anything else. kInvalid: this engine cannot, or no
  // hard state was ever saved, so that there are no others.
  virtual Result<std::vector<RecoveredShard>> salvage(ShardId, Salvage) { return no_salvage(); }
  // At start: entries above `last_kept` cannot be read. As Salvage::kCutLog; waits.
  virtual Status cut_log(ShardId, Seq /*last_kept*/) { return no_salvage(); }
  // Blocks until the store has that format on stable media. A failure is a failed write (E3).
  // REQUIRES: it is kOf03 or later; and the format rises, or no shard has used the store.
  virtual Status set_format(StoreFormat) { return {}; }
  // Waits for what is in flight, completes it, and closes. Nothing may be called afterwards.
  virtual void close() = 0;

  // REQUIRES: group.first is one above the shard's last entry, or the log is empty.
  virtual void append(ShardId shard, LogGroup group, Done done) = 0;
  // Visits entries from..to (both included). kNotFound when the range is not kept.
  virtual Status read_log(ShardId shard, Seq from, Seq to, const EntryVisitor& visit) = 0;
  // The same without waiting, whole groups as they were appended, but for what lies outside of
  // from..to: at least one, and no more once there are `max_bytes`. `done` gets the entries back to
  // back, on the reactor, maybe inside the call; kNotFound if they were removed meanwhile. Gives
  // the entry with which they will probably end, so that what follows can be asked for; 0: not
  // known.
  using LogRead = std::function<void(Result<std::string> entries)>;
  virtual Seq fetch_log(ShardId shard, Seq from, Seq to, uint64_t max_bytes, const LogRead& done) {
    std::string entries;
    const Status status = read_log(shard, from, to, [&](Seq, std::string_view entry) {
      return entries.append(entry).size() < max_bytes;
    });
    done(status.ok() ? Result<std::string>(std::move(entries)) : status);
    return 0;
  }
  // The oldest entry that is kept; 0: none is.
  virtual Seq first_logged(ShardId) const { return 0; }
  // Removes every entry above `last_kept`; done when the removal itself is durable.
  virtual void truncate_suffix(ShardId shard, Seq last_kept, Done done) = 0;
  // Entries up to `seq` are no longer needed. REQUIRES: a finished checkpoint covers them (E5).
  virtual void release_prefix(ShardId shard, Seq seq, Done done) = 0;

  // Entries up to `seq` are needed only by those who read them. They may then count for
  // retired_log() instead of log_bytes(), and a restart may lose them. REQUIRES: as above.
  virtual void retire_prefix(ShardId, Seq) {}
  virtual RetiredLog retired_log(ShardId) const { return {}; }
  // Has the retired entries moved out of the log's way, in the background. False: there is no room
  // for them, or they have outgrown the data.
  virtual bool move_retired_log(ShardId) { return false; }

  virtual void save_hard_state(ShardId shard, const HardState& state, Done done) = 0;

  // One slice of a running checkpoint. The bytes are copied before the call returns. `done` gives
  // the new refs, one a write (0 for an erase), or none when the engine finds records by key. A
  // full device is waited for. Checkpoints of several shards may be under way at once: a slice
  // waits while another shard's is being finished. REQUIRES: none of this shard is.
  virtual void write_records(ShardId shard, const std::vector<RecordWrite>& writes,
                             RecordsDone done) = 0;
  // The same of one large image, given in parts, which are taken over: an engine may write it
  // without holding up the thread. `done` gives one ref, or none.
  virtual void write_large_record(ShardId shard, const RecordKey& key,
                                  std::vector<std::string> image, RecordsDone done) {
    std::string whole;
    for (std::string& part : image) whole.append(std::exchange(part, {}));
    write_records(shard, {{key, false, whole}}, std::move(done));
  }
  // The log holds a record of the key as the entry `seq` left it: a checkpoint can take that one as
  // soon as the entry is durable. True until the entry is released or truncated.
  virtual bool has_logged_record(ShardId, const RecordKey&, Seq) const { return false; }
  // Drops all records of a database (FLUSHDB), in order with write_records. REQUIRES: no ref of one
  // is given back later: others may have its place by then.
  virtual void erase_database(ShardId shard, DbId db, Done done) = 0;
  // What is written of the shard from now on takes the place of all its records as one step, when
  // its next checkpoint is finished; what others finish before changes nothing for it. Asked for
  // again before that, what was written since is dropped. REQUIRES: records are found by ref (else
  // they are overwritten), and no checkpoint of the shard runs.
  virtual void replace_records(ShardId) { HF_ASSERT(info().refs); }
  // Everything written by write_records so far, and `meta`, durable as one step. What other shards
  // have written becomes durable too, which changes nothing for them (E4). One after the other.
  virtual void finish_checkpoint(ShardId shard, const CheckpointMeta& meta, Done done) = 0;

  // kNotFound, or the verified image.
  virtual Result<std::string> read_record(ShardId shard, const RecordKey& key) = 0;
  // The same without waiting; `done` runs on the reactor. Records are found by ref.
  using RecordRead = std::function<void(Result<std::string> image)>;
  virtual void fetch_record(ShardId shard, const RecordKey& key, const RecordRead& done) {
    done(read_record(shard, key));
  }
  // `arrived` is called when RecordSweep::ready() may have become true. Null: there can be none.
  virtual std::unique_ptr<RecordSweep> begin_sweep(const std::function<void()>& /*arrived*/) {
    return nullptr;
  }
  // The record is on stable media and named by a finished checkpoint: its owner may forget what it
  // holds. Cheap. Engines that find records by key say no.
  virtual bool on_device(RecordRef) const { return false; }
  // Every record of a shard, in any order: how a store is loaded at start. If `damaged` is given,
  // an engine may tell it of a damaged record whose key is proven, and go on.
  using DamageVisitor = std::function<void(const RecordKey& key, const Status& reason)>;
  virtual Status visit_records(ShardId shard, const RecordVisitor& visit,
                               const DamageVisitor& damaged = {}) = 0;

  // Visits about 1 MiB of the shard's records in the background. `place` is empty at first, and
  // lives until `done`, which may run inside the call. kNotFound: all were visited before.
  // REQUIRES: nothing of the shard was written since its last checkpoint was finished.
  virtual void fetch_records(ShardId shard, std::string* place, const RecordVisitor& visit,
                             const Done& done) {
    const bool first = std::exchange(*place, "end").empty();
    done(first ? visit_records(shard, visit) : Status::not_found("no more records"));
  }
  // The shard's last finished checkpoint, or an empty one if there is none.
  virtual Result<CheckpointMeta> last_checkpoint(ShardId shard) = 0;

  // Moves the live records of a place that is mostly dead, of the last finished checkpoint, so that
  // the place becomes free. Damaged ones, there or found by a scrub, are visited. Does not wait:
  // the owner, which lives until `done`, is called when they are read. kNotFound when there is none
  // left to be cleaned in this checkpoint; after another error there may be. One call at a time for
  // each shard, by a checkpoint that has written all else. `done` may run inside the call.
  virtual void clean(ShardId, RecordOwner&, const Done& done) {
    done(Status::not_found("this engine cleans by itself"));
  }

  // Bytes of log kept now, all shards: cheap, asked every turn. stats() may take microseconds.
  virtual uint64_t log_bytes() const = 0;
  // The same of one shard.
  virtual uint64_t log_bytes_of(ShardId) const { return log_bytes(); }
  // The room for the log is short, and a checkpoint of this shard would make some: one should
  // start; nothing more should be accepted. Cheap, asked every turn.
  virtual bool wants_checkpoint(ShardId) const { return false; }
  virtual bool wants_pause() const { return false; }
  // Bytes of log that fit before only one part in `reserve` of its room is left, what is under way
  // counted in. wants_pause() is at a quarter.
  virtual uint64_t log_room(uint64_t /*reserve*/ = 4) const { return UINT64_MAX; }
  // A scrub has found damaged records, of which clean() has not told yet. Cheap.
  virtual bool found_damage() const { return false; }
  virtual DeviceState device() const { return {}; }
  bool out_of_space() const { return device().out_of_space; }
  virtual EngineStats stats() const = 0;
  // The monitor lives until the engine is opened or closed.
  virtual EngineMonitor& monitor() const {
    static EngineMonitor none;
    return none;
  }

  // Nothing is kept of the shard any more: records, log, hard state. `done` when that is durable; a
  // crash before may leave the last checkpoint, which is whole. REQUIRES: nothing of the shard is
  // under way, nor asked for before `done`.
  virtual void forget(ShardId shard, Done done) = 0;
};

}  // namespace holdfast
