// Server: the RESP front of a node: listeners, sessions, command dispatch and what INFO counts.
//
// It answers for all shards of the process. Each turn: sessions parse and run commands; at the
// turn's end the shards' entries are submitted, then every session with replies that may leave is
// written, then closed sessions are freed (in this order: a commit that completes at once frees
// replies the same turn).
//
// Bounds: maxclients; output, query buffer and pre-auth limits per session; commands that write
// wait while a shard wants_pause(): too much is logged and not committed, or the log has no room.
// Threads: the reactor's only.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/disk.h"
#include "base/metrics.h"
#include "base/net.h"
#include "base/option_table.h"
#include "base/options.h"
#include "base/process.h"
#include "base/random.h"
#include "base/reactor.h"
#include "replica/cluster_map.h"
#include "replica/eviction.h"
#include "replica/shards.h"
#include "replica/volume.h"
#include "replica/wal_device.h"
#include "resp/acl.h"
#include "resp/acl_log.h"
#include "resp/call_stats.h"
#include "resp/clients.h"
#include "resp/command_table.h"
#include "resp/context.h"
#include "resp/deliveries.h"
#include "resp/feed_writer.h"
#include "resp/latency.h"
#include "resp/pubsub.h"
#include "resp/relay.h"
#include "resp/rollback.h"
#include "resp/route.h"
#include "resp/session.h"
#include "resp/slowlog.h"
#include "resp/tracking.h"
#include "resp/watched_keys.h"

namespace holdfast {

// Since the start or CONFIG RESETSTAT.
struct ServerStats {
  explicit ServerStats(const CommandTable& table) : calls(table) {}

  CallStats calls;
  Counter commands_processed = 0;
  Counter keyspace_hits = 0;
  Counter keyspace_misses = 0;
  Counter expired_keys = 0;
  Counter evicted_keys = 0;
  Counter acl_denied_auth = 0;
  Counter acl_denied_command = 0;
  Counter acl_denied_key = 0;
  Counter acl_denied_channel = 0;
  Counter writes_paused = 0;        // turns from which on commands that write waited for the log
  Counter messages_from_nodes = 0;  // published there
  Counter replies_held = 0;         // replies that waited for a commit
  Counter undone_transactions = 0;  // that had written
  Counter undone_scripts = 0;
  Counter peak_memory = 0;
};

// How far a store is loaded.
struct Loading {
  int64_t since_ms = 0;  // wall clock
  uint64_t total_bytes = 0;
  uint64_t loaded_bytes = 0;
};

// CLIENT PAUSE.
struct Pause {
  int64_t until_ms = 0;  // wall clock; 0: not paused
  bool writes_only = false;
};

// The link to another node of the group.
struct GroupPeer {
  bool up = false;
  Member member;  // while it is up: with the store that the node has
  uint64_t bytes_in = 0, bytes_out = 0, messages_in = 0, messages_out = 0;  // since the start
  int64_t rtt_us = 0;                                                       // 0: not known
  bool knows_feeds = false;                                                 // its version does
};

class ClusterAdmin;

// All optional: without a hook the figure is 0, as in the simulation.
struct ServerHooks {
  std::function<void()> shutdown;                 // SHUTDOWN was asked for
  std::function<void()> exit_now;                 // the same where nothing can be waited for
  std::function<Status(const Options&)> rewrite;  // CONFIG REWRITE
  // CONFIG SET of cluster.*: goes over to these options, or says why not.
  std::function<Status(const Options&)> change_group;
  std::function<Status(const TlsOptions&)> change_tls;  // CONFIG SET of tls.*; likewise
  std::function<CertificateLife()> certificate;
  std::function<uint64_t()> memory_used;         // bytes allocated now
  std::function<std::string()> allocator_name;   // "jemalloc-5.3.0"
  std::function<std::string()> allocator_stats;  // MEMORY MALLOC-STATS
  std::function<AllocatorUsage()> allocator_usage;
  std::function<void()> purge_memory;  // MEMORY PURGE
  std::function<ProcessUsage()> process_usage;
  ProcessFacts process;
  // "HOST:PORT" of a member for clients; empty: unknown.
  std::function<std::string(NodeId)> client_address;
  // In a cluster: "HOST:PORT" of who serves a slot that is not here; empty: nobody, as is known.
  std::function<std::string(SlotId)> moved_to;
  // What connects to a node of the group; see GroupPeer.
  std::function<GroupPeer(NodeId)> group_peer;
  // A node of a cluster with coordinators: what it knows of it, and who it is; empty: none.
  std::function<const ClusterMap*()> cluster_map;
  std::function<Member()> cluster_self;
  Relay::Send publish;            // to the other nodes
  ClusterAdmin* admin = nullptr;  // of a coordinator; see Server::set_admin()
  WalDevices* wal = nullptr;      // null: it keeps none, as below
  Volumes* volumes = nullptr;     //
  Disk* disk = nullptr;           // where the ACL file is; null: it can be neither read nor written
  uint64_t startup_memory = 0;    // bytes allocated before any data was loaded
};

// Of one command, by Clock::mono_ns().
struct CallTimes {
  int64_t received_ns = 0;
  int64_t started_ns = 0;
  int64_t applied_ns = 0;
};

// Who a client is or was.
struct ClientName {
  std::string address;
  std::string name;
};

class Failover;
class Followers;
struct Followed;
class Functions;
class Migrations;
class RedisSource;
class Scripts;
struct ScriptRun;

class Server {
 public:
  static constexpr size_t kGoneKept = 1024;

