// See node.h.
#include "node/node.h"

#include <unistd.h>

#include <algorithm>
#include <iterator>

#include "base/log.h"
#include "engine/mem_engine.h"
#include "engine/renamed_engine.h"
#include "engine/rocks_engine.h"
#include "node/cluster/full_device.h"
#include "node/cluster/kept_map.h"
#include "node/config/config.h"
#include "node/machine/machine_node.h"
#include "options/option_table.h"
#include "replica/replica.h"
#include "server/metrics/server_metrics.h"

namespace holdfast {
namespace {

constexpr uint64_t kLogShare = 64;  // of memory.limit: what each shard keeps of its log in memory
constexpr uint64_t kLeastLogMemory = 1 << 20;

}  // namespace

Node::Node(NodeSystem system, Options& options)
    : system_(std::move(system)), reactor_(system_.reactor), options_(options) {}

Node::~Node() {
  if (!in_order_) return;
  engine_->close();  // no sooner: what is under way goes on asking it until now
  if (devices_ != nullptr) devices_->close();
}

Status Node::make_engine() {
  if (options_.engine_type == EngineType::kMem) {
    log_warning("engine.type is mem: nothing survives a restart");
    engine_ = std::make_unique<MemEngine>();
    return {};
  }
  const Status made = system_.disk.make_directory(options_.data_dir);
  if (!made.ok()) return {made.code(), "data.dir " + options_.data_dir + ": " + made.message()};
  if (options_.durability != Durability::kAlways) {
    log_warning("durability is not 'always': an OK can be lost in a crash",
                {{"durability", find_option("durability")->get(options_)}});
  }
  if (options_.engine_type == EngineType::kRocks) {
    RocksOptions rocks;
    rocks.durability = options_.durability;
    engine_ = std::make_unique<RocksEngine>(reactor_, options_.data_dir, rocks);
  } else {
    DiskEngineOptions disk = system_.engine;
    disk.wal_bytes = options_.engine_wal_bytes;
    disk.wait_for_media = options_.durability == Durability::kAlways;
    // A member of a group needs nobody's word for that: it goes on, and trusts its log no more.
    disk.accept_uncertain_tail = is_single() && options_.engine_accept_uncertain_tail;
    disk.alone = is_single();
    engine_ = std::make_unique<DiskEngine>(reactor_, system_.disk, system_.random,
                                           options_.data_dir, disk);
  }
  return {};
}

std::vector<Shard*> Node::all_shards() const {
  std::vector<Shard*> all;
  if (devices_ != nullptr) all = devices_->shards();
  for (const auto& [id, hosted] : hosted_) all.push_back(hosted.shard.get());
  return all;
}

void Node::host(const ClusterShard& shard) {
  if (left_copies_->on_device(shard.id)) return;  // then this is asked again
  Status hosted;
  if (!shard.is_device()) {
    hosted = host(recovered_shard({}, shard.id));
  } else if (devices_ == nullptr) {
    hosted = Status::invalid("engine.type is mem, which keeps no devices");
  } else {
    hosted = devices_->host(shard);
  }
  // There is no room, or the files of a copy that this node had before are still being removed.
  const bool later = hosted.code() == Code::kNoSpace || hosted.code() == Code::kUnavailable;
  if (shard.is_device() && later) {
    log_warning("a copy cannot be made yet",
                {{"of", device_text(shard.device)}, {"reason", hosted.message()}});
    constexpr int64_t kAgainMs = 10'000;
    if (std::exchange(awaits_room_, true)) return;
    reactor_.run_after(kAgainMs, lifetime_.guard([this] {
      awaits_room_ = false;
      agent_->host_missing();
    }));
  } else if (!hosted.ok()) {
    cannot_open(hosted);
  }
}

// Others serve its slots from now on. What is not committed here does not matter.
void Node::let_go(ShardId id, Epoch epoch, bool may_be_last) {
  HostedShard copy = std::move(hosted_.extract(id).mapped());
  Shard& shard = *copy.shard;
  log_info("this node has no copy any more", {{"shard", uint64_t{id}}});
  shard.events().on_outdated = {};
  left_copies_->take(std::move(copy), epoch, agent_->map().revision, may_be_last);
  agent_->drop(id);
  shards_->remove(shard);
  assign_slots(true);
}

void Node::cannot_open(const Status& why) {
  log_error("stopping: a shard cannot be opened", {{"reason", why.message()}});
  end(ExitCode::kIoError, why.message());
}

Status Node::open_nbd() {
  std::unique_ptr<NbdVolumes> volumes;
  if (is_single() && devices_ != nullptr) {
    volumes = local_volumes(reactor_, system_.random, devices_->volumes());
  }
  auto opened = holdfast::open_nbd(system_, options_, std::move(volumes));
  if (opened.ok()) nbd_ = std::move(opened.value());
  return opened.status();
}

Status Node::start() {
  Status status = check_role(options_);
  if (status.ok()) status = can_listen_for_nodes(system_.net, options_);
  if (status.ok()) make_network();
  if (status.ok()) status = make_server();
  // A process of a Machine leaves the common port to the others until it has loaded its store.
  if (status.ok() && system_.machine == nullptr) status = open_gateway();
  if (status.ok()) status = open_http();
  if (status.ok()) status = make_engine();
  if (status.ok()) status = recover();
  if (status.ok() && system_.machine != nullptr) status = open_gateway();
  if (status.ok()) status = join();
  if (status.ok()) status = open_nbd();
  if (!status.ok()) return status;
  log_listening(addresses(), options_.resp_protected_mode,
                server_->front().access().acl().default_user().no_password());
  if (system_.machine == nullptr || system_.gateway == nullptr) return {};
  system_.machine->share_figures(*server_, *system_.gateway, lifetime_);
  while (!stopping_ && !MachineNode::is_ready(*server_, *system_.gateway)) system_.turn(true);
  return {};
}

// What stands between this node and others. A single server has it too, for when it gets company.
void Node::make_network() {
  const uint64_t seed = system_.random.next();
  shards_ = std::make_unique<Shards>(seed, options_.mode == Mode::kStorage);
  if (options_.mode == Mode::kStorage) {
    make_agent();
    peering_ = agent_.get();
  } else {
    const bool coordinator = options_.mode == Mode::kCoordinator;
    group_ = std::make_unique<Group>(
        system_, options_, coordinator ? options_.cluster_coordinators : options_.cluster_members);
    peering_ = group_.get();
  }
  peering_->on_notice = [this](const Message& message) { return take_notice(message); };
  peering_->on_connected = [this](NodeId node) { shared_->connected(node); };
  const auto adopt = [this](const SharedState& state, bool catching_up) {
    server_->adopt(state, catching_up);
    if (system_.gateway != nullptr) system_.gateway->adopt(state, catching_up);
  };
  shared_ = std::make_unique<SharedKeeper>(
      reactor_, system_.disk, options_.engine_type == EngineType::kMem ? "" : options_.data_dir,
      SharedKeeper::Hooks{[this] { return net(); }, adopt, system_.nonce});
}

bool Node::take_notice(const Message& message) {
  const NodeId from = message.from.node;
  if (const auto* figures = std::get_if<Figures>(&message.body)) {
    dashboard_->receive(from, *figures);
  } else if (const auto* time = std::get_if<TimeIs>(&message.body)) {
    timekeeper_->receive(from, *time);
  } else if (const auto* shared = std::get_if<SharedIs>(&message.body)) {
    shared_->receive(from, *shared);
  } else {
    return false;
  }
  return true;
}

void Node::make_agent() {
  ClusterAgent::Hooks hooks;
  hooks.host = [this](const ClusterShard& shard) { host(shard); };
  hooks.let_go = [this](ShardId id, Epoch epoch, bool may_be_last) {
    let_go(id, epoch, may_be_last);
  };
  hooks.look_at_devices = [this](const ClusterMap& map) {
    if (devices_ != nullptr) devices_->look_at(map);
  };
  hooks.map_changed = [this](const ClusterMap& map) {
    assign_slots(false);
    if (system_.gateway != nullptr) system_.gateway->set_map(map);
  };
  hooks.slots_changed = [this] { assign_slots(true); };
  hooks.commands = [this] { return server_->stats().commands_processed; };
  hooks.busy = [this](NodeId node) {
    if (system_.gateway != nullptr) system_.gateway->is_busy(agent_->client_address(node));
  };
  hooks.published = [this](const Published& message) {
    server_->front().published_elsewhere(message);
  };
  hooks.write_failed = [this](const Status& failure) { log_failed(failure); };
  agent_ = std::make_unique<ClusterAgent>(system_, options_, std::move(hooks));
  left_copies_ = std::make_unique<LeftCopies>(
      reactor_, set_aside_,
      LeftCopies::Hooks{[this](uint64_t revision) { return agent_->has_kept(revision); },
                        [this] {
                          if (!stopping_) agent_->host_missing();
                        }});
}

// A storage node hosts what its store holds, and what it is told to later; others have one shard.
Status Node::recover() {
  loading_ = Loading{.since_ms = reactor_.clock().wall_ms()};
  server_->set_loading(&*loading_);
  const ShardId first = agent_ != nullptr ? 1 : 0;
  Result<std::vector<RecoveredShard>> found = open_store(*engine_, first, !is_single());
  if (!found.ok()) return found.status();
  if (Status kind = check_kind(&found.value()); !kind.ok()) return kind;
  const EngineStats stats = engine_->stats();
  loading_->total_bytes = stats.record_bytes + stats.log_bytes;
  if (agent_ == nullptr) found = std::vector{recovered_shard(found.value(), 0)};
  for (const RecoveredShard& shard : found.value()) {
    const bool forgotten =
        shard.last_seq == 0 && shard.checkpoint.state.empty() && shard.hard_state == HardState();
    if (agent_ != nullptr && forgotten) continue;
    const Status hosted = host(shard);
    if (!hosted.ok())
      return {hosted.code(), "data.dir " + options_.data_dir + ": " + hosted.message()};
  }
  // A single server that had company once elects itself, when no lease can be left of that time.
  while (is_single() && system_.turn && !only_shard().serves()) system_.turn(true);
  if (devices_ != nullptr) {
    const Status opened = devices_->open(engine_->identity());
    if (!opened.ok()) {
      return {opened.code(), "data.dir " + options_.data_dir + ": " + opened.message()};
    }
  }
  server_->set_loading(nullptr);
  loading_.reset();
  if (system_.gateway != nullptr && agent_ == nullptr) {
    reactor_.add_turn_end([this] { tell_gateway(); });
  }
  return {};
}

// A store of another kind of node is no use here, and would be none there any more; but for that of
// a single server, which a cluster can begin with: its data are shard 1 from then on.
Status Node::check_kind(std::vector<RecoveredShard>* found) {
  const bool of_cluster =
      system_.disk.exists(options_.data_dir + "/" + std::string(KeptMap::kFileName));
  for (RecoveredShard& shard : *found) {
    const bool used = shard.last_seq != 0 || shard.checkpoint.seq != 0;
    if (!used) continue;
    const bool single = shard.shard == 0 && (begins_cluster(shard.hard_state) || of_cluster);
    if (agent_ != nullptr && single) {
      was_made_single_ = true;
      shard.shard = 1;
      continue;
    }
    const bool storage = shard.shard != 0 || (of_cluster && options_.mode == Mode::kStandalone);
    if (storage == (agent_ != nullptr)) continue;
    const std::string store = "data.dir " + options_.data_dir + ": this store is ";
    return Status::invalid(
        store +
        (agent_ != nullptr
             ? "a coordinator's, or that of a group's member; start it with the mode that it "
               "was made with. A cluster begins with a group's data if you make a single "
               "server of it first: docs/GROUPS.md, \"From one server to three, and back\""
             : "a storage node's; start it with mode: storage and its cluster's "
               "coordinators"));
  }
  if (was_made_single_) std::erase_if(*found, [](const auto& each) { return each.shard == 0; });
  return {};
}

// A single server's store has promised nobody anything, or only itself.
bool Node::begins_cluster(const HardState& promise) const {
  return promise.promised_epoch == 0 || promise.voted_for == engine_->identity();
}

// What a cluster can begin with. Its databases are never swapped, and its feeds are in database 0.
Status Node::check_first_shard(Keyspace& keyspace) const {
  if (Coordinator::keeps(keyspace)) {
    return Status::invalid("this store is a coordinator's; start it with mode: coordinator");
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

Status Node::host(const RecoveredShard& found) {
  const ShardId id = found.shard;
  HostedShard& hosted = hosted_[id];
  const bool renamed = was_made_single_ && id == 1;
  if (renamed) hosted.engine = std::make_unique<RenamedEngine>(*engine_, 0);
  hosted.keyspace = std::make_unique<Keyspace>(shards_->hash_seed());
  hosted.keyspace->set_limits(options_.collections);
  ShardOptions shard;
  shard.id = id;
  shard.checkpoint_log_bytes = options_.checkpoint_log_bytes;
  shard.memory_is_short = [this](uint64_t more) {
    // What is still to come takes more memory than it has bytes.
    const uint64_t most = options_.memory_limit / 8 * (more > 0 ? 6 : 7);
    return most > 0 && system_.facts.memory_used() + more > most;
  };
  if (system_.turn) shard.turn = [this] { system_.turn(true); };
  shard.loading = [this](uint64_t bytes) {
    if (!loading_) return;
    loading_->loaded_bytes += bytes;
    if (system_.turn) system_.turn(false);
  };
  shard.random = &system_.random;
  shard.single = is_single();
  shard.was_single = renamed && begins_cluster(found.hard_state);
  shard.shares_store = agent_ != nullptr;
  shard.replica = peering_->replica_options();
  shard.hooks = peering_->replica_hooks();
  if (const uint64_t limit = options_.memory_limit; limit > 0) {
    shard.replica.memory_bytes =
        std::clamp(limit / kLogShare, kLeastLogMemory, shard.replica.memory_bytes);
  }
  const bool joins = shard.was_single;
  hosted.shard = std::make_unique<Shard>(reactor_, renamed ? *hosted.engine : *engine_,
                                         *hosted.keyspace, std::move(shard));
  hosted.shard->events().on_outdated = [this](std::string_view why) { start_anew(why); };
  const Result<RecoveryReport> recovered = hosted.shard->recover(found);
  if (!recovered.ok()) return recovered.status();
  if (Status one = joins ? check_first_shard(*hosted.keyspace) : Status(); !one.ok()) return one;
  log_info("recovered", {{"engine", engine_->info().name},
                         {"durability", find_option("durability")->get(options_)},
                         {"shard", uint64_t{id}},
                         {"records", recovered.value().records},
                         {"entries", recovered.value().entries},
                         {"ms", recovered.value().milliseconds},
                         {"seq", hosted.shard->last_seq()}});
  if (agent_ != nullptr) agent_->add(id, *hosted.shard);
  shards_->add(*hosted.shard);
  return {};
}

// Of two shards here that have a slot, one does not know yet that it has gone: the newer move
// counts.
void Node::assign_slots(bool always) {
  std::vector<std::pair<MoveId, Shards::Assigned>> held;
  for (const auto& [id, hosted] : hosted_) {
    if (shards_->find(id) == nullptr) continue;  // it is being made
    for (const HeldSlots& each : agent_->slots_of(id)) {
      held.push_back({each.since, {hosted.shard.get(), each.slots}});
    }
  }
  std::ranges::stable_sort(held, {}, [](const auto& each) { return each.first; });
  std::vector<Shards::Assigned> all;
  for (const auto& [since, each] : held) all.push_back(each);
  shards_->assign(all, always);
}

Status Node::make_server() {
  timekeeper_ = std::make_unique<Timekeeper>(reactor_, [this] { return net(); });
  ServerHooks hooks = system_.facts;
  hooks.problems = [this] { return own_problems(); };
  hooks.shutdown = [this] { stop(); };
  hooks.rewrite = [this](const Options& options) { return rewrite_config(options, system_.disk); };
  hooks.disk = &system_.disk;
  if (options_.mode != Mode::kCoordinator && options_.engine_type != EngineType::kMem) {
    devices_ = std::make_unique<NodeDevices>(system_, options_, agent_.get(),
                                             [this](std::string_view why) { start_anew(why); });
    hooks.set_aside = &set_aside_;
    hooks.wal = &devices_->wal();
    hooks.volumes = &devices_->volumes();
  }
  hooks.shared = shared_.get();
  hooks.client_address = [this](NodeId node) { return peering_->client_address(node); };
  hooks.group_peer = [this](NodeId node) { return peering_->peer(node); };
  if (options_.mode == Mode::kStandalone) {
    hooks.change_group = [this](const Options& to) { return change_group(to); };
  } else if (agent_ != nullptr) {
    hooks.moved_to = [this](SlotId slot) { return agent_->address_of(slot); };
    hooks.cluster_map = [this] { return &agent_->map(); };
    hooks.cluster_self = [this] { return agent_->self(); };
    hooks.publish = [this](const Published& message) { return agent_->publish(message); };
  }
  server_ = std::make_unique<Server>(reactor_, system_.net, system_.random, options_, *shards_,
                                     std::move(hooks));
  server_->on_log_failure([this](const Status& failure) { log_failed(failure); });
  dashboard_ = std::make_unique<Dashboard>(*server_, system_.gateway, [this] { return net(); });
  look_for_problems();
  hand_over_when_full(reactor_, [this] { return all_shards(); }, lifetime_.alive());
  const Status users = server_->front().access().load_users();
  if (!users.ok()) return users;
  shared_->load();
  return server_->listen();
}

// It may be open since another node of this process.
Status Node::open_gateway() {
  if (system_.gateway == nullptr || !system_.gateway->addresses().empty()) return {};
  if (system_.machine != nullptr) return system_.gateway->listen(system_.machine->common);
  Options where = options_;
  where.resp_port = options_.gateway_port;
  where.tls.port = 0;
  where.resp_unix_socket.clear();
  return system_.gateway->listen(where);
}

Status Node::open_http() {
  HttpPages pages;
  pages.why_not_ready = [this] { return why_not_ready(*server_); };
  pages.add_metrics = [this](MetricSheet& sheet) {
    add_server_metrics(&*server_, sheet, [&] {
      if (system_.gateway != nullptr) system_.gateway->add_own_section(sheet);
    });
  };
  auto opened = holdfast::open_http(system_, options_, std::move(pages));
  if (opened.ok()) http_ = std::move(opened.value());
  if (http_ != nullptr) dashboard_->open(*http_);
  return opened.status();
}

// Without coordinators nobody tells it who serves but this node's own shard.
void Node::tell_gateway() {
  const Member& leader = only_shard().replica()->core().leader();
  if (leader == gateway_knows_) return;
  gateway_knows_ = leader;
  ClusterMap map = is_single() ? map_of_one(addresses()[0].to_string()) : group_->map();
  map.revision = system_.gateway->topology().map().revision + 1;
  system_.gateway->set_map(std::move(map), true);
}

// Those that the server cannot see for itself.
std::vector<Problem> Node::own_problems() const {
  std::vector<Problem> found = timekeeper_->problems();
  std::ranges::move(shared_->problems(), std::back_inserter(found));
  std::ranges::move(set_aside_.problems(), std::back_inserter(found));
  if (agent_ != nullptr) std::ranges::move(agent_->problems(), std::back_inserter(found));
  return found;
}

void Node::look_for_problems() {
  constexpr int64_t kLookMs = 1000;
  reactor_.run_after(kLookMs, lifetime_.guard([this] {
    problems_.look(find_problems(*server_));
    look_for_problems();
  }));
}

// To the other nodes.
Status Node::join() {
  if (is_single()) return {};
  Status started;
  if (agent_ != nullptr) {
    const std::vector<Address> addresses = server_->addresses();
    std::string announced = options_.cluster_announce;
    if (announced.empty() && !addresses.empty()) announced = addresses[0].to_string();
    started = agent_->start(engine_->identity(), announced);
  } else {
    if (options_.mode == Mode::kCoordinator) {
      group_->allow_others({[this](const Message& message) {
                              if (coordinator_ != nullptr) coordinator_->receive(message);
                            },
                            [this](const Member& peer, bool up) {
                              if (coordinator_ != nullptr) coordinator_->link_changed(peer, up);
                            },
                            [this] {
                              return coordinator_ != nullptr ? coordinator_->coordinators()
                                                             : std::vector<GroupMember>();
                            }});
    }
    started = group_->start(only_shard());
    if (started.ok()) group_->take_in_members();
  }
  if (!started.ok()) return started;
  if (options_.mode == Mode::kCoordinator) make_coordinator();
  if (system_.joined) system_.joined();
  return {};
}

void Node::make_coordinator() {
  ClusterCore::Options cluster;
  cluster.shards = options_.cluster_shards;
  cluster.replicas = options_.cluster_replicas;
  cluster.first_nodes = options_.cluster_first_nodes;
  cluster.coordinators = options_.cluster_coordinators;
  cluster.self = options_.cluster_node;
  cluster.new_identity = system_.random.next() | 1;
  cluster.suspect_ns = options_.cluster_failure_timeout_ms * ClusterCore::Options::kMs;
  coordinator_ = std::make_unique<Coordinator>(reactor_, only_shard(), *group_->net(), cluster);
  admin_ =
      std::make_unique<CoordinatorAdmin>(*coordinator_, *group_, only_shard(), reactor_.clock());
  server_->set_admin(admin_.get());
}

// A single server gets company, or is one again; a member of a group hears of new ones.
Status Node::change_group(const Options& to) {
  const bool was_single = is_single();
  const bool single = to.replication == Replication::kNone;
  if (!single && devices_ != nullptr && devices_->any()) {
    return Status::invalid(
        "WAL devices and volumes are kept by single servers only: drop them first");
  }
  if (!single) {
    Status fits = check_role(to);
    if (fits.ok()) fits = group_->may_become(to, only_shard());
    if (!fits.ok()) return fits;
  } else if (!was_single && only_shard().replica()->core().has_others()) {
    return Status::invalid(
        "other members have copies: SHARD REMOVEMEMBER takes them out of the group first");
  }
  Options before = std::exchange(options_, to);
  if (single) {
    group_->leave();
    return {};
  }
  const Status started = group_->start(only_shard());
  if (!started.ok()) {
    options_ = std::move(before);
  } else if (was_single && system_.joined) {
    system_.joined();
  }
  return started;
}

void Node::stop() {
  if (stopping_) return;
  if (loading_ && system_.facts.exit_now) system_.facts.exit_now();  // nothing was changed yet
  stopping_ = true;
  log_info("stopping");
  if (system_.gateway != nullptr) system_.gateway->stop_serving();
  for (Shard* shard : all_shards()) {
    if (shard->serves()) led_.push_back(shard);
    shard->replica()->hand_over();
  }
  const int64_t deadline_ns = reactor_.clock().mono_ns() + kHandOverMs * 1'000'000;
  if (system_.machine == nullptr || system_.gateway == nullptr) return hand_over(deadline_ns);
  reactor_.run_after(MachineNode::kStopDelayMs, [this, deadline_ns] { hand_over(deadline_ns); });
}

// Waits until this node leads no more and hears who does, or cannot hand over. Who leads next needs
// its answers, or waits for its lease to pass.
void Node::hand_over(int64_t deadline_ns) {
  const int64_t now_ns = reactor_.clock().boot_ns();
  const bool handing = std::ranges::any_of(all_shards(), [this, now_ns](const Shard* shard) {
    if (shard->failed()) return false;
    const ReplicaCore& core = shard->replica()->core();
    const bool led = std::ranges::find(led_, shard) != led_.end();
    return shard->serves() ? core.hands_over() : led && !core.hears_leader(now_ns);
  });
  if (handing && reactor_.clock().mono_ns() < deadline_ns) {
    reactor_.run_after(kDrainPollMs, [this, deadline_ns] { hand_over(deadline_ns); });
    return;
  }
  drain_gateway(reactor_.clock().mono_ns() + kDrainMs * 1'000'000);
}

// It is a client of this node, too: until its own clients are answered it has to hear MOVED here.
void Node::drain_gateway(int64_t deadline_ns) {
  const bool answered = system_.gateway == nullptr || system_.gateway->drained();
  if (!answered && reactor_.clock().mono_ns() < deadline_ns) {
    reactor_.run_after(kDrainPollMs, [this, deadline_ns] { drain_gateway(deadline_ns); });
    return;
  }
  server_->front().clients().stop();
  drain(reactor_.clock().mono_ns() + kDrainMs * 1'000'000);
}

// Waits until everything logged is committed and everything committed is answered. Of a shard that
// was deposed nothing more will be; nor can it follow who leads now before this node starts again.
void Node::drain(int64_t deadline_ns) {
  bool committed = true, deposed = false;
  for (const Shard* shard : all_shards()) {
    const bool rest = shard->last_seq() > shard->commit_seq() && !shard->failed();
    if (rest && shard->serves()) committed = false;
    if (rest && !shard->serves()) deposed = true;
  }
  const bool late = reactor_.clock().mono_ns() >= deadline_ns;
  if (late) log_warning("not everything was committed and answered in time");
  if ((committed && (deposed || server_->front().drained())) || late) {
    in_order_ = true;
    log_info("stopped");
    end(ExitCode::kOk, "stopped");
    return;
  }
  reactor_.run_after(kDrainPollMs, [this, deadline_ns] { drain(deadline_ns); });
}

// A failed flush may not be retried: the pages that failed are marked clean, and the next flush
// would succeed falsely. The process ends; the next start recovers from what is on the device.
void Node::log_failed(const Status& status) {
  log_error("stopping: a write to the store failed; start again to recover",
            {{"reason", status.message()}});
  end(ExitCode::kIoError, status.message());
}

// What is in memory is not what is committed: the store is.
void Node::start_anew(std::string_view why) {
  if (stopping_) return;
  log_warning("starting anew from the store", {{"reason", why}});
  in_order_ = true;
  end(ExitCode::kAgain, why);
}

void Node::end(ExitCode code, std::string_view why) {
  stopping_ = true;
  system_.ended(code, why);
}

}  // namespace holdfast
