// ClusterAgent: a node's part in a cluster with coordinators: it tells them what it finds, again
// and again, takes the map from them, and carries the messages of the shards it hosts. A gateway
// has one too: it hosts nothing and needs the map.
//
// The newest map decides; one that is older than what was seen is dropped (I40). A storage node
// keeps it: coordinators that have lost theirs ask for it. The map of another cluster is refused.
//
// Threads: the reactor's.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "base/clock.h"
#include "base/lifetime.h"
#include "node/cluster/kept_map.h"
#include "node/cluster/peering.h"
#include "node/node_system.h"
#include "options/options.h"
#include "replica/cluster_map.h"
#include "replica/moves/moves.h"
#include "replica/shard.h"
#include "replica/transport/peer_net.h"
#include "server/server.h"

namespace holdfast {

class ClusterAgent final : public Peering {
 public:
  static constexpr Duration kReportInterval = 50ms;

  struct Hooks {
    // This node is a member of that shard, which it has not.
    std::function<void(const ClusterShard&)> host;
    std::function<void(const ClusterMap&)> map_changed;
    std::function<void(const Published&)> published;  // at another node
    std::function<void(NodeId)> busy;                 // that node computes
    std::function<void()> slots_changed = {};         // of the shards here, by their own logs
    std::function<uint64_t()> commands = {};          // of clients, so far
    // Some here may have ended. Not of a map that this node kept: versions that know of no devices
    // leave them out.
    std::function<void(const ClusterMap&)> look_at_devices = {};
    // This node is to have no copy of it any more, and is to promise that epoch before it goes.
    // `may_be_last`: the copy may have data that no other has.
    std::function<void(ShardId, Epoch, bool may_be_last)> let_go = {};
    std::function<bool()> has_old_store = [] { return false; };
    std::function<void(const Status&)> write_failed = {};  // of the map: the node has to stop
    std::function<Weights()> weights = {};
    std::function<void(NodeId, std::string_view)> step = {};  // of a cross-shard transaction
    std::function<void(const Shard&, const Evict&)> evict = {};
    std::function<void(ShardId, const CommitIs&)> commit_answered = {};
  };

  // Both outlive the agent.
  ClusterAgent(const NodeSystem& system, const Options& options, Hooks hooks);

  // What is wrong with the options, naming the key.
  static Status check(const Options& options);
  ReplicaOptions replica_options() const override;
  ReplicaHooks replica_hooks() override;
  // A shard that is hosted here, recovered; it outlives the agent.
  void add(ShardId id, Shard& shard);
  // One that has no slots. It is forgotten with drop().
  void add_device(Shard& shard) { shards_[shard.id()] = {&shard, nullptr}; }
  void drop(ShardId device) { shards_.erase(device); }
  // Has those hosted that this node is to have a copy of, and has not.
  void host_missing();
  // The map leaves this copy out: the shard has ended, or has other members. Not so the data of a
  // single server that never was a member.
  bool is_left_out(const Shard& copy) const;
  // The device has that map, or a newer one.
  bool has_kept(uint64_t revision) const { return kept_ != nullptr && kept_->has(revision); }
  // Which slots a shard here has: as its log says, or else the map.
  std::vector<HeldSlots> slots_of(ShardId id) const;
  // Listens, if other nodes are to reach this one, and looks for the coordinators. `store` 0: it
  // keeps no data. `resp_address`: where clients reach it.
  Status start(StoreId store, const std::string& resp_address);

  const ClusterMap& map() const { return map_; }
  const SlotOwners& slots() const { return slots_; }
  const Member& self() const { return self_; }
  // That node does not answer: the coordinators are told, for a while.
  void suspect(NodeId node);
  // To all storage nodes that are reached now. False: one has no room for it.
  bool publish(const Published& message);
  // False: the step has not left.
  bool send_step(NodeId to, ShardId shard, std::string step);
  // Sends it to the shard's primary, if that is known and understands it.
  void ask_to_evict(Shard& shard, const Evict& evict);
  // See LeftCopies::Hooks::ask_primary.
  void ask_for_commit(Shard& copy);
  std::string client_address(NodeId node) const override;
  // Where a command for that slot belongs; empty: nobody serves it.
  std::string address_of(SlotId slot) const;
  GroupPeer peer(NodeId node) const override;
  // The coordinators that it has found belong to another cluster.
  std::vector<Problem> problems() const;
  bool is_empty() const override { return map_.shards.empty() && shards_.empty(); }
  bool has_only_copy() const override;
  bool knows_store(const Member& store) const override;

 private:
  void on_message(const Message& message);
  void on_link(const Member& peer, bool up);
  void take_map(const MapIs& message, bool kept = false);
  bool is_member(const ClusterShard& shard) const;
  bool is_foreign(const ClusterMap& map) const;
  bool has_begun_without_single(const ClusterMap& map) const;
  bool is_of_past_era(const Shard& copy) const;
  void let_go(bool kept);
  void look_at_devices();
  const std::string& link_address() const;
  void forget_addresses_if_moved(ClusterMap& kept) const;
  void tell_map();
  void look_for_coordinators();
  bool is_coordinator(NodeId node) const;
  void send_to_coordinators(const Message& message);
  void report();
  std::vector<NodeId> unheard() const;
  void report_loads();
  void report_weights();
  void report_later();
  Duration pause_of_moves() const;

  const NodeSystem& system_;
  Reactor& reactor_;
  const Options& options_;
  const Hooks hooks_;
  Member self_;
  std::string resp_address_;
  struct Hosted {
    Shard* shard;
    std::unique_ptr<Moves> moves;  // null: a device's
  };
  std::map<ShardId, Hosted> shards_;
  // As configured, and those that were added since. One that is configured may have been removed:
  // it is asked in vain.
  std::vector<GroupMember> coordinators_;
  std::unique_ptr<KeptMap> kept_;  // null: it keeps no data
  ClusterMap map_;
  SlotOwners slots_;
  std::map<NodeId, BootTime> suspects_;  // until when they are told of
  uint64_t devices_seen_ = 0;            // revision of the map, once it was kept
  BootTime loads_told_at_, weights_told_at_;
  uint64_t commands_ = 0;  // at the last report
  bool serves_clients_ = false;
  bool was_sent_old_map_ = false;  // and has said so in the log
  bool refuses_map_ = false;       // the newest one that was sent, as foreign
  bool comes_late_ = false;        // that map would replace the data of a single server here
  Lifetime lifetime_;
};

}  // namespace holdfast
