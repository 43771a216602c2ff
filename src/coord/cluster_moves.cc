// See cluster_moves.h.
#include "coord/cluster_moves.h"

#include <algorithm>

#include "base/mutant.h"
#include "coord/names.h"
#include "store/slot_set.h"

namespace holdfast {
namespace {

// A shard that refused a move of its own accord is not asked at once again.
constexpr Duration kRestTime = 10s;
// What looks the same for so long does not go on.
constexpr Duration kStuckTime = 10s;
// All shards are looked through, for the next moves and for what does not go on.
constexpr Duration kPlanInterval = 50ms;

void give(ClusterMap* map, const SlotSet& slots, ShardId to) {
  for (ClusterShard& shard : map->shards) {
    const SlotSet has = slot_set(shard.slots);
    const SlotSet now = shard.id == to ? has | slots : has & ~slots;
    if (now != has) shard.slots = ranges_of(now);
  }
}

std::vector<SlotRange> ranges_of_held(const Holdings& holdings) {
  std::vector<SlotRange> ranges;
  for (const HeldSlots& held : holdings.slots) ranges.push_back(held.slots);
  return ranges;
}

// 0: it has not the slot, or from the start.
MoveId since(const Holdings& holdings, SlotId slot) {
  for (const HeldSlots& held : holdings.slots) {
    if (held.slots.has(slot)) return held.since;
  }
  return 0;
}

}  // namespace

void ClusterMoves::say(const std::string& what) { add_reason(&why_, what); }

// --- what shards tell ---

void ClusterMoves::report(const ClusterMap& map, const Member& from, const Loads& loads) {
  for (const ShardLoad& load : loads.shards) {
    const ClusterShard* shard = map.shard(load.shard);
    if (shard == nullptr || shard->primary() != from) continue;
    if (shard->record.active.epoch != load.epoch) continue;
    const auto last = loads_.find(load.shard);
    const bool late = last != loads_.end() && last->second.epoch == load.epoch &&
                      (last->second.holdings.last_move > load.holdings.last_move ||
                       (last->second.holdings.known && !load.holdings.known));
    if (late) continue;
    changed_ = changed_ || last == loads_.end() || last->second.epoch != load.epoch ||
               !last->second.holdings.same_shape(load.holdings);
    loads_[load.shard] = load;
  }
}

// Null: its present primary has said nothing, or not which slots it has.
const ShardLoad* ClusterMoves::told(const ClusterMap& map, ShardId id) const {
  const auto found = loads_.find(id);
  const ClusterShard* shard = map.shard(id);
  if (found == loads_.end() || shard == nullptr || !found->second.holdings.known) return nullptr;
  return found->second.epoch == shard->record.active.epoch ? &found->second : nullptr;
}

std::string ClusterMoves::follow(ClusterMap* map, BootTime now) {
  if (!std::exchange(changed_, false)) return {};
  for (const auto& [id, load] : loads_) {
    if (told(*map, id) != nullptr) learn(map, load);
  }
  for (Move& move : map->moves) end(map, &move, now);
  std::erase_if(map->moves, [&](const Move& move) {
    const ShardLoad* from = told(*map, move.from);
    const bool ended = move.state == Move::kTaken || move.state == Move::kRefused;
    if (!ended) return false;
    if (mutant(Mutant::kForgetMove)) return true;
    if (move.from != 0 && (from == nullptr || from->holdings.last_move < move.id)) return false;
    if (move.from != 0 && move.state == Move::kRefused && from->holdings.last_move == move.id &&
        from->holdings.last_taken) {
      // Their target had told the source that it has them, and was lost before it told this one.
      give(map, slot_set({move.slots}), 0);
    }
    say(of_move(move.id) + " has ended");
    return true;
  });
  for (const auto& [id, load] : loads_) {
    if (told(*map, id) != nullptr) correct(map, load);
  }
  std::erase_if(map->goals, [&](const Goal& goal) {
    const ClusterShard* to = map->shard(goal.to);
    if (to != nullptr && (slot_set(goal.slots) & ~slot_set(to->slots)).any()) return false;
    say(of_goal(goal.id) + " is reached");
    return true;
  });
  return std::exchange(why_, {});
}

// What the map cannot lack, unless it is behind.
void ClusterMoves::learn(ClusterMap* map, const ShardLoad& load) {
  const MovePart& part = load.holdings.part;
  uint64_t newest = std::max(load.holdings.last_move, part.move);
  for (const HeldSlots& held : load.holdings.slots) newest = std::max(newest, held.since);
  if (!map->elastic || newest > map->last_number) {
    map->elastic = true;
    map->last_number = std::max(map->last_number, newest);
    say(of_shard(load.shard) + " knows " + of_move(newest));
  }
  const bool unknown = part.role != MovePart::kNone && map->shard(part.other) != nullptr &&
                       map->move_of(load.shard) == nullptr && map->move_of(part.other) == nullptr;
  if (!unknown) return;
  const bool pulls = part.role == MovePart::kPulls;
  const Move move{part.move,
                  0,
                  pulls ? part.other : load.shard,
                  pulls ? load.shard : part.other,
                  part.slots,
                  Move::kCancelled};
  const auto behind =
      std::ranges::find_if(map->moves, [&](const Move& each) { return each.id > move.id; });
  map->moves.insert(behind, move);
  say(of_shard(load.shard) + " is in " + of_move(move.id) + ", which is cancelled");
}

// Notes how a move has ended, if it has.
void ClusterMoves::end(ClusterMap* map, Move* move, BootTime now) {
  if (move->state == Move::kTaken || move->state == Move::kRefused) return;
  const ShardLoad* to = told(*map, move->to);
  if (to != nullptr && to->holdings.last_move >= move->id) {
    // If another one has ended there since, the map is behind: correct() sees who has the slots.
    const bool taken = to->holdings.last_move == move->id && to->holdings.last_taken;
    if (taken) give(map, slot_set({move->slots}), move->to);
    if (!taken && move->state == Move::kOpen) rest_until_[move->to] = now + kRestTime;
    move->state = taken ? Move::kTaken : Move::kRefused;
    return say(of_move(move->id) + " is " + std::string(move_state_name(move->state)));
  }
  const ShardLoad* from = told(*map, move->from);
  if (from == nullptr || move->state == Move::kCancelled) return;
  const Holdings& source = from->holdings;
  if (source.part.role != MovePart::kNone || source.last_move >= move->id) return;
  if (source.has_all(move->slots)) return;
  move->state = Move::kCancelled;
  say(of_shard(move->from) + " has not the slots of " + of_move(move->id));
}

// Slots that the shard has, and the map gives to another one. The move that came last decides.
void ClusterMoves::correct(ClusterMap* map, const ShardLoad& load) {
  if (map->move_of(load.shard) != nullptr) return;
  const std::vector<SlotRange> held = ranges_of_held(load.holdings);
  if (held == map->shard(load.shard)->slots) return;
  const SlotSet has = slot_set(held);
  const SlotSet more = has & ~slot_set(map->shard(load.shard)->slots);
  if (more.none()) return;
  SlotSet its = more;
  for (const ClusterShard& other : map->shards) {
    const SlotSet both = more & slot_set(other.slots);
    if (both.none()) continue;
    const ShardLoad* says = told(*map, other.id);
    for (size_t slot = 0; slot < both.size(); ++slot) {
      if (!both[slot]) continue;
      const auto id = static_cast<SlotId>(slot);
      const bool newer =
          says != nullptr && map->move_of(other.id) == nullptr &&
          (!says->holdings.has(id) || since(says->holdings, id) < since(load.holdings, id));
      if (!newer) its.reset(slot);
    }
  }
  if (its.none()) return;
  give(map, its, load.shard);
  say(of_shard(load.shard) + " has " + std::to_string(its.count()) + " slots more");
}

// --- what begins ---

// Why the shard can take part in no other move now; empty: it can.
std::string ClusterMoves::busy(const ClusterMap& map, const ClusterShard& shard) const {
  const std::string name = of_shard(shard.id);
  if (const Move* move = map.move_of(shard.id); move != nullptr) {
    return name + " is in " + of_move(move->id);
  }
  if (phase_name(shard.record) != "active") return name + " has no active view";
  const ShardLoad* says = told(map, shard.id);
  if (says == nullptr) return name + " has not reported its slots yet";
  if (const MovePart& part = says->holdings.part; part.role != MovePart::kNone) {
    return name + " is in " + of_move(part.move) + " still";
  }
  return rest_until_.contains(shard.id) ? name + " has refused the last move" : std::string();
}

std::set<ShardId> ClusterMoves::busy_shards(const ClusterMap& map) const {
  std::set<ShardId> all;
  for (const ClusterShard& shard : map.shards) {
    if (!busy(map, shard).empty()) all.insert(shard.id);
  }
  return all;
}

std::string ClusterMoves::begin_moves(ClusterMap* map, const Balancing& balancing, BootTime now) {
  if (now - planned_at_ < kPlanInterval) return {};
  planned_at_ = now;
  std::erase_if(rest_until_, [now](const auto& rest) { return rest.second <= now; });
  const bool wanted = map->balances || !map->goals.empty() || lacks_slots(*map) ||
                      std::ranges::any_of(map->shards, &ClusterShard::leaves);
  std::vector<Move> moves;
  if (wanted) moves = plan_moves(*map, loads_, busy_shards(*map), balancing);
  for (Move& move : moves) {
    move.id = ++map->last_number;
    say(of_move(move.id) + ": slots " + slots_text({move.slots}) +
        (move.from == 0 ? " begin empty at " : " from " + of_shard(move.from) + " to ") +
        of_shard(move.to));
    map->moves.push_back(move);
  }
  watch(*map, now);
  return std::exchange(why_, {});
}

// --- what operators are told ---

SlotWork ClusterMoves::work(const ClusterMap& map, const Move& move) const {
  SlotWork work{move.id,   move.goal, std::string(move_state_name(move.state)),
                move.from, move.to,   {move.slots}};
  const ShardLoad* from = told(map, move.from);
  const ShardLoad* to = told(map, move.to);
  for (const auto& [shard, says] : {std::pair{move.from, from}, std::pair{move.to, to}}) {
    if (shard == 0 || says != nullptr) continue;
    work.waits_for = of_shard(shard) + " has no primary that reports on this move";
  }
  if (to != nullptr && to->holdings.part.move == move.id) {
    work.keys_moved = to->keys_moved;
    work.keys_left = to->keys_left;
    if (move.state == Move::kOpen) work.state = "pulling";
  }
  const bool gives = from != nullptr && from->holdings.part.move == move.id;
  if (gives && move.state == Move::kOpen) work.state = "giving";
  return work;
}

SlotWork ClusterMoves::work(const ClusterMap& map, const Goal& goal) const {
  SlotWork work{goal.id, 0, "wanted", 0, goal.to, {}};
  const SlotSet left = slot_set(goal.slots) & ~slot_set(map.shard(goal.to)->slots);
  work.slots = ranges_of(left);
  if (std::ranges::find(map.moves, goal.id, &Move::goal) != map.moves.end()) {
    work.state = "moving";
    return work;
  }
  work.waits_for = busy(map, *map.shard(goal.to));
  for (const ClusterShard& shard : map.shards) {
    const bool has_some = shard.id != goal.to && (slot_set(shard.slots) & left).any();
    if (has_some && work.waits_for.empty()) work.waits_for = busy(map, shard);
  }
  return work;
}

std::vector<SlotWork> ClusterMoves::work(const ClusterMap& map) const {
  std::vector<SlotWork> all = look(map);
  for (SlotWork& work : all) {
    const auto seen = seen_.find({work.number, 0});
    if (work.number != 0 && seen != seen_.end()) {
      work.keys_per_second = seen->second.keys_per_second;
    }
  }
  return all;
}

std::vector<SlotWork> ClusterMoves::look(const ClusterMap& map) const {
  std::vector<SlotWork> all;
  for (const Goal& goal : map.goals) all.push_back(work(map, goal));
  for (const ClusterShard& shard : map.shards) {
    if (!shard.leaves) continue;
    const bool moves = map.move_of(shard.id) != nullptr;
    all.push_back(
        {0, 0, "leaves", shard.id, 0, shard.slots, 0, 0, moves ? std::string() : busy(map, shard)});
  }
  for (const Move& move : map.moves) all.push_back(work(map, move));
  return all;
}

// A goal may wait for long for moves of others: it does not go on if there are none.
void ClusterMoves::watch(const ClusterMap& map, BootTime now) {
  if (now - watched_at_ < kPlanInterval) return;
  watched_at_ = now;
  waits_for_.clear();
  std::map<std::pair<uint64_t, ShardId>, Seen> seen;
  for (SlotWork& work : look(map)) {
    const std::pair<uint64_t, ShardId> key{work.number, work.number == 0 ? work.from : 0};
    const auto last = seen_.find(key);
    const bool same = last != seen_.end() && last->second.work == work;
    const BootTime since = same ? last->second.since : now;
    const BootTime first_seen_at = last != seen_.end() ? last->second.first_seen_at : now;
    const auto ms = static_cast<uint64_t>((now - first_seen_at) / 1ms);
    const uint64_t rate = ms == 0 ? 0 : work.keys_moved * 1000 / ms;
    const bool moves = map.move(work.number) != nullptr;
    if (now - since >= kStuckTime && (moves || map.moves.empty())) {
      std::string why = work.number == 0
                            ? of_shard(work.from) + " does not get rid of its slots"
                            : "slots do not go to " + of_shard(work.to) + " (SHARD MOVES, " +
                                  std::to_string(work.number) + ")";
      if (!work.waits_for.empty()) why += ": " + work.waits_for;
      add_reason(&waits_for_, why);
    }
    seen.insert({key, {std::move(work), since, first_seen_at, rate}});
  }
  seen_ = std::move(seen);
}

}  // namespace holdfast
