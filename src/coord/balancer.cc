// See balancer.h.
#include "coord/balancer.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/text/quoted.h"
#include "coord/names.h"
#include "server/metrics/memory_report.h"
#include "store/slot_set.h"

namespace holdfast {
namespace {

constexpr Duration kWeighInterval = 1s;
// A primary that reports weights at all does so within this time.
constexpr Duration kReportsTime = 3s;
constexpr int64_t kLastingWindows = 3;
// A node can host 160 shards. The rest is left for the operator, and for copies that move.
constexpr uint64_t kMaxCopiesOnNode = 128;

bool covers(const ShardWeights& weights, const ClusterShard& shard) {
  std::vector<SlotRange> ranges;
  for (const SlotWeight& part : weights.parts) {
    if (ranges.empty() || ranges.back().last + 1 != part.slots.first) ranges.push_back(part.slots);
    ranges.back().last = part.slots.last;
  }
  return weights.epoch == shard.record.active.epoch && ranges == shard.slots;
}

// Why the layout is not the one that will last; empty if it is.
std::string under_way(const ClusterMap& map) {
  if (!map.moves.empty() || !map.goals.empty() || lacks_slots(map)) return "slots are moving";
  for (const ClusterShard& shard : map.shards) {
    if (shard.leaves) return of_shard(shard.id) + " is leaving";
    if (shard.learner.valid()) return of_shard(shard.id) + " is getting a new copy";
  }
  return {};
}

// A shard whose nodes have few other copies gets more, so that the nodes come out even.
void give_shares(const ClusterMap& map, std::vector<WeighedShard>* shards) {
  std::map<NodeId, uint64_t> copies;
  for (const WeighedShard& shard : *shards) {
    for (const Member& member : map.shard(shard.id)->record.active.members) ++copies[member.node];
  }
  double sum = 0;
  for (WeighedShard& shard : *shards) {
    const std::vector<Member>& members = map.shard(shard.id)->record.active.members;
    for (const Member& member : members) {
      shard.share += ratio(1, copies[member.node] * members.size());
    }
    sum += shard.share;
  }
  for (WeighedShard& shard : *shards) shard.share /= sum;
}

std::string name_of(const SlotWeight& part) {
  const DbId db = database_at(part.slots.first);
  const std::string slot = "slot " + std::to_string(part.slots.first);
  return db == 0 ? slot : fmt::format("{} (with database {})", slot, db);
}

}  // namespace

void Balancer::report(const ClusterMap& map, const Member& from, const Weights& weights,
                      BootTime now) {
  if (!first_report_at_) first_report_at_ = now;
  last_report_at_ = now;
  std::erase_if(told_, [&map](const auto& each) { return map.shard(each.first) == nullptr; });
  for (const ShardWeights& told : weights.shards) {
    const ClusterShard* shard = map.shard(told.shard);
    if (shard == nullptr || shard->primary() != from) continue;
    uint64_t keys = 0, bytes = 0;
    for (const SlotWeight& part : told.parts) {
      keys += part.keys;
      bytes += part.bytes;
    }
    Told& known = told_[told.shard];
    known.weights = told;
    known.heard_at = now;
    known.least_bytes =
        told.has_bytes ? bytes : std::max(known.least_bytes, keys * SlotWeight::kBytesPerKey);
  }
}

void Balancer::drop_plan() {
  plan_.clear();
  by_count_ = false;
  looked_at_ = BootTime(Duration::min() / 2);
  uneven_since_.reset();
}

Balancer::Survey Balancer::survey(const ClusterMap& map) const {
  Survey found;
  found.waits_for = under_way(map);
  for (const ClusterShard& shard : map.shards) {
    if (shard.is_device()) continue;
    WeighedShard& weighed = found.shards.emplace_back(WeighedShard{shard.id, 0, {}});
    BalanceStatus::OfShard& total = found.totals.emplace_back();
    total.shard = shard.id;
    if (shard.slots.empty()) continue;
    const auto told = told_.find(shard.id);
    const bool reports =
        told != told_.end() && last_report_at_ - told->second.heard_at < kReportsTime;
    total.measured =
        reports && told->second.weights.has_bytes && covers(told->second.weights, shard);
    if (found.waits_for.empty() && !total.measured) {
      found.waits_for =
          of_shard(shard.id) + std::string(reports ? kIsBeingMeasured : " reports no sizes");
    }
    if (!reports) found.all_report = found.has_load = false;
    if (told == told_.end()) continue;
    const ShardWeights& weights = told->second.weights;
    found.has_load = found.has_load && weights.has_load;
    found.least_bytes += told->second.least_bytes;
    weighed.parts = weights.parts;
    for (const SlotWeight& part : weighed.parts) {
      total.keys += part.keys;
      total.bytes += part.bytes;
      total.commands += part.commands;
    }
    found.bytes += total.bytes;
    found.commands += total.commands;
  }
  give_shares(map, &found.shards);
  return found;
}

bool Balancer::counts_slots(const Survey& survey, BootTime now) const {
  if (!first_report_at_) return true;
  return survey.least_bytes < options_.least_bytes &&
         (survey.waits_for.empty() || now - *first_report_at_ >= kReportsTime);
}

std::vector<BalanceStep> Balancer::steps_for(const ClusterMap& map, const Survey& survey,
                                             bool with_load) const {
  const Weighing what{survey.bytes >= options_.least_bytes,
                      with_load && survey.has_load && survey.commands >= options_.least_commands};
  std::vector<BalanceStep> steps = even_out(survey.shards, what);
  if (!steps.empty()) return steps;
  if (auto step = reshape(map, survey)) steps.push_back(std::move(*step));
  return steps;
}

// The conditions for a split and for a merge lie far apart, so that neither leads to the other.
std::optional<BalanceStep> Balancer::reshape(const ClusterMap& map, const Survey& survey) const {
  std::vector<BalanceStatus::OfShard> order = survey.totals;
  if (order.empty()) return {};
  std::ranges::stable_sort(order, {}, &BalanceStatus::OfShard::bytes);
  const uint64_t limit = options_.split_bytes == 0 ? UINT64_MAX : options_.split_bytes;
  const bool has_room = std::ranges::all_of(
      map.nodes, [&map](const NodeRecord& node) { return map.copies_on(node) < kMaxCopiesOnNode; });
  for (size_t i = 0; i < order.size() && has_room && order[0].bytes >= limit / 4; ++i) {
    const BalanceStatus::OfShard& total = survey.totals[i];
    if (total.bytes <= limit) continue;
    const uint64_t largest = std::ranges::max(survey.shards[i].parts, {}, &SlotWeight::bytes).bytes;
    if (total.bytes - largest < limit / 4) continue;
    return BalanceStep{BalanceStep::kSplit, total.shard, 0, {}, total.bytes, total.commands};
  }
  const auto nodes = std::ranges::count_if(
      map.nodes, [](const NodeRecord& node) { return node.state != NodeState::kLeaving; });
  const bool spare = std::ssize(order) > std::max<int64_t>({nodes, least_shards_, 1});
  if (!spare || order.back().bytes >= limit / 2 ||
      order[0].bytes + order[1].bytes >= std::min(options_.merge_bytes, limit / 2)) {
    return {};
  }
  return BalanceStep{BalanceStep::kMerge, order[0].shard,
                     order[1].shard,      map.shard(order[0].shard)->slots,
                     order[0].bytes,      order[0].commands};
}

std::vector<BalanceStep> Balancer::left_of_plan(const ClusterMap& map) const {
  std::vector<BalanceStep> left;
  for (BalanceStep step : plan_) {
    const ClusterShard* from = map.shard(step.from);
    const ClusterShard* to = map.shard(step.to);
    if (from == nullptr || to == nullptr || to->leaves) continue;
    step.slots = ranges_of(slot_set(step.slots) & slot_set(from->slots));
    if (!step.slots.empty()) left.push_back(std::move(step));
  }
  return left;
}

std::optional<ShardOrder> Balancer::look(const ClusterMap& map, BootTime now) {
  if (!map.balances) drop_plan();
  if (!map.balances || now - looked_at_ < kWeighInterval) return {};
  looked_at_ = now;
  const Survey seen = survey(map);
  by_count_ = counts_slots(seen, now);
  plan_ = left_of_plan(map);
  if (!plan_.empty() || !seen.waits_for.empty()) {
    uneven_since_.reset();
    return {};
  }
  std::vector<BalanceStep> steps = steps_for(map, seen, true);
  if (steps.empty()) {
    uneven_since_.reset();
    return {};
  }
  if (!uneven_since_) uneven_since_ = now;
  const bool lasted = now - *uneven_since_ >= kLastingWindows * options_.window_s * 1s;
  // A plan for size weighs the load too, or it could send a busy slot where it cannot stay.
  if (!lasted && steps_for(map, seen, false).empty()) return {};
  uneven_since_.reset();
  const BalanceStep& first = steps.front();
  if (first.kind == BalanceStep::kSplit) return JoinShard{};
  if (first.kind == BalanceStep::kMerge && first.slots.empty()) return LeaveShard{first.from};
  if (first.kind == BalanceStep::kMerge) return MergeShard{first.from, first.to};
  plan_ = std::move(steps);
  return {};
}

Balancing Balancer::wish() const {
  Balancing wish{by_count_ && plan_.empty(), {}};
  for (const BalanceStep& step : plan_) wish.transfers.push_back({0, step.to, step.slots});
  return wish;
}

std::vector<BalanceStep> Balancer::plan(const ClusterMap& map, BootTime now) const {
  if (std::vector<BalanceStep> left = left_of_plan(map); !left.empty()) return left;
  const Survey seen = survey(map);
  const bool by_count = counts_slots(seen, now);
  std::vector<BalanceStep> steps;
  for (const Move& move : by_count ? plan_by_count(map) : std::vector<Move>()) {
    steps.push_back({BalanceStep::kMove, move.from, move.to, {move.slots}});
  }
  if (steps.empty() && seen.waits_for.empty()) steps = steps_for(map, seen, true);
  if (!steps.empty()) return steps;
  std::string waits_for = by_count && !seen.all_report ? "" : seen.waits_for;
  if (waits_for.empty() && !seen.has_load && seen.commands >= options_.least_commands) {
    waits_for = fmt::format("the load{}", kIsBeingMeasured);
  }
  if (!waits_for.empty()) steps.push_back({.kind = BalanceStep::kWait, .waits_for = waits_for});
  return steps;
}

BalanceStatus Balancer::status(const ClusterMap& map) const {
  const Survey seen = survey(map);
  BalanceStatus status{seen.totals, {}};
  const bool sized = seen.bytes >= options_.least_bytes;
  const bool loaded = seen.has_load && seen.commands >= options_.least_commands;
  const double most = kHighLevel / static_cast<double>(seen.shards.size());
  for (const WeighedShard& shard : seen.shards) {
    for (const SlotWeight& part : shard.parts) {
      const double of_bytes = ratio(part.bytes, seen.bytes);
      const double of_load = ratio(part.commands, seen.commands);
      if (part.slots.first != part.slots.last) continue;
      if (sized && of_bytes > most) {
        status.notes.push_back(
            fmt::format("{} is too large to divide: it has {:.0f}% of the data ({})", name_of(part),
                        100 * of_bytes, human_bytes(part.bytes)));
      }
      if (!loaded || of_load <= most) continue;
      const std::string hot =
          part.hot_key.empty()
              ? name_of(part)
              : fmt::format("key {} in {}", quoted(part.hot_key, 64), name_of(part));
      status.notes.push_back(fmt::format(
          "{} is too hot to divide: the slot gets {:.0f}% of the commands ({} a second)", hot,
          100 * of_load, part.commands));
    }
  }
  const std::string& zone = options_.primary_zone;
  if (!zone.empty() && std::ranges::count(map.nodes, zone, &NodeRecord::zone) == 0) {
    status.notes.push_back("no storage node is in balance.primary_zone, " + quoted(zone, 64));
  }
  if (!map.balances && seen.waits_for.empty() && !even_out(seen.shards, {sized, loaded}).empty()) {
    status.notes.emplace_back(
        "the shards are uneven in size or load: holdfast rebalance --dry-run shows what would "
        "move");
  }
  return status;
}

}  // namespace holdfast
