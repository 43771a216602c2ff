// Reload: makes a keyspace anew from the shard's own store, while the node's other shards go on.
//
// A primary applies its effects before they are committed. If it is deposed with such effects, its
// memory is wrong, but its store is not (S3). So it does what a start does, in short steps: it
// loads the records, and applies the log from their checkpoint up to what is committed.
//
// The shard's replica is absent meanwhile, so the log does not change. No checkpoint runs.
//
// Threads: the reactor's only.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "replica/checkpoint.h"
#include "replica/log_applier.h"
#include "replica/record_loader.h"

namespace holdfast {

class Reload {
 public:
  // All of it outlives the reload.
  struct Host {
    Reactor& reactor;
    Engine& engine;
    Keyspace& keyspace;
    ColdValues& cold_values;
    Checkpoint& checkpoint;
    ShardId shard;
    const ReplicaCore& core;
    std::function<bool()> memory_is_short;
    // Called once, in a task of its own, and may destroy the reload. After an error the keyspace is
    // of no use, and only a start can deal with what was found.
    std::function<void(const Status&)> done;
  };

  // `upto`: the entry that the keyspace is to show in the end. It is committed.
  Reload(Host host, const LogPosition& upto);
  Reload(const Reload&) = delete;
  Reload& operator=(const Reload&) = delete;

 private:
  static constexpr uint32_t kKeysPerTurn = 4096;
  using Step = void (Reload::*)();

  // Takes the step in a later turn, or ends with the error.
  void next(Step step, const Status& status = {});
  void settle_store();
  void forget_old();
  void free_old();
  void load_some();
  void finish_loading();
  void give_back_newer();
  void apply_some();

  const Host host_;
  const LogPosition upto_;
  CheckpointMeta meta_;
  LogSummary applied_;
  std::optional<RecordLoader> loader_;
  std::string place_;  // of Engine::fetch_records()
  Status loaded_;
  LogApplier applier_;
  bool ended_ = false;
  Lifetime lifetime_;
};

}  // namespace holdfast
