// NodeDevices: the WAL devices and volumes of a process, each a store of its own beside its data: a
// single server's, or copies that the coordinators of a cluster have placed here.
//
// Threads: the reactor's.
#pragma once

#include <array>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string_view>
#include <utility>
#include <vector>

#include "base/lifetime.h"
#include "base/status.h"
#include "engine/engine.h"
#include "node/cluster/cluster_agent.h"
#include "node/node_system.h"
#include "options/options.h"
#include "replica/devices/volume.h"
#include "replica/devices/wal_device.h"

namespace holdfast {

class NodeDevices {
 public:
  using StartAnew = std::function<void(std::string_view why)>;

  // All outlive it. `agent` null: this is no storage node.
  NodeDevices(const NodeSystem& system, const Options& options, ClusterAgent* agent,
              StartAnew start_anew);

  WalDevices& wal() { return *wal_; }
  Volumes& volumes() { return *volumes_; }
  bool any() const {
    return wal_->count() + volumes_->count() > 0 || wal_->prepares() || volumes_->prepares();
  }
  std::vector<Shard*> shards() const;

  // Those that are there. `store`: who this node is, if it is one of several.
  Status open(StoreId store);
  // The refusal of a device with shard 0 at any other kind of node.
  static Status of_single_server();
  void close();
  // This node is to have a copy of that one. kNoSpace, kUnavailable: it cannot now. The first
  // call only begins to make the files. Once they are made, `ask_again` is to repeat the call if
  // the copy is still wanted.
  Status host(const ClusterShard& shard, const std::function<void()>& ask_again);
  // Those that were dropped go; others may have another size. `map`: the coordinators' own words.
  void look_at(const ClusterMap& map);

 private:
  // A copy whose files are being made.
  struct NewCopy {
    bool is_first;  // Nobody had acknowledged anything when it began.
    std::optional<Status> prepared = {};
  };

  template <typename Kind>
  std::unique_ptr<DevicesOf<Kind>> make(const char* directory, DeviceRecord::Kind kind);
  void prepared(ShardId shard, const Status& status, const std::function<void()>& ask_again);
  Status drop(Devices& of_kind, const std::string& name);
  ShardOptions shard_options(ShardId shard) const;
  std::array<Devices*, 2> all() const { return {wal_.get(), volumes_.get()}; }

  const NodeSystem& system_;
  const Options& options_;
  ClusterAgent* const agent_;
  const StartAnew start_anew_;
  StoreId store_ = 0;
  // Of each volume and WAL device, as the last map had it: who led, and how large it was.
  std::map<ShardId, std::pair<Epoch, uint64_t>> seen_;
  // Copies that were left out with uncommitted writes. They are dropped once the map is kept.
  std::set<ShardId> outdated_;
  std::map<ShardId, NewCopy> new_copies_;
  const std::unique_ptr<WalDevices> wal_;
  const std::unique_ptr<Volumes> volumes_;
  Lifetime lifetime_;
};

}  // namespace holdfast
