// See cluster_agent.h.
#include "node/cluster/cluster_agent.h"

#include <algorithm>
#include <tuple>

#include "base/log.h"
#include "base/mutant.h"
#include "node/cluster/group.h"
#include "replica/replica.h"

namespace holdfast {
namespace {

constexpr Duration kSuspectTime = 1s;

// Clients are sent to this address: it has to be one that they can use.
Status check_announced(const Options& options) {
  const std::string& address = options.cluster_announce;
  if (address.empty()) {
    if (std::ranges::none_of(options.resp_bind, listens_everywhere)) return {};
    return Status::invalid(
        "cluster.announce: empty, and resp.bind names no address that others could use; allowed: "
        "HOST:PORT");
  }
  const Result<Address> parsed = Address::parse(address);
  if (parsed.ok() && !listens_everywhere(parsed.value().host)) return {};
  return Status::invalid("cluster.announce: \"" + address +
                         "\" is not an address that others can use; allowed: HOST:PORT");
}

// The data is a single server's, and has never been a member of a shard.
bool is_nobodys_copy(const Shard& copy) {
  const ReplicaCore& core = copy.replica()->core();
  const bool was_member = core.epoch() != 0 && core.promised().voted_for == 0;
  return !was_member && core.last().seq != 0;
}

}  // namespace

ClusterAgent::ClusterAgent(const NodeSystem& system, const Options& options, Hooks hooks)
    : system_(system), reactor_(system.reactor), options_(options), hooks_(std::move(hooks)) {
  self_.node = options.cluster_node;
}

Status ClusterAgent::check(const Options& options) {
  if (options.cluster_node == 0) {
    return Status::invalid("cluster.node: not given; allowed: a number that no other node has");
  }
  if (options.cluster_coordinators.empty()) {
    return Status::invalid("cluster.coordinators: empty; allowed: at least one");
  }
  for (const GroupMember& coordinator : options.cluster_coordinators) {
    if (coordinator.node == options.cluster_node) {
      return Status::invalid("cluster.node: " + std::to_string(options.cluster_node) +
                             " is a coordinator's; allowed: a number that no other node has");
    }
  }
  if (options.mode != Mode::kStorage) return {};
  if (options.replication != Replication::kNone) {
    return Status::invalid(
        "cluster.replication: a storage node is told by the coordinators who "
        "leads; allowed: none");
  }
  const Result<Address> listen = Address::parse(options.cluster_listen);
  if (!listen.ok()) {
    return Status::invalid("cluster.listen: \"" + options.cluster_listen +
                           "\" is not an address; allowed: HOST:PORT");
  }
  if (options.cluster_zone.size() > NodeReport::kMaxAddress) {
    return Status::invalid("cluster.zone: " + std::to_string(options.cluster_zone.size()) +
                           " bytes; allowed: at most " + std::to_string(NodeReport::kMaxAddress));
  }
  if (const Status announced = check_announced(options); !announced.ok()) return announced;
  return check_durable(options);
}

ReplicaOptions ClusterAgent::replica_options() const {
  ReplicaOptions replica;
  replica.self.node = options_.cluster_node;
  replica.coordinated = true;
  replica.lease_reads = options_.cluster_lease_reads;
  replica.silence = from_ms(options_.cluster_failure_timeout_ms);
  // Coordinators replace a primary as soon as it reports a stall, so a slow disk must be given as
  // much time as a silent node.
  replica.stalled_after = std::max(replica.stalled_after, replica.silence);
  return replica;
}

ReplicaHooks ClusterAgent::replica_hooks() {
  ReplicaHooks hooks;
  hooks.send = lifetime_.guard([this](const Message& message) {
    if (peers_ == nullptr) return;
    if (message.to == kCoordinatorMember) return send_to_coordinators(message);
    peers_->send(message);
  });
  hooks.link = [this, alive = lifetime_.alive()](NodeId node) {
    return *alive && peers_ != nullptr ? peers_->link(node) : nullptr;
  };
  hooks.rank = [this, alive = lifetime_.alive()](NodeId node) {
    return *alive ? ranks.of(node) : 0;
  };
  return hooks;
}

Status ClusterAgent::start(StoreId store, const std::string& resp_address) {
  self_.store = store;
  resp_address_ = resp_address;
  PeerHooks hooks;
  hooks.on_message = [this](const Message& message) { on_message(message); };
  hooks.on_link = [this](const Member& peer, bool up) { on_link(peer, up); };
  peers_ = std::make_unique<PeerNet>(reactor_, system_.net, system_.random,
                                     link_identity(options_, self_), system_.peers,
                                     std::move(hooks), system_.nonce);
  if (options_.mode == Mode::kStorage) {
    const Status listening = peers_->listen(Address::parse(options_.cluster_listen).value());
    if (!listening.ok()) return listening;
    peers_->accept_unknown();  // others may have a newer map
  }
  reactor_.add_turn_end(lifetime_.guard([this] { peers_->flush(); }));
  if (options_.mode == Mode::kStorage) {
    auto kept = KeptMap::open(reactor_, system_.disk, options_.data_dir, options_.cluster_id);
    if (kept.ok()) {
      if (const std::string& found = kept.value()->found(); !found.empty()) {
        take_map({kept.value()->found_revision(), std::make_shared<const std::string>(found),
                  kept.value()->found_identity()},
                 true);
      }
      kept_ = std::move(kept.value());
      kept_->on_failure = hooks_.write_failed;
    } else {  // a full device, say: the data are there all the same
      log_warning("the cluster map cannot be kept", {{"why", kept.status().message()}});
    }
  }
  look_for_coordinators();  // no sooner, as they are told the identity that was kept
  report_later();
  return {};
}

void ClusterAgent::look_for_coordinators() {
  const std::vector<GroupMember> before =
      std::exchange(coordinators_, options_.cluster_coordinators);
  for (const GroupMember& each : map_.coordinators) {
    if (!is_coordinator(each.node)) coordinators_.push_back(each);
  }
  for (const GroupMember& each : before) {
    if (!is_coordinator(each.node)) peers_->remove_peer(each.node);
  }
  for (const GroupMember& each : coordinators_) {
    std::vector<Address> places{Address::tcp(each.host, each.port)};
    const auto known = std::ranges::find(map_.coordinators, each.node, &GroupMember::node);
    if (known != map_.coordinators.end() && (known->host != each.host || known->port != each.port))
      places.push_back(Address::tcp(known->host, known->port));
    peers_->set_peer(each.node, std::move(places), 0, Dial::kWe);
  }
}

bool ClusterAgent::is_coordinator(NodeId node) const {
  return std::ranges::contains(coordinators_, node, &GroupMember::node);
}

// To all of them: who leads knows what to do with it.
void ClusterAgent::send_to_coordinators(const Message& message) {
  for (const GroupMember& coordinator : coordinators_) {
    peers_->send_to(coordinator.node, message);
  }
}

void ClusterAgent::on_link(const Member& peer, bool up) {
  log_debug(up ? "node connected" : "node disconnected", {{"node", uint64_t{peer.node}}});
  if (up) connected(peer.node);
  for (const auto& [id, hosted] : shards_) {
    if (up && hosted.moves != nullptr) hosted.moves->connected(peer.node);
  }
  if (!up) {
    for (const auto& [id, hosted] : shards_) hosted.shard->disconnected(peer);
  } else if (is_coordinator(peer.node)) {
    report_weights();  // Without them, a new coordinator would balance by the number of slots.
    report();
  }
}

void ClusterAgent::on_message(const Message& message) {
  if (on_notice(message)) return;
  if (const auto* map = std::get_if<MapIs>(&message.body)) {
    if (message.from != kCoordinatorMember) return;
    return map->revision == 0 ? tell_map() : take_map(*map);
  }
  if (const auto* published = std::get_if<Published>(&message.body)) {
    if (hooks_.published) hooks_.published(*published);
    return;
  }
  if (const auto* busy = std::get_if<Busy>(&message.body)) {
    if (hooks_.busy) hooks_.busy(busy->node);
    for (const auto& [id, hosted] : shards_) {
      hosted.shard->replica()->step(MemberBusy{message.from});
    }
    return;
  }
  // Copies stay as they are until the coordinators have sent a migrated map.
  if (map_.is_old() || hooks_.has_old_store()) return;
  const Member& from = message.from;
  if (refuses_map_ && (from == kCoordinatorMember || !map_.knows_store(from.store))) return;
  if (comes_late_) return;
  if (const auto* step = std::get_if<TransactionStep>(&message.body)) {
    if (hooks_.step) hooks_.step(from.node, *step->step);
    return;
  }
  if (const auto* answer = std::get_if<CommitIs>(&message.body)) {
    if (hooks_.commit_answered) hooks_.commit_answered(message.shard, *answer);
    return;
  }
  const auto found = shards_.find(message.shard);
  if (found == shards_.end()) return;
  if (const auto* evict = std::get_if<Evict>(&message.body)) {
    if (hooks_.evict) hooks_.evict(*found->second.shard, *evict);
    return;
  }
  const bool moves = std::holds_alternative<Pull>(message.body) ||
                     std::holds_alternative<Pulled>(message.body) ||
                     std::holds_alternative<Verdict>(message.body);
  if (moves && found->second.moves == nullptr) return;
  if (moves) return found->second.moves->receive(message);
  Replica& replica = *found->second.shard->replica();
  const auto* hand_over = std::get_if<HandOverTo>(&message.body);
  if (hand_over == nullptr) {
    replica.receive(message);
  } else if (message.from == kCoordinatorMember && replica.core().serving() &&
             replica.core().epoch() == message.epoch) {
    replica.step(HandOver{hand_over->to});
  }
}

// Coordinators that know of no cluster ask for it.
void ClusterAgent::tell_map() {
  auto encoded = std::make_shared<const std::string>(encode_cluster_map(map_));
  send_to_coordinators({0, 0, self_, kCoordinatorMember, MapIs{map_.revision, std::move(encoded)}});
}

void ClusterAgent::take_map(const MapIs& message, bool kept) {
  const bool newer = message.revision > map_.revision || mutant(Mutant::kTakeOlderMap);
  if (!newer || message.map == nullptr) return;
  Result<ClusterMap> decoded = decode_cluster_map(*message.map);
  if (!decoded.ok() || decoded.value().revision != message.revision) {
    log_warning("a cluster map that cannot be read", {{"why", decoded.status().message()}});
    return;
  }
  if (!kept && decoded.value().is_old()) {
    if (std::exchange(was_sent_old_map_, true)) return;
    return log_warning("a cluster map is refused", {{"why", refusal_text(Refusal::kOlderRelease)}});
  }
  // A clone has its new identity only in its label.
  decoded.value().identity =
      kept && message.identity != 0 && identity() != 0 ? identity() : message.identity;
  if (kept) forget_addresses_if_moved(decoded.value());
  comes_late_ = !kept && has_begun_without_single(decoded.value());
  refuses_map_ = comes_late_ || is_foreign(decoded.value());
  if (refuses_map_) return;
  for (const NodeRecord& node : map_.nodes) {
    const bool forgotten = decoded.value().node(node.id) == nullptr;
    if (forgotten && node.id != self_.node) peers_->remove_peer(node.id);
  }
  map_ = std::move(decoded.value());
  slots_ = SlotOwners(map_);
  if (identity() == 0) set_identity(map_.identity);
  look_for_coordinators();
  if (map_.is_old()) return;  // It only says which cluster is this node's.
  if (hooks_.has_old_store() && !map_.shards.empty()) migrate();
  if (kept_ != nullptr) kept_->keep(message.revision, message.map, map_.identity);
  if (hooks_.look_at_devices && !kept) hooks_.look_at_devices(map_);
  if (options_.mode == Mode::kStorage) {
    for (const NodeRecord& node : map_.nodes) {
      const Result<Address> address = Address::parse(node.address);
      if (node.id == self_.node || !address.ok()) continue;
      peers_->set_peer(node.id, address.value());
      if (node.state == NodeState::kUp) peers_->hurry(node.id);
    }
    if (kept) devices_seen_ = map_.revision;
    let_go(kept);
    host_missing();
    for (const ClusterShard& shard : map_.shards) {
      const auto hosted = shards_.find(shard.id);
      if (hosted != shards_.end()) hosted->second.shard->replica()->step(LearnerIs{shard.learner});
    }
  }
  for (const auto& [id, hosted] : shards_) {
    if (hosted.moves != nullptr) hosted.moves->map_changed(map_);
  }
  if (hooks_.map_changed) hooks_.map_changed(map_);
}

const std::string& ClusterAgent::link_address() const {
  return options_.cluster_announce_links.empty() ? options_.cluster_listen
                                                 : options_.cluster_announce_links;
}

// A disk that starts at another address may be a clone, whose map leads to the original cluster.
// The processes of one server get new ports, and a new secret, at each start.
void ClusterAgent::forget_addresses_if_moved(ClusterMap& kept) const {
  if (options_.machine_processes > 1) return;
  const NodeRecord* own = kept.node(self_.node);
  if (own == nullptr || own->address == link_address() || mutant(Mutant::kMeetAnybody)) return;
  for (NodeRecord& node : kept.nodes) node.address = node.resp_address = "";
  kept.coordinators.clear();
}

bool ClusterAgent::has_only_copy() const {
  return map_.shards.empty() && shards_.size() == 1 && shards_.contains(1) &&
         is_nobodys_copy(*shards_.at(1).shard);
}

bool ClusterAgent::knows_store(const Member& store) const {
  if (map_.shards.empty()) return false;
  return is_coordinator(store.node) ? !refuses_map_ : map_.knows_store(store.store);
}

// A kept map without an identity is of the same cluster if it knows at least half of the members of
// a shard. Fewer prove nothing: the releases without identities made strangers members, though
// never a majority, since those did not answer.
bool ClusterAgent::is_foreign(const ClusterMap& map) const {
  if (map.identity != 0 && identity() != 0) return map.identity != identity();
  if (map_.shards.empty()) return !may_join(map.identity);
  const auto has_view = [](const ClusterShard& shard) {
    return !shard.record.active.members.empty();
  };
  const auto is_known = [&](const ClusterShard& shard) {
    const std::vector<Member>& members = shard.record.active.members;
    const auto known = std::ranges::count_if(
        members, [this](const Member& member) { return map_.knows_store(member.store); });
    return known > 0 && 2 * known >= std::ssize(members);
  };
  return std::ranges::any_of(map_.shards, has_view) && std::ranges::none_of(map.shards, is_known);
}

// A cluster that begins with a single server's data makes it the only member of shard 1, and waits
// for its promise. Any other shard 1 has another history, which would replace that data.
bool ClusterAgent::has_begun_without_single(const ClusterMap& map) const {
  if (map.shards.empty() || !has_only_copy()) return false;
  const ClusterShard* first = map.shard(1);
  return first == nullptr || first->record.active.members != std::vector{self_};
}

std::vector<Problem> ClusterAgent::problems() const {
  const auto refuses = [this](const GroupMember& coordinator) {
    const PeerLink* link = peers_->link(coordinator.node);
    return link != nullptr && link->refused_as_stranger();
  };
  if (!refuses_map_ && std::ranges::none_of(coordinators_, refuses)) return {};
  if (has_only_copy()) {
    return {{"late-single",
             "this node has the data of a single server, but the cluster has begun without it. "
             "Start it as a single server again and copy its keys with holdfast import, or start "
             "it with an empty data.dir"}};
  }
  return {{"stranger",
           "this node belongs to another cluster than the coordinators that it finds, so it keeps "
           "its data and does not join them. Check cluster.coordinators, and that this node and "
           "the coordinators have their own disks"}};
}

bool ClusterAgent::is_member(const ClusterShard& shard) const {
  const ShardRecord& record = shard.record;
  return record.active.has(self_) || record.forming.has(self_) || shard.learner == self_;
}

// A member that was one before has forgotten what it promised then: nobody who led before the
// present view may count on it.
void ClusterAgent::host_missing() {
  for (const ClusterShard& shard : map_.shards) {
    if (!is_member(shard) || shards_.contains(shard.id)) continue;
    hooks_.host(shard);
    const auto hosted = shards_.find(shard.id);
    const Epoch active = shard.record.active.epoch;
    if (hosted != shards_.end() && active != 0) {
      hosted->second.shard->replica()->step(LeftOut{active});
    }
  }
}

bool ClusterAgent::is_left_out(const Shard& copy) const {
  const ReplicaCore& core = copy.replica()->core();
  if (is_nobodys_copy(copy)) return false;
  const ClusterShard* shard = map_.shard(copy.id());
  if (shard == nullptr) return copy.id() <= map_.last_shard;
  if (is_of_past_era(copy)) return true;
  const Epoch active = shard->record.active.epoch;
  return active != 0 && active >= core.epoch() && !is_member(*shard);
}

// The shard was rescued without this copy, whose log may have entries that the shard's lacks.
bool ClusterAgent::is_of_past_era(const Shard& copy) const {
  const ClusterShard* shard = map_.shard(copy.id());
  const Epoch promised = copy.replica()->core().epoch();
  return shard != nullptr && promised != 0 && era_of(promised) < era_of(shard->record.active.epoch);
}

// A map that this node kept may be of a version that knows of no devices.
void ClusterAgent::let_go(bool kept) {
  std::vector<std::tuple<ShardId, Epoch, bool>> gone;
  for (const auto& [id, hosted] : shards_) {
    if (!is_left_out(*hosted.shard) || (kept && hosted.moves == nullptr)) continue;
    const ClusterShard* shard = map_.shard(id);
    // Such a copy stays in its era, so that it is still known for what it is after a restart.
    const bool may_be_last = shard == nullptr || is_of_past_era(*hosted.shard);
    const Epoch epoch = may_be_last ? hosted.shard->epoch() + 1 : shard->record.active.epoch;
    if (hosted.moves != nullptr) {
      gone.emplace_back(id, epoch, may_be_last);
    } else {
      hosted.shard->replica()->step(LeftOut{epoch});  // NodeDevices looks at the rest
    }
  }
  for (const auto& [id, epoch, may_be_last] : gone) hooks_.let_go(id, epoch, may_be_last);
}

// Again when the map is kept: see NodeDevices::look_at().
void ClusterAgent::look_at_devices() {
  if (devices_seen_ == map_.revision || !has_kept(map_.revision)) return;
  devices_seen_ = map_.revision;
  if (hooks_.look_at_devices) hooks_.look_at_devices(map_);
}

void ClusterAgent::add(ShardId id, Shard& shard) {
  Moves::Hooks hooks;
  hooks.links = replica_hooks();
  hooks.slots_changed = [this] {
    hooks_.slots_changed();
    report_loads();
  };
  hooks.chunk_bytes = system_.move_chunk_bytes;
  hooks.serves_clients = [this] { return serves_clients_; };
  hooks.pause = [this] { return pause_of_moves(); };
  auto moves = std::make_unique<Moves>(reactor_, shard, system_.random, std::move(hooks));
  moves->map_changed(map_);
  shards_[id] = {&shard, std::move(moves)};
  const ClusterShard* known = map_.shard(id);
  if (known != nullptr) shard.replica()->step(LearnerIs{known->learner});
}

std::vector<HeldSlots> ClusterAgent::slots_of(ShardId id) const {
  const Hosted& hosted = shards_.at(id);
  if (is_left_out(*hosted.shard)) return {};
  if (auto held = hosted.moves->held_slots()) return std::move(*held);
  std::vector<HeldSlots> held;
  const ClusterShard* shard = map_.shard(id);
  if (shard == nullptr) return held;
  for (const SlotRange& slots : shard->slots) held.push_back({slots, 0});
  return held;
}

// --- what the coordinators are told ---

void ClusterAgent::report_later() {
  reactor_.run_after(kReportInterval, lifetime_.guard([this] {
    report();
    report_later();
  }));
}

Duration ClusterAgent::pause_of_moves() const {
  const uint64_t rate = options_.cluster_move_rate;
  if (rate == 0) return 0s;
  return Duration(system_.move_chunk_bytes * std::nano::den / rate);
}

void ClusterAgent::report() {
  look_at_devices();
  constexpr uint64_t kSomeCommands = 5;  // fewer may be an operator's
  if (hooks_.commands) {
    const uint64_t before = std::exchange(commands_, hooks_.commands());
    serves_clients_ = commands_ - before >= kSomeCommands;
  }
  NodeReport report;
  report.revision = map_.revision;
  if (options_.mode == Mode::kStorage) report.address = link_address();
  report.resp_address = resp_address_;
  const BootTime now = reactor_.clock().boot();
  for (const auto& [id, hosted] : shards_) {
    if (report.replicas.size() == NodeReport::kMaxReplicas) break;
    const ReplicaCore& core = hosted.shard->replica()->core();
    report.replicas.push_back({id, core.role(), core.epoch(), core.last().seq,
                               hosted.shard->replica()->known_commit().seq,
                               hosted.shard->accepts_writes(), core.disk_stalled(now),
                               core.hears_leader(now), core.promised().voted_for != 0,
                               !core.trusted() || !core.whole()});
  }
  std::erase_if(suspects_, [now](const auto& each) { return each.second < now; });
  for (const auto& [node, until] : suspects_) {
    if (report.suspects.size() < NodeReport::kMaxSuspects) report.suspects.push_back(node);
  }
  report.zone = options_.cluster_zone;
  report.unheard = unheard();
  send_to_coordinators({0, 0, self_, kCoordinatorMember, std::move(report)});
  constexpr Duration kLoadsInterval = 1s;
  const bool moving = std::ranges::any_of(shards_, [](const auto& each) {
    return each.second.moves != nullptr && each.second.moves->active();
  });
  if (moving || now - loads_told_at_ >= kLoadsInterval) report_loads();
  if (now - weights_told_at_ >= kLoadsInterval) report_weights();
  announce_rank(options_, std::ranges::any_of(shards_, [](const auto& each) {
                  return each.second.shard->engine().out_of_space();
                }));
}

void ClusterAgent::report_weights() {
  weights_told_at_ = reactor_.clock().boot();
  if (hooks_.weights) send_to_coordinators({0, 0, self_, kCoordinatorMember, hooks_.weights()});
}

std::vector<NodeId> ClusterAgent::unheard() const {
  std::vector<NodeId> nodes;
  for (const NodeRecord& node : map_.nodes) {
    const PeerLink* link = peers_->link(node.id);  // a gateway has none
    if (link == nullptr || link->hears() || node.state == NodeState::kDown) continue;
    if (nodes.size() < NodeReport::kMaxSuspects) nodes.push_back(node.id);
  }
  return nodes;
}

// Tells what the map has to follow.
void ClusterAgent::report_loads() {
  if (!map_.elastic || peers_ == nullptr) return;
  loads_told_at_ = reactor_.clock().boot();
  Loads loads;
  for (const auto& [id, hosted] : shards_) {
    if (hosted.moves == nullptr) continue;
    if (auto load = hosted.moves->load()) loads.shards.push_back(std::move(*load));
  }
  if (loads.shards.empty()) return;
  send_to_coordinators({0, 0, self_, kCoordinatorMember, std::move(loads)});
}

void ClusterAgent::suspect(NodeId node) {
  suspects_[node] = reactor_.clock().boot() + kSuspectTime;
}

bool ClusterAgent::publish(const Published& message) {
  bool to_all = true;
  for (const NodeRecord& node : map_.nodes) {
    const PeerLink* link = peers_->link(node.id);
    if (link == nullptr || !link->up()) continue;
    const Message to_node{0, 0, self_, {node.id, 0}, message};
    if (peers_->send(to_node) != SendResult::kQueued) to_all = false;
  }
  return to_all;
}

bool ClusterAgent::send_step(NodeId to, ShardId shard, std::string step) {
  if (peers_ == nullptr || to == self_.node) return false;
  const TransactionStep body{std::make_shared<const std::string>(std::move(step))};
  // A decision has to leave before the reply that its commit releases. Otherwise a home that is
  // lost for good in between takes the acknowledged writes of other shards with it.
  reactor_.run_after_events(lifetime_.guard([this] {
    if (peers_ != nullptr) peers_->flush();
  }));
  return peers_->send({shard, 0, self_, {to, 0}, body}) == SendResult::kQueued;
}

void ClusterAgent::ask_to_evict(Shard& shard, const Evict& evict) {
  const Member& primary = shard.replica()->core().leader();
  const PeerLink* link = peers_ == nullptr ? nullptr : peers_->link(primary.node);
  if (link != nullptr && link->up()) shard.replica()->send(evict, primary);
}

void ClusterAgent::ask_for_commit(Shard& copy) {
  const ClusterShard* shard = map_.shard(copy.id());
  const PeerLink* link = shard == nullptr ? nullptr : peers_->link(shard->primary().node);
  if (link == nullptr || !link->up()) return;
  Replica& replica = *copy.replica();
  replica.send(CommitIs{replica.possible_commit(), CommitIs::kAsked}, shard->primary());
}

// --- what others ask ---

// The map may still have this node at an address that is now another's. Its gateway would then take
// that other node for its own.
std::string ClusterAgent::client_address(NodeId node) const {
  if (node == self_.node && !resp_address_.empty()) return resp_address_;
  const NodeRecord* known = map_.node(node);
  return known == nullptr ? std::string() : known->resp_address;
}

std::string ClusterAgent::address_of(SlotId slot) const {
  const ShardId owner = slots_.owner(slot);
  const auto here = shards_.find(owner);
  const ShardId gone_to = here == shards_.end() ? 0 : here->second.moves->gone_to(slot);
  const ClusterShard* shard = map_.shard(gone_to != 0 ? gone_to : owner);
  return shard == nullptr ? std::string() : client_address(shard->primary().node);
}

GroupPeer ClusterAgent::peer(NodeId node) const {
  return peers_ == nullptr ? GroupPeer{} : group_peer(*peers_, node);
}

}  // namespace holdfast
