// Server: runs the commands of clients on the shards of this process. Its parts know nothing of it:
// Front has the clients, Router finds a command's shard, MemoryLimit frees memory, and Scripting
// runs Lua.
//
// Each turn, sessions parse and run commands. At its end the shards' entries are submitted, then
// replies that may leave are written, then closed sessions are freed. In this order, a commit that
// completes at once frees its replies in the same turn.
//
// Bounds: maxclients; output, query buffer and pre-auth limits per session; commands that write
// wait while a shard wants_pause(): too much is logged and not committed, or the log has no room.
// Threads: the reactor's only.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/net.h"
#include "base/option_table.h"
#include "base/options.h"
#include "base/random.h"
#include "base/reactor.h"
#include "front/command_table.h"
#include "front/front.h"
#include "front/latency.h"
#include "front/server_stats.h"
#include "front/slowlog.h"
#include "replica/shards.h"
#include "resp/all_commands.h"
#include "resp/context.h"
#include "resp/feed_writer.h"
#include "resp/memory_limit.h"
#include "resp/rollback.h"
#include "resp/router.h"
#include "resp/server_hooks.h"
#include "resp/session.h"
#include "resp/watched_keys.h"
#include "script/scripting.h"

namespace holdfast {

// How far a store is loaded.
struct Loading {
  int64_t since_ms = 0;  // wall clock
  uint64_t total_bytes = 0;
  uint64_t loaded_bytes = 0;
};

// Of one command, by Clock::mono_ns().
struct CallTimes {
  int64_t received_ns = 0;
  int64_t started_ns = 0;
  int64_t applied_ns = 0;
};

class Failover;
class Followers;
struct Followed;
class Migrations;
class RedisSource;

class Server {
 public:
  // All references outlive the server. `options` is changed by CONFIG SET.
  Server(Reactor& reactor, Net& net, Random& random, Options& options, Shards& shards,
         ServerHooks hooks);
  ~Server();
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  // Opens the configured listeners; the first failure is returned with its address.
  Status listen() { return front_.clients().listen(options_); }
  // While the store is being loaded, and no shard is there, data are asked for in vain. Null: it is
  // loaded.
  void set_loading(const Loading* loading) { loading_ = loading; }
  const Loading* loading() const { return loading_; }
  // Where it listens, ports resolved.
  std::vector<Address> addresses() const { return front_.clients().addresses(); }

  // Called once, when the log failed: the node stops.
  void on_log_failure(std::function<void(const Status&)> hook) {
    on_log_failure_ = std::move(hook);
  }

  Reactor& reactor() { return reactor_; }
  Clock& clock() { return reactor_.clock(); }
  Random& random() { return random_; }
  Options& options() { return options_; }
  const Options& options() const { return options_; }
  Front& front() { return front_; }
  const Front& front() const { return front_; }
  Router& router() { return router_; }
  const Router& router() const { return router_; }
  const MemoryLimit& memory() const { return memory_; }
  Shards& shards() { return shards_; }
  const CommandTable& commands() const { return commands_; }
  ServerStats& stats() { return stats_; }
  const ServerStats& stats() const { return stats_; }
  SlowLog& slowlog() { return slowlog_; }
  LatencyMonitor& latency() { return latency_; }
  const ServerHooks& hooks() const { return hooks_; }
  // A coordinator's, when it is there; it outlives the server's commands.
  void set_admin(ClusterAdmin* admin) { hooks_.admin = admin; }
  int64_t start_wall_ms() const { return start_wall_ms_; }
  const std::string& run_id() const { return run_id_; }
  Batch& batch() { return batch_; }
  std::string& operands();  // see CommandContext::operands()

  // In order of id.
  auto sessions() const { return front_.clients().all_as<Session>(); }
  Session* session(uint64_t id) const { return static_cast<Session*>(front_.clients().find(id)); }
  // False once this server is destroyed, for callbacks that may outlive it.
  std::shared_ptr<const bool> alive() const { return alive_; }

