// MemoryLimit: keeps the shards of a server within memory.limit. Values that were not used for long
// stay on the device only, or, by memory.policy, keys are evicted. Commands that could need more
// memory wait while some can be freed, and are refused when none can.
//
// Only data count against the limit. What else grows with the load has a share of its own, on top:
// a checkpoint writes out changed keys and change logs, old entries of the log leave memory, and
// clients (resp/client_memory.h) and slabs (compaction.h) look after themselves. Writers wait for
// any of these that falls behind, but nothing is evicted or refused for them.
//
// The large value that was wanted last stays in memory for a while. If it does not fit, commands
// are refused: to forget it would make room only until its next command, at the cost of writing and
// reading all of it each time.
//
// Only a primary can evict, but in a cluster most of a node's memory goes to shards that it backs
// up. If the node made room only among its own keys, they would all go while other shards grew. So
// it asks each of its shards for the same fraction, a little before the limit is reached.
//
// Without memory.limit, a default limit keeps the process within its machine or container. Nobody
// has chosen it, so it evicts no key and trims no feed, and values keep their forms while half of
// it is unused. It also stretches for data that cannot leave memory, until the process has used up
// what it may take.
//
// Threads: the reactor's only.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/reactor/reactor.h"
#include "replica/consensus/message.h"
#include "replica/eviction.h"
#include "replica/shards.h"
#include "resp/front.h"
#include "resp/latency.h"

namespace holdfast {

// What SIZING promises of a process's resident memory, under that limit.
inline uint64_t most_resident(uint64_t limit) { return limit + limit / 5 + (50 << 20); }
// The limit of a process that has that much memory to itself. A sixteenth stays free, for the
// kernel and for what the process takes between two looks.
uint64_t default_memory_limit(uint64_t available);

class MemoryLimit {
 public:
  struct Used {
    uint64_t all = 0;   // bytes that are allocated
    uint64_t data = 0;  // those that count against the limit
    // What malloc() adds to large blocks. Room is made for it if that is possible, but no command
    // is refused for it.
    uint64_t padding = 0;
  };
  struct Host {
    // Up to `exact_above` the figure of the data may be too high.
    std::function<Used(uint64_t exact_above)> used;
    std::function<uint64_t()> resident;          // bytes of the process
    std::function<void(uint64_t data)> compact;  // Compaction::look()
    std::function<bool()> follows;               // another server decides which keys there are
    std::function<void(Shard&, const Evict&)> ask_to_evict;  // its primary; empty: no cluster
  };

  // All references outlive the object.
  MemoryLimit(Reactor& reactor, const Options& options, Shards& shards, Front& front,
              LatencyMonitor& latency, Host host)
      : reactor_(reactor),
        options_(options),
        shards_(shards),
        front_(front),
        latency_(latency),
        host_(std::move(host)) {}
  ~MemoryLimit() { reactor_.cancel(timer_); }
  MemoryLimit(const MemoryLimit&) = delete;
  MemoryLimit& operator=(const MemoryLimit&) = delete;

  void add(Shard& shard);
  void remove(const Shard& shard) {
    std::erase_if(hosted_, [&shard](const auto& hosted) { return &hosted->shard == &shard; });
  }
  // Frees memory now, and from now on for as long as there is a limit. REQUIRES: no command runs.
  void watch();
  // While there is nothing to do, no timer runs, and memory is looked at when a turn ends.
  void turn_end();
  // Has the shard evict those keys over the next few milliseconds, if it is served here.
  void asked_to_evict(const Shard& shard, const Evict& evict);
  // Forgets the checkpoints that have freed nothing so far, because the next may free more.
  void expect_more();
  void set_compaction_behind(bool behind) { slabs_behind_ = behind; }

