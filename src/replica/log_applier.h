// LogApplier: applies committed entries to a keyspace that has not made them itself.
//
// However much is to be applied, a turn stays short. A step takes 1 MiB, and as much again as has
// come from the primary and is not applied, so a backlog never grows for want of steps. Entries
// that have left memory, the values and pages that they change, and the pages that LREM has to
// search, are read in the background.
//
// Threads: the reactor's only.
#pragma once

#include <functional>
#include <memory>

#include "base/lifetime.h"
#include "base/reactor/reactor.h"
#include "engine/engine.h"
#include "replica/cold_values.h"
#include "replica/consensus/replica_core.h"
#include "store/effects/entry_replay.h"
#include "store/types/list_search.h"

namespace holdfast {

class LogApplier {
 public:
  // All of it outlives the applier.
  struct Host {
    Reactor& reactor;
    Engine& engine;
    Keyspace& keyspace;
    ColdValues& cold_values;
    ShardId shard;
    const ReplicaCore& core;
    // Called in a later turn, after a step that has not come to its end.
    std::function<void()> go_on;
    std::function<void(const Status&)> log_damaged;
    std::function<bool()> must_wait = {};  // for memory; may be empty
  };

  explicit LogApplier(Host host) : host_(std::move(host)) {}
  LogApplier(const LogApplier&) = delete;
  LogApplier& operator=(const LogApplier&) = delete;

  void received(uint64_t bytes) { received_ += bytes; }
  // Moves `*applied` towards `upto`, which is committed. If it throws ValueUnreadable, the same
  // entries can be applied again (EntryReplay::flush).
  Status step(LogSummary* applied, Seq upto);
  int64_t log_clock_ms() const { return log_clock_ms_; }  // of the newest entry that was applied

 private:
  uint64_t step_bytes() const;
  Result<Bytes> entries_from(Seq next, Seq upto);
  bool waits_for_device(const EntryHeader& header, std::string_view entry);
  bool has_searched(std::string_view entry, EntryReplay& replay, Status* status);
  bool has_its_values(Seq seq, std::string_view entry);
  bool has_its_pages(std::string_view entry, EntryReplay& replay, Status* status);
  void read_ahead(Seq from);
  void look_again();
  void go_on_soon();

  const Host host_;
  uint64_t received_ = 0;
  Bytes fetched_;  // from the device, and not applied yet
  Status fetch_failure_;
  bool fetching_ = false;
  bool posted_ = false;
  bool looks_again_ = false;
  // The next entry waits for these values, and for this search.
  ColdValues::Awaited awaited_{host_.cold_values, [this] { go_on_soon(); }};
  std::unique_ptr<ListSearch> search_;
  int64_t log_clock_ms_ = 0;
  Lifetime lifetime_;
};

}  // namespace holdfast
