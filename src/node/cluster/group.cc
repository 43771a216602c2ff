// See group.h.
#include "node/cluster/group.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "node/belonging/label.h"
#include "options/node_secret.h"
#include "replica/replica.h"
#include "replica/required_format.h"

namespace holdfast {
namespace {

constexpr Duration kFormTime = 100ms;
constexpr Duration kLookInterval = 100ms;

const GroupMember* find_member(const std::vector<GroupMember>& members, NodeId node) {
  const auto found = std::ranges::find(members, node, &GroupMember::node);
  return found == members.end() ? nullptr : &*found;
}

bool has_node(const std::vector<Member>& members, NodeId node) {
  return std::ranges::find(members, node, &Member::node) != members.end();
}

bool has_store(const std::vector<Member>& members, const Member& member) {
  return std::ranges::find(members, member) != members.end();
}

// To coordinators, cluster.first_nodes is a number of storage nodes.
bool grows(const Options& options) {
  return options.mode != Mode::kCoordinator && options.cluster_first_nodes != 0;
}

}  // namespace

Status check_durable(const Options& options) {
  if (options.durability != Durability::kAlways) {
    return Status::invalid(
        "durability: a member of a group must have each write on disk before it confirms it; "
        "allowed: always");
  }
  if (options.engine_type == EngineType::kMem) {
    return Status::invalid(
        "engine.type: a member of a group must keep its data on disk; allowed: disk, rocks");
  }
  return {};
}

Group::Group(const NodeSystem& system, const Options& options,
             const std::vector<GroupMember>& members)
    : system_(system), reactor_(system.reactor), options_(options), members_(members) {}

Status Group::check(const Options& options, const std::vector<GroupMember>& members,
                    std::string_view key) {
  const GroupMember* own = find_member(members, options.cluster_node);
  if (own == nullptr) {
    return Status::invalid("cluster.node: " + std::to_string(options.cluster_node) +
                           " is not among " + std::string(key) +
                           "; allowed: the number of one of them");
  }
  return check_durable(options);
}

ReplicaOptions Group::replica_options() const {
  ReplicaOptions replica;
  replica.self.node = options_.cluster_node;
  replica.lease_reads = options_.cluster_lease_reads;
  // Coordinators carry out nobody's commands but their own.
  if (options_.mode != Mode::kCoordinator) {
    replica.silence = from_ms(options_.cluster_failure_timeout_ms);
  }
  return replica;
}

ReplicaHooks Group::replica_hooks() {
  ReplicaHooks hooks;
  hooks.send = lifetime_.guard([this](const Message& message) {
    if (peers_ != nullptr) peers_->send(message);
  });
  hooks.link = [this, alive = lifetime_.alive()](NodeId node) {
    return *alive && peers_ != nullptr ? peers_->link(node) : nullptr;
  };
  hooks.rank = [this, alive = lifetime_.alive()](NodeId node) {
    return *alive ? ranks.of(node) : 0;
  };
  hooks.on_lead = lifetime_.guard([this](const ReplicaCore& core) { migrate_as_primary(core); });
  return hooks;
}

Status Group::start(Shard& shard) {
  const GroupMember& own = *find_member(members_, options_.cluster_node);
  const bool begins = peers_ == nullptr;
  if (begins) {
    const Status listening = listen(shard, own);
    if (!listening.ok()) return listening;
  }
  for (const GroupMember& member : members_) look_for(member);
  if (!begins) return {};
  follow_ranks();
  if (brings_data()) {
    log_info("the data of a single server is served once the other members have started empty");
    wait_with_data(0);
  }
  form();
  look_later();
  return {};
}

Status Group::listen(Shard& shard, const GroupMember& own) {
  shard_ = &shard;
  LinkIdentity identity = link_identity(options_, shard.replica()->core().self());
  PeerHooks hooks;
  hooks.on_message = [this](const Message& message) { on_message(message); };
  hooks.on_link = [this](Member peer, bool up) {
    log_debug(up ? "member connected" : "member disconnected", {{"node", uint64_t{peer.node}}});
    if (!up) {
      shard_->disconnected(peer);
      unformed_.erase(peer.node);  // what it says next may be that it has formed one
    }
    if (up && is_empty()) say_new(peer);
    if (up) offer();
    if (up && !brings_data()) connected(peer.node);
    if (others_.on_link) others_.on_link(peer, up);
  };
  hooks.is_spare = [this](NodeId node) {
    if (is_founder(node)) return false;
    const Membership& members = shard_->replica()->core().membership();
    return !has_node(members.voters, node) && !has_node(members.learners, node);
  };
  auto peers = std::make_unique<PeerNet>(reactor_, system_.net, system_.random, std::move(identity),
                                         system_.peers, std::move(hooks), system_.nonce);
  const Status listening = peers->listen(Address::tcp(own.host, own.port));
  if (!listening.ok()) return listening;
  peers_ = std::move(peers);
  known_ = known_as(options_, own);
  if (others_.on_message) peers_->accept_unknown();
  reactor_.add_turn_end(lifetime_.guard([this] {
    peers_->set_busy_epoch(shard_->replica()->core().may_lead_from());
    peers_->flush();
  }));
  if (is_open_to_any_node(options_)) {
    log_warning("members are believed without proof; set cluster.secret, and require it");
  }
  return {};
}

void Group::take_in_members() { takes_in_ = shard_->replica()->core().alone(); }

Status Group::may_become(const Options& to, const Shard& shard) const {
  const Member& self = shard.replica()->core().self();
  if (to.cluster_node != self.node) {
    return Status::invalid("cluster.node: this server runs as node " + std::to_string(self.node) +
                           "; allowed while it runs: " + std::to_string(self.node));
  }
  if (peers_ == nullptr) return {};
  if (known_as(to, *find_member(to.cluster_members, self.node)) == known_) return {};
  return Status::invalid(
      "a member's own address, cluster.id and cluster.secret cannot be changed while it runs; "
      "change the configuration file and start it again");
}

void Group::leave() {
  if (brings_data()) shard_->replica()->step(Found{{{peers_->self()}, {}}});
  takes_in_ = false;
  for (const NodeId node : peers_->nodes()) peers_->remove_peer(node);
}

void Group::on_message(const Message& message) {
  const bool unformed = std::holds_alternative<Unformed>(message.body);
  // Another group's log or users would replace this store's. A rank is told only once.
  if (brings_data() && !unformed && !std::holds_alternative<RankIs>(message.body)) return;
  if (std::holds_alternative<StoreIs>(message.body)) note_outsider(message.from.node);
  if (on_notice(message)) return;
  if (unformed) {
    unformed_[message.from.node] = {message.from.store, message.epoch == 0};
    if (brings_data()) begin_with_data();
  } else if (std::holds_alternative<Busy>(message.body)) {
    shard_->replica()->step(MemberBusy{message.from, message.epoch});
    if (others_.on_message) others_.on_message(message);
  } else if (message.to == kCoordinatorMember) {
    if (others_.on_message) others_.on_message(message);
  } else if (follows_identity_of(message.from.node)) {
    shard_->replica()->receive(message);
  }
}

// A machine that remembers its group has nothing to do with data that has no identity. Empty
// coordinators always form their group, and their leader decides on what the cluster begins with.
bool Group::may_belong_with(const PeerLink& link) const {
  if (link.cluster_identity() != 0) return may_join(link.cluster_identity());
  return options_.mode == Mode::kCoordinator || !is_empty() || may_begin_with(0);
}

// Only a group that has made this store a member speaks to its replica, and that admits it.
// An old store is migrated before it takes entries from a primary that is.
bool Group::follows_identity_of(NodeId node) {
  const PeerLink* link = peers_->link(node);
  if (link == nullptr) return true;
  if (identity() == 0) {
    if (!may_belong_with(*link)) return false;
    set_identity(link->cluster_identity());
  }
  if (shard_->engine().info().is_old() && link->store().format >= StoreFormat::kOf03 &&
      (link->cluster_identity() != 0 || shard_->replica()->core().leader().node == node)) {
    migrate();
  }
  return true;
}

// An old log has entries only from primaries that were old too, and those of this release change no
// members. The first entry of this epoch has settled any change that was under way. So whoever gets
// here has the same voters, even if another got here before and crashed. Coordinators leave the
// identity to their map.
void Group::migrate_as_primary(const ReplicaCore& core) {
  if (identity() == 0 && options_.mode != Mode::kCoordinator) {
    set_identity(identity_of(core.members()));
  }
  migrate();
}

// The members may have changed since a store of format 5 lost its label, so its primary has to
// hear from all voters that they have no identity. REQUIRES: this member is the primary.
void Group::draw_identity() {
  if (identity() != 0 || options_.mode == Mode::kCoordinator) return;
  if (shard_->engine().info().is_old()) return;
  const std::vector<Member>& voters = shard_->replica()->core().members();
  const auto has_none = [this](const Member& voter) {
    return voter == peers_->self() ||
           (peer(voter.node).up && peers_->link(voter.node)->cluster_identity() == 0);
  };
  if (std::ranges::all_of(voters, has_none)) {
    set_identity(expected != 0 ? expected : identity_of(voters));
  }
}

// Coordinators also hear storage nodes, which their handshakes have checked. Coordinators that are
// all new need the users of those nodes, because VIEW RECOVER must ask for today's password.
bool Group::knows_store(const Member& store) const {
  const ReplicaCore& core = shard_->replica()->core();
  if (options_.mode == Mode::kCoordinator) {
    const Identity other = peers_->link(store.node)->cluster_identity();
    const auto agrees = [&](NodeId node) {
      return !peer(node).up || !are_strangers(peers_->link(node)->cluster_identity(), other);
    };
    return identity() != 0 || (core.leader().valid() && store.store != 0 &&
                               (other != 0 ? may_join(other) : may_begin_with(0)) &&
                               std::ranges::all_of(peers_->nodes(), agrees));
  }
  return store == core.leader() || has_store(core.membership().voters, store) ||
         has_store(core.membership().learners, store);
}

bool Group::has_only_copy() const {
  return shard_ == nullptr || brings_data() || !shard_->replica()->core().has_others();
}

bool Group::is_founder(NodeId node) const {
  if (!grows(options_)) return true;
  const auto lower = [node](const GroupMember& member) { return member.node < node; };
  return std::cmp_less(std::ranges::count_if(members_, lower), options_.cluster_first_nodes);
}

bool Group::is_empty() const {
  if (shard_ == nullptr) return false;
  const ReplicaCore& core = shard_->replica()->core();
  return core.last().seq == 0 && core.membership().voters.empty() && core.trusted();
}

bool Group::brings_data() const {
  if (shard_ == nullptr) return false;
  const ReplicaCore& core = shard_->replica()->core();
  return core.epoch() == 0 && core.last().seq != 0 && core.membership().voters.empty() &&
         core.trusted();
}

// REQUIRES: its link is up.
bool Group::says_new(NodeId node) const {
  const auto said = unformed_.find(node);
  return said != unformed_.end() && said->second.is_new &&
         said->second.store == peers_->link(node)->peer().store;
}

// Only founders have to be there, but the others are looked for, because one may have data.
bool Group::all_others_are_new() const {
  return std::ranges::all_of(members_, [this](const GroupMember& member) {
    if (member.node == peers_->self().node) return true;
    const PeerLink& link = *peers_->link(member.node);
    return link.up() ? says_new(member.node) : !is_founder(member.node) && link.was_tried();
  });
}

void Group::say_new(const Member& to) {
  if (may_belong_with(*peers_->link(to.node))) peers_->send({0, 0, peers_->self(), to, Unformed{}});
}

void Group::form() {
  if (!is_empty()) return;
  const ReplicaCore& core = shard_->replica()->core();
  Membership members;
  for (const GroupMember& member : members_) {
    if (member.node == core.self().node) {
      members.voters.push_back(core.self());
      continue;
    }
    const PeerLink* link = peers_->link(member.node);
    if (!link->up()) continue;
    if (is_founder(member.node)) members.voters.push_back(link->peer());
    say_new(link->peer());
  }
  // Empty coordinators always form their group, for VIEW RECOVER. It is their leader that founds.
  if (is_founder(core.self().node) && all_others_are_new() &&
      (options_.mode == Mode::kCoordinator || begin_founding())) {
    std::sort(members.voters.begin(), members.voters.end());
    return found(members);
  }
  reactor_.run_after(kFormTime, lifetime_.guard([this] { form(); }));
}

// A new group has no release to go back to, unless a founder runs one. Coordinators leave the
// format and the identity to their map.
void Group::found(const Membership& members) {
  log_info("the group is formed", {{"members", members.voters.size()}});
  StoreFormat format = kNewestFormat;
  Identity known = identity();  // A founder may have its label already.
  for (const Member& voter : members.voters) {
    const PeerLink* link = peers_->link(voter.node);
    if (link == nullptr) continue;
    format = std::min(format, link->readable_format());
    if (known == 0) known = link->cluster_identity();
  }
  if (options_.mode != Mode::kCoordinator) {
    require_format(shard_->engine(), format);
    set_identity(known != 0 ? known : identity_of(members.voters));
  }
  shard_->replica()->step(Found{members});
}

// Clients are waiting, and the others are probably being started just now.
void Group::wait_with_data(int looks) {
  constexpr int kHurriedLooks = 300;
  if (!brings_data() || begin_with_data()) return;
  for (const GroupMember& member : members_) {
    if (looks < kHurriedLooks && is_founder(member.node)) peers_->hurry(member.node);
  }
  const int next = std::min(looks + 1, kHurriedLooks);
  reactor_.run_after(kFormTime, lifetime_.guard([this, next] { wait_with_data(next); }));
}

// A server whose data is its own must not serve it beside a group that has begun without it. One
// stranger alone stops no server that is serving, because its address may be a mistake.
bool Group::stops_among_strangers() {
  if (!has_only_copy() || options_.mode == Mode::kCoordinator) return false;
  std::vector<NodeId> others;
  for (const NodeId node : peers_->nodes()) {
    const PeerLink& link = *peers_->link(node);
    const bool has_data = link.up() && link.store().has_data;
    if (link.stranger() != 0 || (has_data && (brings_data() || !peer(node).may_join)))
      others.push_back(node);
  }
  if (others.size() <= shard_->replica()->core().members().size()) return false;
  const std::string why =
      "this node has the data of a single server, but node " + std::to_string(others[0]) +
      " of the group has data too. Check that this node has its own disk, and leave the disks of "
      "the others as they are. To join their group, move this data.dir away and start empty; to "
      "keep its keys, start a single server on it and copy them with holdfast import";
  log_error("stopping: the group has begun without this node's data", {{"reason", why}});
  system_.ended(ExitCode::kConfig, why);
  return true;
}

// Returns false if it has to wait.
bool Group::begin_with_data() {
  if (!all_others_are_new() || !may_begin_with(identity())) return false;
  note_beginning();
  shard_->replica()->step(Found{{{peers_->self()}, {}}});
  take_in_members();
  for (const NodeId node : peers_->nodes()) {
    if (peers_->link(node)->up()) connected(node);
  }
  return true;
}

// A node that finds that the group has begun without its data stops, so the group remembers it.
void Group::note_outsider(NodeId node) {
  const PeerLink* link = peers_->link(node);
  if (link == nullptr || options_.mode == Mode::kCoordinator) return;
  if (link->stranger() != 0 || (link->up() && link->store().has_data && !peer(node).may_join)) {
    outsiders_.insert(node);
  } else if (link->up()) {
    outsiders_.erase(node);
  }
}

// Members, and nodes that are still there, show in other problems.
std::vector<Problem> Group::problems() const {
  std::vector<Problem> found;
  for (const NodeId node : outsiders_) {
    const PeerLink* link = peers_->link(node);
    const Membership& own = shard_->replica()->core().membership();
    if (link == nullptr || link->up() || link->stranger() != 0 || own.voters.empty()) continue;
    if (find_member(members_, node) == nullptr || has_node(own.voters, node) ||
        has_node(own.learners, node))
      continue;
    const std::string name = "node " + std::to_string(node);
    found.push_back({"data of " + name, name + " was last seen with data that this group lacks"});
  }
  return found;
}

void Group::look_later() {
  reactor_.run_after(kLookInterval, lifetime_.guard([this] {
    if (stops_among_strangers()) return;
    if (others_.members) follow(others_.members());
    for (const GroupMember& member : members_) note_outsider(member.node);
    const ReplicaCore& core = shard_->replica()->core();
    const Membership members = core.membership();
    // A voter is no longer new: if it is removed later, it must not be taken in again for that.
    std::erase_if(unformed_, [&](const auto& said) {
      return has_store(members.voters, {said.first, said.second.store});
    });
    if (core.serving()) {
      draw_identity();
      take_in(members);
      drop_lost_learners(members);
      promote(members);
      if (!decided_.empty()) let_go(members);
    } else {
      offer();
    }
    follow_ranks();
    look_later();
  }));
}

// A member of the last resort stands back in elections, unless all are like it. A primary hands
// over to a voter that ranks before it.
void Group::follow_ranks() {
  announce_rank(options_, shard_->engine().out_of_space());
  Replica& replica = *shard_->replica();
  const ReplicaCore& core = replica.core();
  const NodeId self = core.self().node;
  const auto is_last_resort = [this](NodeId node) { return ranks.of(node) >= RankIs::kLastResort; };
  const bool stands_back =
      is_last_resort(self) && !std::ranges::all_of(members(), is_last_resort, &GroupMember::node);
  if (stands_back != core.stands_back()) replica.step(StandsBack{stands_back});
  Member best;
  for (const Member& voter : core.membership().voters) {
    const bool better = ranks.wants_lead(voter.node, best.valid() ? best.node : self);
    if (better && core.serving() && core.nearly_caught_up(voter)) best = voter;
  }
  if (!better_.passes(best, reactor_.clock().boot())) return;
  log_info("a preferred member is to lead", {{"node", uint64_t{best.node}}});
  replica.step(HandOver{best});
}

void Group::follow(std::vector<GroupMember> decided) {
  if (decided == decided_) return;
  decided_ = std::move(decided);
  for (const GroupMember& member : members()) look_for(member);
}

// Where the cluster knows it to be, and where this node's configuration says: that is newer if all
// were moved while they were stopped.
void Group::look_for(const GroupMember& member) {
  std::vector<Address> places{Address::tcp(member.host, member.port)};
  const GroupMember* configured = find_member(members_, member.node);
  if (configured != nullptr && (configured->host != member.host || configured->port != member.port))
    places.push_back(Address::tcp(configured->host, configured->port));
  peers_->set_peer(member.node, std::move(places));
}

// The offer has an epoch, because this member has data and no new group may begin without it. It
// goes only to stores that this one knows, since a stranger would overwrite that data. But a group
// that has removed this member, and is still there, does not need the data, and may have a primary
// that joined later.
void Group::offer() {
  const ReplicaCore& core = shard_->replica()->core();
  if (core.alone() || core.hears_leader(reactor_.clock().boot())) return;
  const Membership& last = core.membership();
  const auto is_there = [this](const Member& voter) { return peer(voter.node).member == voter; };
  const bool is_spare = !has_store(last.voters, core.self()) &&
                        !has_store(last.learners, core.self()) &&
                        std::ranges::any_of(last.voters, is_there);
  for (const NodeId node : peers_->nodes()) {
    const Member member = peer(node).member;
    const bool is_listed = member.valid() && find_member(members(), node) != nullptr;
    if (!has_store(last.voters, member) && !has_store(last.learners, member) &&
        !(is_spare && is_listed))
      continue;
    peers_->send({0, std::max<Epoch>(core.epoch(), 1), core.self(), member, Unformed{}});
  }
}

// Who was removed, one at a time. That may be this one: then another leads.
void Group::let_go(const Membership& members) {
  const auto stays = [this](const Member& member) {
    return find_member(this->members(), member.node) != nullptr;
  };
  Membership to = members;
  std::erase_if(to.learners, [&](const Member& learner) { return !stays(learner); });
  const auto gone = std::ranges::find_if_not(to.voters, stays);
  if (gone != to.voters.end()) to.voters.erase(gone);
  if (to == members || !shard_->replica()->core().may_change(to).ok()) return;
  log_info("members were removed", {{"left", to.voters.size()}});
  shard_->replica()->step(ChangeMembers{to});
}

// Gives a vote to one learner that has nearly caught up. A lost store of the same node goes first:
// with both as voters, a majority would need one more of the members that are left.
void Group::promote(const Membership& members) {
  const ReplicaCore& core = shard_->replica()->core();
  for (const Member& learner : members.learners) {
    Membership to = members;
    std::erase(to.learners, learner);
    to.voters.push_back(learner);
    if (!core.may_change(to).ok()) continue;
    const auto lost = std::ranges::find(members.voters, learner.node, &Member::node);
    if (lost == members.voters.end()) {
      log_info("a learner becomes a voter", {{"node", uint64_t{learner.node}}});
    } else {
      if (peer(learner.node).member != learner) continue;  // the old store may be back
      log_info("a lost store is removed", {{"node", uint64_t{learner.node}}});
      to = members;
      std::erase(to.voters, *lost);
    }
    shard_->replica()->step(ChangeMembers{to});
    return;
  }
}

// Makes a learner of one store that belongs to no group, if its node is wanted.
void Group::take_in(const Membership& members) {
  if (members.voters.size() == members_.size()) takes_in_ = false;
  for (const auto& [node, said] : unformed_) {
    const Member store{node, said.store};
    if (find_member(this->members(), node) == nullptr) continue;
    if (has_store(members.learners, store)) continue;
    const bool replaces = has_node(members.voters, node) || has_node(members.learners, node);
    const bool joins = takes_in_ || !decided_.empty() || (said.is_new && grows(options_));
    if (!replaces && !joins) continue;
    Membership to = members;
    std::erase_if(to.learners, [&](const Member& learner) { return learner.node == store.node; });
    to.learners.push_back(store);
    if (!shard_->replica()->core().may_change(to).ok()) return;
    if (replaces) {
      log_warning("a member has lost its data and gets a new copy", {{"node", uint64_t{node}}});
    } else {
      log_info("a new member is taken in", {{"node", uint64_t{node}}});
    }
    shard_->replica()->step(ChangeMembers{to});
    return;
  }
}

// A node that is back with its voting store, as after a wrong mount, needs no replacement.
void Group::drop_lost_learners(const Membership& members) {
  const ReplicaCore& core = shard_->replica()->core();
  Membership to = members;
  std::erase_if(to.learners, [&](const Member& learner) {
    return learner.node == core.self().node || has_store(members.voters, peer(learner.node).member);
  });
  if (to != members && core.may_change(to).ok()) shard_->replica()->step(ChangeMembers{to});
}

ClusterMap Group::map() const {
  ClusterMap map;
  for (const GroupMember& member : members_) {
    NodeRecord& node = map.nodes.emplace_back();
    node.id = member.node;
    node.resp_address = client_address(member.node);
  }
  std::ranges::sort(map.nodes, {}, &NodeRecord::id);
  ClusterShard all;
  all.slots = {{0, kSlotCount - 1}};
  all.record.active.primary = shard_->replica()->core().leader();
  map.shards.push_back(std::move(all));
  return map;
}

GroupPeer Group::peer(NodeId node) const {
  if (peers_ == nullptr) return {};
  GroupPeer found = group_peer(*peers_, node);
  const bool is_ours =
      found.up && identity() != 0 && peers_->link(node)->cluster_identity() == identity();
  found.may_join =
      is_ours || unformed_.contains(node) || shard_->replica()->core().was_member(found.member);
  return found;
}

GroupPeer group_peer(const PeerNet& peers, NodeId node) {
  GroupPeer peer;
  const PeerLink* link = peers.link(node);
  if (link == nullptr) return peer;
  const PeerStats& stats = link->stats();
  peer.up = link->up();
  if (peer.up) peer.member = link->peer();
  peer.knows_newest_format = peer.up && link->readable_format() == kNewestFormat;
  peer.is_stranger = link->stranger() != 0;
  peer.has_newest_format =
      peer.up && link->store().format >= kNewestFormat && link->cluster_identity() != 0;
  peer.bytes_in = stats.bytes_in;
  peer.bytes_out = stats.bytes_out;
  peer.messages_in = stats.messages_in;
  peer.messages_out = stats.messages_out;
  peer.rtt_us = stats.rtt_us;
  return peer;
}

std::string Group::client_address(NodeId node) const {
  const GroupMember* member = find_member(members(), node);
  if (member == nullptr) return {};
  return member->host + ":" + std::to_string(member->resp_port);
}

}  // namespace holdfast