  // All references outlive the server. `options` is changed by CONFIG SET.
  Server(Reactor& reactor, Net& net, Random& random, Options& options, Shards& shards,
         ServerHooks hooks);
  ~Server();
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  // Opens the configured listeners; the first failure is returned with its address.
  Status listen() { return clients_.listen(options_); }
  // While the store is being loaded, and no shard is there, data are asked for in vain. Null: it is
  // loaded.
  void set_loading(const Loading* loading) { loading_ = loading; }
  const Loading* loading() const { return loading_; }
  // Where it listens, ports resolved.
  std::vector<Address> addresses() const { return clients_.addresses(); }
  // Stops accepting and reading; replies of committed writes still leave.
  void stop_serving() { clients_.stop(); }
  // True when no reply waits for a commit or for its reader.
  bool drained() const;

  // Called once, when the log failed: the node stops.
  void on_log_failure(std::function<void(const Status&)> hook) {
    on_log_failure_ = std::move(hook);
  }

  Reactor& reactor() { return reactor_; }
  Clock& clock() { return reactor_.clock(); }
  Random& random() { return random_; }
  Options& options() { return options_; }
  const Options& options() const { return options_; }
  Shards& shards() { return shards_; }
  // Calls visit(kind, name, device).
  template <typename Visit>
  void visit_devices(const Visit& visit) const {
    for (size_t i = 0; i < devices().size(); ++i) {
      if (devices()[i] == nullptr) continue;
      const auto kind = i == 0 ? DeviceRecord::kWal : DeviceRecord::kVolume;
      devices()[i]->visit_any(
          [&](const std::string& name, Device& device) { visit(kind, name, device); });
    }
  }
  // With the copies of a cluster's devices that are here.
  std::vector<Shard*> hosted_shards() const;
  Shard* find_hosted(ShardId id) const;  // null: it is not here
  const CommandTable& commands() const { return commands_; }
  ServerStats& stats() { return stats_; }
  const ServerStats& stats() const { return stats_; }
  SlowLog& slowlog() { return slowlog_; }
  LatencyMonitor& latency() { return latency_; }
  const ServerHooks& hooks() const { return hooks_; }
  // Of TLS; without one its times are 0.
  CertificateLife certificate() const {
    return hooks_.certificate ? hooks_.certificate() : CertificateLife();
  }
  // A coordinator's, when it is there; it outlives the server's commands.
  void set_admin(ClusterAdmin* admin) { hooks_.admin = admin; }
  int64_t start_wall_ms() const { return start_wall_ms_; }
  const std::string& run_id() const { return run_id_; }
  // Bytes that a single command may take beside the data: its reply, or what its script keeps.
  uint64_t memory_for_one() const {
    return std::max<uint64_t>(1 << 30, hooks_.process.usable_memory_bytes / 16);
  }
  uint64_t memory_used() const { return hooks_.memory_used ? hooks_.memory_used() : 0; }
  Batch& batch() { return batch_; }
  std::string& operands();  // see CommandContext::operands()

  Clients& clients() { return clients_; }
  // In order of id.
  auto sessions() const { return clients_.all_as<Session>(); }
  Session* session(uint64_t id) const { return static_cast<Session*>(clients_.find(id)); }
  // False once this server is destroyed, for callbacks that may outlive it.
  std::shared_ptr<const bool> alive() const { return alive_; }
  // Empty: not known, or gone for long.
  ClientName client_name(uint64_t id) const;
  uint64_t blocked_sessions() const;