  uint64_t bytes() const { return options_.memory_limit_or_default(); }
  bool is_default() const { return options_.memory_limit == 0 && bytes() > 0; }
  uint64_t unused_bytes() const { return bytes() - std::min(bytes(), host_.used(UINT64_MAX).all); }
  // Commands that add data have to wait, or are refused.
  bool holds_up_writes() const {
    return (over_ && can_be_freed()) || work_behind_ || slabs_behind_;
  }
  bool is_over() const { return over_; }
  bool out_of_memory() const { return full_ && !can_be_freed(); }
  // Memory is over its limit and shrinking: values that are to be read from the device wait.
  bool makes_room() const { return over_ && frees_; }
  // The memory that all search indexes may have together. Nothing: there is no limit.
  std::optional<uint64_t> most_for_indexes() const;
  // Whether indexes that have so much memory together must wait with their builds.
  bool stops_builds(uint64_t index_bytes) const;

  // A command needs that value, whether it is going to run, to wait or to be refused.
  void want(const Object& object);
  // Wants all values of the command, but only while memory is over the limit. `db` is logical.
  void want(const Command& command, std::span<const std::string_view> args, int db) {
    if (over_) want_all(command, args, db);
  }
  // The size of the large value that stays, and its key; 0: there is none.
  uint64_t wanted_bytes() const { return wanted_.bytes; }
  const std::string& wanted_key() const { return wanted_.key; }

 private:
  struct Hosted {
    Hosted(Reactor& reactor, Shard& its_shard) : shard(its_shard), eviction(reactor, its_shard) {}

    Shard& shard;
    Eviction eviction;
    // ColdObjects::rounds() and Checkpoint::finished_count() when values were forgotten last.
    uint64_t fruitful_round = 0;
    uint64_t fruitful_checkpoint = 0;
    uint64_t checkpoints = 0;  // that had finished at the last look
    uint64_t owed = 0;         // keys that it was asked to evict, and has not yet
  };

  struct Wanted {
    std::string key;
    uint64_t bytes = 0;
    MonoTime at = {};
  };

  bool policy_has_keys() const;
  bool evicts() const { return policy_has_keys() && !host_.follows(); }
  uint64_t stretched() const { return bytes() + stretch_; }
  bool can_be_freed() const { return !exhausted_ && (evicts() || can_cool()); }
  bool can_cool() const {
    return shards_.any([](Shard& shard) { return shard.cold_values().supported(); });
  }
  void want_all(const Command& command, std::span<const std::string_view> args, int db);
  void cut_into_pages(Shard& shard, DbId db, const KeyRef& key, const Object& object);
  void relieve();
  void stretch(uint64_t used);
  void share_among_shards();
  bool commits_lag(const Used& used) const;
  bool shorten_backlog(const Used& used);
  void hold_up_shards(uint64_t used, uint64_t freed);
  void look_soon();
  uint64_t cool_values(uint64_t used);
  uint64_t cool_values(Hosted& hosted, uint64_t used, bool* exhausted);
  uint64_t cool_outdated(uint64_t used);
  uint64_t evict_keys(uint64_t used);
  uint64_t evict_keys(Hosted& hosted, Eviction::Enough enough);
  bool shares_out() const;
  void share_out(uint64_t used);
  uint64_t evict_owed();

  Reactor& reactor_;
  const Options& options_;
  Shards& shards_;
  Front& front_;
  LatencyMonitor& latency_;
  const Host host_;
  std::vector<std::unique_ptr<Hosted>> hosted_;
  TimerId timer_ = 0;
  MonoTime looked_at_;
  bool has_looked_ = false;  // in this turn
  bool is_at_rest_ = true;
  bool is_ample_ = false;     // The default limit is far away.
  bool was_short_ = false;    // Half of the default limit has been in use.
  uint64_t fixed_bytes_ = 0;  // of data that was found unable to leave memory
  uint64_t stretch_ = 0;      // what is added to the default limit for it
  bool over_ = false;
  bool full_ = false;      // It is over the limit even without Used::padding.
  bool far_over_ = false;  // It is over the limit by more than the indexes' slack.
  bool work_behind_ = false, slabs_behind_ = false;
  bool exhausted_ = false;         // and there is nothing that could be kept on the device only
  MonoTime cool_again_at_;         // if it is exhausted
  uint64_t cool_again_bytes_ = 0;  // or sooner, once so much is used
  bool frees_ = false;             // the last look at it freed some
  MonoTime shared_out_at_;
  MonoTime helped_at_;  // when memory was last within the limit, or owed keys were evicted
  Wanted wanted_;
};

}  // namespace holdfast
