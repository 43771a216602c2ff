// BranchRunner: runs the calls that a cross-shard transaction makes at one shard, with the ordinary
// handlers, and takes everything back in the same turn. What remains are replies, and a list of
// effects and messages for the settlement.
//
// Threads: the reactor's only.
#pragma once

#include <functional>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/allowance.h"
#include "replica/transactions/participant.h"
#include "server/admission.h"
#include "server/cross_shard/checked_read.h"
#include "server/executor.h"
#include "server/memory_limit.h"
#include "server/watched_keys.h"

namespace holdfast {

// As the effects of a call of MEMORY USAGE, this asks for the size with what is on the device only.
inline constexpr std::string_view kWholeSize = "whole";

// A home has about four copies of the replies of a request, so these get a quarter of the memory
// for one command. Both outlive the function.
Allowance::Spare spare_for_replies(const Executor& executor, const ServerHooks& node);

class BranchRunner {
 public:
  struct Host {
    Server& server;
    Reactor& reactor;
    const ServerHooks& node;
    Executor& executor;
    Router& router;
    MemoryLimit& memory;
    const Admission& admission;
    const WatchedKeys& watched_keys;
    // The client in whose name the commands run. The home has checked the real client's rights.
    FrontClient& client;
    CallOrigin& origin;
  };

  using CheckRead = std::function<CheckOutcome(const ReadCheck&, Shard*)>;

  BranchRunner(const Host& host, CheckRead check_read)
      : host_(host), check_read_(std::move(check_read)) {}

  // See Participant::Hooks.
  bool prepare(Shard& shard, std::span<const ShardCall> calls, Participant::Preparing& state) const;
  std::optional<std::string> run(Shard& shard, std::span<const ShardCall> calls,
                                 Participant::Preparing& state, BranchWork& work,
                                 std::vector<CallResult>* results);
  void publish(BranchWork& work) const;

 private:
  std::string refusal(Shard& shard, const ShardCall& call, bool has_written) const;
  Preparation& preparation(Participant::Preparing& state) const;
  void add_needs(const ShardCall& call, Needs* needs) const;
  bool reads_too_much(Shard& shard, std::span<const ShardCall> calls) const;
  std::string try_calls(Shard& shard, std::span<const ShardCall> calls, BranchWork& work,
                        std::vector<CallResult>* results);
  CallResult try_call(Shard& shard, const ShardCall& call, BranchWork& work);
  void read_all(CommandContext& outer, const ShardCall& call, Drafts& drafts, CallResult* result);
  void run_command(CommandContext& outer, const ShardCall& call, CallResult* result);
  void count_result(size_t bytes);
  const Command* command_of(const ShardCall& call) const;

  const Host host_;
  const CheckRead check_read_;
  bool may_start_over_ = false;  // The trial ends at a cold page, and is made again.
  std::string tried_;            // the effects of the call that is being tried
  const Allowance::Spare spare_ = spare_for_replies(host_.executor, host_.node);
  struct Results {
    size_t bytes = 0;
    Allowance allowance;
  } results_;  // of the trial
};

}  // namespace holdfast
