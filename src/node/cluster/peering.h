// Peering: a process's place among other nodes, as a member of a group (group.h) or of a cluster
// with coordinators (cluster_agent.h). A single server is a group that has no links yet.
#pragma once

#include <functional>
#include <string>

#include <memory>
#include "options/options.h"
#include "replica/consensus/ranks.h"
#include "replica/shard.h"
#include "replica/transport/peer_net.h"
#include "server/server_hooks.h"

namespace holdfast {

class Peering {
 public:
  virtual ~Peering() = default;

  // For shards, before they recover.
  virtual ReplicaOptions replica_options() const = 0;
  virtual ReplicaHooks replica_hooks() = 0;
  // Null until it has started to look for the others.
  PeerNet* net() const { return peers_.get(); }
  // "HOST:PORT" of a node for clients; empty if it is not known.
  virtual std::string client_address(NodeId node) const = 0;
  virtual GroupPeer peer(NodeId node) const = 0;
  // It has a single server's data for a new group, and does not know yet that its peers are new.
  virtual bool brings_data() const { return false; }

  // The store has nothing of any deployment.
  virtual bool is_empty() const = 0;
  // The store has data, and shares it with no other.
  virtual bool has_only_copy() const = 0;
  // Whether that store is a member, by the log or the map. This stands in for an absent label.
  virtual bool knows_store(const Member& store) const = 0;

  Identity identity() const { return peers_ != nullptr ? peers_->cluster_identity() : identity_; }
  void set_identity(Identity identity);
  // Whether a node that has no identity yet may become a part of that deployment.
  bool may_join(Identity other) const;
  // Whether it may take part in a beginning with a single server's data of that identity, or of
  // none. REQUIRES: net().
  bool may_begin_with(Identity data) const;
  // These two count this node and all that are connected to it. REQUIRES: net().
  bool is_founding_ordered() const { return founds || any_peer(&StoreIs::founds); }
  bool may_found() const;
  // Returns may_found(). If that is true, the caller founds.
  bool begin_founding();
  // This node begins a deployment. If that was ordered, it replaces the expected one.
  void note_beginning();

  Identity expected = 0;                         // by cluster.label_copy
  bool awaits_founding = false, founds = false;  // as in StoreIs
  bool has_obeyed = false;                       // It has just begun a deployment by order.

  // Is offered each message first, and returns true for those that are about no shard and no map.
  std::function<bool(const Message&)> on_notice = [](const Message&) { return false; };
  std::function<void(NodeId)> on_connected = [](NodeId) {};
  // Brings an old store to format 5, under identity() if there is one. It waits for the device.
  std::function<void()> migrate = [] {};
  Ranks ranks;  // of this node and its peers

 protected:
  // Tells all peers if this node's rank has changed. REQUIRES: net().
  void announce_rank(const Options& options, bool full);
  void connected(NodeId node);
  LinkIdentity link_identity(const Options& options, const Member& self) const;

  std::unique_ptr<PeerNet> peers_;

 private:
  void send_rank(NodeId to);
  bool any_peer(bool StoreIs::* says) const;

  Identity identity_ = 0;  // until there are peers
};

}  // namespace holdfast