  // --- called by sessions ---
  // Where the command runs, which may be a container with its subcommand in `args`; null: unknown.
  Route route(const Session& session, const Command* command,
              std::span<const std::string_view> args) {
    if (command != nullptr && command->on_device()) return route_to_device(*command, args);
    if (Shard* only = shards_.only()) return {.shard = only};
    return route_in_cluster(session, command, args);
  }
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

  // --- users (in access.cc) ---
  Acl& acl() { return acl_; }
  AclLog& acl_log() { return acl_log_; }
  // Reads the ACL file, if one is configured. Before listen().
  Status load_users();
  // For Options::users, to keep them in the configuration file; none if there are no others than
  // without it, or an ACL file has them.
  std::vector<std::string> configured_users() const;
  // As a client that has just connected: the default user, who may have to authenticate.
  void reset_user(Session& session) const;
  // The session may run nothing but what is allowed without authentication.
  bool needs_auth(const Session& session) const {
    return !session.state.authenticated && !acl_.default_is_open();
  }
  // Makes it that user's session; false, logged as `command` asking for it, when the pair is wrong.
  bool authenticate(Session& session, std::string_view user, std::string_view password,
                    std::string_view command);
  // Whether the session's user may run the command. `args` begin with its name.
  AclDecision check_access(const Session& session, const Command& command,
                           std::span<const std::string_view> args) const {
    if (session.state.user->unrestricted()) return {};
    return session.state.user->check(command, args);
  }
  // Counts and logs what check_access() denied.
  void record_denial(const Session& session, AclDecision denied, AclContext context,
                     const Command& command, std::span<const std::string_view> args);
  // The ACL commands. The text is the error's without "ERR "; empty: done. `caller` gets its reply
  // even if it is to be closed.
  std::string load_acl_file(Session& caller);
  std::string save_acl_file();
  std::string set_user(std::string_view name, std::span<const std::string_view> rules,
                       Session& caller);
  bool delete_user(std::string_view name, Session& caller);

  // --- CLIENT PAUSE, MONITOR ---
  Pause& pause() { return pause_; }
  bool paused(int64_t now_ms) const { return pause_.until_ms != 0 && now_ms < pause_.until_ms; }
  // True when the command has to wait for the end of the pause. REQUIRES: paused().
  bool paused_for(const Session& session, const Command& command,
                  std::span<const std::string_view> args);
  void end_pause();  // who waits for keys is served at the end of the command that ends it
  void set_monitor(Session& session, bool on);
  void show_to_monitors(const CommandContext& context);

  // --- values on the device, memory (in memory_pressure.cc) ---
  // Asks for the values that the request needs and that are on the device only; gives how many.
  // `waits`: the session is told of each (Session::value_arrived). While makes_room() they are only
  // counted.
  size_t fetch_values(Session& session, const Command* command,
                      std::span<const std::string_view> args, bool waits);
  bool may_be_cold(const Route& route) const {
    if (route.shard != nullptr && !route.everywhere) return route.shard->keyspace().may_be_cold();
    return shards_.any([](Shard& shard) { return shard.keyspace().may_be_cold(); });
  }
  // True when the command writes, and the log has to come nearer first.
  bool waits_for_log(const Session& session, const Command* command, const Route& route) const;
  // True when the command has to wait until memory was freed.
  bool waits_for_memory(const Session& session, const Command* command) const {
    return over_memory_limit_ && memory_can_be_freed() && command != nullptr &&
           (session.effective_flags(*command) & kDenyOom) != 0;
  }
  // Memory is over its limit, and is becoming less: values on the device wait for that.
  bool makes_room() const { return over_memory_limit_ && frees_memory_; }
  bool out_of_memory() const { return over_memory_limit_ && !memory_can_be_freed(); }

  // --- in a group (group.cc) ---
  // In a cluster: the slot of the keys that a command names, and its shard.
  Route route_of_keys(const Command& command, std::span<const std::string_view> args);
  // True when the command has to wait: this primary cannot be sure that it still is one.
  bool waits_for_lease(const Session& session, const Command& command, const Route& route,
                       size_t request_end);
  // True when the slot, or for a command without keys any, is being handed to another shard.
  bool waits_for_move(const Session& session, const Command& command, const Route& route) const;

