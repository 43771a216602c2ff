// Preparation: gets a request what it needs (needs.h) while other clients go on. It reads values
// from the device, and searches long lists ahead.
//
// The data may change meanwhile, so it decides nothing. The request is looked at again after each
// wait, and runs once it lacks nothing or another wait would not help. A handler reads on the spot
// what is missing then, and ColdStats::waited counts that.
//
// Some needs show only while a request runs: the commands of a script, and the pages that a handler
// walks into. The request is then undone, prepared for them, and started over.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "base/lifetime.h"
#include "base/reactor/reactor.h"
#include "replica/transactions/participant.h"
#include "server/memory_limit.h"
#include "server/request/needs.h"

namespace holdfast {

class Preparation final : public BranchPreparation {
 public:
  enum class State : uint8_t { kReady, kWaits, kLacksRoom };

  // After kWaits, `wake` is called in a later turn. It has to post the next step, because a value
  // that has arrived is sure to stay only until then.
  Preparation(Reactor& reactor, MemoryLimit& memory, std::function<void()> wake)
      : reactor_(reactor), memory_(memory), wake_(std::move(wake)) {}
  ~Preparation() override { reactor_.cancel(timer_); }

  // `needs`: those of the request's own commands, as of now. `has_room`: values may be read.
  State step(Needs& needs, bool has_room);
  // Reads for a later request of a pipeline, as far as the memory `limit` allows.
  static void read_ahead(const Needs& needs, uint64_t limit);

  // --- while the request runs ---
  bool may_start_over() const { return starts_ < kMaxStarts; }
  // Lets the command of these needs use the searches that were made for it. False: it lacks more.
  bool serves(const Needs& needs) const;
  // The request starts over for this command of a script. False: it has tried that already.
  bool meet(const Command& command, std::span<const std::string_view> args, int db);
  // The request starts over for this page. Each start brings four times as many as the last.
  void meet(PartStore& parts, const Part& page);

 private:
  static constexpr int kMaxStarts = 5;
  static constexpr size_t kMaxSearches = 16;  // Each keeps a pointer for every page of its list.
  static constexpr size_t kUnasked = SIZE_MAX;

  struct Met {
    const Command* command;
    std::vector<std::string> words;
    int db;
    bool operator==(const Met&) const = default;
  };

  void fetch(const Needs& needs);
  State search(const Needs::Search& needed);
  State wake_after(int64_t ms);

  Reactor& reactor_;
  MemoryLimit& memory_;
  const std::function<void()> wake_;
  TimerId timer_ = 0;
  size_t asked_ = kUnasked;  // values in the last round of reads
  size_t awaited_ = 0;       // those that are still on their way
  int starts_ = 0;
  std::vector<Met> met_;
  std::vector<std::unique_ptr<ListSearch>> searches_;
  Lifetime lifetime_;
};

}  // namespace holdfast
