// CrossShardRequest: a command, script or EXEC that uses several shards, at its home.
//
// The request stays in its client's buffer, and is run once for each round of its Attempt. Such a
// run touches no data: each command on keys becomes calls, whose results are recorded or yet to
// come. So a transaction needs one round, but a script needs one for each command that it calls.
//
// Threads: the reactor's only. Owned by its session.
#pragma once

#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "replica/transactions/home.h"
#include "server/context.h"
#include "server/transaction.h"

namespace holdfast {

class CrossShardRequest {
 public:
  static constexpr size_t kMaxScriptCalls = 1000;

  // `queue`: of EXEC, else null. `wake` is called when step() has something to do.
  CrossShardRequest(Home& home, const CommandContext& c, const Transaction* queue, bool rolls_back,
                    std::function<void()> wake);

  const Shard& home() const { return attempt_.home().shard(); }
  const AttemptId& id() const { return attempt_.id(); }
  enum class Outcome : uint8_t { kWaits, kPledged, kFailed };
  // Takes the request as far as it can go now.
  Outcome step(CommandContext& c);
  const std::string& error() const { return attempt_.error(); }
  // Emits the decision and writes the reply. False: it has failed after all. REQUIRES: kPledged,
  // and the home's shard has begun a command.
  bool decide(CommandContext& c);

  // --- for the script that is running ---
  // Replies, or returns why the script cannot go on.
  std::string call(CommandContext& script, const Command& command,
                   std::span<const std::string_view> args, ReplyWriter& reply);
  void fail(std::string_view error) { attempt_.fail(error); }
  bool stopped() const { return stuck_ || attempt_.state() != Attempt::State::kRunning; }
  int32_t random_seed() const { return static_cast<int32_t>(random_seed_ + done_); }

 private:
  using Reply = std::optional<std::string>;

  bool run(CommandContext& c);
  bool run_queue(CommandContext& c);
  bool watch_is_broken(const CommandContext& c);
  Reply run_one(CommandContext& c, const Command& command, std::span<const std::string_view> args,
                int protocol, bool in_script);
  Reply run_here(CommandContext& c, const Command& command, std::span<const std::string_view> args,
                 int protocol);

  const Transaction* const queue_;
  const bool rolls_back_;
  const int first_db_;
  const uint64_t random_seed_;
  Attempt attempt_;
  std::string reply_;  // of EXEC: those of the commands that are done

  // Where the next run of EXEC begins: behind the commands whose replies are all known.
  AttemptId done_in_;
  size_t done_ = 0, done_calls_ = 0;
  int db_;

  size_t scripts_shown_ = 0;  // to monitors, counted by their places in the queue
  size_t script_calls_ = 0;   // in this run
  bool stuck_ = false;        // in this run
};

}  // namespace holdfast
