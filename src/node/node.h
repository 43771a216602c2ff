// Node: one process, as its configuration (mode) names it: a whole server, alone or in a group that
// elects its primary; a coordinator; a storage node. Each is an engine, shards on it, the links to
// other nodes that it needs, and a RESP server. What differs between them is in
// cluster/node_role.h.
//
// Start: label -> listeners -> engine -> recovery -> other nodes. Until it has recovered, clients
// are told that it is loading. Stop (SIGTERM, SIGINT, SHUTDOWN): another member becomes the
// primary, if there is one, with this one's word that it has no lease any more, for at most
// kHandOverTime; clients of the gateway within are answered, by whoever leads then, for at most
// kDrainTime; no new connections or requests; what was logged is committed and answered, for at
// most kDrainTime; then the engine closes. Exit codes: exit_codes.h.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "base/clock.h"
#include "base/lifetime.h"
#include "base/status.h"
#include "coord/coordinator.h"
#include "engine/engine.h"
#include "gateway/gateway.h"
#include "node/belonging/commit_guard.h"
#include "node/belonging/kept_commits.h"
#include "node/belonging/label_keeper.h"
#include "node/cluster/node_role.h"
#include "node/dashboard/dashboard.h"
#include "node/dashboard/http_port.h"
#include "node/nbd/nbd_server.h"
#include "node/node_system.h"
#include "node/timekeeper.h"
#include "node/upgrade_keeper.h"
#include "options/options.h"
#include "replica/shards.h"
#include "server/gateways/shared_keeper.h"
#include "server/metrics/health.h"
#include "server/server.h"

namespace holdfast {

class Node {
 public:
  // `options` outlive the node, and are changed by CONFIG SET.
  Node(NodeSystem system, Options& options);
  ~Node();
  Node(const Node&) = delete;
  Node& operator=(const Node&) = delete;

  // Recovers and starts to serve. The message of a failure is for the operator.
  Status start();
  // Asks for an orderly stop, whose end NodeSystem::ended tells.
  void stop();
  // Tells the other nodes that this one's thread is at a long task (beacon.h). Any thread.
  // REQUIRES: it is one of several nodes: NodeSystem::joined was called.
  void say_busy() { net()->say_busy(); }
  // Where clients are heard. REQUIRES: it has started, as for the next two.
  std::vector<Address> addresses() const { return server_->addresses(); }
  const Server& server() const { return *server_; }
  Shards& shards() { return role_->shards(); }
  const Options& options() const { return options_; }
  // The primary with that number cannot be reached, as a gateway found.
  void suspect(NodeId node) { role_->suspect(node); }
  // Null: it hears of none.
  const ClusterMap* map() const { return role_->map(); }
  // Null: it leads no cluster, and never will.
  const Coordinator* coordinator() const { return role_->coordinator(); }

 private:
  static constexpr Duration kHandOverTime = 1s;
  static constexpr Duration kDrainTime = 5s;

  std::unique_ptr<NodeRole> make_role();
  Status make_engine();
  Status open_nbd();
  // With those of devices.
  std::vector<Shard*> all_shards() const;
  void make_network();
  bool take_notice(const Message& message);
  PeerNet* net() { return role_->peering().net(); }
  Status set_first_format(const std::vector<RecoveredShard>& found);
  void migrate();
  Status recover();
  bool belongs(NodeId peer);
  void give_keys();
  void keep_commits();
  void end_turn();
  void tell_progress();
  Status load(const RecoveredShard& found, ShardOptions shard, HostedShard& hosted);
  Status make_server();
  std::unique_ptr<Conn> connect_own_gateway(const std::string& address);
  Status open_gateway();
  Status open_http();
  std::vector<Problem> own_problems() const;
  void look_for_problems();
  void hand_over(MonoTime deadline);
  void drain_gateway(MonoTime deadline);
  void drain(MonoTime deadline);
  void cannot_open(const Status& why);
  void log_failed(const Status& status);
  void start_anew(std::string_view why);
  void end(ExitCode code, std::string_view why);

  const NodeSystem system_;
  Reactor& reactor_;
  Options& options_;
  std::unique_ptr<Engine> engine_;
  SetAside set_aside_{reactor_, system_.disk, system_.random, options_};
  const std::unique_ptr<NodeRole> role_;
  LabelKeeper label_{system_, options_, *role_};
  std::unique_ptr<CommitGuard> guard_;    // null until the store is loaded
  std::unique_ptr<KeptCommits> commits_;  // null until there are other copies
  std::unique_ptr<SharedKeeper> shared_;
  std::unique_ptr<UpgradeKeeper> upgrade_;  // null until the store is loaded
  std::unique_ptr<Timekeeper> timekeeper_;
  std::unique_ptr<Server> server_;
  std::unique_ptr<Dashboard> dashboard_;
  std::unique_ptr<HttpServer> http_;  // null: none
  std::unique_ptr<NbdServer> nbd_;    // null: none
  std::optional<Loading> loading_;
  std::vector<const Shard*> led_;  // when it was told to stop
  ProblemLog problems_;
  int64_t looks_ = 0;          // for problems
  bool is_upgrading_ = false;  // The store is open, and release 0.3.0 can still read it.
  bool stopping_ = false;
  bool in_order_ = false;  // ended so: the store is closed, not left as it is
  Lifetime lifetime_;
};

}  // namespace holdfast
