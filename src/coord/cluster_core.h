// ClusterCore: what the coordinators' leader does for the whole cluster, without any I/O: it hears
// what the nodes report, notices which primary is of no use any more, and changes views, places
// shards and replaces members. What it decides is a new ClusterMap, which counts when the
// coordinators' group has committed it.
//
// What must hold:
//  - nothing is sent that says "it is decided" before it is: a decision is proposed, and acted upon
//    in decided(). One proposal is on its way at a time; what is wished for meanwhile is the next
//    one. Each has a revision one higher;
//  - suspicion may be wrong: only fencing makes a view change safe (ViewChange);
//  - who leads the coordinators anew begins with the committed map; what nodes are is learnt from
//    their reports again, which they send to every coordinator;
//  - a node that knows a newer map than was ever committed here is not believed, and nothing is
//    decided over it: these coordinators have lost what they had (recover());
//  - a node of another cluster is never taken into the map (cluster_strangers.cc).
//
// Time: as in replica_core.h. Threads: the owner's.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include <functional>
#include "base/clock.h"
#include "base/problem.h"
#include "coord/balancer.h"
#include "coord/cluster_moves.h"
#include "coord/cluster_watch.h"
#include "coord/copies_planner.h"
#include "coord/names.h"
#include "coord/node_reports.h"
#include "coord/view_change.h"
#include "replica/cluster_map.h"
#include "replica/consensus/message.h"

namespace holdfast {

inline constexpr std::string_view kAwaitsFounding =
    "all nodes that have started are empty, so their disks may not be mounted. If they are to "
    "begin without any data, run holdfast found";
inline constexpr std::string_view kAwaitsFoundingWithData =
    "a single server's data is not that of the deployment in cluster.label_copy, so the disks may "
    "not be mounted. To begin with that data, run holdfast found at an empty node";

class ClusterCore {
 public:
  struct Options : SilenceLimits {
    uint32_t shards = 1;       // of a new cluster
    uint32_t replicas = 3;     //
    uint32_t first_nodes = 0;  // storage nodes that it waits for; 0: `replicas`
    // More view changes of a shard than this within a minute: the next ones wait, a second at
    // first, then twice as long each. Not where the primary's process is gone for certain.
    size_t hasty_changes = 3;
    ViewChange::Options view_change = {};
    std::vector<GroupMember> coordinators = {};  // as configured here
    NodeId self = 0;                             // the one that this is
    uint64_t new_identity = 0;  // random, for a cluster that has none; 0: it gets none
    // Whether nodes that are all empty may begin a cluster now. If it says yes, they do.
    std::function<bool()> founds = [] { return true; };
    // Whether a cluster may begin with a single server's data that has this identity, or none.
    std::function<bool(uint64_t identity)> begins_with = [](uint64_t) { return true; };
    // Whether the node of this number and address has been replaced, and must not join again.
    std::function<bool(NodeId, const std::string&)> is_retired = [](NodeId, const std::string&) {
      return false;
    };
    // Both outlive the core, and may change. Null: the defaults.
    const Ranks* ranks = nullptr;
    const BalanceOptions* balance = nullptr;
  };
  // Make this the group's map; then call decided(). `why`: for the history.
  struct Propose {
    ClusterMap map;
    std::string why;
  };
  // The committed map is a newer one: tell everybody.
  struct Publish {};
  using Action = std::variant<Send, Propose, Publish>;
  using Actions = std::vector<Action>;

  explicit ClusterCore(const Options& options);

  // This coordinator leads from now on, with what is committed. Everything from before is
  // forgotten, but for what the nodes reported.
  void lead(ClusterMap map, BootTime now, Actions* actions);
  void resign() { leading_ = false; }
  // What another one has decided, for who looks at it here. REQUIRES: !leading().
  void follow(ClusterMap map);
  bool leading() const { return leading_; }

