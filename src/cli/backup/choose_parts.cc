// Chooses the parts of a backup that make up a moment, with their slots: see backup_files.h.

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "cli/backup/backup_files.h"

namespace holdfast {
namespace {

Status not_covered(const std::string& what) {
  return Status::not_found("the backup" + what + " does not cover that time");
}

Status shard_not_covered(ShardId shard) {
  return not_covered(shard == 0 ? "" : " of shard " + std::to_string(shard));
}

// Before a shard first says what it holds, no slot has moved, so the first change holds from the
// start. REQUIRES: the part follows moves.
template <typename IsReached>
const BackupHolding& holding_of(const BackupPart& part, const IsReached& is_reached) {
  const auto later = std::partition_point(part.changes.begin() + 1, part.changes.end(), is_reached);
  return (later - 1)->holds.value();  // NOLINT(bugprone-unchecked-optional-access): see add()
}

bool knows_slots(const BackupPart& part) { return part.slots || part.follows_moves(); }

}  // namespace

int64_t newest_moment(const FoundBackup& backup) {
  std::vector<int64_t> ends;
  for (const BackupPart& part : backup.parts) {
    ends.push_back(part.points.back().clock_ms);
    // Or right before slots went to a shard of which there is nothing yet.
    for (const BackupPoint& change : part.changes) ends.push_back(change.clock_ms - 1);
  }
  // Or right before other shards came, which are not whole yet.
  for (const BackupShards& line : backup.shards) ends.push_back(line.since_ms - 1);
  std::ranges::sort(ends, std::greater());
  const auto newest =
      std::ranges::find_if(ends, [&](int64_t end) { return parts_at(backup, end).ok(); });
  return newest == ends.end() ? 0 : *newest;
}

// The list of shards is only accurate to some seconds, so the slots of the parts decide. If those
// are not known, a moment soon after the end of a shard is refused: its keys may be on their way.
Result<std::vector<BackupPart>> parts_at(const FoundBackup& backup, int64_t moment_ms) {
  const BackupShards* shards = &backup.shards.front();
  for (const BackupShards& line : backup.shards) {
    if (line.since_ms <= moment_ms) shards = &line;
  }
  constexpr int64_t kHandOverMs = 10'000;
  std::map<ShardId, const BackupPart*> chosen;
  std::map<ShardId, int64_t> ended_ms;
  for (const BackupPart& part : backup.parts) {
    if (part.points.back().clock_ms < moment_ms) {
      ended_ms[part.shard] = part.points.back().clock_ms;
    } else if (part.points.front().clock_ms <= moment_ms) {
      chosen[part.shard] = &part;
    }
  }
  // A single server has all keys until it becomes a cluster, which the list may date too early.
  if (chosen.contains(0) && shards->shards.front() != 0) return std::vector{*chosen[0]};
  std::vector<BackupPart> found;
  for (const auto& [shard, part] : chosen) found.push_back(*part);
  const auto reached = [=](size_t, const BackupPoint& at) { return at.clock_ms <= moment_ms; };
  const Status whole = assign_slots(found, reached);
  if (!found.empty() && std::ranges::all_of(found, knows_slots)) {
    return whole.ok() ? Result(std::move(found)) : whole;
  }
  for (const ShardId shard : shards->shards) {
    if (!chosen.contains(shard)) return shard_not_covered(shard);
  }
  const auto has_moved = [&](const BackupPart& part) {
    return part.changes.size() > 1 && reached(0, part.changes[1]);
  };
  if (std::ranges::any_of(found, has_moved)) return not_covered("");
  if (!chosen.contains(0)) {
    for (const auto& [shard, end_ms] : ended_ms) {
      const bool has_gone = shard != 0 && !chosen.contains(shard);
      if (has_gone && moment_ms - kHandOverMs < end_ms) return shard_not_covered(shard);
    }
  }
  return found;
}

// A gap that only a new full copy closes is real, and no matter of clocks.
int64_t before_handover(const FoundBackup& backup, int64_t moment_ms, int64_t since_ms) {
  std::set<int64_t, std::greater<>> ends, later = {moment_ms};
  for (const BackupPart& part : backup.parts) {
    ends.insert(part.points.back().clock_ms);
    for (const BackupPoint& change : part.changes) {
      ends.insert(change.clock_ms - 1);
      if (change.clock_ms > moment_ms) later.insert(change.clock_ms);
    }
  }
  const auto has_begun = [=](const BackupPart& part) {
    return part.points.front().clock_ms <= moment_ms;
  };
  const bool passes = std::ranges::any_of(later, [&](int64_t ms) {
    if (ms > moment_ms + kMaxClockErrorMs) return false;
    const Result<std::vector<BackupPart>> parts = parts_at(backup, ms);
    return parts.ok() && std::ranges::all_of(parts.value(), has_begun);
  });
  for (auto end = ends.upper_bound(moment_ms); passes && end != ends.end(); ++end) {
    if (*end >= since_ms && parts_at(backup, *end).ok()) return *end;
  }
  return 0;
}

Status assign_slots(std::vector<BackupPart>& parts, const Reached& reached) {
  SlotSet seen, twice;
  const auto count = [&](const SlotSet& slots) {
    twice |= seen & slots;
    seen |= slots;
  };
  std::vector<BackupHolding> holdings(parts.size());
  for (size_t i = 0; i < parts.size(); ++i) {
    if (parts[i].follows_moves()) {
      holdings[i] = holding_of(parts[i], [&](const BackupPoint& at) { return reached(i, at); });
      parts[i].slots = slot_set(holdings[i].served);
    }
    count(parts[i].slots.value_or(SlotSet()));
  }
  // Only the log of the other shard can show that it has not taken the slots and changed them.
  const SlotSet served = seen;
  for (size_t i = 0; i < parts.size(); ++i) {
    if (std::ranges::count(parts, holdings[i].to, &BackupPart::shard) == 0) continue;
    const SlotSet waiting = slot_set(holdings[i].given) & ~served;
    if (std::optional<SlotSet>& slots = parts[i].slots) *slots |= waiting;
    count(waiting);
  }
  const SlotSet wrong = ~seen | twice;
  return wrong.none() ? Status() : not_covered(" of slots " + slots_text(ranges_of(wrong)));
}

Result<BackupPart> part_with_entry(const FoundBackup& backup, Seq entry) {
  std::vector<const BackupPart*> found;
  for (const BackupPart& part : backup.parts) {
    if (part.points.front().at.seq <= entry && entry <= part.points.back().at.seq) {
      found.push_back(&part);
    }
  }
  if (found.empty()) {
    return Status::not_found(fmt::format("--entry: the backup does not include entry {}", entry));
  }
  std::vector<BackupPart> alone = {*found.back()};
  const auto reached = [entry](size_t, const BackupPoint& point) { return point.at.seq <= entry; };
  const bool has_all = knows_slots(alone[0])
                           ? assign_slots(alone, reached).ok()
                           : alone[0].shard == 0 || all_shards(backup.shards).size() == 1;
  if (has_all && found.front()->shard == alone[0].shard) return alone[0];
  return Status::invalid(
      "--entry: the backup has several shards, which number their entries separately; use --to");
}

}  // namespace holdfast
