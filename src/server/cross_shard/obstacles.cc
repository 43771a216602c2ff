// See obstacles.h.
#include "server/cross_shard/obstacles.h"

#include <vector>

#include "base/mutant.h"

namespace holdfast {
namespace {

Obstacle obstacle_to_all_keys(Shard& shard, bool writes, int64_t came_ns) {
  if (writes) return find_obstacle(shard, kAllSlots);
  for (const KeyLocks::Owner* owner : shard.locks().owners()) {
    if (owner->pledged && owner->since_ns <= came_ns) return {owner, &shard};
  }
  return {};
}

}  // namespace

Obstacle find_obstacle(Shard& shard, const SlotRange& slots) {
  return {shard.locks().holder(slots), &shard, slots};
}

Obstacle find_obstacle(const Shards& shards, int db, const Command& command,
                       std::span<const std::string_view> args, int64_t came_ns) {
  std::vector<FoundKey> keys;
  if (!command.arity_ok(args.size()) || !find_keys(command.spec, args, &keys)) return {};
  if (command.full_name == "why") return {};  // It tells of the lock.
  for (const FoundKey& found : keys) {
    const KeyRef key = shards.key(args[found.index]);
    const SlotId slot = owning_slot(db, key.slot);
    Shard* shard = shards.of_slot(slot);
    const bool writes = needs_exclusive_lock(command, found);
    if (shard == nullptr || (!writes && mutant(Mutant::kReadPastLock))) continue;
    const KeyLocks::Owner* holder = db != 0 && uses_unnamed_keys(command, args, 0)
                                        ? shard->locks().holder({slot, slot})
                                        : shard->locks().holder(static_cast<DbId>(db), key, writes);
    if (holder != nullptr) return {holder, shard, {slot, slot}};
  }
  const bool debugs = command.full_name.starts_with("debug");
  const bool searches = (command.spec.categories & kCatSearch) != 0;
  if (!command.on_all_keys() && !searches && !debugs && !counts_keys(command)) return {};
  for (Shard* shard : shards.all()) {
    const bool writes = command.has(kWrite) || debugs;
    if (const Obstacle found = obstacle_to_all_keys(*shard, writes, came_ns)) return found;
  }
  return {};
}

}  // namespace holdfast