  // --- scripts (serving beside a long one: busy.cc) ---
  Scripts& scripts();
  Functions& functions(Shard& shard);  // that this shard keeps
  // Null while nothing was used yet, which costs nothing.
  const Scripts* known_scripts() const { return scripts_.get(); }
  const Functions* known_functions(const Shard& shard) const;
  ScriptRun* running_script() const { return running_script_; }
  void set_running_script(ScriptRun* run) { running_script_ = run; }
  // Looks after all clients but the caller, from within its script.
  void serve_while_busy(Session& caller);
  std::string_view busy_error() const;
  // A command of a script was refused, for `reason`; null: there is none of that name.
  void count_refused(const Command* command, std::string_view reason);

  // --- pub/sub, client-side caching ---
  // The key is about to be erased because its time has come.
  void key_expires(DbId db, const KeyRef& key);
  // Fields of a hash have expired, all of them if it is `emptied`.
  void key_evicted(DbId db, const KeyRef& key);
  void fields_expired(DbId db, const KeyRef& key, bool emptied);
  PubSub& pubsub() { return pubsub_; }
  const Relay& relay() const { return relay_; }
  // PUBLISH: to who listens here, whose number it gives, and through the relay to other nodes.
  uint64_t publish(std::string_view channel, std::string_view message);
  // What a client published at another node.
  void published_elsewhere(const Published& message);
  Tracking& tracking() { return tracking_; }

  // --- traces (traced_commands.cc) ---
  void keep_slow_traces(Shard& shard);

  // --- limits and settings ---
  void apply_setting(const OptionSpec& option);  // after CONFIG SET
  void reset_stats();                            // CONFIG RESETSTAT
  bool over_memory_limit() const { return over_memory_limit_; }
  void set_active_expire(bool on) { active_expire_ = on; }
  // Operations per second, kilobytes in and out per second, over the last seconds.
  double ops_per_second() const { return ops_per_second_; }
  double input_kbps() const { return input_kbps_; }
  double output_kbps() const { return output_kbps_; }

 private:
  // What the server keeps for each shard.
  struct Hosted {
    Hosted(Reactor& reactor, Shard& its_shard);
    ~Hosted();
    Hosted(const Hosted&) = delete;
    Hosted& operator=(const Hosted&) = delete;

    Shard& shard;
    Eviction eviction;
    Seq told = 0;  // the last entry of the turn before
    // Keyspace::cool_rounds() and Checkpoint::finished_count() when values were forgotten last.
    uint64_t fruitful_round = 0;
    uint64_t fruitful_checkpoint = 0;
    std::unique_ptr<Functions> functions;  // made at the first use
  };

  void host(Shard& shard);
  void configure(Keyspace& keyspace) const;  // by the options
  Route route_in_cluster(const Session& session, const Command* command,
                         std::span<const std::string_view> args);
  Route route_to_device(const Command& container, std::span<const std::string_view> args);
  std::string who_has_device(std::string_view name, int slot) const;
  bool may_look_everywhere(const Command& command) const;
  // Why the command may not run here; empty when it may.
  std::string not_served(const Session& session, const Route& route, uint32_t flags,
                         const Command& command, std::span<const std::string_view> args) const;
  std::string moved(const Route& route, const Command& command,
                    std::span<const std::string_view> args) const;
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
  void flush_sessions();
  void leave(Session& session);  // which is about to be freed
  std::array<Devices*, 2> devices() const { return {hooks_.wal, hooks_.volumes}; }
  void on_commit(const Shard& shard);
  void on_failure(const Status& status);
  void every_100ms();
  void expire_slice();
  uint64_t expire_due(Shard& shard, int64_t budget_us, bool* more);
  bool evicts() const { return options_.memory_policy != EvictionPolicy::kNone && !follows(); }
  bool memory_can_be_freed() const { return !memory_exhausted_ && (evicts() || can_cool()); }
  bool can_cool() const {
    return shards_.any([](Shard& shard) { return shard.cold_values().supported(); });
  }
  void watch_memory();
  void relieve_memory();
  uint64_t cool_values(uint64_t used);
  uint64_t cool_values(Hosted& hosted, uint64_t bytes, int64_t budget_us, bool* exhausted);
  uint64_t evict_keys(uint64_t used);
  std::function<void()> value_for(const Session& session);
  size_t fetch_blocks(const Session& session, const Command& command,
                      std::span<const std::string_view> args, bool waits);
  void sample_rates(int64_t now_ns);
  void look_at_logs();
  void close_sessions_of(const AclUser& user, Session* caller);
  Status load_configured_users();
  // Closes the sessions that listen to what their user, changed a moment ago, may not any more.
  void close_if_lost_channels(const AclUser& user, const AclUser& before, Session* caller);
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
  static bool wants_reply(Session& session, const Command* ran);
  void finish_reply(Session& session, const Command* ran, uint64_t start,
                    const Dependency& depends_on);
  void send_reply(Session& session, uint64_t start, const Dependency& depends_on);
  // Lets the sessions go on whose keys have been given what they wait for. Called when an entry is
  // complete, never between two parts of one.
  void serve_waiting() {
    if (blocked_keys_.any_ready()) serve_ready_keys();
  }
  void serve_ready_keys();
  void run_again(Session& session, int64_t now_ms);
  void settle_pushes(Session& session);
  void settle_pushes_of(const Shard& shard);

