// DiskEngine: Holdfast's own storage engine: a group-commit log and immutable records in two files,
// tied together by superblocks. This class opens and closes a store, and gives each call of the
// storage interface to the part that it concerns (open_store.h). docs/internals/ENGINE.md tells how
// the parts work together, docs/internals/ONDISK_DISK.md what the bytes mean.
#pragma once

#include "engine/disk/open_store.h"

namespace holdfast {

class DiskEngine final : public Engine {
 public:
  // All references outlive the engine. `random` gives a new store its identity.
  DiskEngine(Reactor& reactor, Disk& disk, Random& random, std::string directory,
             DiskEngineOptions options);

  EngineInfo info() const override;
  Result<std::vector<RecoveredShard>> open() override { return recover({}, {}); }
  Result<std::vector<RecoveredShard>> salvage(ShardId shard, Salvage how) override;
  Status cut_log(ShardId shard, Seq last_kept) override;
  uint64_t identity() const override { return store_ ? store_->files.uuid.high : 0; }
  Status set_format(StoreFormat format) override;
  void close() override;

  void append(ShardId shard, LogGroup group, Done done) override {
    store_->appender.append(shard, std::move(group), std::move(done));
  }
  Status read_log(ShardId shard, Seq from, Seq to, const EntryVisitor& visit) override {
    return store_->fetcher.read_log(shard, from, to, visit);
  }
  Seq fetch_log(ShardId shard, Seq from, Seq to, uint64_t max_bytes, const LogRead& done) override {
    return store_->fetcher.fetch_log(shard, from, to, max_bytes, done);
  }
  void truncate_suffix(ShardId shard, Seq last_kept, Done done) override {
    store_->appender.truncate(shard, last_kept, std::move(done));
  }
  void release_prefix(ShardId shard, Seq seq, Done done) override;
  void retire_prefix(ShardId shard, Seq seq) override;
  bool move_retired_log(ShardId id) override { return store_->retention.move_retired_log(id); }
  void save_hard_state(ShardId shard, const HardState& state, Done done) override {
    if (!store_->files.refused(done)) store_->hard_states.save(shard, state, std::move(done));
  }
  void forget(ShardId shard, Done done) override;

  void write_records(ShardId shard, const std::vector<RecordWrite>& writes,
                     RecordsDone done) override;
  void write_large_record(ShardId shard, const RecordKey& key, std::vector<std::string> image,
                          RecordsDone done) override;
  bool has_logged_record(ShardId shard, const RecordKey& key, Seq seq) const override;
  void erase_database(ShardId shard, DbId db, Done done) override;
  void replace_records(ShardId shard) override { store_->data.replace_records(shard); }
  void clean(ShardId shard, RecordOwner& owner, const Done& done) override;
  void finish_checkpoint(ShardId shard, const CheckpointMeta& meta, Done done) override {
    store_->checkpointer.finish(shard, meta, std::move(done));
  }
  Result<CheckpointMeta> last_checkpoint(ShardId shard) override;

  Result<std::string> read_record(ShardId shard, const RecordKey& key) override {
    return store_->records.read(shard, key);
  }
  void fetch_record(ShardId shard, const RecordKey& key, const RecordRead& done) override {
    store_->records.fetch(shard, key, done);
  }
  std::unique_ptr<RecordSweep> begin_sweep(const std::function<void()>& arrived) override {
    return disk::begin_sweep(store_->files, store_->space, store_->data, arrived);
  }
  bool on_device(RecordRef ref) const override;
  Status visit_records(ShardId shard, const RecordVisitor& visit,
                       const DamageVisitor& damaged = {}) override {
    return store_->files.with_place(store_->records.visit(shard, visit, damaged));
  }
  void fetch_records(ShardId shard, std::string* place, const RecordVisitor& visit,
                     const Done& done) override {
    store_->records.fetch_segment(shard, place, visit, done);
  }

  // The figures of the log and the device may be asked while no store is open.
  uint64_t log_bytes() const override { return store_ ? store_->logs.bytes() : 0; }
  uint64_t log_bytes_of(ShardId id) const override {
    return store_ ? store_->logs.bytes_of(id) : 0;
  }
  Seq first_logged(ShardId shard) const override { return store_ ? store_->logs.first(shard) : 0; }
  RetiredLog retired_log(ShardId shard) const override {
    return store_ ? store_->retention.retired_log(shard) : RetiredLog();
  }
  bool wants_checkpoint(ShardId id) const override {
    return store_ && store_->wants_checkpoint(id);
  }
  bool wants_pause() const override { return store_ && store_->appender.wants_pause(); }
  uint64_t log_room(uint64_t reserve) const override {
    return store_ ? store_->appender.room(reserve) : 0;
  }
  bool found_damage() const override { return store_ && store_->scrub->found_damage(); }
  DeviceState device() const override { return store_ ? store_->device() : DeviceState(); }
  EngineStats stats() const override { return store_ ? store_->stats() : EngineStats(); }
  EngineMonitor& monitor() const override { return store_ ? *store_ : Engine::monitor(); }

 private:
  Result<std::vector<RecoveredShard>> recover(std::optional<ShardId> salvaged, Salvage how);

  Reactor& reactor_;
  Disk& disk_;
  Random& random_;
  const std::string directory_;
  const DiskEngineOptions options_;
  std::unique_ptr<disk::OpenStore> store_;  // null while none is open
  Status failure_;  // of the store that was closed, which the next one inherits (D4)
};

}  // namespace holdfast
