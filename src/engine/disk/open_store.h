// OpenStore: the parts of a store between its recovery and its close, and what an operator is told
// of them. recover_store() makes it, and DiskEngine calls the parts.
//
// Invariant: a part refers only to those that are declared before it, and none to the whole. The
// one call that goes the other way is the task that the appender is given.
#pragma once

#include "engine/disk/data/record_reader.h"
#include "engine/disk/hard_state_ring.h"
#include "engine/disk/log/retention.h"
#include "engine/disk/scrub.h"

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
  // The log grows to its full size while it is in use already, because the maker of the store
  // cannot wait for that.
  bool fills_wal = false;
  uint64_t grow_bytes = 64ULL << 20;  // the data file grows by at least so much
  bool wait_for_media = true;         // false: completions do not wait (durability interval, none)
  bool accept_uncertain_tail = false;
};

namespace disk {

class OpenStore final : public EngineMonitor {
 public:
  OpenStore(Reactor& reactor, Disk& disk, DiskStore found, const DiskEngineOptions& chosen);
  ~OpenStore() override { files.reactor.cancel(timer_); }

  // Begins the work in the background, when recovery has ended.
  void start();
  // Waits for all that is in flight.
  void finish();

  // As those of Engine.
  bool wants_checkpoint(ShardId shard) const;
  DeviceState device() const {
    const bool full = space.out_of_space();
    return {files.last_write_at, full, full && space.waits_for_space(), removed_};
  }
  EngineStats stats() const;

  std::vector<Problem> problems() const override;
  std::vector<EngineFact> describe(EnginePart part) const override;
  Status start_scrub(uint64_t bytes_per_second) override;
  void stop_scrub() override { scrub->stop(); }

  const DiskEngineOptions options;
  StoreFiles files;
  Superblocks superblocks;
  HardStateRing hard_states;
  DataSpace space{files, options.grow_bytes};
  DataStore data{files, space};
  RecordReader records{files, data};
  LogOverflow overflow{files, space, data};
  ShardLogs logs{files.reactor.clock(), space};
  LogAppender appender{files, superblocks, space, overflow, logs, options.wait_for_media, [this] {
                         retention.make_room_soon();
                       }};
  LogFetcher fetcher{files, logs, overflow, appender};
  Checkpointer checkpointer{files, superblocks, data, logs, appender};
  LogRetention retention{files, space,    data.segments(), overflow,
                         logs,  appender, fetcher,         checkpointer};
  std::optional<Scrub> scrub;  // from start() on

 private:
  void look_around();

  TimerId timer_ = 0;
  uint64_t kept_from_ = 0;  // the block at which the ring began at the last look_around()
  int full_looks_ = 0;      // in a row, at which writes waited and nothing had been freed
  bool removed_ = false;    // the files
  bool idle_ = false;       // little was appended or fetched in the last second
  uint64_t seen_bytes_ = 0;
};

}  // namespace disk
}  // namespace holdfast
