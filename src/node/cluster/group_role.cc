// See group_role.h.
#include "node/cluster/group_role.h"

#include <utility>

#include "gateway/gateway.h"
#include "gateway/nodes/map_poller.h"
#include "node/config/config.h"
#include "replica/replica.h"
#include "resp/notices.h"

namespace holdfast {

GroupRole::GroupRole(const NodeSystem& system, Options& options, Hooks hooks)
    : NodeRole(system, options, std::move(hooks)),
      group_(system, options,
             coordinates() ? options.cluster_coordinators : options.cluster_members),
      shards_(system.random.next(), false) {
  if (coordinates() || options.engine_type == EngineType::kMem) return;
  devices_ = std::make_unique<NodeDevices>(system, options, nullptr, hooks_.start_anew);
}

void GroupRole::add_hooks(ServerHooks& hooks) {
  if (!coordinates()) hooks.change_group = [this](const Options& to) { return change_group(to); };
}

std::vector<Shard*> GroupRole::hosted() const {
  if (only_.shard == nullptr) return {};
  return {only_.shard.get()};
}

Result<std::vector<RecoveredShard>> GroupRole::open(Engine& engine) {
  Result<std::vector<RecoveredShard>> found = open_store(engine, 0, !is_single());
  if (!found.ok()) return found;
  for (const RecoveredShard& shard : found.value()) {
    // A single server's store may have tried in vain to join a cluster, and then has an empty map.
    const bool of_cluster =
        coordinates()
            ? kept_map().knows_store(engine.identity())
            : has_kept_map() && !(is_of_single(shard.hard_state, engine) && is_kept_map_empty());
    if (!is_used(shard) || (shard.shard == 0 && !of_cluster)) continue;
    return wrong_store(
        "a storage node's; start it with mode: storage and its cluster's coordinators");
  }
  return found;
}

Status GroupRole::recover(const std::vector<RecoveredShard>& found) {
  const bool single = is_single();  // CONFIG SET cannot change that while the store is loaded
  ShardOptions options;
  options.single = single;
  Status status = hooks_.load(recovered_shard(found, 0), std::move(options), only_);
  if (!status.ok()) return status;
  shards_.add(only_shard());
  // A single server that had company once elects itself, when no lease can be left of that time.
  while (single && system_.turn && !only_shard().serves()) system_.turn(true);
  if (only_shard().serves() && only_shard().engine().info().is_old()) {
    group_.migrate_as_primary(only_shard().replica()->core());
  }
  if (devices_ == nullptr) return {};
  status = devices_->open(only_shard().engine().identity());
  if (!status.ok()) return status;
  for (const Shard* shard : devices_->shards()) {
    if (shard->id() != 0)
      return Status::invalid("it has WAL devices or volumes of a cluster's node");
    if (!single) return NodeDevices::of_single_server();
  }
  return {};
}

Status GroupRole::join(Server& server) {
  if (system_.gateway != nullptr) {
    system_.reactor.add_turn_end([this, &server] { tell_gateway(server); });
  }
  if (is_single()) return {};
  if (coordinates()) group_.allow_others(cluster_nodes());
  if (Status started = group_.start(only_shard()); !started.ok()) return started;
  group_.take_in_members();
  if (coordinates()) make_coordinator(server);
  if (system_.joined) system_.joined();
  return {};
}

// The coordinator needs the group's network, so the group starts before there is one.
Group::Others GroupRole::cluster_nodes() {
  Group::Others others;
  others.on_message = [this](const Message& message) {
    if (coordinator_ != nullptr) coordinator_->receive(message);
  };
  others.on_link = [this](const Member& peer, bool up) {
    if (coordinator_ != nullptr) coordinator_->link_changed(peer, up);
  };
  others.members = [this] {
    return coordinator_ != nullptr ? coordinator_->coordinators() : std::vector<GroupMember>();
  };
  return others;
}

void GroupRole::make_coordinator(Server& server) {
  ClusterCore::Options cluster;
  cluster.shards = options_.cluster_shards;
  cluster.replicas = options_.cluster_replicas;
  cluster.first_nodes = options_.cluster_first_nodes;
  cluster.coordinators = options_.cluster_coordinators;
  cluster.ranks = &group_.ranks;
  cluster.balance = &options_.balance;
  cluster.self = options_.cluster_node;
  cluster.new_identity = group_.identity() != 0 ? group_.identity() : system_.random.next() | 1;
  cluster.founds = [this] { return group_.begin_founding(); };
  cluster.begins_with = [this](Identity data) {
    if (!group_.may_begin_with(data)) return false;
    group_.note_beginning();
    return true;
  };
  cluster.is_retired = [&server](NodeId node, const std::string& address) {
    return is_retired(server.front().access().shared(), node, address);
  };
  cluster.suspect_after = from_ms(options_.cluster_failure_timeout_ms);
  coordinator_ =
      std::make_unique<Coordinator>(system_.reactor, only_shard(), *group_.net(), cluster);
  admin_ = std::make_unique<CoordinatorAdmin>(*coordinator_, group_, only_shard(),
                                              system_.reactor.clock());
  server.set_admin(admin_.get());
}

// Without coordinators nobody tells it who serves but this node's own shard.
void GroupRole::tell_gateway(const Server& server) {
  const Member& leader = only_shard().replica()->core().leader();
  if (leader == gateway_knows_) return;
  if (is_single() && server.addresses().empty()) return;  // A stopping server has closed its ports.
  gateway_knows_ = leader;
  address_at_gateway_ = is_single() ? server.addresses()[0].to_string()
                                    : group_.client_address(options_.cluster_node);
  ClusterMap map = is_single() ? map_of_one(address_at_gateway_) : group_.map();
  map.revision = system_.gateway->topology().map().revision + 1;
  system_.gateway->set_map(std::move(map), true);
}

// A single server gets company, or is one again; a member of a group hears of new ones.
Status GroupRole::change_group(const Options& to) {
  const bool was_single = is_single();
  const bool single = to.replication == Replication::kNone;
  if (!single && devices_ != nullptr && devices_->any()) {
    return Status::invalid(
        "WAL devices and volumes are kept by single servers only: drop them first");
  }
  if (!single) {
    Status fits = check_role(to);
    if (fits.ok()) fits = group_.may_become(to, only_shard());
    if (!fits.ok()) return fits;
  } else if (!was_single && !group_.brings_data() && only_shard().replica()->core().has_others()) {
    return Status::invalid(
        "other members have copies: SHARD REMOVEMEMBER takes them out of the group first");
  }
  Options before = std::exchange(options_, to);
  if (single) {
    group_.leave();
    return {};
  }
  const Status started = group_.start(only_shard());
  if (!started.ok()) {
    options_ = std::move(before);
  } else if (was_single && system_.joined) {
    system_.joined();
  }
  return started;
}

}  // namespace holdfast
