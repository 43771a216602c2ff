// See planner.h.
#include "coord/planner.h"

#include <algorithm>
#include <optional>

#include "store/slot_set.h"

namespace holdfast {
namespace {

constexpr uint64_t kMaxSlots = 1024;  // of a move
// Likewise: about 1 GiB, as far as the number of keys tells.
constexpr uint64_t kMaxKeys = 2'000'000;

// Slots that no shard has: not in the map, not by its log, not in a move. None as long as a shard
// has not told what it has.
SlotSet lost_slots(const ClusterMap& map, const std::map<ShardId, ShardLoad>& loads) {
  SlotSet lost;
  lost.set();
  for (const ClusterShard& shard : map.shards) {
    if (shard.is_device()) continue;
    const auto load = loads.find(shard.id);
    if (load == loads.end() || !load->second.holdings.known) return {};
    lost &= ~slot_set(shard.slots);
    for (const HeldSlots& held : load->second.holdings.slots) lost &= ~slot_set({held.slots});
  }
  for (const Move& move : map.moves) lost &= ~slot_set({move.slots});
  return lost;
}

class Planner {
 public:
  Planner(const ClusterMap& map, const std::map<ShardId, ShardLoad>& loads,
          const std::set<ShardId>& busy);
  std::vector<Move> plan(const Balancing& balancing);

 private:
  struct Shard {
    const ClusterShard& shard;
    uint64_t slots = 0;
    uint64_t most = kMaxSlots;  // that a move may take from it
    bool busy = false;
  };

  bool can_take(const Shard& shard) const;
  bool begin(Shard& from, Shard& to, const SlotSet& among, uint64_t most, uint64_t goal);
  void begin_empty(SlotSet slots);
  void reach(const Goal& goal);
  void empty(Shard& leaves);
  void balance();

