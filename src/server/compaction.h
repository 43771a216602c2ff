// Compaction: gives memory back to the system that is spread too thinly over slabs (base/slabs.h)
// to be of use. That happens when keys go at random, and those that come have other sizes.
//
// A *pass* goes through the keyspaces and indexes of all shards, served here or not, in slices of a
// millisecond. It changes nothing but addresses (Keyspace, K5). It begins when the unused room in
// slabs has grown by a share of memory.limit, or of the data if there is no limit.
//
// Slabs become empty only towards the end of a pass. So under a limit, the slabs may grow only in
// proportion to its progress: otherwise it is *behind*, takes no rests, and writers wait for it.
// The primaries of other nodes do not wait, and their entries can make turns long. So a pass that
// is behind also takes as much of each turn as all other work has taken.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "base/lifetime.h"
#include "base/reactor/reactor.h"
#include "base/slabs.h"
#include "options/options.h"
#include "replica/shards.h"
#include "resp/server_stats.h"
#include "server/memory_limit.h"
#include "server/search/indexing.h"

namespace holdfast {

class Compaction {
 public:
  // All references outlive the object. `usage` is that of the process. It gives zeros in a
  // simulation, whose nodes share their slabs.
  Compaction(Reactor& reactor, const Options& options, Shards& shards, Indexing& indexing,
             MemoryLimit& memory, ServerStats& stats, std::function<slabs::Usage()> usage)
      : reactor_(reactor),
        options_(options),
        shards_(shards),
        indexing_(indexing),
        memory_(memory),
        stats_(stats),
        usage_(std::move(usage)) {}
  ~Compaction();
  Compaction(const Compaction&) = delete;
  Compaction& operator=(const Compaction&) = delete;

  // Begins a pass if one is due. `used`: the bytes that count against memory.limit; 0: not known.
  void look(uint64_t used);

  bool running() const { return running_; }

 private:
  // What is left of a shard's pass.
  struct Walk {
    ShardId shard;
    Keyspace::Compacted keys = {};
    search::Indexes::Compacted indexes = {};
  };

  void start();
  void slice();
  bool step();
  void keep_pace();
  void end();

  Reactor& reactor_;
  const Options& options_;
  Shards& shards_;
  Indexing& indexing_;
  MemoryLimit& memory_;
  ServerStats& stats_;
  const std::function<slabs::Usage()> usage_;
  bool running_ = false;
  bool behind_ = false;
  std::vector<Walk> walks_;
  slabs::Usage at_start_;
  uint64_t seen_bytes_ = 0, freed_bytes_ = 0;  // by this pass
  uint64_t stuck_bytes_ = 0;                   // unused room that the last pass could not free
  uint64_t used_ = 0;
  MonoTime rests_since_;  // since when the pass has not worked
  Lifetime lifetime_;
};

}  // namespace holdfast
