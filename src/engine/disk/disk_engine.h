// DiskEngine: Holdfast's own storage engine: a group-commit log (wal.h) and immutable records
// (data_store.h) in two files, tied together by superblocks (layout.h). docs/internals/ENGINE.md
// tells how the parts work together, docs/internals/ONDISK_DISK.md what the bytes mean.
//
// Recovery: newest superblock -> its checkpoint's root -> live records -> the log from the
// checkpoint on. What cannot be proven whole is refused with what and where, never guessed.
//
// Invariants, with the rules of docs/internals/ENGINE.md that they keep:
//   - the log before a checkpoint's predecessor, and before what its owner released, is the only
//     log that is overwritten (D5);
//   - a superblock is written when all that it names is on stable media, its second copy when the
//     first is, and both are read back;
//   - the first failed write ends everything: it and all later calls complete with an error (D4).
//
// Groups too large for a record of the log, and the large values of others, go to the data file
// first; the log then holds where they are. They are acknowledged when both are durable, in order
// with all others. A value that went there is a record, which the next checkpoint takes. The log of
// a shard that can take no checkpoint goes there too, before it blocks the others (disk_carry.cc).
// So do entries that are kept only for a copy (disk_retired.cc).
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/codec.h"
#include "base/io/disk.h"
#include "base/random.h"
#include "base/reactor/reactor.h"
#include "engine/disk/data_store.h"
#include "engine/disk/disk_store.h"
#include "engine/disk/scrub.h"
#include "engine/disk/shard_log.h"
#include "engine/disk/wal.h"
#include "engine/disk/wal_growth.h"
#include "engine/disk/wal_reader.h"
#include "engine/disk/wal_scan.h"
#include "engine/engine.h"

namespace holdfast {

struct DiskEngineOptions {
  uint64_t wal_bytes = 1ULL << 30;  // of a new store
  // Nobody else has copies of what it holds. The log of a new store then takes its room while it is
  // used, so much at a time; members of a group have it all at once, as a short log would make
  // snapshots of short absences.
  bool alone = false;
  // The store is one of those of machine.processes, so it has no copies either.
  bool of_machine = false;
  uint64_t wal_step_bytes = 64ULL << 20;
  // It takes all of it by and by, while it is used already: who makes the store cannot wait for
  // that.
  bool fills_wal = false;
  uint64_t grow_bytes = 64ULL << 20;  // the data file grows by at least so much
  bool wait_for_media = true;         // false: completions do not wait (durability interval, none)
  bool accept_uncertain_tail = false;
  // Whether large values may be kept in parts; not set: as the store says.
  std::optional<bool> allows_parts = {};
};

class DiskEngine final : public Engine {
 public:
  static constexpr uint64_t kMinWalBytes = 256 << 10;

  // All references outlive the engine. `random` gives a new store its identity.
  DiskEngine(Reactor& reactor, Disk& disk, Random& random, std::string directory,
             DiskEngineOptions options);
  ~DiskEngine() override;
  DiskEngine(const DiskEngine&) = delete;
  DiskEngine& operator=(const DiskEngine&) = delete;

  EngineInfo info() const override {
    return {"disk",
            options_.wait_for_media,
            true,
            false,
            true,
            allows_parts(),
            store_.hard_states.generation == 1,
            format_};
  }
  int64_t last_write_ns() const override { return last_write_ns_; }
  Result<std::vector<RecoveredShard>> open() override;
  Result<std::vector<RecoveredShard>> salvage(ShardId shard, Salvage how) override;
  Status cut_log(ShardId shard, Seq last_kept) override;
  uint64_t identity() const override {
    return load_fixed<uint64_t>(reinterpret_cast<const char*>(&store_.superblock.uuid));
  }
  Status set_format(StoreFormat format) override;
  void close() override;
  void append(ShardId shard, LogGroup group, Done done) override;
  Status read_log(ShardId shard, Seq from, Seq to, const EntryVisitor& visit) override;
  Seq fetch_log(ShardId shard, Seq from, Seq to, uint64_t max_bytes, const LogRead& done) override;
  void truncate_suffix(ShardId shard, Seq last_kept, Done done) override;
  void release_prefix(ShardId shard, Seq seq, Done done) override;
  void retire_prefix(ShardId shard, Seq seq) override;
  RetiredLog retired_log(ShardId shard) const override;
  bool move_retired_log(ShardId shard) override;
  void save_hard_state(ShardId shard, const HardState& state, Done done) override;
  void forget(ShardId shard, Done done) override;
  void write_records(ShardId shard, const std::vector<RecordWrite>& writes,
                     RecordsDone done) override;
  void write_large_record(ShardId shard, const RecordKey& key, std::vector<std::string> image,
                          RecordsDone done) override;
  void use_parts() override {
    HF_ASSERT(allows_parts());
    has_parts_ = true;
  }
  bool has_logged_record(ShardId shard, const RecordKey& key, Seq seq) const override;
  void erase_database(ShardId shard, DbId db, Done done) override;
  void replace_records(ShardId shard) override { data_->replace_records(shard); }
  void finish_checkpoint(ShardId shard, const CheckpointMeta& meta, Done done) override {
    end_checkpoint(shard, meta, std::move(done));
  }
  Result<std::string> read_record(ShardId shard, const RecordKey& key) override;
  void fetch_record(ShardId shard, const RecordKey& key, const RecordRead& done) override;
  std::unique_ptr<RecordSweep> begin_sweep(const std::function<void()>& arrived) override {
    return data_->begin_sweep(arrived);
  }
  bool on_device(RecordRef ref) const override;
  Status visit_records(ShardId shard, const RecordVisitor& visit) override;
  Status visit_records_of(ShardId shard, const RecordVisitor& visit,
                          const DamageVisitor& damaged) override;
  void fetch_records(ShardId shard, std::string* place, const RecordVisitor& visit,
                     const Done& done) override;
  Result<CheckpointMeta> last_checkpoint(ShardId shard) override {
    return metas_.contains(shard) ? CheckpointMeta(*metas_.at(shard)) : CheckpointMeta();
  }
  void clean(ShardId shard, RecordOwner& owner, const Done& done) override;
  uint64_t log_bytes() const override;
  uint64_t log_bytes_of(ShardId shard) const override;
  Seq first_logged(ShardId shard) const override;
  bool wants_checkpoint(ShardId shard) const override;
  bool wants_pause() const override;
  uint64_t log_room(uint64_t reserve) const override;
  bool out_of_space() const override;
  bool waits_for_space() const override { return out_of_space() && data_->waits_for_space(); }
  bool removed() const override { return removed_; }
  std::vector<Problem> problems() const override;
  EngineStats stats() const override;
  std::vector<EngineFact> describe(EnginePart part) const override;
  Status start_scrub(uint64_t bytes_per_second) override;
  void stop_scrub() override;
  bool found_damage() const override { return scrub_ != nullptr && scrub_->found_damage(); }

