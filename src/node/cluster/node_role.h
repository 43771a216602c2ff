// NodeRole: what a node does because of its mode: which shards and devices it has, and how it finds
// the other nodes. A storage node is told all that by coordinators (storage_role.h). Every other
// node is a member of a group with one shard (group_role.h).
//
// A node calls add_hooks(), open(), recover() and join() once each, in that order.
//
// Threads: the reactor's.
#pragma once

#include <algorithm>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "base/problem.h"
#include "base/status.h"
#include "coord/coordinator.h"
#include "engine/engine.h"
#include "node/cluster/kept_map.h"
#include "node/cluster/left_copies.h"
#include "node/cluster/peering.h"
#include "node/node_devices.h"
#include "node/node_system.h"
#include "options/options.h"
#include "replica/shards.h"
#include "server/server.h"

namespace holdfast {

class NodeRole {
 public:
  struct Hooks {
    // Makes the keyspace and the shard, and recovers them. The node adds to the options what is
    // the same in every role. The reactor may turn meanwhile.
    std::function<Status(const RecoveredShard&, ShardOptions, HostedShard&)> load;
    std::function<bool()> stopping;
    // Each of these ends the node.
    NodeDevices::StartAnew start_anew;
    std::function<void(const Status&)> write_failed;
    std::function<void(const Status&)> cannot_open;
  };

  virtual ~NodeRole() = default;
  NodeRole(const NodeRole&) = delete;
  NodeRole& operator=(const NodeRole&) = delete;

  // The node is a single server. CONFIG SET can make it a member of a group while it runs.
  bool is_single() const {
    return options_.mode == Mode::kStandalone && options_.replication == Replication::kNone;
  }
  virtual Peering& peering() = 0;
  // The node's own gateway knows it by this address, even after CONFIG SET has changed its port.
  virtual std::string address_at_gateway() {
    return peering().client_address(options_.cluster_node);
  }
  virtual Shards& shards() = 0;
  // Unlike shards(), this includes a shard that is still being loaded.
  virtual std::vector<Shard*> hosted() const = 0;
  // Null: the node keeps none.
  virtual NodeDevices* devices() = 0;

  virtual void add_hooks(ServerHooks& hooks) = 0;
  // Opens the store and returns its shards. The store of another kind of node is refused: it is no
  // use here, and would be none there any more. The engine outlives the role.
  virtual Result<std::vector<RecoveredShard>> open(Engine& engine) = 0;
  // The store has never been in a group or cluster, and has no data.
  bool is_unused(const std::vector<RecoveredShard>& found) const {
    return !has_kept_map() && std::ranges::none_of(found, [](const RecoveredShard& shard) {
      return is_used(shard) || shard.hard_state != HardState();
    });
  }
  // Loads the shards that open() has returned, and then the devices.
  virtual Status recover(const std::vector<RecoveredShard>& found) = 0;
  // Looks for the other nodes.
  virtual Status join(Server& server) = 0;

  // See Node for these.
  virtual void suspect(NodeId) {}
  virtual const ClusterMap* map() const { return nullptr; }
  virtual const Coordinator* coordinator() const { return nullptr; }
  virtual std::vector<Problem> problems() const { return {}; }

 protected:
  // Both references outlive the role.
  NodeRole(const NodeSystem& system, Options& options, Hooks hooks)
      : system_(system), options_(options), hooks_(std::move(hooks)) {}

  static bool is_used(const RecoveredShard& shard) {
    return shard.last_seq != 0 || shard.checkpoint.seq != 0;
  }
  // Only a storage node keeps a map beside its store.
  std::string kept_map_path() const {
    return options_.data_dir + "/" + std::string(KeptMap::kFileName);
  }
  bool has_kept_map() const { return system_.disk.exists(kept_map_path()); }
  ClusterMap kept_map() const {
    return KeptMap::peek(system_.reactor, system_.disk, options_.data_dir, options_.cluster_id);
  }
  bool is_kept_map_empty() const {
    const auto file = system_.disk.open(kept_map_path(), {});
    const Result<uint64_t> size = file.ok() ? file.value()->size() : file.status();
    return size.ok() && size.value() == 0;
  }
  // A single server's store has promised nobody anything, or only itself.
  static bool is_of_single(const HardState& promise, Engine& engine) {
    return promise.promised_epoch == 0 || promise.voted_for == engine.identity();
  }
  Status wrong_store(const std::string& whose) const {
    return Status::invalid("data.dir " + options_.data_dir + ": this store is " + whose);
  }

  const NodeSystem& system_;
  Options& options_;
  const Hooks hooks_;
};

}  // namespace holdfast
