// See node.h.
#include "node/node.h"

#include <unistd.h>

#include <algorithm>
#include <functional>
#include <iterator>

#include "base/log.h"
#include "base/mutant.h"
#include "base/net/memory_conn.h"
#include "engine/mem_engine.h"
#include "engine/rocks_engine.h"
#include "node/cluster/full_device.h"
#include "node/cluster/group_role.h"
#include "node/cluster/storage_role.h"
#include "node/config/config.h"
#include "node/machine/machine_node.h"
#include "options/node_secret.h"
#include "options/option_table.h"
#include "replica/replica.h"
#include "replica/required_format.h"
#include "server/metrics/server_metrics.h"
#include "server/script_run.h"

namespace holdfast {

Node::Node(NodeSystem system, Options& options)
    : system_(std::move(system)),
      reactor_(system_.reactor),
      options_(options),
      role_(make_role()) {}

Node::~Node() {
  if (Gateway* gateway = system_.gateway) {
    gateway->take_back();
    gateway->own_node = nullptr;
  }
  if (!in_order_) return;
  if (commits_ != nullptr) commits_->close();
  engine_->close();  // no sooner: what is under way goes on asking it until now
  if (NodeDevices* devices = role_->devices()) devices->close();
}

std::unique_ptr<NodeRole> Node::make_role() {
  NodeRole::Hooks hooks;
  hooks.load = std::bind_front(&Node::load, this);
  hooks.stopping = [this] { return stopping_; };
  hooks.start_anew = [this](std::string_view why) { start_anew(why); };
  hooks.write_failed = [this](const Status& failure) { log_failed(failure); };
  hooks.cannot_open = [this](const Status& why) { cannot_open(why); };
  if (options_.mode == Mode::kStorage) {
    return std::make_unique<StorageRole>(system_, options_, set_aside_, std::move(hooks));
  }
  return std::make_unique<GroupRole>(system_, options_, std::move(hooks));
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
    disk.alone = role_->is_single();
    disk.of_machine = options_.machine_processes > 1;
    // A member of a group needs nobody's word for that: it goes on, and trusts its log no more.
    disk.accept_uncertain_tail = disk.alone && options_.engine_accept_uncertain_tail;
    engine_ = std::make_unique<DiskEngine>(reactor_, system_.disk, system_.random,
                                           options_.data_dir, disk);
  }
  return {};
}

std::vector<Shard*> Node::all_shards() const {
  std::vector<Shard*> all;
  if (const NodeDevices* devices = role_->devices()) all = devices->shards();
  std::ranges::copy(role_->hosted(), std::back_inserter(all));
  return all;
}

Status Node::open_nbd() {
  std::unique_ptr<NbdVolumes> volumes;
  if (NodeDevices* devices = role_->devices(); devices != nullptr && role_->is_single()) {
    volumes = local_volumes(reactor_, system_.random, devices->volumes());
  }
  auto opened = holdfast::open_nbd(system_, options_, std::move(volumes));
  if (opened.ok()) nbd_ = std::move(opened.value());
  return opened.status();
}

Status Node::start() {
  Status status = check_role(options_);
  if (status.ok()) status = label_.check();
  if (status.ok()) status = can_listen_for_nodes(system_.net, options_);
  if (status.ok()) make_network();
  if (status.ok()) status = make_server();
  // A process of a Machine leaves the common port to the others until it has loaded its store.
  if (status.ok() && system_.machine == nullptr) status = open_gateway();
  if (status.ok()) status = open_http();
  if (status.ok()) status = make_engine();
  if (status.ok()) status = recover();
  if (status.ok() && system_.machine != nullptr) status = open_gateway();
  if (status.ok()) keep_commits();
  if (status.ok()) status = role_->join(*server_);
  if (status.ok()) status = label_.look(*engine_);
  if (status.ok()) status = open_nbd();
  if (!status.ok()) return status;
  reactor_.add_turn_end(lifetime_.guard([this] { end_turn(); }));
  log_listening(addresses(), options_.resp_protected_mode,
                server_->front().access().acl().default_user().no_password());
  if (system_.machine == nullptr || system_.gateway == nullptr) return {};
  system_.machine->share_figures(*server_, *system_.gateway, lifetime_);
  while (!stopping_ && !MachineNode::is_ready(*server_, *system_.gateway)) system_.turn(true);
  return {};
}