 private:
  // Answered and not in the log: a crash of the process loses so much, if completions do not wait.
  static constexpr uint64_t kMostUnloggedBytes = 16 << 20;

  struct Spill {  // a group, or a value, in the data file, until the log that names it is trimmed
    disk::Extent extent;
    uint64_t block;  // of the log
  };
  // An append in order: a large group holds up those behind it until its bytes are written.
  struct Append {
    disk::WalAppend record;
    Bytes bytes;
    bool ready = true;
  };
  struct Carry;
  // Retired entries that were moved to the data file. Nothing on the device names them.
  struct MovedGroup {
    disk::LoggedGroup entries;
    disk::SpilledGroup place;
  };
  // The retired entries of a shard, which come before those in logs_.
  struct Retired {
    std::deque<MovedGroup> moved;
    uint64_t moved_bytes = 0;
    disk::ShardLog in_ring;  // the newer ones
    std::optional<HeldMemory> memory;
    std::shared_ptr<std::string> moving;  // the first of in_ring, as far as they were read
    bool cannot_move = false;
  };
  // A group that was read from the device, and the entry of it that was last asked for.
  struct ReadGroup {
    disk::WalPlace at;
    std::string bytes;
    Seq seq;
    size_t offset = 0;  // of that entry
    bool used = true;   // since the last look_around()
  };
  struct LogFetch {
    ShardId shard;
    Seq from, to;
    disk::WalPlace at;  // of the first group
    uint64_t end;       // block: so far is read
    LogRead done;
  };

  bool allows_parts() const {
    return options_.allows_parts.value_or(store_.superblock.allows_parts ||
                                          format_ >= StoreFormat::kOf02);
  }
  Status load();
  Status load_log();
  bool finish_writes();
  Status load_empty();
  Status lower_durable(uint64_t block);
  Status replace_superblock(const disk::Superblock& superblock);
  void distrust_all();
  Status recovered(const disk::WalRecord& record, const disk::WalPlace& at);
  Status complete_superblock();
  Status begin_generation();
  Status start_writing(const disk::WalScan& scan);
  void start_growth(const disk::WalIdentity& identity, uint64_t room);
  void fill_wal();
  void end_ring(uint64_t blocks);
  Status with_place(Status status) const;