  // Every coordinator hears them, and remembers them for when it leads. `identity`: by which the
  // node knew its cluster when it connected; 0: it knew none.
  void report(const Member& from, const NodeReport& report, BootTime now, Actions* actions,
              uint64_t identity = 0);
  // Whether the member may be sent the map: it has reported, and is no stranger.
  bool admits(const Member& member) const;
  // It computes and cannot report meanwhile (beacon.h): what it reported last still holds.
  void busy(const Member& from, BootTime now);
  // The connection to a node broke.
  void link_lost(NodeId node, BootTime now);
  struct Peers {
    std::vector<NodeId> voters = {};    // of the coordinators
    std::vector<NodeId> gateways = {};  // that are connected, and run in processes of their own
    // The newest format that each connected node can read, this one included.
    std::map<NodeId, StoreFormat> readable = {};
  };
  void know_peers(Peers peers) { peers_ = std::move(peers); }
  // FenceOk, Ready, HandedOver; MapIs, Loads and Weights of a node.
  void receive(const Message& message, BootTime now, Actions* actions);
  void decided(BootTime now, Actions* actions);
  void tick(BootTime now, Actions* actions);

  // --- for operators. REQUIRES: leading(). A refusal says why. What is not refused is proposed at
  // once: while another proposal is on its way, they are kUnavailable. ---
  // Let `to` (0: any other) be the shard's primary: in order, if the present one can.
  Status hand_over(ShardId shard, NodeId to, BootTime now, Actions* actions);
  // A new view without asking the present primary.
  Status fail_over(ShardId shard, NodeId to, BootTime now, Actions* actions);
  // The same if the shard's active epoch is still the expected one; else kStale, and nothing is
  // done. So one who has looked decides by what he saw, and of several the first.
  Status compare_and_set(ShardId shard, Epoch expected, NodeId to, BootTime now, Actions* actions);
  // Whether the cluster goes on without that node, with the loss of no write quorum; ok: yes.
  Status can_stop(NodeId node, BootTime now) const;
  // While draining, a node is nobody's primary as far as that can be, and gets no new copies.
  Status drain(NodeId node, bool on, BootTime now, Actions* actions);
  // Takes a node that is gone for good out of the map. It must have no copies; if it reports again,
  // it is a new node, unless it is retired.
  Status forget(NodeId node, BootTime now, Actions* actions);
  // Of coordinators that have lost their data: goes on from the newest map that the nodes know.
  // Each of its nodes reports, or is named as gone for good. Refused where that may lose what was
  // acknowledged.
  Status recover(const std::vector<NodeId>& gone, BootTime now, Actions* actions);
  // Of shards and their slots.
  Result<uint64_t> carry_out(const ShardOrder& order, BootTime now, Actions* actions);

  const ClusterMap& map() const { return map_; }
  const ClusterMoves& moves() const { return moves_; }
  const NodeReports& nodes() const { return nodes_; }
  const Balancer& balancer() const { return balancer_; }
  // What does not go on, and why; empty: everything does. For operators.
  const std::string& waits_for() const { return waits_for_; }
  std::vector<Problem> problems(BootTime now) const;
  // Further problems, which only an operator's decision can end.
  void tell_of_strangers(BootTime now, std::vector<Problem>* found) const;
  void tell_of_lost_shards(BootTime now, std::vector<Problem>* found) const;

 private:
  using Node = NodeReports::Node;
  struct Shard {
    std::unique_ptr<ViewChange> change;
    BootTime since = {};              // of the last activation
    std::deque<BootTime> changes;     // when view changes began, of the last minute
    BootTime accepted_at = {};        // the primary took writes, as far as is known
    BootTime handover_asked_at = {};  // of the primary; 0: not
    Member handover_to;               // the last that was to take over
    std::vector<Member> next;         // members after it; empty: the same as before
    Member learner;                   // that is watched, and what there was when that began:
    Seq learner_needs = 0;
    Member wished;  // by an operator, to lead, until then:
    BootTime wished_until = {};
    Probation better;  // of a member that ranks before the primary
  };

