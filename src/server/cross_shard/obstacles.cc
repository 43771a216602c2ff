// See obstacles.h.
#include "server/cross_shard/obstacles.h"

#include <vector>

#include "base/mutant.h"
#include "store/types/live_hash.h"

namespace holdfast {
namespace {

bool is_due(const Object* object, int64_t now_ms) {
  if (object == nullptr) return false;
  if (object->expire_at_ms() != 0 && object->expire_at_ms() <= now_ms) return true;
  return next_field_expiry_ms(*object) <= now_ms;
}

const KeyLocks::Owner* holder_in_the_way(Shard& shard, DbId db, const KeyRef& key, bool writes,
                                         int64_t now_ms) {
  const KeyLocks::Owner* any = shard.locks().holder(db, key, true);
  if (any == nullptr || writes || is_due(shard.keyspace().find(db, key), now_ms)) return any;
  return shard.locks().holder(db, key, false);
}

}  // namespace

Obstacle obstacle_to_all_keys(const Shards& shards, bool writes, MonoTime came_at) {
  for (Shard* shard : shards.all()) {
    if (const Obstacle any = writes ? find_obstacle(*shard, kAllSlots) : Obstacle()) return any;
    if (const auto* owner = shard->locks().pledged_by(came_at)) return {owner, shard};
  }
  return {};
}

Obstacle find_obstacle(Shard& shard, const SlotRange& slots) {
  return {shard.locks().holder(slots), &shard, slots};
}

// A pledged write may have been acknowledged, but it spoils a watch only when it is settled (T1).
Obstacle find_obstacle(const Shards& shards, const WatchList& watches, int64_t now_ms) {
  if (mutant(Mutant::kWatchPastPledge)) return {};
  for (const auto& [entry, watch] : watches) {
    const auto db = static_cast<DbId>(entry->first.db);
    const KeyRef key = shards.key(entry->first.bytes);
    const SlotId slot = owning_slot(db, key.slot);
    Shard* shard = shards.of_slot(slot);
    if (shard == nullptr) continue;
    if (const auto* holder = holder_in_the_way(*shard, db, key, false, now_ms)) {
      return {holder, shard, {slot, slot}};
    }
  }
  return {};
}

Obstacle find_obstacle(const Shards& shards, int db, const Command& command,
                       std::span<const std::string_view> args, int64_t now_ms, MonoTime came_at) {
  std::vector<FoundKey> keys;
  if (!command.arity_ok(args.size()) || !find_keys(command.spec, args, &keys)) return {};
  if (command.full_name == "why") return {};  // It tells of the lock.
  for (const FoundKey& found : keys) {
    const KeyRef key = shards.key(args[found.index]);
    const SlotId slot = owning_slot(db, key.slot);
    Shard* shard = shards.of_slot(slot);
    const bool writes = needs_exclusive_lock(command, found);
    if (shard == nullptr || (!writes && mutant(Mutant::kReadPastLock))) continue;
    const KeyLocks::Owner* holder =
        uses_unnamed_keys(command, args, 0)
            ? shard->locks().holder({slot, slot})
            : holder_in_the_way(*shard, static_cast<DbId>(db), key, writes, now_ms);
    if (holder != nullptr) return {holder, shard, {slot, slot}};
  }
  if (db != 0 && command.on_database()) {
    const SlotId slot = database_slot(db);
    Shard* shard = shards.of_slot(slot);
    return shard == nullptr ? Obstacle() : find_obstacle(*shard, {slot, slot});
  }
  const bool debugs = command.full_name.starts_with("debug");
  const bool searches = (command.spec.categories & kCatSearch) != 0;
  if (!command.on_all_keys() && !searches && !debugs && !counts_keys(command)) return {};
  return obstacle_to_all_keys(shards, command.has(kWrite) || debugs, came_at);
}

}  // namespace holdfast
