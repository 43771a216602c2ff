// Coordinator: a ClusterCore with the things it acts on: the coordinators' own group, whose log
// keeps what is decided, and the links to all nodes.
//
// The coordinators are a shard of their own (id 0) that elects its primary; its keyspace holds the
// map ("map"), its "identity", and why it became so ("history:REVISION", the newest kHistory). So
// durability, elections, snapshots and recovery are those of any shard. Who is its primary leads
// the cluster.
//
// Threads: the reactor's.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "base/lifetime.h"
#include "base/mutant.h"
#include "base/reactor/reactor.h"
#include "coord/cluster_core.h"
#include "replica/shard.h"
#include "replica/transport/peer_net.h"
#include "server/cluster_admin.h"

namespace holdfast {

class Coordinator {
 public:
  static constexpr uint64_t kHistory = 1000;  // revisions that VIEW HISTORY can tell of

  // All outlive the coordinator. `peers` is asked for when something is to be sent.
  Coordinator(Reactor& reactor, Shard& shard, PeerNet& peers, const ClusterCore::Options& options);

  // That is what a coordinator keeps, and not what clients do.
  static bool keeps(Keyspace& keyspace);

  // A message to the coordinator on this node.
  void receive(const Message& message);
  void link_changed(const Member& peer, bool up);

  // Leads the cluster, with a lease. What is told of map() still waits for a round.
  bool leads() const {
    return core_.leading() && !core_.map().is_old() && shard_.serves() &&
           (shard_.holds_lease() || mutant(Mutant::kTellMapWithoutLease));
  }
  const ClusterCore& core() const { return core_; }
  std::vector<Problem> problems();
  // Calls a method of the core for an operator: with `arguments`, the time and a list of actions,
  // which are then carried out. REQUIRES: leads().
  auto run(auto method, const auto&... arguments) {
    look_at_peers();
    ClusterCore::Actions actions;
    auto answer = (core_.*method)(arguments..., now(), &actions);
    act(actions);
    return answer;
  }
  // Those that were decided on, as far as is known here; none: as configured.
  const std::vector<GroupMember>& coordinators() const { return core_.map().coordinators; }
  // The newest first, as far as is known here.
  std::vector<Decision> history(size_t most) const;

 private:
  BootTime now() const { return reactor_.clock().boot(); }
  void busy(const Member& member);
  bool may_not_know_leader(const NodeReport& report) const;
  void tick_later();
  void look();
  void look_at_group();
  void follow();
  void look_at_peers();
  void act(const ClusterCore::Actions& actions);
  void log_proposal();
  void publish();
  void send_map(NodeId node);
  void note_decision();
  std::string stored(std::string_view key) const;
  ClusterMap stored_map() const;

  Reactor& reactor_;
  Shard& shard_;
  PeerNet& peers_;
  ClusterCore core_;
  ClusterCore::Propose proposal_;
  bool to_log_ = false;                   // the proposal is not in the log yet: it took no writes
  Seq logged_ = 0;                        // the proposal's entry; 0: none is on its way
  std::map<uint64_t, int64_t> heard_ms_;  // of the newest revisions, when they became known
  Seq followed_ = 0;                      // the entry that changed the map which core_ follows
  Bytes encoded_;                         // the committed map
  Lifetime lifetime_;
};

}  // namespace holdfast
