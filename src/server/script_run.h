// ScriptRun: the server's side of a script or function while it runs.
//
// A run is part of the command that started it (EVAL, FCALL): commands that the script calls are
// nested commands, so all effects are one entry of the log and recovery runs no script.
//
// A script that runs longer than script.busy_ms serves other clients between its instructions: they
// get BUSY for all but what may end it. One that would outlast cluster.busy_timeout_ms, and so
// cause a failover, is ended and undone.
//
// A script over several shards is suspended in each call (cross_shard/suspended_script.h). That
// time does not count, and nobody gets BUSY for it.
//
// Threads: the reactor's only.
#pragma once

#include <list>
#include <string>

#include "base/clock.h"
#include "replica/shards.h"
#include "script/host.h"
#include "server/context.h"

namespace holdfast {

class Session;

// Whether a script with these flags may use other slots of its node than that of its keys. As in
// Redis Cluster, one without a first line may. A gateway's script starts over instead, because its
// client does not expect it to fail when a slot moves.
bool may_use_other_slots(const Session& session, uint32_t flags);
// Whether the client is no gateway, and its script may start over to use all shards of this node.
bool may_span_node(const Session& session, Server& server);

class ScriptRun final : public ScriptHost {
 public:
  // Whether a script with these flags (ScriptFlag) may run now. If not, the reason was replied.
  static bool admit(CommandContext& c, uint32_t flags, bool read_only_command);
  // Whether this client's scripts may call KEYS and its like in a cluster's database 0. A gateway's
  // clients expect all keys, which few nodes have.
  static bool may_use_all_keys(const FrontClient& client, const Shards& shards);
  // The script that runs, or else one over shards that has outlasted script.busy_ms; or null.
  static ScriptRun* busy(Server& server);

  ScriptRun(CommandContext& c, uint32_t flags, bool read_only_command, bool of_eval,
            std::string_view its_name);
  ~ScriptRun() override;
  ScriptRun(const ScriptRun&) = delete;
  ScriptRun& operator=(const ScriptRun&) = delete;

  std::string call(std::span<const std::string_view> args, ReplyWriter& reply) override;
  std::optional<bool> permits(std::span<const std::string_view> args) const override;
  std::string_view interrupt() override;
  bool suspends() const override { return request_ != nullptr; }
  void note_memory(size_t bytes) override;
  void ran_out_of_memory() override;
  std::optional<int32_t> random_seed() const override;
  size_t copies_of(std::span<const std::string_view> args) const override;
  void kill();

  // What other clients are answered meanwhile.
  std::string_view busy_error() const;
  // Answers SCRIPT KILL or its like for a client of the node's own gateway.
  void answer(std::string_view user_name, const Command& command,
              std::span<const std::string_view> args, ReplyWriter& reply);

  CommandContext& context;
  std::string_view name;  // a script's SHA1, a function's name
  const bool eval;        // SCRIPT KILL ends it, not FUNCTION KILL
  const MonoTime start_time;
  bool wrote = false;

 private:
  const Command* find_command(std::span<const std::string_view> args) const;
  // Why the command may not run; empty if it may.
  std::string refusal(const Command& command, std::span<const std::string_view> args) const;
  uint32_t flags_of(const Command& command) const;
  // Why a node of a cluster refuses its keys. The first keys of a script decide on its shard.
  std::string refusal_of_keys(const Command& command, std::span<const std::string_view> args);

  bool reaches_out(const Command& command, std::span<const std::string_view> args, bool refused,
                   bool had_slot);
  bool may_start_over_for(const Command& command, std::span<const std::string_view> args,
                          bool refused) const;
  bool stopped() const;
  bool is_overdue() const;
  std::string_view end_for_time();
  std::string_view killed_error() const;

  Server& server_;
  CrossShardRequest* const request_;       // null: the script is at one shard
  std::string kept_name_;                  // The script may be flushed while it is suspended.
  std::list<ScriptRun*>::iterator place_;  // in Scripting::over_shards
  size_t noted_bytes_ = 0;                 // in Scripting::over_shards_bytes
  MonoTime ends_at_;                       // 0: never
  MonoTime runs_since_ = start_time;       // without being suspended
  const int db_;                           // of the caller: a SELECT holds until the script ends
  const bool read_only_, allow_oom_;
  const bool any_slot_;     // of its node, in a cluster
  std::string_view ended_;  // why; empty: it has not been ended for its time
  bool killed_ = false;
  bool busy_ = false;  // over its time: others are served and refused
};

}  // namespace holdfast
