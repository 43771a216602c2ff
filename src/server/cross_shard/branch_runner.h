// BranchRunner: runs the calls that a cross-shard transaction makes at one shard, with the ordinary
// handlers, and takes everything back in the same turn. What remains are replies, and a list of
// effects and messages for the settlement.
//
// Threads: the reactor's only.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "replica/transactions/participant.h"
#include "server/executor.h"
#include "server/memory_limit.h"
#include "server/watched_keys.h"

namespace holdfast {

inline constexpr std::string_view kTooLargeForShards =
    "ERR a request over several shards may write or copy at most 64 MiB at each: split it, or give "
    "its keys a common hash tag";

class BranchRunner {
 public:
  struct Host {
    Server& server;
    Executor& executor;
    Router& router;
    MemoryLimit& memory;
    const WatchedKeys& watched_keys;
    // The client in whose name the commands run. The home has checked the real client's rights.
    FrontClient& client;
    CallOrigin& origin;
  };

  explicit BranchRunner(const Host& host) : host_(host) {}

  // See Participant::Hooks.
  std::string run(Shard& shard, std::span<const ShardCall> calls, BranchWork& work,
                  std::vector<CallResult>* results);
  void publish(BranchWork& work) const;

 private:
  std::string refusal(Shard& shard, const ShardCall& call, bool has_written) const;
  std::string try_calls(Shard& shard, std::span<const ShardCall> calls, BranchWork& work,
                        std::vector<CallResult>* results);
  CallResult try_call(Shard& shard, const ShardCall& call, BranchWork& work);
  void read_all(CommandContext& outer, const ShardCall& call, Drafts& drafts, CallResult* result);
  void run_command(CommandContext& outer, const ShardCall& call, CallResult* result) const;
  const Command* command_of(const ShardCall& call) const;

  const Host host_;
  std::string tried_;  // the effects of the call that is being tried
};

}  // namespace holdfast