  // --- called by sessions ---
  // Runs one command: all checks, the handler, statistics, the hold of its reply. `clock_ns`:
  // monotonic time of the call's start, set to its end.
  void execute(Session& session, const ParsedRequest& request,
               std::span<const std::string_view> args, const Route& route, int64_t now_ms,
               int64_t* clock_ns);
  // Runs a command of a transaction or a script, checked before: its reply goes to `reply`, its
  // effects into the entry of `outer`. Counted, timed and shown to monitors like any other.
  void run_nested(CommandContext& outer, ReplyWriter& reply, const Command& command,
                  std::span<const std::string_view> args, bool in_script);
  const Rollback& rollback() const { return rollback_; }
  WatchedKeys& watched_keys() { return watched_keys_; }
  BlockedKeys& blocked_keys() { return blocked_keys_; }
  Migrations& migrations() { return *migrations_; }
  // Replies to a session whose wait for keys ends without any: in time, or with an error.
  void key_wait_ends(Session& session, std::string_view error);
  // For a session that has blocked itself (kMap, kTrace, kDevice): at the end of each turn
  // `answered` is asked, until it has replied and says so.
  using Answered = std::function<bool(Session& waiting)>;
  void look_each_turn(const Session& session, Answered answered) {
    lookers_[session.id()] = std::move(answered);
  }
  FeedWriter& feeds() { return feeds_; }

  // --- following a Redis (in following.cc) ---
  RedisSource& source() { return *source_; }
  const RedisSource& source() const { return *source_; }
  bool follows() const;
  // Those that follow this one.
  Followers& followers() { return *followers_; }
  Failover& failover() { return *failover_; }
  // Else what has expired is absent, and erased when another server says so, or later.
  bool erases_expired() const { return !imports_ && !follows(); }

  // --- CLIENT PAUSE ---
  // True when the command has to wait for the end of the pause. REQUIRES: paused().
  bool paused_for(const Session& session, const Command& command,
                  std::span<const std::string_view> args);
  void end_pause();  // who waits for keys is served at the end of the command that ends it

  // --- values on the device, memory (in memory_pressure.cc) ---
  // Asks for the values that the request needs and that are on the device only; gives how many.
  // `waits`: the session is told of each (Session::value_arrived). While makes_room() they are only
  // counted.
  size_t fetch_values(Session& session, const Command* command,
                      std::span<const std::string_view> args, bool waits);
  // True when the command writes, and the log has to come nearer first.
  bool waits_for_log(const Session& session, const Command* command, const Route& route) const;

  // --- in a group (serving.cc) ---
  // True when the command has to wait: this primary cannot be sure that it still is one.
  bool waits_for_lease(const Session& session, const Command& command, const Route& route,
                       size_t request_end);

  // --- scripts (serving beside a long one: busy.cc) ---
  Scripting& scripting() { return scripting_; }
  // Looks after all clients but the caller, from within its script.
  void serve_while_busy(Session& caller);

  // --- limits and settings ---
  void apply_setting(const OptionSpec& option);  // after CONFIG SET
  void reset_stats();                            // CONFIG RESETSTAT
  void set_active_expire(bool on) { active_expire_ = on; }

 private:
  struct Hosted {
    Shard* shard;
    Seq told = 0;  // the last entry of the turn before
  };

