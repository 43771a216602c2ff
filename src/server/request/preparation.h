// Preparation: gets a request what it needs (needs.h) while other clients go on. It reads values
// from the device, and searches long lists ahead.
//
// The data may change meanwhile, so it decides nothing. The request is looked at again after each
// wait, and runs once it lacks nothing or another wait would not help. A handler reads on the spot
// what is missing then, and ColdStats::waited counts that.
//
// Some needs show only while a request runs: the commands of a script, the pages that a handler
// walks into, and the keys that it computes. The request is then undone, prepared for them, and
// started over. A script that goes on meeting cold values reads a few more of them on the spot in
// each run, so that it ends soon, and no run holds up the others for long.
//
// Requests that read much stand in a line. The first may read any amount, and the others share a
// sixteenth of memory.limit. So a burst of them takes little more memory than one. A script that
// has met a value which another request is reading waits until it is the first. The workers of a
// queue would otherwise all start over for each job.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "base/lifetime.h"
#include "base/reactor/reactor.h"
#include "replica/transactions/participant.h"
#include "server/memory_limit.h"
#include "server/request/cold_reads.h"
#include "server/request/needs.h"

namespace holdfast {

class Preparation final : public BranchPreparation {
 public:
  enum class State : uint8_t { kReady, kWaits, kLacksRoom };
  using Line = std::list<Preparation*>;
  static constexpr uint64_t kFewBytes = 64 << 10;  // They need no place in the line.

  // After kWaits, `wake` is called in a later turn. It has to post the next step, because a large
  // value is sure to stay only until then. Without a `line` the request never waits for others.
  Preparation(Reactor& reactor, Shards& shards, MemoryLimit& memory, Budget& budget, Line* line,
              std::function<void()> wake)
      : reactor_(reactor),
        memory_(memory),
        line_(line),
        wake_(std::move(wake)),
        reads_(shards, budget, wake_) {}
  ~Preparation() override;

  // `needs`: those of the request's own commands, as of now. `has_room`: values may be read.
  State step(Needs& needs, bool has_room);
  // The request waits for something else, and others must not wait with it.
  void leave_line();
  // Reads for a later request of a pipeline, as far as the memory `limit` allows.
  static void read_ahead(const Needs& needs, uint64_t limit);

  // --- while the request runs ---
  bool may_start_over() const { return starts_ < kMaxStarts; }
  // Lets the command of these needs use the searches that were made for it. False: it lacks more.
  bool serves(const Needs& needs) const;
  // The request starts over for these needs of a script's command. False: they are to be read on
  // the spot.
  bool meet(const Command& command, const Needs& needs);
  // The request starts over for these pages. If only one is known, each start brings four times
  // as many of its neighbours as the last. A large draw waits until it is the first in the line.
  void meet(Shard& shard, const PageIsCold& cold);
  void meet(ValuesAreCold values);

 private:
  static constexpr int kMaxStarts = 5;
  static constexpr int kMaxDrawsMet = 32;  // These are no starts, as each brings half as many more.
  static constexpr size_t kMaxSearches = 16;  // Each keeps a pointer for every page of its list.
  static constexpr uint64_t kShareOfLimit = 16;
  static constexpr size_t kUnasked = SIZE_MAX;

  struct Met {
    std::vector<std::string> words;
    int db;
    const Command* command;
    auto operator<=>(const Met&) const = default;  // NOLINT(modernize-use-nullptr)
  };

  bool widen(const Needs& needs);
  void start_over();
  void look_again();
  uint64_t limit() const { return memory_.bytes() > 0 ? memory_.bytes() : UINT64_MAX; }
  bool has_turn(uint64_t bytes);
  void give_turns();
  void fetch(const Needs& needs);
  bool awaits_reads() const { return reads_.under_way() || awaits_blocks_; }
  State search(const Needs::Search& needed);
  State wake_after(int64_t ms);

  Reactor& reactor_;
  MemoryLimit& memory_;
  Line* const line_;
  const std::function<void()> wake_;
  ColdReads reads_;
  TimerId timer_ = 0;
  size_t asked_ = kUnasked;  // values in the last round of reads
  uint64_t line_bytes_ = 0;  // for which it stands in the line; 0: it does not
  bool awaits_turn_ = false, awaits_blocks_ = false;
  int starts_ = 0, draws_met_ = 0;
  uint64_t reads_per_run_ = 0, reads_left_ = 0;  // that a script may make on the spot
  std::set<Met> met_;
  uint64_t met_bytes_ = 0;
  std::map<std::pair<int, std::string>, uint64_t> misses_;  // by the keys of hashes and sets
  std::set<std::pair<int, std::string>> wholes_;            // those that are read whole
  ValuesAreCold met_values_;                                // until they are asked for
  std::vector<std::unique_ptr<ListSearch>> searches_;
  Lifetime lifetime_;
};

}  // namespace holdfast
