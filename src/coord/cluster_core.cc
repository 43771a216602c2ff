// See cluster_core.h.
#include "coord/cluster_core.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "base/assert.h"
#include "base/mutant.h"
#include "base/net/net.h"
#include "coord/shard_orders.h"

namespace holdfast {
namespace {

constexpr Duration kMinute = 60s;
// So long after its activation a view's primary must have taken its role.
constexpr Duration kSettleTime = 250ms;
// So long a primary may take no writes while its members are there: it waits for something that
// another one may have (a record that is damaged, a link).
constexpr Duration kUselessTime = 5s;
// A handover that did not come about by then is asked for again, or given up.
constexpr Duration kHandoverTime = 1s;

std::string record_text(const ShardRecord& before, const ShardRecord& after) {
  if (after.active.epoch != before.active.epoch) {
    return "epoch " + std::to_string(after.active.epoch) + " active, primary " +
           of_node(after.active.primary.node);
  }
  if (after.forming.epoch != 0) {
    return "epoch " + std::to_string(after.forming.epoch) + " forming, candidate " +
           of_node(after.forming.primary.node);
  }
  return "epoch " + std::to_string(after.allocated) + " allocated";
}

template <typename Settings>
const Settings& or_defaults(const Settings* given) {
  static const Settings defaults;
  return given != nullptr ? *given : defaults;
}

}  // namespace

ClusterCore::ClusterCore(const Options& options)
    : options_(options),
      ranks_(or_defaults(options.ranks)),
      balancer_(or_defaults(options.balance), options.shards) {}

void ClusterCore::lead(ClusterMap map, BootTime now, Actions* actions) {
  passed(now);
  nodes_.listen_from(now);
  leading_ = true;
  map_ = wished_ = std::move(map);
  proposing_ = dirty_ = recovering_ = false;
  if (told_.revision <= map_.revision) told_ = {};
  why_.clear();
  deciding_.clear();
  wants_decision_.clear();
  shards_.clear();
  moves_.forget();
  balancer_.drop_plan();
  copies_ = CopiesPlanner(map_);
  note_own_place();
  for (const ClusterShard& shard : map_.shards) start_over(shard);
  actions->emplace_back(Publish{});
  if (!map_.is_old()) return;
  wished_.format = StoreFormat::kOf03;
  wish("the map of an older release is migrated");
  keep_identity();
  propose(actions);
}

// Forgets all that is under way for the shard, and goes on from its record.
void ClusterCore::start_over(const ClusterShard& shard) {
  ViewChange::Options options = options_.view_change;
  options.shard = shard.id;
  Shard& state = shards_[shard.id] = {};
  state.change = std::make_unique<ViewChange>(options, shard.record);
  state.since = now_;
}

// Where it listens is what its own configuration says: it may have been moved while it was stopped.
void ClusterCore::note_own_place() {
  const auto own = std::ranges::find(options_.coordinators, options_.self, &GroupMember::node);
  const auto known = std::ranges::find(wished_.coordinators, options_.self, &GroupMember::node);
  if (own == options_.coordinators.end() || known == wished_.coordinators.end()) return;
  if (*known == *own || listens_everywhere(own->host)) return;
  *known = *own;
  wish("coordinator " + own->text() + " has this address now");
}

void ClusterCore::follow(ClusterMap map) {
  HF_ASSERT(!leading_);
  map_ = std::move(map);
}

// A coordinator that does not run hears nobody, so little of that time is silence of the nodes.
void ClusterCore::passed(BootTime now) {
  const Duration passed = now - std::exchange(now_, now);
  if (passed <= ReplicaCore::kAsleepTime) return;
  const Duration slept = passed - ReplicaCore::kCountedOfSleep;
  nodes_.excuse(slept);
  // The message that activates a view may not have left before the coordinator slept.
  for (auto& [id, shard] : shards_) shard.since += slept;
}

void ClusterCore::report(const Member& from, const NodeReport& report, BootTime now,
                         Actions* actions, uint64_t identity) {
  passed(now);
  Node heard{from, report, identity, now};
  if (is_stranger(heard)) {
    strangers_[from.node] = std::move(heard);
    return;
  }
  const Node& node = nodes_.note(std::move(heard));
  if (!leading_) return;
  note_node(from.node, node);
  propose(actions);
}

void ClusterCore::busy(const Member& from, BootTime now) {
  passed(now);
  nodes_.note_busy(from, now);
}

void ClusterCore::link_lost(NodeId node, BootTime now) {
  passed(now);
  nodes_.note_link_lost(node, now);
}

void ClusterCore::receive(const Message& message, BootTime now, Actions* actions) {
  passed(now);
  if (const auto* map = std::get_if<MapIs>(&message.body)) return learn(message.from.node, *map);
  if (const auto* weights = std::get_if<Weights>(&message.body)) {
    return balancer_.report(map_, message.from, *weights, now_);
  }
  if (const auto* loads = std::get_if<Loads>(&message.body)) {
    moves_.report(map_, message.from, *loads);
    if (!leading_) return;
    wish(moves_.follow(&wished_, now_));
    return propose(actions);
  }
  const auto found = shards_.find(message.shard);
  if (!leading_ || found == shards_.end()) return;
  Shard& state = found->second;
  const ClusterShard* shard = map_.shard(message.shard);
  if (const auto* handed = std::get_if<HandedOver>(&message.body)) {
    const View& active = shard->record.active;
    const bool primary = message.from == active.primary && message.epoch == active.epoch;
    if (!primary || !state.change->idle() || !active.has(handed->to)) return;
    const bool same = state.next.empty();
    begin(*shard, state, same ? active.members : state.next, handed->to,
          same ? "handed over" : "handed over, to other members", actions);
  } else {
    ViewChange::Actions done;
    state.change->receive(message, now_, &done);
    run(message.shard, done, actions);
  }
  propose(actions);
}

void ClusterCore::decided(BootTime now, Actions* actions) {
  HF_ASSERT(leading_ && proposing_);
  passed(now);
  map_ = std::move(proposed_);
  if (recovering_) return lead(std::exchange(map_, {}), now, actions);
  copies_ = CopiesPlanner(map_);
  moves_.map_changed();
  wished_.revision = map_.revision;
  proposing_ = false;
  actions->emplace_back(Publish{});
  for (const ClusterShard& shard : map_.shards) {
    if (shards_[shard.id].change == nullptr) start_over(shard);
  }
  for (const ShardId id : std::exchange(deciding_, {})) {
    ViewChange::Actions done;
    shards_[id].change->decided(now_, &done);
    if (shards_[id].change->idle()) {
      shards_[id].since = now_;
      shards_[id].handover_to = {};
    }
    run(id, done, actions);
  }
  std::erase_if(shards_, [this](const auto& each) { return map_.shard(each.first) == nullptr; });
  propose(actions);
}

void ClusterCore::tick(BootTime now, Actions* actions) {
  passed(now);
  watch_.tick(map_, nodes_, now);
  if (!leading_) return moves_.watch(map_, now_);
  waits_for_.clear();
  forget_strangers();
  ask_for_maps(actions);
  for (const auto& [id, heard] : nodes_.all()) note_node(id, heard);
  bootstrap();
  keep_identity();
  for (const ClusterShard& shard : map_.shards) {
    Shard& state = shards_[shard.id];
    const View& forming = state.change->record().forming;
    const ReplicaReport* candidate = nodes_.replica(forming.primary, shard.id);
    const bool alive = fresh(forming.primary) && candidate != nullptr &&
                       candidate->role == Role::kCandidate && candidate->epoch == forming.epoch;
    ViewChange::Actions done;
    state.change->tick(now_, &done, alive);
    run(shard.id, done, actions);
    if (state.change->idle()) look_at(shard, state, actions);
    if (state.change->idle()) continue;
    note_commits(shard, state);
    if (const Member& awaited = state.change->awaited(); awaited.valid()) {
      waits(of_shard(shard.id) + ": " + of_node(awaited.node) +
            " has acknowledged writes that the other copies lack. Start it; only if its disk is "
            "lost, start it with an empty data.dir");
    }
  }
  if (wished_.elastic) {
    move_slots();
    move_copies(actions);
  }
  propose(actions);
}

// --- slots that move ---

void ClusterCore::move_slots() {
  wish(moves_.follow(&wished_, now_));
  if (const auto order = balancer_.look(wished_, now_)) reshape(*order);
  wish(moves_.begin_moves(&wished_, balancer_.wish(), now_));
  end_shards();
  if (!moves_.waits_for().empty()) waits(moves_.waits_for());
}

// A change that is refused, as when too few nodes are up, is tried again at the next look.
void ClusterCore::reshape(const ShardOrder& order) {
  ClusterMap next = wished_;
  std::string why;
  const Places places{able_nodes(), options_.replicas, {}, {}, {}};
  if (!holdfast::carry_out(order, places, &next, &why).ok()) return;
  wished_ = std::move(next);
  wish("for balance, " + why);
}

// Those that have left. Not while their view changes: that is decided with their record.
void ClusterCore::end_shards() {
  for (const ClusterShard& shard : map_.shards) {
    const ClusterShard* wished = wished_.shard(shard.id);
    const bool ends = wished != nullptr && wished->leaves && wished->slots.empty() &&
                      wished_.move_of(shard.id) == nullptr && shards_[shard.id].change->idle();
    if (!ends) continue;
    wished_.last_shard = std::max(wished_.last_shard, shard.id);  // it is given out no more
    std::erase_if(wished_.shards, [&](const ClusterShard& each) { return each.id == shard.id; });
    wish(of_shard(shard.id) + " has ended");
  }
}

// --- what nodes are ---

// It reported lately, with the store that the member has, and is of this cluster.
bool ClusterCore::fresh(const Member& member) const {
  const Node* found = nodes_.find(member.node);
  if (found == nullptr || nodes_.is_gone(member.node, now_)) return false;
  if (found->report.revision > map_.revision) return false;
  if (found->member != member && !mutant(Mutant::kCountAnyStore)) return false;
  return !nodes_.is_suspect(member.node, now_);
}

void ClusterCore::note_gateway(NodeId id, const Node& heard) {
  if (wished_.shards.empty() || !wished_.allows(StoreFormat::kOf04)) return;
  if (nodes_.is_stale(heard, now_)) return;  // It may have been forgotten meanwhile.
  const GatewayRecord record{id, heard.report.resp_address};
  const auto at = std::ranges::lower_bound(wished_.gateways, id, {}, &GatewayRecord::id);
  if (at == wished_.gateways.end() || at->id != id) {
    wished_.gateways.insert(at, record);
  } else if (std::exchange(*at, record) == record) {
    return;
  }
  wish("gateway " + std::to_string(id) + " is expected");
}

// What a report says of the node itself.
void ClusterCore::note_node(NodeId id, const Node& heard) {
  if (heard.report.revision > map_.revision || is_stranger(heard)) return;
  if (heard.report.address.empty()) return note_gateway(id, heard);
  if (wished_.shards.empty() && has_copies(heard.report)) return;  // it may turn out to be one
  NodeRecord* known = wished_.node(id);
  if (known == nullptr) {
    if (nodes_.is_stale(heard, now_)) return;  // long ago, and forgotten meanwhile
    if (options_.is_retired(id, heard.report.resp_address)) return;
    const auto at = std::ranges::find_if(wished_.nodes, [&](const auto& n) { return n.id > id; });
    known = &*wished_.nodes.insert(at, NodeRecord{});
    known->id = id;
  }
  NodeState state = !nodes_.is_down(id, now_) ? NodeState::kUp : NodeState::kDown;
  if (steps_back(known->state)) state = known->state;
  const bool same = known->store == heard.member.store && known->state == state &&
                    known->address == heard.report.address &&
                    known->resp_address == heard.report.resp_address &&
                    known->zone == heard.report.zone;
  if (same) return;
  *known = {id,    heard.member.store, heard.report.address, heard.report.resp_address,
            state, heard.report.zone};
  wish(of_node(id) + " is " + std::string(node_state_name(state)));
}

// --- views ---

std::string ClusterCore::suspicion(const ClusterShard& shard, const Shard& state) const {
  const View& view = shard.record.active;
  const Member& primary = view.primary;
  if (view.epoch == 0) return "its first view";
  if (shard.record.allocated > view.epoch) return "a change was not finished";
  if (!fresh(primary)) return of_node(primary.node) + " does not report";
  if (nodes_.silence(primary.node, now_) >= options_.unreached_after &&
      nodes_.missed_by(primary.node, now_) > 0) {
    return of_node(primary.node) + " is not reached by others, and does not report";
  }
  const ReplicaReport* replica = nodes_.replica(primary, shard.id);
  if (replica != nullptr && replica->stalled) return of_node(primary.node) + "'s device stalls";
  // A report from before the view had time to settle says nothing against it. Time alone does not
  // prove that the node has run: one whose thread was held may report before it reads what came
  // meanwhile. So several reports must have arrived since the activation.
  const auto is_current = [&](const Member& member) {
    if (!fresh(member)) return false;
    const auto& reported_at = nodes_.find(member.node)->reported_at;
    return reported_at.back() >= state.since && reported_at.front() - state.since >= kSettleTime;
  };
  if (!is_current(primary)) return {};
  if (replica == nullptr || replica->role != Role::kPrimary || replica->epoch != view.epoch) {
    return of_node(primary.node) + " does not lead";
  }
  if (now_ - std::max(state.since, state.accepted_at) > kUselessTime) {
    return of_node(primary.node) + " leads, and takes no writes";
  }
  uint32_t deaf = 0;
  for (const Member& member : view.members) {
    const ReplicaReport* other = nodes_.replica(member, shard.id);
    if (member != primary && other != nullptr && is_current(member) && !other->hears_leader) ++deaf;
  }
  return deaf >= view.fence_quorum() ? "nobody hears " + of_node(primary.node) : std::string();
}

// The last report of a node counts even after the node has gone.
void ClusterCore::note_commits(const ClusterShard& shard, Shard& state) {
  for (const Member& member : shard.record.active.members) {
    const ReplicaReport* report = nodes_.replica(member, shard.id);
    state.change->note_commit(member, report == nullptr ? 0 : report->committed);
  }
}

// Changes that follow one another too fast are not what helps.
bool ClusterCore::hasty(Shard& state) const {
  while (!state.changes.empty() && now_ - state.changes.front() > kMinute) {
    state.changes.pop_front();
  }
  if (state.changes.size() <= options_.hasty_changes) return false;
  const size_t more = std::min<size_t>(state.changes.size() - options_.hasty_changes, 5);
  return now_ - state.changes.back() < 500ms * (1 << more);
}

void ClusterCore::look_at(const ClusterShard& shard, Shard& state, Actions* actions) {
  const View& view = shard.record.active;
  const ReplicaReport* leads = nodes_.replica(view.primary, shard.id);
  if (leads == nullptr || leads->accepting) state.accepted_at = now_;
  const std::string why = suspicion(shard, state);
  if (!why.empty()) {
    const auto answers = static_cast<uint32_t>(
        std::ranges::count_if(view.members, [this](const Member& m) { return fresh(m); }));
    const uint32_t needed = std::max(view.fence_quorum(), view.write_quorum);
    if (answers < needed) {
      return waits(of_shard(shard.id) + ": " + why + "; a failover needs " +
                   std::to_string(needed) + " running members, and has " + std::to_string(answers));
    }
    // A new view could not begin, whereas the primary of this one still answers reads.
    const auto has_room = [&](const Member& member) {
      const ReplicaReport* report = nodes_.replica(member, shard.id);
      return fresh(member) &&
             !(report != nullptr && report->stalled && ranks_.told(member.node).full);
    };
    if (fresh(view.primary) && leads != nullptr && leads->role == Role::kPrimary &&
        !leads->stalled &&
        std::cmp_less(std::ranges::count_if(view.members, has_room), view.write_quorum)) {
      return waits(of_shard(shard.id) + ": " + why + "; the disks of its replicas are full");
    }
    if (!nodes_.is_gone(view.primary.node, now_) && hasty(state)) return;
    state.changes.push_back(now_);
    const auto rank = [this](const Member& member) { return ranks_.of(member.node); };
    const Member preferred = view.epoch == 0 ? std::ranges::min(view.members, {}, rank)
                                             : choose_preferred(shard, view.primary.node);
    begin(shard, state, next_members(shard), preferred, why, actions);
    return;
  }
  if (replace_missing(shard, state, actions)) return;
  if (now_ - state.handover_asked_at < kHandoverTime) return;
  if (map_.elastic) {
    if (change_members(shard, state, actions)) return;
  } else if (has_too_many(view) && !hasty(state)) {
    state.changes.push_back(now_);
    begin(shard, state, next_members(shard), view.primary, "it has more copies than it is to have",
          actions);
    return;
  }
  const NodeRecord* node = map_.node(view.primary.node);
  const bool drains = node != nullptr && steps_back(node->state);
  // Another log may have been further when the view that an operator asked for was formed.
  const bool other_wished = now_ < state.wished_until && view.has(state.wished) &&
                            view.primary != state.wished && now_ - state.since >= kHandoverTime;
  if (drains || other_wished) {
    const Member to = other_wished ? state.wished : choose_preferred(shard, view.primary.node);
    if (to.valid()) (void)hand_over(shard.id, to.node, now_, actions);
  } else if (const Member to = ranks_before_primary(shard); state.better.passes(to, now_)) {
    ask_handover(shard, to, {}, actions);
  }
}

// The best of the members that are fit to lead and rank before the primary; not valid(): none.
Member ClusterCore::ranks_before_primary(const ClusterShard& shard) const {
  ClusterShard fit;
  fit.id = shard.id;
  for (const Member& member : shard.record.active.members) {
    if (ranks_.wants_lead(member.node, shard.primary().node) &&
        watch_.fault_of(nodes_, shard, member).empty()) {
      fit.record.active.members.push_back(member);
    }
  }
  return choose_preferred(fit, 0);
}

// A member whose node is gone for long, or came back with another store, is one no more.
bool ClusterCore::replace_missing(const ClusterShard& shard, Shard& state, Actions* actions) {
  const View& view = shard.record.active;
  for (const Member& member : view.members) {
    const Node* found = nodes_.find(member.node);
    const bool other_store = found != nullptr && found->member != member && fresh(found->member) &&
                             !mutant(Mutant::kCountAnyStore);
    if (!other_store && nodes_.silence(member.node, now_) < options_.replace_after) continue;
    const Member instead = other_store ? found->member : choose_replacement(shard, member);
    if (!instead.valid() || has_copy_of_past_era(instead.node) || hasty(state)) continue;
    state.changes.push_back(now_);
    std::vector<Member> members = view.members;
    *std::ranges::find(members, member) = instead;
    begin(shard, state, std::move(members), view.primary,
          of_node(instead.node) +
              (other_store ? " has another store" : " takes the place of " + of_node(member.node)),
          actions);
    return true;
  }
  return false;
}

std::vector<Member> ClusterCore::able_nodes() const {
  std::vector<Member> able;
  for (const NodeRecord& node : wished_.nodes) {
    const Member member{node.id, node.store};
    if (node.state != NodeState::kUp || !fresh(member)) continue;
    if (!has_copy_of_past_era(node.id)) able.push_back(member);
  }
  return able;
}

Member ClusterCore::choose_replacement(const ClusterShard& shard, const Member& missing) const {
  if (fresh(shard.learner)) return shard.learner;
  std::vector<Member> others = shard.record.active.members;
  std::erase(others, missing);
  return copies_.place(others, able_nodes());
}

// Of the members that can lead, the one with the best rank, and then the one whose node leads the
// fewest shards; not valid(): nobody.
Member ClusterCore::choose_preferred(const ClusterShard& shard, NodeId not_this) const {
  const auto state = shards_.find(shard.id);
  const Member last = state == shards_.end() ? Member{} : state->second.handover_to;
  Member best;
  std::tuple<bool, uint64_t, size_t> least;
  for (const Member& member : shard.record.active.members) {
    const NodeRecord* node = map_.node(member.node);
    const bool drains = node != nullptr && steps_back(node->state);
    if (member.node == not_this || drains || !fresh(member)) continue;
    const auto leads =
        static_cast<size_t>(std::ranges::count_if(map_.shards, [&](const ClusterShard& each) {
          return each.record.active.primary == member;
        }));
    // The member that was asked last was not ready then.
    const std::tuple cost{member == last, ranks_.of(member.node), leads};
    if (best.valid() && cost >= least) continue;
    best = member;
    least = cost;
  }
  return best;
}

void ClusterCore::begin(const ClusterShard& shard, Shard& state, std::vector<Member> members,
                        Member preferred, const std::string& why, Actions* actions) {
  if (wished_.shard(shard.id) == nullptr) return;  // it ends
  state.handover_asked_at = {};
  state.next.clear();
  state.better = {};
  if (preferred != state.wished) state.wished_until = {};
  wish(of_shard(shard.id) + ": " + why);
  // A learner that has nothing yet may be receiving a snapshot, which ends with the view. If the
  // next primary sent its log instead, the learner's node would have to restart. So the copy is
  // dropped now, and planned again afterwards.
  Member& learner = wished_.shard(shard.id)->learner;
  const ReplicaReport* learns = nodes_.replica(learner, shard.id);
  const bool empty = learns == nullptr || learns->committed == 0;
  if (empty && std::ranges::find(members, learner) == members.end()) learner = {};
  const uint32_t quorum = majority(members.size());
  ViewChange::Actions done;
  const bool in_order = suspicion(shard, state).empty();
  note_commits(shard, state);
  state.change->begin(std::move(members), quorum, preferred, now_, &done, in_order);
  run(shard.id, done, actions);
}

void ClusterCore::run(ShardId id, const ViewChange::Actions& done, Actions* actions) {
  for (const ViewChange::Action& action : done) {
    if (const auto* send = std::get_if<Send>(&action)) {
      actions->emplace_back(*send);
      continue;
    }
    const ShardRecord& record = std::get<ViewChange::Decide>(action).record;
    ClusterShard* shard = wished_.shard(id);
    if (shard == nullptr) return;  // it was lost
    wish(of_shard(id) + ": " + record_text(shard->record, record));
    shard->record = record;
    if (record.active.has(shard->learner)) shard->learner = {};
    wants_decision_.push_back(id);
  }
}

// --- decisions ---

void ClusterCore::wish(const std::string& why) {
  if (why.empty()) return;  // nothing is
  dirty_ = true;
  add_reason(&why_, why);
}

void ClusterCore::waits(const std::string& why) { add_reason(&waits_for_, why); }

void ClusterCore::propose(Actions* actions) {
  if (proposing_ || !dirty_ || (has_lost_its_map() && !recovering_)) return;
  proposed_ = wished_;
  ++proposed_.revision;
  deciding_ = std::exchange(wants_decision_, {});
  proposing_ = true;
  dirty_ = false;
  actions->emplace_back(Propose{proposed_, std::exchange(why_, {})});
}

}  // namespace holdfast