// What stands between this node and others. A single server has it too, for when it gets company.
void Node::make_network() {
  Peering& peering = role_->peering();
  peering.on_notice = [this](const Message& message) { return take_notice(message); };
  peering.migrate = std::bind_front(&Node::migrate, this);
  peering.on_connected = [this](NodeId node) {
    shared_->connected(node);
    guard_->connected(node);
  };
  const auto adopt = [this](const SharedState& state, bool catching_up) {
    server_->adopt(state, catching_up);
    if (system_.gateway != nullptr) system_.gateway->adopt(state, catching_up);
    give_keys();
  };
  // A single server's users and settings must not replace those of a group that has begun.
  const auto shares_with = [this] { return role_->peering().brings_data() ? nullptr : net(); };
  const auto is_upgraded = [this] { return server_->hooks().store_format() >= StoreFormat::kOf04; };
  shared_ = std::make_unique<SharedKeeper>(
      reactor_, system_.disk, options_.engine_type == EngineType::kMem ? "" : options_.data_dir,
      SharedKeeper::Hooks{shares_with, adopt, system_.nonce, std::bind_front(&Node::belongs, this),
                          std::bind_front(&Node::give_keys, this), is_upgraded});
}

// Only the gateway of an older release needs the stored key, and it has that only as a peer or by
// the secret.
void Node::give_keys() {
  std::vector<std::string> keys = shared_->drawn_keys();
  if (system_.gateway != nullptr) system_.gateway->front().access().set_keys(keys);
  const bool is_alone = role_->is_single() && options_.cluster_secret.empty();
  if (is_upgrading_ && !is_alone && shared_->state().has_old_key()) {
    keys.push_back(shared_->state().key);
  }
  server_->front().access().set_keys(std::move(keys));
}

bool Node::belongs(NodeId peer) {
  const Peering& peering = role_->peering();
  const PeerLink& link = *net()->link(peer);
  if (peering.identity() != 0 && peering.identity() == link.cluster_identity()) return true;
  return !label_.is_labelled() &&
         (peering.knows_store(link.peer()) || mutant(Mutant::kShareWithNobody));
}

// The processes of a Machine have one copy of each shard. Without room for the file, the data is
// there all the same.
void Node::keep_commits() {
  if (commits_ != nullptr || role_->is_single() || system_.machine != nullptr) return;
  commits_ = std::make_unique<KeptCommits>(
      system_, KeptCommits::Hooks{std::bind_front(&Node::all_shards, this),
                                  std::bind_front(&Node::log_failed, this)});
  if (const Status opened = commits_->open(options_.data_dir); !opened.ok()) {
    log_warning("commits cannot be kept", {{"why", opened.message()}});
  }
}

void Node::end_turn() {
  upgrade_->look();
  if (is_upgrading_ && engine_->info().allows(StoreFormat::kOf04)) {
    is_upgrading_ = false;
    give_keys();
  }
  shared_->take_held();
  keep_commits();
  if (commits_ != nullptr) commits_->look();
  if (stopping_) return;
  if (const Status written = label_.look(*engine_); !written.ok()) log_failed(written);
}

bool Node::take_notice(const Message& message) {
  const NodeId from = message.from.node;
  if (const auto* figures = std::get_if<Figures>(&message.body)) {
    dashboard_->receive(from, *figures);
  } else if (const auto* time = std::get_if<TimeIs>(&message.body)) {
    timekeeper_->receive(from, *time);
  } else if (const auto* shared = std::get_if<SharedIs>(&message.body)) {
    shared_->receive(from, *shared);
  } else if (const auto* rank = std::get_if<RankIs>(&message.body)) {
    role_->peering().ranks.set(from, *rank);
  } else {
    // A link keeps StoreIs itself.
    return std::holds_alternative<StoreIs>(message.body) || guard_->intercepts(message);
  }
  return true;
}

// A new single server has no release to go back to. But if its store joins others before it is
// used, it must not finish their upgrade.
Status Node::set_first_format(const std::vector<RecoveredShard>& found) {
  const EngineInfo info = engine_->info();
  if (role_->is_single()) return info.is_new ? engine_->set_format(kNewestFormat) : Status();
  if (!role_->is_unused(found)) return {};
  if (Status forgotten = label_.forget_single(); !forgotten.ok()) return forgotten;
  return info.format == StoreFormat::kOf03 ? Status() : engine_->set_format(StoreFormat::kOf03);
}