  void forward();
  bool has_room(const Append& append) const;
  bool append_large(ShardId shard, const LogGroup& group, disk::LoggedGroup* logged,
                    Append* append);
  void in_data(const Status& status, Append* append, disk::WalRecordType type,
               const std::string& payload, const std::vector<disk::Extent>& extents);
  Status take_extents(const disk::WalRecord& record, const disk::WalPlace& at,
                      disk::LoggedGroup* group);
  const disk::LoggedRecord* logged_record(ShardId shard, const RecordKey& key, Seq seq,
                                          bool on_device) const;
  Seq last_logged(ShardId shard) const;
  bool holds(ShardId shard, Seq from, Seq to) const;
  const disk::ShardLog* log_with(ShardId shard, Seq seq) const;
  const MovedGroup* moved_with(ShardId shard, Seq seq) const;
  void fetch_moved(const MovedGroup& group, const LogFetch& fetch);
  Result<std::string> entries_of(const disk::LoggedGroup& group, const Result<std::string>& bytes,
                                 const LogFetch& fetch) const;
  Status visit_group(const disk::LoggedGroup& group, Seq from, const EntryVisitor& visit);
  Result<std::string> read_group(const disk::LoggedGroup& group);
  const disk::LoggedGroup* still_logged(const LogFetch& fetch) const;
  void fetch_again(const LogFetch& fetch);
  void take_fetched(const LogFetch& fetch, disk::WalReader* reader);
  void fetch_large(const LogFetch& fetch, const disk::WalRecord& record);
  void end_checkpoint(ShardId shard, std::optional<CheckpointMeta> meta, Done done);
  disk::WalPosition replay_from() const;
  void write_superblock(const disk::CheckpointPointer& pointer, Done done);
  Status write_format(disk::Superblock& superblock, StoreFormat format);
  void write_copy(const disk::Superblock& superblock, int copy, Done done);
  void compare_copies(const disk::Superblock& superblock, int first, Done done);
  void check_anchors(const Done& done);
  void checkpoint_current(const disk::Superblock& superblock);
  void finish_next();
  void when_logged(uint64_t group, Task task);
  void logged(uint64_t group, uint64_t bytes);
  void watch_log();
  void end_standstill();
  void trim();
  disk::WalPosition older_wal() const;
  void write_hard_states();
  bool refused(const Done& done);
  void fail(const Status& status);
  void look_around();
  void note_activity(ShardId shard);
  std::string why_log_is_full() const;
  // disk_carry.cc
  const std::pair<const ShardId, disk::ShardLog>* oldest_log() const;  // null: all are empty
  void note_log_change(ShardId shard);
  void make_room_soon();
  void make_room();
  const disk::LoggedGroup* last_to_carry(ShardId shard, const disk::ShardLog& log) const;
  void carry_on(const std::shared_ptr<Carry>& carry);
  void write_piece(const std::shared_ptr<Carry>& carry);
  void give_up_carry(const Status& why);
  void log_carried();
  void carried(Carry& carry);

  // disk_retired.cc
  void release_retired(ShardId shard, Seq seq);
  void truncate_retired(ShardId shard, Seq last_kept);
  void count_retired(ShardId shard);
  bool has_outgrown_data() const;
  Retired* still_moving(ShardId shard, const std::shared_ptr<std::string>& moving);
  void move_some(ShardId shard, Seq next);
  void write_moving(ShardId shard, Seq last);

  Reactor& reactor_;
  Disk& disk_;
  Random& random_;
  const std::string directory_;
  const DiskEngineOptions options_;

  std::optional<std::pair<ShardId, Salvage>> salvage_;  // while it opens so
  disk::DiskStore store_;
  StoreFormat format_ = StoreFormat::kAnyRelease;  // the highest that any superblock has
  int64_t last_write_ns_ = 0;
  std::unique_ptr<BlockWriter> wal_writer_;
  std::unique_ptr<BlockWriter> data_writer_;
  std::unique_ptr<disk::WalReader> reader_;
  std::unique_ptr<disk::DataStore> data_;
  std::unique_ptr<disk::Wal> wal_;
  std::unique_ptr<disk::WalGrowth> growth_;
  uint64_t ring_blocks_ = 0;  // that the next superblock names
  std::unique_ptr<disk::Scrub> scrub_;

  std::map<ShardId, disk::ShardLog> logs_;
  std::map<ShardId, Retired> retired_;  // None of them is empty.
  disk::ShardMetas metas_;
  std::map<ShardId, std::pair<Seq, Status>> gaps_;  // while the log is scanned: see recovered()
  std::shared_ptr<ReadGroup> large_group_;          // the last one that was read; null: none lately
  std::deque<Spill> spills_;
  std::deque<std::unique_ptr<Append>> queue_;
  bool saving_ = false;  // hard states are being written
  std::vector<Done> save_waiters_, next_save_waiters_;
  bool finishing_ = false;      // a checkpoint is being ended, until its superblock is current
  std::deque<Task> to_finish_;  // those that wait for it
  // Where completions do not wait: the groups that are not in the log yet, by the order of
  // append().
  std::set<uint64_t> unlogged_;
  uint64_t unlogged_bytes_ = 0;
  uint64_t appended_ = 0;
  std::deque<std::pair<uint64_t, Task>> after_log_;  // what waits for all groups up to a number
  TimerId log_timer_ = 0;
  TimerId watch_timer_ = 0;
  TimerId fill_timer_ = 0;
  TimerId room_timer_ = 0;
  std::shared_ptr<Carry> carry_;  // null: no log is being carried forward
  Status carry_failure_;          // of the last attempt, since look_around()
  uint64_t kept_from_ = 0;        // the block at which the ring began at the last look_around()
  int full_looks_ = 0;            // in a row, at which writes waited and nothing had been freed
  bool removed_ = false;          // the files
  bool has_parts_ = false;        // some were written since it was opened
  bool idle_ = false;             // little was appended or fetched in the last second
  uint64_t fetched_bytes_ = 0;
  uint64_t seen_bytes_ = 0;
  Status failure_;
  EngineStats stats_;
};

}  // namespace holdfast
