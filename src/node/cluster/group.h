// Group: a node's part in a group of replicas: the network between the members, and how a new group
// comes to know its members.
//
// A store draws its number when it is made, so no configuration can name it. Members of a new
// group tell each other that they know of none (Unformed). A node that has heard so from all
// founders writes the group's first entry, which is the same on each, if Peering::may_found(). The
// founders are all configured members, or the lowest cluster.first_nodes of them; the rest join
// when they start.
//
// A member whose disk was replaced says Unformed too. The primary makes the new store a learner,
// removes the old store once the new one has nearly all of the log, and then gives the new one a
// vote. Each step is an ordinary change of members, so it needs a majority of the old stores, and
// the next primary can tell from the members alone what remains to be done.
//
// A member that was removed and hears no leader says Unformed in case it is wanted again, but only
// to members that it knows from before, as others may be of another group. It has data, so no new
// group forms on its word.
//
// The store of a single server may be the first member of a new group. It too waits until all other
// founders have said that they are new, and then takes them in one by one, and serves meanwhile. If
// another member has data, the group has begun without it, and its node stops.
//
// Threads: the reactor's.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "base/lifetime.h"
#include "base/problem.h"
#include "node/cluster/peering.h"
#include "node/node_system.h"
#include "options/options.h"
#include "replica/shard.h"
#include "replica/transport/peer_net.h"
#include "server/server.h"

namespace holdfast {

class Group final : public Peering {
 public:
  // All outlive the group. `members`: of the options, the ones that this group is of.
  Group(const NodeSystem& system, const Options& options, const std::vector<GroupMember>& members);

  // What is wrong with the options, naming the key. `key`: of the members.
  static Status check(const Options& options, const std::vector<GroupMember>& members,
                      std::string_view key);
  ReplicaOptions replica_options() const override;
  ReplicaHooks replica_hooks() override;
  // Others of the cluster may connect too; what they say is not for the group.
  struct Others {
    std::function<void(const Message&)> on_message;
    std::function<void(const Member&, bool up)> on_link;
    // The members that the cluster has decided on; none: as configured.
    std::function<std::vector<GroupMember>()> members;
  };
  void allow_others(Others others) { others_ = std::move(others); }
  // After it has recovered: listens for the others and looks for them. Called again when the
  // options name other members.
  Status start(Shard& shard);
  // The first primary that an old store has in this release gives the group its identity.
  void migrate_as_primary(const ReplicaCore& core);
  // Those that the options name and that have new stores become members, if this one has always
  // been alone.
  void take_in_members();
  // What of these options cannot be taken over while the node runs, naming the key.
  Status may_become(const Options& to, const Shard& shard) const;
  // The others are of no interest any more.
  void leave();

  std::string client_address(NodeId node) const override;
  GroupPeer peer(NodeId node) const override;
  // Who serves, as the map of a cluster with one shard, for a gateway. Without a revision.
  ClusterMap map() const;
  std::vector<Problem> problems() const;
  bool brings_data() const override;
  bool is_empty() const override;
  bool has_only_copy() const override;
  bool knows_store(const Member& store) const override;

 private:
  Status listen(Shard& shard, const GroupMember& own);
  void on_message(const Message& message);
  bool may_belong_with(const PeerLink& link) const;
  bool follows_identity_of(NodeId node);
  void note_outsider(NodeId node);
  void draw_identity();
  bool stops_among_strangers();
  void found(const Membership& members);
  bool says_new(NodeId node) const;
  bool all_others_are_new() const;
  void say_new(const Member& to);
  void form();
  void wait_with_data(int looks);
  bool begin_with_data();
  void look_later();
  void offer();
  void follow_ranks();
  void look_for(const GroupMember& member);
  void promote(const Membership& members);
  void take_in(const Membership& members);
  void drop_lost_learners(const Membership& members);
  bool is_founder(NodeId node) const;
  void follow(std::vector<GroupMember> decided);
  void let_go(const Membership& members);
  const std::vector<GroupMember>& members() const { return decided_.empty() ? members_ : decided_; }

  const NodeSystem& system_;
  Reactor& reactor_;
  const Options& options_;
  const std::vector<GroupMember>& members_;  // as configured
  std::vector<GroupMember> decided_;         // if there are any, they count
  Others others_;
  Shard* shard_ = nullptr;
  struct Unbound {
    StoreId store = 0;
    bool is_new = false;  // that store: only such members form a group
  };
  std::map<NodeId, Unbound> unformed_;  // who said so
  bool takes_in_ = false;               // who is unformed
  std::set<NodeId> outsiders_;          // These were last seen with data of their own.
  // As the others know this member since it listens for them, whatever the options say later.
  struct Known {
    uint64_t cluster = 0;
    std::string secret, host;
    uint16_t port = 0;
    bool operator==(const Known&) const = default;
  };
  static Known known_as(const Options& options, const GroupMember& own) {
    return {options.cluster_id, options.cluster_secret, own.host, own.port};
  }
  Known known_;
  Probation better_;  // of a voter that ranks before this primary
  Lifetime lifetime_;
};

// Of a node that others count on: what is wrong with the options that say how it keeps data.
Status check_durable(const Options& options);
// What connects to a node; see GroupPeer.
GroupPeer group_peer(const PeerNet& peers, NodeId node);

}  // namespace holdfast