// After a crash between the two writes, the store is still old, and knows its identity.
void Node::migrate() {
  Status written = label_.write();
  require_format(*engine_, StoreFormat::kOf03);
  if (written.ok() && engine_->info().is_old())
    written = Status::io("the format cannot be written");
  if (!written.ok()) log_failed(written);
}

Status Node::recover() {
  loading_ = Loading{.since_ms = reactor_.clock().wall_ms()};
  server_->set_loading(&*loading_);
  Result<std::vector<RecoveredShard>> found = role_->open(*engine_);
  if (!found.ok()) return found.status();
  if (Status set = set_first_format(found.value()); !set.ok()) return set;
  is_upgrading_ = !engine_->info().allows(StoreFormat::kOf04);
  give_keys();
  const EngineStats stats = engine_->stats();
  loading_->total_bytes = stats.record_bytes + stats.log_bytes;
  if (const Status hosted = role_->recover(found.value()); !hosted.ok()) {
    return {hosted.code(), "data.dir " + options_.data_dir + ": " + hosted.message()};
  }
  if (role_->is_single() && engine_->info().is_old()) {
    return Status::io("data.dir " + options_.data_dir + ": the store cannot be migrated");
  }
  upgrade_ = std::make_unique<UpgradeKeeper>(*engine_, *role_);
  const auto find = [this](ShardId id) {
    Shard* with_slots = shards().find(id);
    return with_slots != nullptr ? with_slots : server_->router().find_hosted(id);
  };
  guard_ = std::make_unique<CommitGuard>(
      system_, *role_, set_aside_,
      CommitGuard::Hooks{find, std::bind_front(&Node::start_anew, this),
                         std::bind_front(&Node::log_failed, this)});
  server_->set_loading(nullptr);
  loading_.reset();
  return {};
}

void Node::tell_progress() {
  constexpr int64_t kEveryMs = 5000;
  const int64_t now_ms = reactor_.clock().wall_ms();
  if (now_ms - std::max(loading_->since_ms, loading_->told_ms) < kEveryMs) return;
  loading_->told_ms = now_ms;
  log_info("still loading", {{"loaded_mb", loading_->loaded_bytes >> 20},
                             {"total_mb", loading_->total_bytes >> 20}});
}

Status Node::load(const RecoveredShard& found, ShardOptions shard, HostedShard& hosted) {
  hosted.keyspace = std::make_unique<Keyspace>(shards().hash_seed());
  hosted.keyspace->set_limits(options_.collections);
  shard.id = found.shard;
  shard.checkpoint_log_bytes = options_.checkpoint_log_bytes;
  shard.memory_is_short = [this](uint64_t more) {
    // What is still to come takes more memory than it has bytes.
    const uint64_t most = options_.memory_limit_or_default() / 8 * (more > 0 ? 6 : 7);
    return most > 0 && system_.facts.memory_used() + more > most;
  };
  if (system_.turn) shard.turn = [this] { system_.turn(true); };
  shard.loading = [this](uint64_t bytes) {
    if (!loading_) return;
    loading_->loaded_bytes += bytes;
    tell_progress();
    if (system_.turn) system_.turn(false);
  };
  shard.random = &system_.random;
  shard.replica = role_->peering().replica_options();
  shard.hooks = role_->peering().replica_hooks();
  hosted.shard = std::make_unique<Shard>(reactor_, hosted.engine ? *hosted.engine : *engine_,
                                         *hosted.keyspace, std::move(shard));
  hosted.shard->events().on_outdated = [this](std::string_view why) { start_anew(why); };
  // A checkpoint would keep the old release out, before a majority is known to run this one.
  hosted.shard->checkpoint().is_held = [this, &copy = *hosted.shard] {
    if (role_->is_single() || !engine_->info().is_old()) return false;
    return copy.replica() == nullptr || !copy.replica()->core().leader().valid();
  };
  const Result<RecoveryReport> recovered = hosted.shard->recover(found);
  if (!recovered.ok()) return recovered.status();
  log_line(hosted.shard->last_seq() == 0 ? LogLevel::kDebug : LogLevel::kInfo, "recovered",
           {{"engine", engine_->info().name},
            {"durability", find_option("durability")->get(options_)},
            {"shard", uint64_t{found.shard}},
            {"records", recovered.value().records},
            {"entries", recovered.value().entries},
            {"ms", recovered.value().milliseconds},
            {"seq", hosted.shard->last_seq()}});
  return {};
}

