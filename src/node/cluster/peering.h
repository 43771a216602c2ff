// Peering: a process's place among other nodes, as a member of a group (group.h) or of a cluster
// with coordinators (cluster_agent.h). A single server is a group that has no links yet.
#pragma once

#include <functional>
#include <string>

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
  virtual PeerNet* net() = 0;
  // "HOST:PORT" of a node for clients; empty if it is not known.
  virtual std::string client_address(NodeId node) const = 0;
  virtual GroupPeer peer(NodeId node) const = 0;
  // It has a single server's data for a new group, and does not know yet that its peers are new.
  virtual bool brings_data() const { return false; }

  // Is offered each message first, and returns true for those that are about no shard and no map.
  std::function<bool(const Message&)> on_notice = [](const Message&) { return false; };
  std::function<void(NodeId)> on_connected = [](NodeId) {};
  Ranks ranks;  // of this node and its peers

 protected:
  // Tells all peers if this node's rank has changed. REQUIRES: net().
  void announce_rank(const Options& options, bool full);
  void connected(NodeId node);

 private:
  void send_rank(NodeId to);
};

}  // namespace holdfast