  void host(Shard& shard);
  void configure(Keyspace& keyspace) const;  // by the options
  void serving_changed(Shard& shard, bool serves);
  void slots_changed();
  // following.cc
  void start_following(Net& net);
  void follow_next(Followed whom);
  std::string refusal_of_follower(const Session& session, const Command& command,
                                  uint32_t flags) const;
  bool is_stream(const Session& session) const;
  void unexpected(const Session& session, const Command* command, std::string_view error,
                  std::span<const std::string_view> args);
  void begin_entries(const CommandContext& context, const Route& route, uint64_t run);
  // Notes what the command wrote, for its reply and for its trace, and gives it; of several shards
  // the last.
  CommitPoint end_entries(CommandContext& context, const Route& route, const CallTimes& times);
  // traced_commands.cc
  void keep_slow_traces(Shard& shard);
  std::string trace_refusal(Session& session, const Command& command, const Route& route);
  void trace_reply(CommandContext& context, const CommitPoint& wrote, const CallTimes& times,
                   uint64_t start);
  // tagged_writes.cc
  bool answer_again(CommandContext& context, const Route& route, const WriteTag& tag);
  bool take_over_wait(Session& session, const WriteTag& tag);
  void remember_outcome(CommandContext& context, const Route& route, const WriteTag& tag,
                        uint64_t reply_start);
  void remember_timeout(const Session& session, uint64_t reply_start);
  // All entries of this turn. Once a turn.
  Dependency entries_of_turn();
  void confirm_later(Shard& shard, const Session& session);
  void confirm_reads();
  void turn_end();
  void ask_lookers();
  void listen_to(Shard& shard);
  void on_failure(const Status& status);
  void every_100ms();
  void expire_slice();
  uint64_t expire_due(Shard& shard, int64_t budget_us, bool* more);
  MemoryLimit::Host memory_host();
  std::function<void()> value_for(const Session& session);
  size_t fetch_blocks(const Session& session, const Command& command,
                      std::span<const std::string_view> args, bool waits);
  void look_at_logs();
  // Why the session's user may not; counted and logged.
  std::string denial(Session& session, const AclDecision& access, const Command& command,
                     std::span<const std::string_view> args);
  // Why the command may not run (or be queued) now; empty when it may. With the tag of a write that
  // was carried out before it may, whatever there is no room for now: it is only answered again.
  std::string refusal(Session& session, const Command& command,
                      std::span<const std::string_view> args, const Route& route,
                      const WriteTag& tag);
  // Replies with the reason. A transaction that the command was meant for can't be executed then.
  void refuse(Session& session, const Command* command, std::string_view reason);
  void run(CommandContext& context, int64_t* clock_ns);
  void run_undoable(CommandContext& context, const Route& route, int64_t* clock_ns);
  // Answers what the handler threw.
  void answer_thrown(CommandContext& context, uint64_t start);
  void record_call(CommandContext& context, uint64_t errors_before, int64_t start_ns,
                   int64_t end_ns);
  // Lets the sessions go on whose keys have been given what they wait for. Called when an entry is
  // complete, never between two parts of one.
  void serve_waiting() {
    if (blocked_keys_.any_ready()) serve_ready_keys();
  }
  void serve_ready_keys();
  void run_again(Session& session, int64_t now_ms);
  void settle_pushes(Session& session);

  Reactor& reactor_;
  Random& random_;
  Options& options_;
  Shards& shards_;
  std::vector<Hosted> hosted_;  // in the order of shards_.all()
  ServerHooks hooks_;
  Router router_{options_, shards_, hooks_};
  std::function<void(const Status&)> on_log_failure_;
  const CommandTable& commands_ = all_commands();
  ServerStats stats_{commands_};
  SlowLog slowlog_;
  LatencyMonitor latency_;
  Front front_;
  Rollback rollback_{front_.pubsub(), front_.relay()};
  MemoryLimit memory_{reactor_, options_, shards_, front_, stats_, latency_, memory_host()};
  Scripting scripting_{{reactor_.clock(), options_, hooks_.memory_for_one()}};
  const int64_t start_wall_ms_;
  std::string run_id_;
  Batch batch_;
  uint64_t request_run_ = 0;  // the newest: like requests of one pipeline. See Shard::begin_command
  std::string operands_;
  bool memory_limit_changed_ = false;

  BlockedKeys blocked_keys_{shards_};  // outlives the sessions
  FeedWriter feeds_{shards_,
                    [this](std::string_view key) { front_.tracking().changed(key, nullptr); }};
  std::map<uint64_t, Answered> lookers_;  // by session; one that waits no more is dropped
  WatchedKeys watched_keys_{shards_};
  AclUser source_user_{"source", front_.access().acl().commands(), true};  // who may do everything
  std::unique_ptr<RedisSource> source_;
  std::unique_ptr<Followers> followers_;
  std::unique_ptr<Failover> failover_;
  std::unique_ptr<Migrations> migrations_;
  int64_t served_while_busy_ns_ = 0;

  const Loading* loading_ = nullptr;
  bool failure_told_ = false;
  struct Unconfirmed {
    Shard* shard;                    // that has no lease
    std::vector<uint64_t> sessions;  // that want to read it
  };
  std::vector<Unconfirmed> to_confirm_;  // of this turn
  std::vector<Shard*> behind_;           // as of the last turn's end: what writes to them waits
  size_t expires_next_ = 0;              // the shard, by its place, that goes first
  bool active_expire_ = true;
  bool imports_ = false;  // a client does (CLIENT IMPORT-SOURCE), as of the last look
  bool expire_slice_pending_ = false;
  std::shared_ptr<bool> alive_;  // false once destroyed: posted tasks and timers look at it
};

}  // namespace holdfast