Status Node::make_server() {
  timekeeper_ = std::make_unique<Timekeeper>(reactor_, [this] { return net(); });
  ServerHooks hooks = system_.facts;
  hooks.problems = [this] { return own_problems(); };
  hooks.lets_expire = std::bind_front(&Timekeeper::lets_expire, timekeeper_.get());
  hooks.shutdown = [this] { stop(); };
  hooks.rewrite = [this](const Options& options) {
    // The next start must not refuse what is saved.
    if (Status fits = check_role(options); !fits.ok()) return fits;
    return rewrite_config(options, system_.disk, server_->hooks().store_format());
  };
  hooks.disk = &system_.disk;
  if (NodeDevices* devices = role_->devices()) {
    hooks.set_aside = &set_aside_;
    hooks.wal = &devices->wal();
    hooks.volumes = &devices->volumes();
  }
  if (Gateway* gateway = system_.gateway) {
    hooks.gateway = &gateway->front();
    hooks.take_back = [gateway] { gateway->take_back(); };
    hooks.while_busy = [this, gateway] {
      gateway->serve_while_busy(std::bind_front(&ScriptRun::answer, server_->scripting().running));
    };
  }
  hooks.shared = shared_.get();
  hooks.store_format = [this] {
    return upgrade_ == nullptr ? StoreFormat() : engine_->info().format;
  };
  hooks.belonging = [this, &peering = role_->peering()] {
    return Belonging{peering.identity(), label_.is_labelled(), label_.is_nobody(),
                     peering.brings_data()};
  };
  hooks.order_founding = [this] { label_.order_founding(); };
  hooks.client_address = [this](NodeId node) { return role_->peering().client_address(node); };
  hooks.group_peer = [this](NodeId node) { return role_->peering().peer(node); };
  hooks.log_failed = [this](const Status& failure) { log_failed(failure); };
  role_->add_hooks(hooks);
  server_ = std::make_unique<Server>(reactor_, system_.net, system_.random, options_, shards(),
                                     std::move(hooks));
  dashboard_ = std::make_unique<Dashboard>(system_, *server_, [this] { return net(); });
  look_for_problems();
  hand_over_when_full(reactor_, [this] { return all_shards(); }, lifetime_.alive());
  const Status users = server_->front().access().load_users();
  if (!users.ok()) return users;
  shared_->draw_key(options_);
  shared_->load();
  if (shared_->state().has_passwords()) {
    if (Status secret = check_secret(options_); !secret.ok()) return secret;
  }
  return server_->listen();
}

// The gateway outlives the node, and so does the reactor that the connection needs.
std::unique_ptr<Conn> Node::connect_own_gateway(const std::string& address) {
  Clients& clients = server_->front().clients();
  if (clients.addresses().empty()) return nullptr;  // it is stopping
  const bool own =
      address == clients.addresses()[0].to_string() || address == role_->address_at_gateway();
  if (!own) return nullptr;
  auto [dials, accepts] =
      connect_in_memory(system_.gateway->context().reactor, Address::unix_socket("gateway"));
  clients.adopt(std::move(accepts)).has_secret = true;
  return std::move(dials);
}

// The gateway's port may be open since an earlier node of this process.
Status Node::open_gateway() {
  if (system_.gateway == nullptr) return {};
  system_.gateway->context().connect_own_node =
      [this, alive = lifetime_.alive()](const std::string& address) {
        return *alive ? connect_own_gateway(address) : nullptr;
      };
  system_.gateway->context().current_address =
      [this, alive = lifetime_.alive()](const std::string& address) {
        if (!*alive || address != role_->address_at_gateway()) return address;
        if (!role_->is_single()) return role_->peering().client_address(options_.cluster_node);
        return server_->addresses().empty() ? address : server_->addresses()[0].to_string();
      };
  system_.gateway->own_node = server_.get();
  if (!system_.gateway->addresses().empty()) return {};
  if (system_.machine != nullptr) return system_.gateway->listen(system_.machine->common);
  return system_.gateway->listen(with_only_port(options_, options_.gateway_port));
}