  Reactor& reactor_;
  Random& random_;
  Options& options_;
  Shards& shards_;
  std::vector<std::unique_ptr<Hosted>> hosted_;  // in the order of shards_.all()
  ServerHooks hooks_;
  std::function<void(const Status&)> on_log_failure_;
  CommandTable commands_;
  Acl acl_{commands_};
  AclLog acl_log_;
  ServerStats stats_{commands_};
  SlowLog slowlog_;
  LatencyMonitor latency_;
  Deliveries deliveries_;
  PubSub pubsub_;
  Relay relay_{hooks_.publish};
  Rollback rollback_{pubsub_, relay_};
  Tracking tracking_;
  const int64_t start_wall_ms_;
  std::string run_id_;
  Batch batch_;
  uint64_t request_run_ = 0;  // the newest: like requests of one pipeline. See Shard::begin_command
  std::string operands_;
  bool memory_limit_changed_ = false;

  BlockedKeys blocked_keys_{shards_};  // outlives the sessions
  FeedWriter feeds_{shards_, [this](std::string_view key) { tracking_.changed(key, nullptr); }};
  std::deque<std::pair<uint64_t, ClientName>> gone_;  // the last kGoneKept sessions
  std::vector<ClientConn*> held_;                     // with replies that wait for a commit
  std::vector<uint64_t> monitors_;
  std::map<uint64_t, Answered> lookers_;  // by session; one that waits no more is dropped
  WatchedKeys watched_keys_{shards_};
  Clients clients_;
  AclUser source_user_{"source", acl_.commands(), true};  // who may do everything
  std::unique_ptr<RedisSource> source_;
  std::unique_ptr<Followers> followers_;
  std::unique_ptr<Failover> failover_;
  std::unique_ptr<Migrations> migrations_;
  std::unique_ptr<Scripts> scripts_;  // made at the first use
  ScriptRun* running_script_ = nullptr;
  int64_t served_while_busy_ns_ = 0;

  Pause pause_;
  const Loading* loading_ = nullptr;
  bool failure_told_ = false;
  struct Unconfirmed {
    Shard* shard;                    // that has no lease
    std::vector<uint64_t> sessions;  // that want to read it
  };
  std::vector<Unconfirmed> to_confirm_;  // of this turn
  std::vector<FoundKey> found_keys_;     // kept, so that routing allocates nothing
  std::vector<Shard*> behind_;           // as of the last turn's end: what writes to them waits
  bool watches_memory_ = false;
  bool over_memory_limit_ = false;
  bool memory_exhausted_ = false;  // and there is nothing that could be kept on the device only
  int64_t cool_again_ns_ = 0;      // if it is exhausted
  bool frees_memory_ = false;      // the last look at it freed some
  size_t expires_next_ = 0;        // the shard, by its place, that goes first
  bool active_expire_ = true;
  bool imports_ = false;  // a client does (CLIENT IMPORT-SOURCE), as of the last look
  bool expire_slice_pending_ = false;
  std::shared_ptr<bool> alive_;  // false once destroyed: posted tasks and timers look at it

  int64_t sampled_ns_ = 0;
  uint64_t sampled_commands_ = 0, sampled_input_ = 0, sampled_output_ = 0;
  double ops_per_second_ = 0, input_kbps_ = 0, output_kbps_ = 0;
};

}  // namespace holdfast
