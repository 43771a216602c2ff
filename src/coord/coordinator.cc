// See coordinator.h.
#include "coord/coordinator.h"

#include <algorithm>

#include "base/assert.h"
#include "base/log.h"
#include "base/mutant.h"
#include "base/text/parse_number.h"
#include "replica/replica.h"

namespace holdfast {
namespace {

constexpr Duration kTick = 10ms;
constexpr DbId kDb = 0;
constexpr std::string_view kMapKey = "map";
constexpr std::string_view kIdentityKey = "identity";

std::string history_key(uint64_t revision) { return "history:" + std::to_string(revision); }

// Empty: nothing.
std::string stored_in(Keyspace& keyspace, std::string_view key) {
  const Object* object = keyspace.find_value(kDb, keyspace.key(key));
  if (object == nullptr || object->type() != ObjectType::kString) return {};
  IntScratch scratch;
  return std::string(object->string(scratch));
}

}  // namespace

Coordinator::Coordinator(Reactor& reactor, Shard& shard, PeerNet& peers,
                         const ClusterCore::Options& options)
    : reactor_(reactor), shard_(shard), peers_(peers), core_(options) {
  reactor_.add_turn_end(lifetime_.guard([this] { look(); }));
  tick_later();
}

bool Coordinator::keeps(Keyspace& keyspace) {
  const Result<ClusterMap> map = decode_cluster_map(stored_in(keyspace, kMapKey));
  return map.ok() && map.value().revision > 0;
}

void Coordinator::tick_later() {
  reactor_.run_after(kTick, lifetime_.guard([this] {
    ClusterCore::Actions actions;
    core_.tick(now(), &actions);
    act(actions);
    tick_later();
  }));
}

// Whether this coordinator leads, and what of its proposals is committed, is seen at the end of
// every turn.
void Coordinator::look() {
  try {
    look_at_group();
  } catch (const ValueUnreadable& unreadable) {
    // It is on the device only, which has failed, or is repaired from the other coordinators.
    log_debug("the map cannot be read", {{"reason", unreadable.what()}});
  }
}

void Coordinator::look_at_group() {
  const bool serves = shard_.serves() && !shard_.failed();
  if (core_.leading() && !serves) {
    log_info("this coordinator leads the cluster no more");
    core_.resign();
    to_log_ = false;
    logged_ = 0;
  }
  if (!core_.leading() && serves) {
    ClusterMap map = stored_map();
    log_info("this coordinator leads the cluster", {{"revision", map.revision}});
    ClusterCore::Actions actions;
    core_.lead(std::move(map), now(), &actions);
    act(actions);
  }
  if (!core_.leading()) follow();
  // Another leader would draw another identity than one that was only proposed.
  if (peers_.cluster_identity() == 0 && !core_.leading() && followed_ <= shard_.commit_seq()) {
    peers_.set_cluster_identity(core_.map().identity);
  }
  if (to_log_) log_proposal();
  while (logged_ != 0 && (shard_.commit_seq() >= logged_ || mutant(Mutant::kActOnProposal))) {
    logged_ = 0;
    ClusterCore::Actions actions;
    core_.decided(now(), &actions);
    act(actions);
  }
}

void Coordinator::follow() {
  if (shard_.replica()->is_absent()) return;
  Keyspace& keyspace = shard_.keyspace();
  const Object* object = keyspace.find(kDb, keyspace.key(kMapKey));
  const Seq changed = object == nullptr ? followed_ : object->mod_seq();
  if (changed == followed_) return;
  core_.follow(stored_map());
  followed_ = changed;
  encoded_ = {};
  note_decision();
}

void Coordinator::receive(const Message& message) {
  if (std::holds_alternative<Busy>(message.body)) return busy(message.from);
  ClusterCore::Actions actions;
  if (const auto* report = std::get_if<NodeReport>(&message.body)) {
    const NodeId node = message.from.node;
    core_.report(message.from, *report, now(), &actions, peers_.link(node)->cluster_identity());
    const bool lacks = report->revision < core_.map().revision;
    if (core_.leading() ? lacks : may_not_know_leader(*report)) send_map(node);
  } else {
    core_.receive(message, now(), &actions);
  }
  act(actions);
}

// A node that has missed a change of the coordinators may not report to the one that leads. Then
// only a follower can send it the map, which must be a committed one.
bool Coordinator::may_not_know_leader(const NodeReport& report) const {
  return !coordinators().empty() && report.revision < core_.map().revision &&
         followed_ <= shard_.commit_seq();
}

// Gateways wait for its answers, and hear nothing of it but from here.
void Coordinator::busy(const Member& member) {
  core_.busy(member, now());
  if (!core_.leading()) return;
  for (const NodeId node : peers_.nodes()) {
    const NodeReports::Node* heard = core_.nodes().find(node);
    const bool gateway = heard != nullptr && heard->report.address.empty();
    if (gateway) peers_.send({0, 0, kCoordinatorMember, {node, 0}, Busy{member.node}});
  }
}

void Coordinator::link_changed(const Member& peer, bool up) {
  if (!up) core_.link_lost(peer.node, now());
  look_at_peers();
}

void Coordinator::look_at_peers() {
  const ReplicaCore& replica = shard_.replica()->core();
  ClusterCore::Peers known{.readable = {{replica.self().node, kNewestFormat}}};
  for (const Member& member : replica.membership().voters) known.voters.push_back(member.node);
  for (const NodeId node : peers_.nodes()) {
    const PeerLink& link = *peers_.link(node);
    if (!link.up()) continue;
    known.readable[node] = link.readable_format();
    if (link.peer().store == 0) known.gateways.push_back(node);
  }
  core_.know_peers(std::move(known));
}

std::vector<Problem> Coordinator::problems() {
  look_at_peers();
  std::vector<Problem> found = core_.problems(now());
  core_.tell_of_strangers(now(), &found);
  core_.tell_of_lost_shards(now(), &found);
  return found;
}

void Coordinator::act(const ClusterCore::Actions& actions) {
  for (const ClusterCore::Action& action : actions) {
    if (const auto* send = std::get_if<Send>(&action)) {
      peers_.send(send->message);
    } else if (const auto* propose = std::get_if<ClusterCore::Propose>(&action)) {
      HF_ASSERT(logged_ == 0 && !to_log_);
      proposal_ = *propose;
      to_log_ = true;
      log_proposal();
    } else {
      publish();
    }
  }
}

void Coordinator::log_proposal() {
  if (!shard_.accepts_writes()) return;
  to_log_ = false;
  const uint64_t revision = proposal_.map.revision;
  log_info("cluster", {{"revision", revision}, {"change", proposal_.why}});
  Keyspace& keyspace = shard_.keyspace();
  const auto put = [&](const std::string& key, std::string_view value) {
    shard_.emit(Effect::put_string(kDb, keyspace.key(key), value, 0));
  };
  shard_.begin_command(reactor_.clock().wall_ms());
  put(std::string(kMapKey), encode_cluster_map(proposal_.map));
  if (proposal_.map.identity != 0) {
    put(std::string(kIdentityKey), std::to_string(proposal_.map.identity));
  }
  put(history_key(revision), proposal_.why);
  if (revision > kHistory) {
    const std::string oldest = history_key(revision - kHistory);
    if (keyspace.find(kDb, keyspace.key(oldest)) != nullptr) {
      shard_.emit(Effect::erase(kDb, keyspace.key(oldest)));
    }
  }
  logged_ = shard_.end_command();
  shard_.submit();
}

std::string Coordinator::stored(std::string_view key) const {
  return stored_in(shard_.keyspace(), key);
}

ClusterMap Coordinator::stored_map() const {
  const std::string bytes = stored(kMapKey);
  if (bytes.empty()) return {};
  Result<ClusterMap> map = decode_cluster_map(bytes);
  HF_ASSERT(map.ok());  // the engine has checked the bytes
  (void)parse_number(stored(kIdentityKey), &map.value().identity);
  // The label counts, because a clone gets its new identity only there.
  if (map.value().identity != 0 && peers_.cluster_identity() != 0)
    map.value().identity = peers_.cluster_identity();
  return std::move(map.value());
}

// What was decided before this coordinator started has no time: nobody wrote one down.
void Coordinator::note_decision() {
  const uint64_t revision = core_.map().revision;
  if (heard_ms_.empty()) heard_ms_[revision] = 0;
  // VIEW RECOVER skips a million revisions.
  const uint64_t known =
      std::max(heard_ms_.rbegin()->first, revision - std::min(revision, kHistory));
  for (uint64_t each = known + 1; each <= revision; ++each) {
    heard_ms_[each] = reactor_.clock().wall_ms();
    if (heard_ms_.size() > kHistory) heard_ms_.erase(heard_ms_.begin());
  }
}

std::vector<Decision> Coordinator::history(size_t most) const {
  std::vector<Decision> found;
  for (uint64_t revision = core_.map().revision; revision > 0 && found.size() < most; --revision) {
    std::string why = stored(history_key(revision));
    if (why.empty()) break;
    const auto heard = heard_ms_.find(revision);
    found.push_back({revision, std::move(why), heard == heard_ms_.end() ? 0 : heard->second});
  }
  return found;
}

void Coordinator::publish() {
  note_decision();
  encoded_ = {};
  if (peers_.cluster_identity() == 0) peers_.set_cluster_identity(core_.map().identity);
  for (const NodeId node : peers_.nodes()) send_map(node);
}

// A stranger would take the map for its own cluster's, so only a node whose report was accepted
// gets it.
void Coordinator::send_map(NodeId node) {
  const PeerLink& link = *peers_.link(node);
  const ClusterMap& map = core_.map();
  if (map.revision == 0 || map.is_old() || !link.up() || !core_.admits(link.peer())) return;
  if (!encoded_) encoded_ = std::make_shared<const std::string>(encode_cluster_map(map));
  MapIs message{map.revision, encoded_, map.identity};
  // A gateway of 0.3.0 may connect after the upgrade was finished.
  if (map.format > link.readable_format()) {
    ClusterMap readable = map;
    readable.format = link.readable_format();
    message.map = std::make_shared<const std::string>(encode_cluster_map(readable));
  }
  peers_.send({0, 0, kCoordinatorMember, {node, 0}, std::move(message)});
}

}  // namespace holdfast