Status Node::open_http() {
  HttpPages pages;
  pages.why_not_ready = [this] { return why_not_ready(*server_); };
  pages.add_metrics = [this](MetricSheet& sheet) {
    add_server_metrics(&*server_, sheet, [&] {
      if (system_.gateway != nullptr) system_.gateway->add_own_section(sheet);
    });
  };
  auto opened = holdfast::open_http(system_, server_->front(), std::move(pages));
  if (opened.ok()) http_ = std::move(opened.value());
  if (http_ == nullptr) return opened.status();
  dashboard_->open(*http_);
  return opened.status();
}

// Those that the server cannot see for itself.
std::vector<Problem> Node::own_problems() const {
  std::vector<Problem> found = timekeeper_->problems();
  std::ranges::move(shared_->problems(), std::back_inserter(found));
  std::ranges::move(set_aside_.problems(), std::back_inserter(found));
  std::ranges::move(role_->problems(), std::back_inserter(found));
  std::ranges::move(label_.problems(), std::back_inserter(found));
  if (guard_ != nullptr) std::ranges::move(guard_->problems(), std::back_inserter(found));
  return found;
}

void Node::look_for_problems() {
  constexpr int64_t kLookMs = 1000, kQuietLooks = 5;
  reactor_.run_after(from_ms(kLookMs), lifetime_.guard([this] {
    // A node that has just started still misses its peers and its primary, which is no news.
    const bool alone =
        options_.mode == Mode::kStandalone && options_.replication == Replication::kNone;
    if (alone || ++looks_ > kQuietLooks) problems_.look(find_problems(*server_));
    look_for_problems();
  }));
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
  const MonoTime deadline = reactor_.clock().mono() + kHandOverTime;
  if (system_.machine == nullptr || system_.gateway == nullptr) return hand_over(deadline);
  reactor_.run_after(MachineNode::kStopDelay, [this, deadline] { hand_over(deadline); });
}

// Waits until this node leads no more and hears who does, or cannot hand over. Who leads next needs
// its answers, or waits for its lease to pass.
void Node::hand_over(MonoTime deadline) {
  const BootTime now = reactor_.clock().boot();
  const bool handing = std::ranges::any_of(all_shards(), [this, now](const Shard* shard) {
    if (shard->failed()) return false;
    const ReplicaCore& core = shard->replica()->core();
    const bool led = std::ranges::find(led_, shard) != led_.end();
    return shard->serves() ? core.hands_over() : led && !core.hears_leader(now);
  });
  if (handing && reactor_.clock().mono() < deadline) {
    reactor_.run_after(kDrainPollTime, [this, deadline] { hand_over(deadline); });
    return;
  }
  drain_gateway(reactor_.clock().mono() + kDrainTime);
}

// It is a client of this node, too: until its own clients are answered it has to hear MOVED here.
void Node::drain_gateway(MonoTime deadline) {
  const bool answered = system_.gateway == nullptr || system_.gateway->drained();
  if (!answered && reactor_.clock().mono() < deadline) {
    reactor_.run_after(kDrainPollTime, [this, deadline] { drain_gateway(deadline); });
    return;
  }
  server_->front().clients().stop();
  drain(reactor_.clock().mono() + kDrainTime);
}

// Waits until everything logged is committed and everything committed is answered. Of a shard that
// was deposed nothing more will be; nor can it follow who leads now before this node starts again.
void Node::drain(MonoTime deadline) {
  bool committed = true, deposed = false;
  for (const Shard* shard : all_shards()) {
    const bool rest = shard->last_seq() > shard->commit_seq() && !shard->failed();
    if (rest && shard->serves()) committed = false;
    if (rest && !shard->serves()) deposed = true;
  }
  const bool late = reactor_.clock().mono() >= deadline;
  if (late) log_warning("not everything was committed and answered in time");
  if ((committed && (deposed || server_->front().drained())) || late) {
    in_order_ = true;
    log_info("stopped");
    end(ExitCode::kOk, "stopped");
    return;
  }
  reactor_.run_after(kDrainPollTime, [this, deadline] { drain(deadline); });
}

void Node::cannot_open(const Status& why) {
  log_error("stopping: a shard cannot be opened", {{"reason", why.message()}});
  end(ExitCode::kIoError, why.message());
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