  const ClusterMap& map_;
  std::vector<Shard> shards_;
  SlotSet lost_;      // slots that are nobody's
  SlotSet no_goals_;  // slots that are in no goal
  std::set<NodeId> taking_;
  uint64_t mean_ = 0;  // slots of a shard that stays, when those that leave have left
  std::vector<Move> moves_;
};

Planner::Planner(const ClusterMap& map, const std::map<ShardId, ShardLoad>& loads,
                 const std::set<ShardId>& busy)
    : map_(map) {
  uint64_t slots = 0, staying = 0;
  for (const ClusterShard& shard : map.shards) {
    if (shard.is_device()) continue;
    Shard& known = shards_.emplace_back(Shard{shard});
    for (const SlotRange& range : shard.slots) known.slots += range.last - range.first + 1U;
    const auto load = loads.find(shard.id);
    if (load != loads.end() && load->second.keys > 0) {
      known.most = std::clamp<uint64_t>(kMaxKeys * known.slots / load->second.keys, 1, kMaxSlots);
    }
    known.busy = busy.contains(shard.id);
    slots += known.slots;
    staying += shard.leaves ? 0 : 1;
  }
  for (const Move& move : map.moves) {
    for (Shard& known : shards_) {
      const ClusterShard& shard = known.shard;
      if (shard.id == move.from || shard.id == move.to) known.busy = true;
      if (shard.id != move.to) continue;
      for (const Member& member : shard.record.active.members) taking_.insert(member.node);
    }
  }
  if (lacks_slots(map)) lost_ = lost_slots(map, loads);
  mean_ = (slots + lost_.count()) / std::max<uint64_t>(staying, 1);
  no_goals_.set();
  for (const Goal& goal : map.goals) no_goals_ &= ~slot_set(goal.slots);
}

std::vector<Move> Planner::plan(const Balancing& balancing) {
  if (lost_.any()) begin_empty(lost_);
  for (const Goal& goal : map_.goals) reach(goal);
  for (Shard& from : shards_) {
    if (from.shard.leaves && !from.busy) empty(from);
  }
  for (const Goal& transfer : balancing.transfers) reach(transfer);
  if (map_.balances && balancing.by_count) balance();
  return std::move(moves_);
}

bool Planner::can_take(const Shard& to) const {
  const auto takes = [this](const Member& member) { return taking_.contains(member.node); };
  return !to.busy && std::ranges::none_of(to.shard.record.active.members, takes);
}

// False: it has none of these slots.
bool Planner::begin(Shard& from, Shard& to, const SlotSet& among, uint64_t most, uint64_t goal) {
  most = std::clamp<uint64_t>(most, 1, from.most);
  for (const SlotRange& range : from.shard.slots) {
    size_t first = range.first;
    while (first <= range.last && !among[first]) ++first;
    if (first > range.last) continue;
    size_t last = first;
    while (last < range.last && last - first + 1 < most && among[last + 1]) ++last;
    from.busy = to.busy = true;
    for (const Member& member : to.shard.record.active.members) taking_.insert(member.node);
    moves_.push_back({0,
                      goal,
                      from.shard.id,
                      to.shard.id,
                      {static_cast<SlotId>(first), static_cast<SlotId>(last)},
                      Move::kOpen});
    return true;
  }
  return false;
}

// At those with the least.
void Planner::begin_empty(SlotSet slots) {
  while (slots.any()) {
    Shard* to = nullptr;
    for (Shard& known : shards_) {
      if (known.shard.leaves || known.busy) continue;
      if (to == nullptr || known.slots < to->slots) to = &known;
    }
    if (to == nullptr) return;
    SlotRange range = ranges_of(slots).front();
    const uint64_t most = mean_ > to->slots ? mean_ - to->slots : 1;
    range.last = static_cast<SlotId>(std::min<uint64_t>(range.last, range.first + most - 1));
    to->busy = true;
    moves_.push_back({0, 0, 0, to->shard.id, range, Move::kOpen});
    slots &= ~slot_set({range});
  }
}

void Planner::reach(const Goal& goal) {
  const auto to = std::ranges::find_if(
      shards_, [&goal](const Shard& known) { return known.shard.id == goal.to; });
  if (to == shards_.end() || !can_take(*to)) return;
  SlotSet wanted = slot_set(goal.slots);
  if (goal.id == 0) wanted &= no_goals_;
  for (Shard& from : shards_) {
    if (&from != &*to && !from.busy && begin(from, *to, wanted, kMaxSlots, goal.id)) return;
  }
}

void Planner::empty(Shard& leaves) {
  Shard* to = nullptr;
  for (Shard& known : shards_) {
    if (known.shard.leaves || !can_take(known)) continue;
    if (to == nullptr || known.slots < to->slots) to = &known;
  }
  if (to == nullptr) return;
  begin(leaves, *to, no_goals_, mean_ > to->slots ? mean_ - to->slots : 1, 0);
}

// From those with the most to those with the least, and never more than makes one of them average:
// so nothing moves twice.
void Planner::balance() {
  std::vector<Shard*> order;
  for (Shard& known : shards_) {
    if (!known.shard.leaves) order.push_back(&known);
  }
  std::ranges::stable_sort(order, {}, &Shard::slots);
  for (Shard* to : order) {
    if (to->slots >= mean_) return;
    if (!can_take(*to)) continue;
    const uint64_t below = mean_ - to->slots;
    for (auto at = order.rbegin(); at != order.rend() && (*at)->slots > mean_; ++at) {
      const uint64_t above = (*at)->slots - mean_;
      if (std::max(above, below) * 10 <= mean_) break;  // near enough
      if ((*at)->busy) continue;
      if (begin(**at, *to, no_goals_, std::min(above, below), 0)) break;
    }
  }
}

}  // namespace

bool lacks_slots(const ClusterMap& map) {
  size_t slots = 0;
  for (const ClusterShard& shard : map.shards) {
    for (const SlotRange& range : shard.slots) slots += range.last - range.first + 1U;
  }
  return slots < kSlotCount;
}

std::vector<Move> plan_moves(const ClusterMap& map, const std::map<ShardId, ShardLoad>& loads,
                             const std::set<ShardId>& busy, const Balancing& balancing) {
  return Planner(map, loads, busy).plan(balancing);
}

std::vector<Move> plan_by_count(ClusterMap map) {
  map.balances = true;
  map.goals.clear();
  return plan_moves(map, {}, {});
}

}  // namespace holdfast
