// See even_out.h. The search is greedy: it moves the part that most reduces the *unevenness*, which
// is the sum of share × (level - 1)² over all shards and both measures, until no part helps.
#include "coord/even_out.h"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

namespace holdfast {
namespace {

constexpr double kMargin = 0.1;  // by which a move must lower the higher of the two levels
// How much more bytes count than load, when the bytes have to be set right.
constexpr double kBytesFirst = 100;
// Runs of slots move faster than scattered ones, and keep the map small.
constexpr double kNeighbourBonus = 4;
constexpr size_t kMaxSteps = 4096;

enum Measure : uint8_t { kOfBytes, kOfLoad };
using Amounts = std::array<double, 2>;  // fractions of the cluster's totals, by Measure

class Evener {
 public:
  Evener(const std::vector<WeighedShard>& shards, Weighing what);
  std::vector<BalanceStep> plan();

 private:
  struct Part {
    const SlotWeight* weight;
    Amounts amounts;
    size_t was, is;  // its shard
  };
  struct Bin {
    Amounts amounts = {};
    std::vector<size_t> parts;
  };
  struct Choice {
    size_t part, to;
  };

  double level(size_t shard, Measure measure) const {
    return counts_[measure] ? bins_[shard].amounts[measure] / shards_[shard].share : 1;
  }
  double weighted_level(size_t shard) const {
    return factors_[kOfBytes] * level(shard, kOfBytes) + factors_[kOfLoad] * level(shard, kOfLoad);
  }
  bool is_tolerable(Measure measure) const;
  double unevenness() const;
  double gain(const Part& part, size_t to) const;
  bool borders(size_t part, size_t shard) const;
  std::optional<Choice> best_from(size_t from) const;
  void descend();
  std::vector<BalanceStep> steps() const;

