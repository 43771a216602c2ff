// ScriptedEngine: an engine whose commits a test delays, loses or fails.
//
//   hold():          appends and truncations complete only when released
//   release(n):      the oldest n held ones are durable and complete (in this call)
//   fail_next(why):  the next one to be released completes with `why`, and every write after it,
//                    of any kind, with kPoisoned (E3)
//   crash():         what was not released is lost, with its completion; open() starts anew
//
// What survives is its MemEngine, which keeps its log. Other writes pass by those held: a
// checkpoint's records are durable at once.
#pragma once

#include <deque>
#include <memory>

#include "engine/mem_engine.h"

namespace holdfast {

class ScriptedEngine final : public MemEngine {
 public:
  ScriptedEngine() : MemEngine(true) {}
  // Goes on with what survived another one.
  explicit ScriptedEngine(std::unique_ptr<MemEngine> survivor) : MemEngine(std::move(*survivor)) {}

  void hold() { held_back_ = true; }
  size_t held() const { return waiting_.size(); }
  void release(size_t count);
  void release_all() { release(waiting_.size()); }
  void stop_holding();
  void fail_next(Status status) { failure_ = std::move(status); }
  void crash();
  void set_out_of_space(bool on) { device_.out_of_space = on; }
  // From now on no checkpoint ends.
  void use_up_reserve() { device_.out_of_space = device_.waits_for_space = true; }
  DeviceState device() const override { return device_; }
  // A copy of what would be found after a crash now.
  std::unique_ptr<MemEngine> survivor() const { return std::make_unique<MemEngine>(*this); }

  EngineInfo info() const override { return {"scripted", true, true, true}; }
  void append(ShardId shard, LogGroup group, Done done) override;
  void truncate_suffix(ShardId s, Seq last, Done d) override;
  void release_prefix(ShardId s, Seq seq, Done d) override {
    if (!refused(d)) MemEngine::release_prefix(s, seq, std::move(d));
  }
  void save_hard_state(ShardId s, const HardState& h, Done d) override {
    if (!refused(d)) MemEngine::save_hard_state(s, h, std::move(d));
  }
  void forget(ShardId s, Done d) override {
    if (!refused(d)) MemEngine::forget(s, std::move(d));
  }
  void write_records(ShardId s, const std::vector<RecordWrite>& w, RecordsDone d) override {
    if (!refused([&d](const Status& status) { d(status, {}); })) {
      MemEngine::write_records(s, w, std::move(d));
    }
  }
  void erase_database(ShardId s, DbId db, Done d) override {
    if (!refused(d)) MemEngine::erase_database(s, db, std::move(d));
  }
  void finish_checkpoint(ShardId s, const CheckpointMeta& m, Done d) override {
    if (!device_.waits_for_space && !refused(d)) MemEngine::finish_checkpoint(s, m, std::move(d));
  }

 private:
  struct Waiting {
    std::function<void(Done)> commit;
    Done done;
  };

  void submit(Waiting waiting);
  // Completes `done` when the engine is poisoned.
  bool refused(const Done& done) const;

  bool held_back_ = false;
  Status failure_;
  bool poisoned_ = false;
  DeviceState device_;
  std::deque<Waiting> waiting_;
};

}  // namespace holdfast
