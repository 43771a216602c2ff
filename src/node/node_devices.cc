// See node_devices.h.
#include "node/node_devices.h"

#include <string>
#include <utility>

#include "base/log.h"
#include "base/reactor/beacon.h"
#include "engine/disk/disk_engine.h"
#include "engine/disk/new_store.h"
#include "replica/devices/volume_size.h"
#include "replica/replica.h"

namespace holdfast {

NodeDevices::NodeDevices(const NodeSystem& system, const Options& options, ClusterAgent* agent,
                         StartAnew start_anew)
    : system_(system),
      options_(options),
      agent_(agent),
      start_anew_(std::move(start_anew)),
      wal_(make<WalDevice>("/devices", DeviceRecord::kWal)),
      volumes_(make<Volume>("/volumes", DeviceRecord::kVolume)) {}

// What a device answers is on stable media, whatever `durability` is.
template <typename Kind>
std::unique_ptr<DevicesOf<Kind>> NodeDevices::make(const char* directory, DeviceRecord::Kind kind) {
  const auto make_one = [this](const std::string& path, ShardId shard, uint64_t bytes) {
    DiskEngineOptions disk = system_.engine;
    disk.wal_bytes = Kind::ring_bytes(bytes);
    disk.fills_wal = true;
    disk.grow_bytes = 1 << 20;
    disk.accept_uncertain_tail = shard == 0 && options_.engine_accept_uncertain_tail;
    auto engine =
        std::make_unique<DiskEngine>(system_.reactor, system_.disk, system_.random, path, disk);
    auto device =
        std::make_unique<Kind>(system_.reactor, std::move(engine), bytes, shard_options(shard));
    device->shard().events().on_outdated = [this, &copy = device->shard()](std::string_view why) {
      if (agent_ == nullptr || !agent_->is_left_out(copy)) return start_anew_(why);
      outdated_.insert(copy.id());
    };
    return device;
  };
  const auto plan = [this](const std::string& path, uint64_t bytes) {
    return disk::filled_store_steps(system_.disk, path, Kind::ring_bytes(bytes), system_.random);
  };
  return std::make_unique<DevicesOf<Kind>>(system_.reactor, system_.disk,
                                           options_.data_dir + directory,
                                           std::string(device_kind_name(kind)), make_one, plan);
}

// A copy of a cluster's is this node's, though its engine is another.
ShardOptions NodeDevices::shard_options(ShardId shard) const {
  ShardOptions options;
  options.id = shard;
  options.single = shard == 0 || agent_ == nullptr;
  if (options.single) return options;
  options.random = &system_.random;
  options.replica = agent_->replica_options();
  options.replica.self.store = store_;
  options.hooks = agent_->replica_hooks();
  return options;
}

std::vector<Shard*> NodeDevices::shards() const {
  std::vector<Shard*> found;
  for (const Devices* of_kind : all()) {
    of_kind->visit_any(
        [&found](const std::string&, Device& device) { found.push_back(&device.shard()); });
  }
  return found;
}

Status NodeDevices::open(StoreId store) {
  store_ = store;
  for (Devices* of_kind : all()) {
    if (Status status = of_kind->open(); !status.ok()) return status;
  }
  return {};
}

Status NodeDevices::of_single_server() {
  return Status::invalid(
      "it has WAL devices or volumes of a single server, which only such a server keeps");
}

void NodeDevices::close() {
  for (Devices* of_kind : all()) of_kind->close();
}

Status NodeDevices::host(const ClusterShard& shard, const std::function<void()>& ask_again) {
  const DeviceRecord& device = shard.device;
  Devices& of_kind = *all()[device.kind == DeviceRecord::kWal ? 0 : 1];
  const Device* before = of_kind.find_any(device.name);
  if (before != nullptr) {  // it was dropped while this node was away
    if (Status dropped = drop(of_kind, device.name); !dropped.ok()) return dropped;
  }
  const auto [copy, begins] =
      new_copies_.try_emplace(shard.id, NewCopy{.is_first = shard.record.active.epoch == 0});
  if (begins) {
    of_kind.prepare(device.name, device.bytes, shard.id,
                    [this, id = shard.id, ask_again](const Status& status) {
                      prepared(id, status, ask_again);
                    });
  }
  const std::optional<Status>& files = copy->second.prepared;
  if (!files || !files->ok()) return files.value_or(Status());
  const FileWork work;
  const Status made = of_kind.create(device.name, device.bytes, shard.id, copy->second.is_first);
  if (made.ok()) {
    agent_->add_device(of_kind.find_any(device.name)->shard());
  } else {
    copy->second.prepared = made;
  }
  return made;
}

// A failure stands for a while. Otherwise two copies that fail would start each other again and
// again, because `ask_again` is about all missing copies.
void NodeDevices::prepared(ShardId shard, const Status& status,
                           const std::function<void()>& ask_again) {
  constexpr Duration kFailureTime = 5s;
  std::optional<Status>& outcome = new_copies_.at(shard).prepared;
  outcome = status;
  ask_again();
  const auto forget = [this, shard] { new_copies_.erase(shard); };
  if (outcome->ok()) return forget();
  system_.reactor.run_after(kFailureTime, lifetime_.guard(forget));
}

// Who waits for it hears that nobody will answer. What is not committed does not matter.
Status NodeDevices::drop(Devices& of_kind, const std::string& name) {
  Shard& shard = of_kind.find_any(name)->shard();
  shard.events().on_outdated = {};
  shard.replica()->step(LeftOut{shard.epoch() + 1});
  agent_->drop(shard.id());
  outdated_.erase(shard.id());
  const FileWork work;
  return of_kind.drop(name);
}

void NodeDevices::look_at(const ClusterMap& map) {
  for (Devices* of_kind : all()) {
    std::vector<std::string> dropped;
    Status status;
    of_kind->visit_any([&](const std::string& name, const Device& device) {
      const ClusterShard* shard = map.shard(device.shard().id());
      const bool ended = shard == nullptr && device.shard().id() <= map.last_shard;
      const bool left = agent_->has_kept(map.revision) && agent_->is_left_out(device.shard());
      if (ended || left) return dropped.push_back(name);
      if (outdated_.contains(device.shard().id()) && !agent_->is_left_out(device.shard())) {
        return start_anew_("an outdated copy is needed again");
      }
      if (shard == nullptr || shard->device.bytes == device.bytes()) return;
      // Only this node has led since it was smaller: nobody else was sent anything for the new
      // size.
      const bool led = seen_[shard->id] == std::pair(device.shard().epoch(), device.bytes());
      if (led && of_kind == volumes_.get() && shard->device.bytes > device.bytes()) {
        erase_behind_end(*volumes_->find(name), system_.reactor.clock().wall_ms());
      }
      const FileWork work;
      status = of_kind->resize(name, shard->device.bytes);
    });
    for (const std::string& name : dropped) {
      if (Status done = drop(*of_kind, name); !done.ok()) status = std::move(done);
    }
    if (status.ok()) continue;
    log_warning("a device cannot be changed as was decided", {{"reason", status.message()}});
  }
  seen_.clear();
  for (const ClusterShard& shard : map.shards) {
    if (shard.is_device()) seen_[shard.id] = {shard.record.active.epoch, shard.device.bytes};
  }
}

}  // namespace holdfast
