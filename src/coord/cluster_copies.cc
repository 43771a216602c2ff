// ClusterCore: copies that move between nodes, in order. See cluster_core.h.
//
// A node that is to have a copy is the shard's learner first: its primary sends it the log. When it
// has nearly all, the primary hands over, to itself if it stays, and the next view has the new
// members. So there are never fewer copies than before, and nothing uncommitted is lost. What is to
// change is found anew at each step, by the planner: nothing of it is remembered but the learner.
#include <algorithm>

#include "coord/cluster_core.h"

namespace holdfast {
namespace {

// What a new member may lack: others wait for it if they need it for a quorum.
constexpr Seq kNearEntries = 4096;
constexpr Duration kCopiesPlanTime = 100ms;
// A shard's primary is left where it is for so long after a change, unless there is trouble.
constexpr Duration kCalmTime = 10s;

}  // namespace

// The learner has all that there was when it was first looked at, and nearly all that came since.
bool ClusterCore::has_caught_up(const ClusterShard& shard, Shard& state) const {
  const View& view = shard.record.active;
  const ReplicaReport* leads = nodes_.replica(view.primary, shard.id);
  const ReplicaReport* learns =
      fresh(shard.learner) ? nodes_.replica(shard.learner, shard.id) : nullptr;
  if (leads == nullptr || learns == nullptr) return false;
  if (state.learner != shard.learner) {
    state.learner = shard.learner;
    state.learner_needs = leads->committed;
  }
  return learns->role == Role::kBackup && learns->epoch == view.epoch &&
         learns->committed >= state.learner_needs &&
         learns->committed + kNearEntries > leads->committed;
}

// Asks the primary to hand over if the next view is to have other members. False: it is not.
bool ClusterCore::change_members(const ClusterShard& shard, Shard& state, Actions* actions) {
  const View& view = shard.record.active;
  std::vector<Member> all = view.members;
  if (has_caught_up(shard, state)) all.push_back(shard.learner);
  std::vector<Member> next = copies_.keep(shard, all);
  const auto was_member = [&view](const Member& member) { return view.has(member); };
  // Only who was a member can lead the next view: a single copy has company for a while.
  if (std::ranges::none_of(next, was_member)) next = all;
  if (next == view.members && !has_too_many(view)) return false;
  if (!std::ranges::all_of(next, [this](const Member& member) { return fresh(member); })) {
    return false;
  }
  Member to = view.primary;
  const NodeRecord* node = map_.node(to.node);
  if (!std::ranges::contains(next, to) || node == nullptr || steps_back(node->state)) {
    ClusterShard stays = shard;
    std::erase_if(stays.record.active.members,
                  [&](const Member& each) { return !std::ranges::contains(next, each); });
    to = choose_preferred(stays, view.primary.node);
    if (!to.valid() && std::ranges::contains(next, view.primary)) to = view.primary;
    if (!to.valid()) {  // all that stay drain: one of them leads all the same
      const auto stay = std::ranges::find_if(next, was_member);
      to = stay == next.end() ? Member{} : *stay;
    }
  }
  if (!to.valid()) return false;
  ask_handover(shard, to, std::move(next), actions);
  return true;
}

// Those that are gone for long, or of no use any more, are none.
bool ClusterCore::learners_on_their_way() {
  bool any = false;
  for (const ClusterShard& shard : map_.shards) {
    const Member learner = shard.learner;
    if (!learner.valid()) continue;
    std::vector<Member> members = shard.record.active.members;
    members.push_back(learner);
    const NodeRecord* node = map_.node(learner.node);
    const bool there = node != nullptr && node->store == learner.store &&
                       !steps_back(node->state) &&
                       nodes_.silence(learner.node, now_) < options_.replace_after;
    ClusterShard* wished = wished_.shard(shard.id);
    const bool stays = (there && std::ranges::contains(copies_.keep(shard, members), learner)) ||
                       !shards_[shard.id].change->idle() || wished == nullptr ||
                       wished->learner != learner;
    any = any || stays;
    if (stays) continue;
    wished->learner = {};
    wish(of_node(learner.node) + " gets no copy of " + of_shard(shard.id));
  }
  return any;
}

std::string ClusterCore::lacking_copies() const {
  std::vector<Member> up;
  for (const NodeRecord& node : map_.nodes) {
    if (node.state == NodeState::kUp) up.push_back({node.id, node.store});
  }
  for (const ClusterShard& shard : map_.shards) {
    const auto& members = shard.record.active.members;
    const auto stay = std::ranges::count_if(members, [this](const Member& member) {
      const NodeRecord* node = map_.node(member.node);
      return node != nullptr && node->state != NodeState::kLeaving;
    });
    const size_t wanted = copies_wanted(shard);
    if (shard.leaves || shard.learner.valid() || static_cast<size_t>(stay) >= wanted) continue;
    if (copies_.place(members, up).valid()) continue;
    return of_shard(shard.id) + " is to have " + std::to_string(wanted) +
           " copies on nodes that stay, and no node can take one more: start another, or SHARD "
           "COPIES " +
           std::to_string(std::max<int64_t>(stay, 1)) + " " + std::to_string(shard.id);
  }
  return {};
}

// One copy after the other; then, if the map balances, who leads.
void ClusterCore::move_copies(Actions* actions) {
  if (!copies_lack_.empty()) waits(copies_lack_);
  if (now_ - copies_planned_at_ < kCopiesPlanTime) return;
  copies_planned_at_ = now_;
  copies_lack_ = lacking_copies();
  if (learners_on_their_way()) return;
  std::set<ShardId> busy, resting;
  for (const ClusterShard& shard : map_.shards) {
    const Shard& state = shards_[shard.id];
    const auto& members = shard.record.active.members;
    const bool whole =
        state.change->idle() && shard.record.active.epoch != 0 && wished_.shard(shard.id) &&
        std::ranges::all_of(members, [this](const Member& member) { return fresh(member); });
    if (!whole) busy.insert(shard.id);
    const BootTime last_at = std::max(state.since, state.handover_asked_at);
    if (!whole || now_ - last_at < kCalmTime) resting.insert(shard.id);
  }
  const std::vector<Member> able = able_nodes();
  if (const auto copy = copies_.next_copy(map_, able, busy)) {
    wished_.shard(copy->shard)->learner = copy->on;
    return wish(of_node(copy->on.node) + " gets a copy of " + of_shard(copy->shard));
  }
  if (const auto primary = copies_.next_primary(map_, able, resting, ranks_)) {
    ask_handover(*map_.shard(primary->shard), primary->on, {}, actions);
    copies_planned_at_ += kCalmTime / 10;  // the next one when this has led to something
  }
}

}  // namespace holdfast
