// See storage_role.h.
#include "node/cluster/storage_role.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "base/log.h"
#include "coord/store_owner.h"
#include "engine/renamed_engine.h"
#include "gateway/gateway.h"
#include "server/cross_shard/cross_shard.h"
#include "server/sync/followed.h"

namespace holdfast {
namespace {

// What a cluster can begin with. It follows no other server, its databases are never swapped, and
// its feeds are in database 0.
Status check_first_shard(Keyspace& keyspace) {
  if (Coordinator::keeps(keyspace)) {
    return Status::invalid("this store is a coordinator's; start it with mode: coordinator");
  }
  if (Followed::read(keyspace.catalog().outcomes()).any()) {
    return Status::invalid(
        "a cluster cannot be a standby: as a single server, run REPLICAOF NO ONE first");
  }
  for (DbId db = 0; db < kDbCount; ++db) {
    if (keyspace.logical(db) == db || (db != 0 && keyspace.size(db) == 0)) continue;
    return Status::invalid("databases were swapped: as a single server, run SWAPDB " +
                           std::to_string(db) + " " + std::to_string(keyspace.logical(db)) +
                           " first");
  }
  for (const Feed& feed : keyspace.catalog().feeds()) {
    if (feed.db == 0) continue;
    return Status::invalid(
        "a cluster keeps feeds in database 0: as a single server, run FEED DROP " + feed.name +
        " first");
  }
  return {};
}

}  // namespace

StorageRole::StorageRole(const NodeSystem& system, Options& options, SetAside& set_aside,
                         Hooks hooks)
    : NodeRole(system, options, std::move(hooks)),
      agent_(system, options, agent_hooks()),
      left_copies_(system.reactor, set_aside, left_hooks()),
      shards_(system.random.next(), true),
      devices_(system, options, &agent_, hooks_.start_anew) {}

ClusterAgent::Hooks StorageRole::agent_hooks() {
  ClusterAgent::Hooks hooks;
  hooks.host = [this](const ClusterShard& shard) { host(shard); };
  hooks.let_go = [this](ShardId id, Epoch epoch, bool may_be_last) {
    let_go(id, epoch, may_be_last);
  };
  hooks.look_at_devices = [this](const ClusterMap& map) { devices_.look_at(map); };
  hooks.map_changed = [this](const ClusterMap& map) {
    has_joined_ = true;
    assign_slots(false);
    if (system_.gateway != nullptr) system_.gateway->set_map(map);
  };
  hooks.has_old_store = [this] { return engine_->info().is_old(); };
  hooks.slots_changed = [this] { assign_slots(true); };
  hooks.commands = [this] { return server_->stats().commands_processed; };
  hooks.weights = [this] { return server_->executor().slot_stats().weights(); };
  hooks.busy = [this](NodeId node) {
    if (system_.gateway != nullptr) system_.gateway->is_busy(agent_.client_address(node));
  };
  hooks.published = [this](const Published& message) {
    server_->front().published_elsewhere(message);
  };
  hooks.step = [this](NodeId from, std::string_view step) {
    server_->cross_shard()->receive(from, step);
  };
  hooks.commit_answered = std::bind_front(&LeftCopies::answered, &left_copies_);
  hooks.evict = [this](const Shard& shard, const Evict& evict) {
    server_->memory().asked_to_evict(shard, evict);
  };
  hooks.write_failed = hooks_.write_failed;
  return hooks;
}

LeftCopies::Hooks StorageRole::left_hooks() {
  LeftCopies::Hooks hooks;
  hooks.is_kept = [this](uint64_t revision) { return agent_.has_kept(revision); };
  hooks.ask_primary = [this](Shard& copy) { agent_.ask_for_commit(copy); };
  hooks.forgotten = [this] {
    if (!hooks_.stopping()) agent_.host_missing();
  };
  hooks.write_failed = hooks_.write_failed;
  return hooks;
}

void StorageRole::add_hooks(ServerHooks& hooks) {
  hooks.moved_to = [this](SlotId slot) { return agent_.address_of(slot); };
  hooks.cluster_map = [this] { return &agent_.map(); };
  hooks.cluster_self = [this] { return agent_.self(); };
  hooks.shard_of_slot = [this](SlotId slot) { return agent_.slots().owner(slot); };
  hooks.send_step = [this](NodeId to, ShardId shard, std::string step) {
    return agent_.send_step(to, shard, std::move(step));
  };
  hooks.is_delayed = [this](NodeId node) {
    const PeerLink* link = agent_.net() == nullptr ? nullptr : agent_.net()->link(node);
    return link != nullptr && link->is_delayed();
  };
  hooks.ask_to_evict = [this](Shard& shard, const Evict& evict) {
    agent_.ask_to_evict(shard, evict);
  };
  hooks.publish = [this](const Published& message) { return agent_.publish(message); };
}

std::vector<Shard*> StorageRole::hosted() const {
  std::vector<Shard*> all;
  all.reserve(hosted_.size());
  for (const auto& [id, each] : hosted_) all.push_back(each.shard.get());
  return all;
}

// --- the start ---

// A cluster can begin with the store of a single server: its data are shard 1 from then on.
Result<std::vector<RecoveredShard>> StorageRole::open(Engine& engine) {
  engine_ = &engine;
  Result<std::vector<RecoveredShard>> found = open_store(engine, 1, true);
  if (!found.ok()) return found;
  // Under another number the node would be a member of no shard, and would delete all its copies.
  const NodeId owner = other_owner(kept_map(), {options_.cluster_node, engine.identity()});
  if (owner != 0) {
    return wrong_store(
        "that of node " + std::to_string(owner) + " of its cluster; cluster.node says " +
        std::to_string(options_.cluster_node) + ". Correct data.dir or cluster.node");
  }
  for (RecoveredShard& shard : found.value()) {
    if (shard.shard != 0 || !is_used(shard)) continue;
    if (!is_of_single(shard.hard_state, engine) && !has_kept_map()) {
      return wrong_store(
          "a coordinator's, or that of a group's member; start it with the mode that it was made "
          "with. A cluster begins with a group's data if you make a single server of it first: "
          "docs/GROUPS.md, \"From one server to three, and back\"");
    }
    was_made_single_ = true;
    shard.shard = 1;
  }
  if (was_made_single_) {
    std::erase_if(found.value(), [](const auto& each) { return each.shard == 0; });
  }
  return found;
}

Status StorageRole::recover(const std::vector<RecoveredShard>& found) {
  for (const RecoveredShard& shard : found) {
    const bool forgotten =
        shard.last_seq == 0 && shard.checkpoint.state.empty() && shard.hard_state == HardState();
    if (forgotten) continue;
    if (Status loaded = host(shard); !loaded.ok()) return loaded;
  }
  if (Status opened = devices_.open(engine_->identity()); !opened.ok()) return opened;
  for (Shard* shard : devices_.shards()) {
    if (shard->id() == 0) return NodeDevices::of_single_server();
    agent_.add_device(*shard);
  }
  return {};
}

Status StorageRole::join(Server& server) {
  server_ = &server;
  const std::vector<Address> addresses = server.addresses();
  std::string announced = options_.cluster_announce;
  if (announced.empty() && !addresses.empty()) announced = addresses[0].to_string();
  Status started = agent_.start(engine_->identity(), announced);
  has_joined_ = !agent_.map().is_old();
  if (started.ok() && system_.joined) system_.joined();
  return started;
}

// --- shards that come and go ---

Status StorageRole::host(const RecoveredShard& found) {
  HostedShard& copy = hosted_[found.shard];
  const bool renamed = was_made_single_ && found.shard == 1;
  if (renamed) copy.engine = std::make_unique<RenamedEngine>(*engine_, 0);
  const bool joins = renamed && is_of_single(found.hard_state, *engine_);
  ShardOptions shard;
  shard.was_single = joins;
  shard.shares_store = true;
  Status status = hooks_.load(found, std::move(shard), copy);
  if (status.ok() && joins) status = check_first_shard(*copy.keyspace);
  if (!status.ok()) return status;
  agent_.add(found.shard, *copy.shard);
  shards_.add(*copy.shard);
  return {};
}

void StorageRole::host(const ClusterShard& shard) {
  if (left_copies_.on_device(shard.id)) return;  // then this is asked again
  const auto ask_again = [this] {
    if (!hooks_.stopping()) agent_.host_missing();
  };
  // A member that starts without its copy may have acknowledged entries. If it testified to an
  // empty log, it could outvote a member that has them.
  const View& view = shard.record.active;
  RecoveredShard empty = recovered_shard({}, shard.id);
  if (!has_joined_ && view.epoch != 0 && view.has(agent_.self()) && !shard.is_device()) {
    log_warning("a copy is missing from the store, and does not count until a primary has sent it",
                {{"shard", uint64_t{shard.id}}});
    empty.hard_state.distrusted = true;
  }
  const Status hosted = shard.is_device() ? devices_.host(shard, ask_again) : host(empty);
  // There is no room, or the files of a copy that this node had before are still being removed.
  const bool later = hosted.code() == Code::kNoSpace || hosted.code() == Code::kUnavailable;
  if (shard.is_device() && later) {
    log_warning("a copy cannot be made yet",
                {{"of", device_text(shard.device)}, {"reason", hosted.message()}});
    constexpr Duration kAgain = 10s;
    if (std::exchange(awaits_room_, true)) return;
    system_.reactor.run_after(kAgain, lifetime_.guard([this] {
      awaits_room_ = false;
      agent_.host_missing();
    }));
  } else if (!hosted.ok()) {
    hooks_.cannot_open(hosted);
  }
}

// Others serve its slots from now on. What is not committed here does not matter.
void StorageRole::let_go(ShardId id, Epoch epoch, bool may_be_last) {
  HostedShard copy = std::move(hosted_.extract(id).mapped());
  Shard& shard = *copy.shard;
  log_info("this node has no copy any more", {{"shard", uint64_t{id}}});
  shard.events().on_outdated = {};
  left_copies_.take(std::move(copy), epoch, agent_.map().revision, may_be_last);
  agent_.drop(id);
  shards_.remove(shard);
  assign_slots(true);
}

// Of two shards here that have a slot, one does not know yet that it has gone: the newer move
// counts.
void StorageRole::assign_slots(bool always) {
  std::vector<std::pair<MoveId, Shards::Assigned>> held;
  for (const auto& [id, hosted] : hosted_) {
    if (shards_.find(id) == nullptr) continue;  // it is being made
    for (const HeldSlots& each : agent_.slots_of(id)) {
      held.push_back({each.since, {hosted.shard.get(), each.slots}});
    }
  }
  std::ranges::stable_sort(held, {}, [](const auto& each) { return each.first; });
  std::vector<Shards::Assigned> all;
  for (const auto& [since, each] : held) all.push_back(each);
  shards_.assign(all, always);
}

}  // namespace holdfast