  const std::vector<WeighedShard>& shards_;
  std::array<bool, 2> counts_;
  Amounts factors_ = {1, 1};
  std::vector<Part> parts_;  // in order of their slots
  std::vector<Bin> bins_;
};

Evener::Evener(const std::vector<WeighedShard>& shards, Weighing what)
    : shards_(shards), counts_{what.bytes, what.load}, bins_(shards.size()) {
  Amounts totals = {};
  for (size_t shard = 0; shard < shards.size(); ++shard) {
    for (const SlotWeight& weight : shards[shard].parts) {
      const Amounts amounts = {static_cast<double>(weight.bytes),
                               static_cast<double>(weight.commands)};
      parts_.push_back({&weight, amounts, shard, shard});
      for (const Measure each : {kOfBytes, kOfLoad}) totals[each] += amounts[each];
    }
  }
  for (const Measure each : {kOfBytes, kOfLoad}) counts_[each] = counts_[each] && totals[each] > 0;
  std::ranges::sort(parts_, {}, [](const Part& part) { return part.weight->slots.first; });
  for (size_t i = 0; i < parts_.size(); ++i) {
    Part& part = parts_[i];
    bins_[part.is].parts.push_back(i);
    for (const Measure each : {kOfBytes, kOfLoad}) {
      part.amounts[each] = counts_[each] ? part.amounts[each] / totals[each] : 0;
      bins_[part.is].amounts[each] += part.amounts[each];
    }
  }
}

bool Evener::is_tolerable(Measure measure) const {
  for (size_t shard = 0; shard < bins_.size(); ++shard) {
    if (level(shard, measure) > kHighLevel || level(shard, measure) < kLowLevel) return false;
  }
  return true;
}

double Evener::unevenness() const {
  double sum = 0;
  for (size_t shard = 0; shard < bins_.size(); ++shard) {
    for (const Measure each : {kOfBytes, kOfLoad}) {
      const double off = level(shard, each) - 1;
      sum += factors_[each] * shards_[shard].share * off * off;
    }
  }
  return sum;
}

// Half of what the move takes off the unevenness, less the margin.
double Evener::gain(const Part& part, size_t to) const {
  if (!counts_[kOfBytes] && part.weight->slots.first != part.weight->slots.last) return 0;
  const double step = (1 / shards_[part.is].share + 1 / shards_[to].share) / 2;
  double sum = 0;
  for (const Measure each : {kOfBytes, kOfLoad}) {
    const double amount = part.amounts[each];
    sum += factors_[each] * amount *
           (level(part.is, each) - level(to, each) - amount * step - kMargin);
  }
  return sum;
}

bool Evener::borders(size_t part, size_t shard) const {
  return (part > 0 && parts_[part - 1].is == shard) ||
         (part + 1 < parts_.size() && parts_[part + 1].is == shard);
}

// Only the shards with the least bytes, the least load and the least of both are tried as targets.
std::optional<Evener::Choice> Evener::best_from(size_t from) const {
  const auto lowest = [this](const auto& height) {
    size_t found = 0;
    for (size_t shard = 1; shard < bins_.size(); ++shard) {
      if (height(shard) < height(found)) found = shard;
    }
    return found;
  };
  std::optional<Choice> best;
  double most = 0;
  for (const size_t to : {lowest([this](size_t shard) { return weighted_level(shard); }),
                          lowest([this](size_t shard) { return level(shard, kOfBytes); }),
                          lowest([this](size_t shard) { return level(shard, kOfLoad); })}) {
    for (const size_t part : bins_[from].parts) {
      const double score = gain(parts_[part], to) * (borders(part, to) ? kNeighbourBonus : 1);
      if (score <= most) continue;
      best = {part, to};
      most = score;
    }
  }
  return best;
}

// Takes from the highest shard that can give something, until none can.
void Evener::descend() {
  std::vector<bool> stuck(bins_.size(), false);
  bool moved = false;
  for (size_t steps = 0; steps < kMaxSteps;) {
    std::optional<size_t> from;
    for (size_t shard = 0; shard < bins_.size(); ++shard) {
      if (!stuck[shard] && (!from || weighted_level(shard) > weighted_level(*from))) from = shard;
    }
    if (!from) {
      if (!std::exchange(moved, false)) return;
      stuck.assign(stuck.size(), false);
      continue;
    }
    const std::optional<Choice> choice = best_from(*from);
    if (!choice) {
      stuck[*from] = true;
      continue;
    }
    Part& part = parts_[choice->part];
    for (const Measure each : {kOfBytes, kOfLoad}) {
      bins_[*from].amounts[each] -= part.amounts[each];
      bins_[choice->to].amounts[each] += part.amounts[each];
    }
    std::erase(bins_[*from].parts, choice->part);
    bins_[choice->to].parts.push_back(choice->part);
    part.is = choice->to;
    moved = true;
    ++steps;
  }
}

std::vector<BalanceStep> Evener::plan() {
  if (is_tolerable(kOfBytes) && is_tolerable(kOfLoad)) return {};
  // A plan is judged with bytes first if they are not tolerable, so that it cannot undo the last.
  const Amounts bytes_first = {kBytesFirst, 1}, alike = {1, 1};
  const bool was_tolerable = is_tolerable(kOfBytes);
  const double before_alike = unevenness();
  factors_ = bytes_first;
  const double before_bytes_first = unevenness();
  factors_ = alike;
  descend();
  if (!is_tolerable(kOfBytes)) {
    factors_ = bytes_first;
    descend();
  }
  const bool stays_tolerable = was_tolerable && is_tolerable(kOfBytes);
  factors_ = stays_tolerable ? alike : bytes_first;
  const double least_gain = kMargin * kMargin / static_cast<double>(bins_.size());
  const double before = stays_tolerable ? before_alike : before_bytes_first;
  if (before - unevenness() < least_gain || (was_tolerable && !stays_tolerable)) return {};
  return steps();
}

std::vector<BalanceStep> Evener::steps() const {
  std::vector<BalanceStep> all;
  for (const Part& part : parts_) {
    if (part.is == part.was) continue;
    const ShardId from = shards_[part.was].id, to = shards_[part.is].id;
    const SlotWeight& weight = *part.weight;
    const bool goes_on = !all.empty() && all.back().from == from && all.back().to == to &&
                         all.back().slots[0].last + 1 == weight.slots.first;
    if (!goes_on) all.push_back({BalanceStep::kMove, from, to, {weight.slots}});
    all.back().slots[0].last = weight.slots.last;
    all.back().bytes += weight.bytes;
    all.back().commands += weight.commands;
  }
  return all;
}

}  // namespace

std::vector<BalanceStep> even_out(const std::vector<WeighedShard>& shards, Weighing what) {
  return shards.size() < 2 ? std::vector<BalanceStep>() : Evener(shards, what).plan();
}

}  // namespace holdfast
