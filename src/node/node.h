// Node: one process, as its configuration (mode) names it: a whole server, alone or in a group that
// elects its primary; a coordinator; a storage node. Each is an engine, shards on it, the links to
// other nodes that it needs, and a RESP server.
//
// Start: listeners -> engine -> recovery -> other nodes. Until it has recovered, clients are told
// that it is loading. Stop (SIGTERM, SIGINT, SHUTDOWN): another member becomes the primary, if
// there is one, with this one's word that it has no lease any more, for at most kHandOverMs;
// clients of the gateway within are answered, by whoever leads then, for at most kDrainMs; no new
// connections or requests; what was logged is committed and answered, for at most kDrainMs; then
// the engine closes. Exit codes: exit_codes.h.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "base/lifetime.h"
#include "base/status.h"
#include "coord/coordinator.h"
#include "engine/engine.h"
#include "gateway/gateway.h"
#include "node/cluster/cluster_agent.h"
#include "node/cluster/coordinator_admin.h"
#include "node/cluster/group.h"
#include "node/cluster/left_copies.h"
#include "node/dashboard/dashboard.h"
#include "node/dashboard/http_port.h"
#include "node/nbd/nbd_server.h"
#include "node/node_devices.h"
#include "node/node_system.h"
#include "node/timekeeper.h"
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
  Shards& shards() { return *shards_; }
  const Options& options() const { return options_; }
  // The primary with that number cannot be reached, as a gateway found.
  void suspect(NodeId node) {
    if (agent_ != nullptr) agent_->suspect(node);
  }
  // Null: it hears of none.
  const ClusterMap* map() const { return agent_ == nullptr ? nullptr : &agent_->map(); }
  // Null: it leads no cluster, and never will.
  const Coordinator* coordinator() const { return coordinator_.get(); }

 private:
  static constexpr int64_t kHandOverMs = 1000;
  static constexpr int64_t kDrainMs = 5000;

  // Meant to be the only node, for now.
  bool is_single() const {
    return options_.mode == Mode::kStandalone && options_.replication == Replication::kNone;
  }
  Status make_engine();
  Status open_nbd();
  // With those of devices.
  std::vector<Shard*> all_shards() const;
  void host(const ClusterShard& shard);
  void let_go(ShardId id, Epoch epoch, bool may_be_last);
  void cannot_open(const Status& why);
  void make_network();
  void make_agent();
  bool take_notice(const Message& message);
  PeerNet* net() { return peering_->net(); }
  Status recover();
  Status check_kind(std::vector<RecoveredShard>* found);
  bool begins_cluster(const HardState& promise) const;
  Status check_first_shard(Keyspace& keyspace) const;
  Status host(const RecoveredShard& found);
  void assign_slots(bool always);
  Shard& only_shard() { return *hosted_.begin()->second.shard; }
  Status make_server();
  Status open_gateway();
  Status open_http();
  void tell_gateway();
  std::vector<Problem> own_problems() const;
  void look_for_problems();
  Status join();
  void make_coordinator();
  Status change_group(const Options& to);
  void hand_over(int64_t deadline_ns);
  void drain_gateway(int64_t deadline_ns);
  void drain(int64_t deadline_ns);
  void log_failed(const Status& status);
  void start_anew(std::string_view why);
  void end(ExitCode code, std::string_view why);

  const NodeSystem system_;
  Reactor& reactor_;
  Options& options_;
  std::unique_ptr<Engine> engine_;
  SetAside set_aside_{reactor_, system_.disk, system_.random, options_};
  std::unique_ptr<Group> group_;             // null: a storage node
  std::unique_ptr<ClusterAgent> agent_;      // null: no storage node
  std::unique_ptr<LeftCopies> left_copies_;  // likewise
  Peering* peering_ = nullptr;               // one of the two
  std::unique_ptr<SharedKeeper> shared_;
  std::unique_ptr<Timekeeper> timekeeper_;
  std::map<ShardId, HostedShard> hosted_;
  std::unique_ptr<Shards> shards_;            // those
  std::unique_ptr<NodeDevices> devices_;      // null: it keeps none
  std::unique_ptr<Coordinator> coordinator_;  // null: none
  std::unique_ptr<CoordinatorAdmin> admin_;   // its operators'
  std::unique_ptr<Server> server_;
  std::unique_ptr<Dashboard> dashboard_;
  std::unique_ptr<HttpServer> http_;  // null: none
  std::unique_ptr<NbdServer> nbd_;    // null: none
  std::optional<Loading> loading_;
  std::vector<const Shard*> led_;  // when it was told to stop
  bool awaits_room_ = false;       // for copies of devices; it is looked again
  bool was_made_single_ = false;   // the store, which is a storage node's now
  Member gateway_knows_;           // who serves a group, or this server alone
  ProblemLog problems_;
  bool stopping_ = false;
  bool in_order_ = false;  // ended so: the store is closed, not left as it is
  Lifetime lifetime_;
};

}  // namespace holdfast
