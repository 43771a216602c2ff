// Server: what a process that keeps data consists of, and the turn that ties it together. Front has
// the clients, Router finds a command's shard, Executor runs it there, MemoryLimit frees memory,
// and Scripting runs Lua. A Session takes each command through them.
//
// Each turn, sessions parse and run commands. At its end the shards' entries are submitted, then
// replies that may leave are written, then closed sessions are freed. In this order, a commit that
// completes at once frees its replies in the same turn.
//
// Bounds: maxclients; output, query buffer and pre-auth limits per session; the length of a turn
// and what is not committed (admission.h).
// Threads: the reactor's only.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "base/lifetime.h"
#include "base/net/net.h"
#include "base/random.h"
#include "base/reactor/reactor.h"
#include "options/option_table.h"
#include "options/options.h"
#include "replica/shards.h"
#include "resp/front.h"
#include "script/scripting.h"
#include "server/admission.h"
#include "server/all_commands.h"
#include "server/compaction.h"
#include "server/executor.h"
#include "server/feed/feed_writer.h"
#include "server/gateways/awaiters.h"
#include "server/gateways/gateway_hub.h"
#include "server/gateways/old_replies.h"
#include "server/gateways/subscriber_links.h"
#include "server/memory_limit.h"
#include "server/router.h"
#include "server/search/indexing.h"
#include "server/server_hooks.h"
#include "server/session.h"
#include "server/watched_keys.h"

namespace holdfast {

// How far a store is loaded.
struct Loading {
  int64_t since_ms = 0, told_ms = 0;  // wall clock
  uint64_t total_bytes = 0;
  uint64_t loaded_bytes = 0;
};

class CrossShard;
class Failover;
class Followers;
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

  Reactor& reactor() { return reactor_; }
  Clock& clock() { return reactor_.clock(); }
  Random& random() { return random_; }
  Options& options() { return options_; }
  const Options& options() const { return options_; }
  Front& front() { return front_; }
  const Front& front() const { return front_; }
  Router& router() { return router_; }
  const Router& router() const { return router_; }
  Executor& executor() { return executor_; }
  MemoryLimit& memory() { return memory_; }
  Admission& admission() { return admission_; }
  Compaction& compaction() { return compaction_; }
  Shards& shards() { return shards_; }
  const CommandTable& commands() const { return commands_; }
  ServerStats& stats() { return front_.stats(); }
  const ServerStats& stats() const { return front_.stats(); }
  LatencyMonitor& latency() { return executor_.latency(); }
  const ServerHooks& hooks() const { return hooks_; }
  // A coordinator's, when it is there; it outlives the server's commands.
  void set_admin(ClusterAdmin* admin) { hooks_.admin = admin; }
  int64_t start_wall_ms() const { return start_wall_ms_; }
  const std::string& run_id() const { return run_id_; }
  Batch& batch() { return batch_; }

  // In order of id.
  auto sessions() const { return front_.clients().all_as<Session>(); }
  Session* session(uint64_t id) const { return static_cast<Session*>(front_.clients().find(id)); }
  uint64_t sessions_ended = 0;  // A pointer to a session is good while this stays the same.

  // --- called by sessions ---
  // Does what has to follow a whole command, transaction or script, and not the parts of one: its
  // entry is complete and new ones may be begun. False: there was nothing to do.
  bool after_command() {
    const bool limit_changed = apply_memory_limit();
    if (!blocked_keys_.any_ready()) return limit_changed;
    serve_ready_keys();
    return true;
  }
  WatchedKeys& watched_keys() { return watched_keys_; }
  BlockedKeys& blocked_keys() { return blocked_keys_; }
  Awaiters& awaiters() { return awaiters_; }
  GatewayHub& hub() { return hub_; }
  SubscriberLinks& subscriber_links() { return subscriber_links_; }
  Migrations& migrations() { return *migrations_; }
  // Calls Session::look() at the end of each turn, until that is true.
  void look_each_turn(const Session& session) { lookers_.insert(session.id()); }
  // Returns what lets the session's paused call go on, if the session is still there.
  std::function<void()> waker_of(const Session& session);
  FeedWriter& feeds() { return feeds_; }
  Indexing& indexing() { return indexing_; }

  // --- transactions over several shards ---
  CrossShard* cross_shard() { return cross_shard_.get(); }  // null outside of a cluster
  // The session is unblocked, or its blocking command run again, when a lock is released.
  void wait_for_locks(const Session& session) { lock_waiters_.insert(session.id()); }

  // --- following a Redis (in following.cc) ---
  RedisSource& source() { return *source_; }
  bool follows() const;
  // Those that follow this one.
  Followers& followers() { return *followers_; }
  Failover& failover() { return *failover_; }

