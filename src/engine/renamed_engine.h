// RenamedEngine: one shard of an engine under another number. A store that a single server made has
// its data as shard 0; in a cluster, where 0 are the coordinators, it goes on as shard 1.
#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "engine/engine.h"

namespace holdfast {

class RenamedEngine final : public Engine {
 public:
  // The engine outlives this, and is opened and closed by who owns it.
  RenamedEngine(Engine& engine, ShardId there) : engine_(engine), there_(there) {}

  EngineInfo info() const override { return engine_.info(); }
  Result<std::vector<RecoveredShard>> open() override { return engine_.open(); }
  uint64_t identity() const override { return engine_.identity(); }
  Result<std::vector<RecoveredShard>> salvage(ShardId, Salvage how) override {
    return engine_.salvage(there_, how);
  }
  Status cut_log(ShardId, Seq last_kept) override { return engine_.cut_log(there_, last_kept); }
  Status set_format(StoreFormat format) override { return engine_.set_format(format); }
  void close() override { engine_.close(); }

  void append(ShardId, LogGroup group, Done done) override {
    engine_.append(there_, std::move(group), std::move(done));
  }
  Status read_log(ShardId, Seq from, Seq to, const EntryVisitor& visit) override {
    return engine_.read_log(there_, from, to, visit);
  }
  Seq fetch_log(ShardId, Seq from, Seq to, uint64_t max_bytes, const LogRead& done) override {
    return engine_.fetch_log(there_, from, to, max_bytes, done);
  }
  Seq first_logged(ShardId) const override { return engine_.first_logged(there_); }
  void truncate_suffix(ShardId, Seq last_kept, Done done) override {
    engine_.truncate_suffix(there_, last_kept, std::move(done));
  }
  void release_prefix(ShardId, Seq seq, Done done) override {
    engine_.release_prefix(there_, seq, std::move(done));
  }
  void retire_prefix(ShardId, Seq seq) override { engine_.retire_prefix(there_, seq); }
  RetiredLog retired_log(ShardId) const override { return engine_.retired_log(there_); }
  bool move_retired_log(ShardId) override { return engine_.move_retired_log(there_); }
  void save_hard_state(ShardId, const HardState& state, Done done) override {
    engine_.save_hard_state(there_, state, std::move(done));
  }
  void forget(ShardId, Done done) override { engine_.forget(there_, std::move(done)); }

  void write_records(ShardId, const std::vector<RecordWrite>& writes, RecordsDone done) override {
    engine_.write_records(there_, writes, std::move(done));
  }
  void write_large_record(ShardId, const RecordKey& key, std::vector<std::string> image,
                          RecordsDone done) override {
    engine_.write_large_record(there_, key, std::move(image), std::move(done));
  }
  bool has_logged_record(ShardId, const RecordKey& key, Seq seq) const override {
    return engine_.has_logged_record(there_, key, seq);
  }
  void erase_database(ShardId, DbId db, Done done) override {
    engine_.erase_database(there_, db, std::move(done));
  }
  void replace_records(ShardId) override { engine_.replace_records(there_); }
  void finish_checkpoint(ShardId, const CheckpointMeta& meta, Done done) override {
    engine_.finish_checkpoint(there_, meta, std::move(done));
  }
  Result<std::string> read_record(ShardId, const RecordKey& key) override {
    return engine_.read_record(there_, key);
  }
  void fetch_record(ShardId, const RecordKey& key, const RecordRead& done) override {
    engine_.fetch_record(there_, key, done);
  }
  std::unique_ptr<RecordSweep> begin_sweep(const std::function<void()>& arrived) override {
    return engine_.begin_sweep(arrived);
  }
  bool on_device(RecordRef ref) const override { return engine_.on_device(ref); }
  Status visit_records(ShardId, const RecordVisitor& visit, const DamageVisitor& damaged) override {
    return engine_.visit_records(there_, visit, damaged);
  }
  void fetch_records(ShardId, std::string* place, const RecordVisitor& visit,
                     const Done& done) override {
    engine_.fetch_records(there_, place, visit, done);
  }
  Result<CheckpointMeta> last_checkpoint(ShardId) override {
    return engine_.last_checkpoint(there_);
  }
  void clean(ShardId, RecordOwner& owner, const Done& done) override {
    engine_.clean(there_, owner, done);
  }

  uint64_t log_bytes() const override { return engine_.log_bytes(); }
  uint64_t log_bytes_of(ShardId) const override { return engine_.log_bytes_of(there_); }
  bool wants_checkpoint(ShardId) const override { return engine_.wants_checkpoint(there_); }
  bool wants_pause() const override { return engine_.wants_pause(); }
  uint64_t log_room(uint64_t reserve) const override { return engine_.log_room(reserve); }
  DeviceState device() const override { return engine_.device(); }
  EngineStats stats() const override { return engine_.stats(); }
  EngineMonitor& monitor() const override { return engine_.monitor(); }
  bool found_damage() const override { return engine_.found_damage(); }

 private:
  Engine& engine_;
  const ShardId there_;
};

}  // namespace holdfast