  void passed(BootTime now);
  bool fresh(const Member& member) const;
  // Why the shard needs another primary; empty: it does not.
  std::string suspicion(const ClusterShard& shard, const Shard& state) const;
  bool hasty(Shard& state) const;
  void note_commits(const ClusterShard& shard, Shard& state);
  void look_at(const ClusterShard& shard, Shard& state, Actions* actions);
  Result<ClusterShard> idle_shard(ShardId shard) const;
  Result<Member> successor(const ClusterShard& shard, NodeId to) const;
  Status may_propose() const;
  Status change_view(ShardId id, NodeId to, const std::string& why, Actions* actions);
  // That a shard is to have once its view is whole.
  size_t copies_of(const ClusterShard& shard) const {
    return shard.copies != 0 ? shard.copies : options_.replicas;
  }
  bool replace_missing(const ClusterShard& shard, Shard& state, Actions* actions);
  static bool has_too_many(const View& view) {
    return view.write_quorum != majority(view.members.size());
  }
  std::vector<Member> next_members(const ClusterShard& shard) const;
  Member choose_replacement(const ClusterShard& shard, const Member& missing) const;
  Member choose_preferred(const ClusterShard& shard, NodeId not_this) const;
  Member ranks_before_primary(const ClusterShard& shard) const;
  void begin(const ClusterShard& shard, Shard& state, std::vector<Member> members, Member preferred,
             const std::string& why, Actions* actions);
  void run(ShardId shard, const ViewChange::Actions& done, Actions* actions);
  // Those who can be given something.
  std::vector<Member> able_nodes() const;
  void ask_handover(const ClusterShard& shard, const Member& to, std::vector<Member> next,
                    Actions* actions);
  void note_gateway(NodeId id, const Node& heard);
  void note_node(NodeId id, const Node& heard);
  void note_own_place();
  void bootstrap();
  void place_first_shards();
  void move_slots();
  void reshape(const ShardOrder& order);
  void end_shards();
  Status may_finish_upgrade() const;
  // cluster_copies.cc
  bool change_members(const ClusterShard& shard, Shard& state, Actions* actions);
  bool has_caught_up(const ClusterShard& shard, Shard& state) const;
  void move_copies(Actions* actions);
  bool learners_on_their_way();
  std::string lacking_copies() const;
  void waits(const std::string& why);
  bool keeps_data_already() const;
  bool take_in_single();
  // cluster_recovery.cc
  bool reports(NodeId node) const;
  bool has_lost_its_map() const;
  void ask_for_maps(Actions* actions);
  void learn(NodeId from, const MapIs& told);
  Result<ShardRecord> recovered(const ClusterShard& shard) const;
  bool has_copy_of_past_era(NodeId node) const;
  // cluster_strangers.cc
  static bool has_copies(const NodeReport& report);
  bool is_stranger(const Node& node) const;
  void forget_strangers();
  void keep_identity();
  Result<uint64_t> identity_of_nodes() const;

  void start_over(const ClusterShard& shard);
  void propose(Actions* actions);
  void wish(const std::string& why);
  uint32_t first_nodes() const {
    return options_.first_nodes != 0 ? options_.first_nodes : options_.replicas;
  }

  const Options options_;
  const Ranks& ranks_;
  Balancer balancer_;
  bool leading_ = false;
  BootTime now_;
  ClusterMap map_;       // committed
  ClusterMap wished_;    // what the next proposal is
  ClusterMap proposed_;  // on its way
  bool proposing_ = false;
  bool dirty_ = false;  // wished_ is not what was proposed last
  std::string why_;
  std::string waits_for_;
  std::vector<ShardId> deciding_;        // whose records are in the proposal on its way
  std::vector<ShardId> wants_decision_;  // whose are in wished_
  std::map<ShardId, Shard> shards_;
  NodeReports nodes_{options_};
  ClusterWatch watch_;
  ClusterMoves moves_;
  CopiesPlanner copies_{ClusterMap{}};  // of map_
  BootTime copies_planned_at_;
  std::string copies_lack_;
  std::map<NodeId, Node> strangers_;
  Peers peers_;
  ClusterMap told_;  // the newest that a node knows, if it is newer than map_
  BootTime asked_at_;
  bool recovering_ = false;  // what is proposed was made from it
};

}  // namespace holdfast