  // --- in a group (serving.cc) ---
  // True when the command has to wait: this primary cannot be sure that it still is one.
  bool waits_for_lease(const Session& session, const Command& command, const Route& route,
                       size_t request_end);
  // What a reply waits for that shows what has just been read there. REQUIRES: the shard serves.
  CommitPoint confirmation(Shard& shard);
  // The session is unblocked when its input so far may read the shard, or has to go elsewhere.
  void confirm_later(Shard& shard, const Session& session);

  // --- scripts (serving beside a long one: busy.cc) ---
  Scripting& scripting() { return scripting_; }
  // Looks after all clients but the caller, from within its script.
  void serve_while_busy(Session& caller);

  // --- limits and settings ---
  void apply_setting(const OptionSpec& option);            // after CONFIG SET
  void adopt(const SharedState& state, bool catching_up);  // see SharedKeeper::Hooks
  void set_active_expire(bool on) { active_expire_ = on; }

 private:
  struct Hosted {
    Shard* shard;
    Seq told = 0;                 // the last entry of the turn before
    uint64_t shared_version = 0;  // of its catalog, when that was last offered to the keeper
  };

  void join_transactions();
  void locks_released();
  void host(Shard& shard);
  void configure(Shard& shard) const;  // by the options
  void serving_changed(Shard& shard, bool serves);
  void slots_changed();
  void release_gateways();
  SubscriberLinks::Source as_source() const;
  void offer_shared();
  // A changed limit cannot be applied within a command. False: it has not changed.
  bool apply_memory_limit() {
    if (!std::exchange(memory_limit_changed_, false)) return false;
    memory_.watch();
    return true;
  }
  void forget_tracked_keys();
  // following.cc
  std::unique_ptr<RedisSource> make_source(Net& net);
  void prepare_for_followers(Net& net);

  // All entries of this turn. Once a turn.
  Dependency entries_of_turn();
  void begin_round_next_turn(Shard& shard);
  void confirm_reads();
  void turn_end();
  void listen_to(Shard& shard);
  void on_failure(const Status& status);
  void every_100ms();
  void expire_slice();
  uint64_t expire_due(Shard& shard, int64_t budget_us, bool* more);
  MemoryLimit::Host memory_host();
  Admission::Host admission_host();
  // Lets the sessions go on whose keys have been given what they wait for. Called when an entry is
  // complete, never between two parts of one.
  void serve_ready_keys();

  Reactor& reactor_;
  Random& random_;
  Options& options_;
  Shards& shards_;
  std::vector<Hosted> hosted_;  // in the order of shards_.all()
  ServerHooks hooks_;
  Router router_{options_, shards_, hooks_};
  const CommandTable& commands_ = all_commands();
  Front front_;
  AclUser source_user_{"source", front_.access().acl().commands(), true};  // who may do everything
  std::unique_ptr<RedisSource> source_;
  Executor executor_{clock(), random_, options_, shards_,   router_,
                     front_,  hooks_,  *source_, admission_};
  MemoryLimit memory_{reactor_, options_, shards_, front_, latency(), memory_host()};
  Admission admission_{reactor_, options_,        shards_, memory_, front_.clients().memory(),
                       stats(),  admission_host()};
  Scripting scripting_{
      {reactor_.clock(), options_, hooks_.memory_for_one(), executor_.spare(), hooks_.memory_used}};
  const int64_t start_wall_ms_;
  std::string run_id_;
  Batch batch_;
  bool memory_limit_changed_ = false;

  BlockedKeys blocked_keys_{shards_};  // outlives the sessions
  Awaiters awaiters_{reactor_, shards_, [this](uint64_t id) { session(id)->end_block({}); }};
  GatewayHub hub_{front_};
  OldReplies old_replies_;
  SubscriberLinks subscriber_links_{front_.clients(), [this] { return as_source(); }};
  FeedWriter feeds_{shards_};
  Indexing indexing_{reactor_, memory_};
  Compaction compaction_{reactor_, options_, shards_,          indexing_,
                         memory_,  stats(),  hooks_.slab_usage};
  std::set<uint64_t> lookers_;  // sessions
  WatchedKeys watched_keys_{shards_};
  std::unique_ptr<Followers> followers_;
  std::unique_ptr<Failover> failover_;
  std::unique_ptr<Migrations> migrations_;
  std::set<uint64_t> lock_waiters_;  // sessions
  std::unique_ptr<Session> branch_client_;
  std::unique_ptr<CrossShard> cross_shard_;
  MonoTime served_while_busy_at_;

  const Loading* loading_ = nullptr;
  bool failure_told_ = false;
  struct Unconfirmed {
    Shard* shard;                    // that has no lease, or is a replica
    std::vector<uint64_t> sessions;  // that want to read it
  };
  std::vector<Unconfirmed> to_confirm_;  // of this turn
  std::vector<Shard*> owing_rounds_;     // at this turn's end
  std::vector<Shard*> gathering_;        // and at the next one's
  size_t expires_next_ = 0;              // the shard, by its place, that goes first
  bool active_expire_ = true;
  bool expire_slice_pending_ = false;
  Lifetime lifetime_;
};

}  // namespace holdfast
