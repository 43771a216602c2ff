// CrossShardRequest: a command, script or EXEC that uses several shards, at its home.
//
// The request is run once for each round of its Attempt. Such a run touches no data: each command
// on keys becomes calls, whose results are recorded or yet to come. A run begins at the first
// command whose reply is not known, and a script goes on from the call in which it was suspended.
//
// Threads: the reactor's only. Owned by its session.
#pragma once

#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "resp/acl/acl_user.h"
#include "server/context.h"
#include "server/cross_shard/request_group.h"
#include "server/cross_shard/suspended_script.h"
#include "server/server_hooks.h"
#include "server/transaction.h"

namespace holdfast {

inline constexpr std::string_view kTooManyScripts =
    "TRYAGAIN Too many scripts over several shards are under way at this node";

// Whether a transaction or script over several shards may have this command.
bool can_run_over_shards(const Command& command);

class CrossShardRequest final : public RequestGroup::Request {
 public:
  // All outlive the request.
  struct Host {
    Reactor& reactor;
    Home& home;
    RequestGroup::Line* line;  // null: the request must not share its attempt
    Scripting& scripting;
    const ServerHooks& node;
    const Shards* only_here;  // see ShardCalls::read_all_keys()
  };

  // `queue`: of EXEC, else null. `wake` is called when the request waits no longer.
  CrossShardRequest(const Host& host, const CommandContext& c, const Transaction* queue,
                    bool rolls_back, std::function<void()> wake);
  ~CrossShardRequest();
  CrossShardRequest(const CrossShardRequest&) = delete;
  CrossShardRequest& operator=(const CrossShardRequest&) = delete;

  // --- for its session ---
  CommandContext& context() { return context_; }
  RequestGroup& group() const { return *group_; }
  const Shard& home() const { return attempt().home().shard(); }
  const AttemptId& id() const { return attempt().id(); }
  // If not, it has failed, or it is the first of a group that can be decided.
  bool waits() const;
  bool starts_over() const { return has_failed() && group_->is_shared() && !is_to_blame_; }  // T11
  const std::string& error() const { return attempt().error(); }
  void write_reply();  // REQUIRES: its group is decided.

  // --- for its script ---
  // Replies, or returns why the script cannot go on. `flags`: those of the command that count for
  // Admission::refusal(). `drops_reply`: see ScriptHost.
  std::string call(CommandContext& script, const Command& command,
                   std::span<const std::string_view> args, uint32_t flags, ReplyWriter& reply,
                   bool drops_reply);
  uint64_t waits_of_scripts() const { return waits_of_scripts_; }  // times that call() suspended
  void fail(std::string_view error);
  bool stops_script() const { return abandons_script_ || has_failed(); }

 private:
  using Reply = std::optional<std::string>;

  Progress run() override;
  void begin_anew() override;
  void join(std::shared_ptr<RequestGroup> group) override { group_ = std::move(group); }
  void wake() const override { wake_(); }

  Attempt& attempt() const { return group_->attempt(); }
  bool has_failed() const { return attempt().state() == Attempt::State::kFailed; }
  bool is_gathered() const { return queue_ != nullptr && queue_->is_gathered(); }
  void expect_room(size_t bytes);
  void show(size_t place, const Command& command, std::span<const std::string_view> args);
  bool run_alone();
  bool run_queue();
  bool watch_is_broken();
  Reply run_one(CommandContext& c, const Command& command, std::span<const std::string_view> args,
                uint32_t flags, int protocol, bool drops_reply = false);
  Reply run_script(const Command& command, std::span<const std::string_view> args);
  void end_script();

  const Host host_;
  const std::vector<std::string> words_;  // The client's buffer may move.
  const std::vector<std::string_view> args_{words_.begin(), words_.end()};
  CommandContext context_;
  const Transaction* const queue_;
  AclUser user_;  // A change of its rights must not take effect half way.
  const bool rolls_back_;
  const int first_db_;
  const std::function<void()> wake_;
  std::shared_ptr<RequestGroup> group_;
  TimerId patience_ = 0;  // of joint reads
  std::string reply_;     // of EXEC: those of the commands that are done
  const Allowance::Spare spare_;
  Charge charge_{context_.origin.request.budget, spare_};  // that, or the results of its calls

  // The slow log counts the rounds of the last attempt until the reply is known, but no commit.
  std::optional<MonoTime> began_at_;
  Duration took_{};

  // Where the next run of EXEC begins: behind the commands whose replies are all known.
  size_t done_ = 0;
  int db_;

  std::unique_ptr<SuspendedScript> script_;
  std::optional<uint64_t> code_version_;  // of all scripts and functions, when its first began
  uint64_t waits_of_scripts_ = 0;
  bool abandons_script_ = false;
  bool is_to_blame_ = false;   // for the failure of its attempt
  size_t scripts_shown_ = 0;   // to monitors, counted by their places in the queue
  size_t commands_shown_ = 0;  // the same for the other commands
  bool stuck_ = false;         // in this run
};

}  // namespace holdfast
