// Obstacles: the locks of cross-shard transactions that keep an ordinary command from running.
//
// A command waits for its own keys, and a script for its whole slot, because it need not declare
// its keys. A command that reads all keys waits only for the transactions that were pledged before
// it came, since only those can have been acknowledged. One that writes all keys waits for all.
// EXEC reads the keys that it watches, so it waits for those too.
//
// A read of a key that has expired, or one of whose fields has, waits like a write. A transaction
// that has only read the key so far runs at an earlier time, and may still prolong it.
//
// A script cannot wait once it has begun. So one that is allowed to read all keys waits like such a
// command beforehand.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

#include "base/clock.h"
#include "replica/shards.h"
#include "resp/command.h"
#include "server/route.h"
#include "server/watched_keys.h"

namespace holdfast {

struct Obstacle {
  const KeyLocks::Owner* holder = nullptr;  // null: the way is clear
  Shard* shard = nullptr;
  SlotRange slots = {1, 0};  // in which further locks would prolong the wait

  explicit operator bool() const { return holder != nullptr; }
};

inline bool may_meet_locks(const Shards& shards, const Route& route) {
  if (!shards.in_cluster()) return false;
  if (route.shard != nullptr && !route.everywhere) return !route.shard->locks().empty();
  return shards.any([](const Shard& shard) { return !shard.locks().empty(); });
}

inline bool needs_exclusive_lock(const Command& command, const FoundKey& key) {
  return command.has(kWrite) || (key.flags & kKeyRO) == 0;
}

// Such a report waits like a read of all keys, but not for a lock that is overdue.
inline bool counts_keys(const Command& command) {
  return command.full_name == "info" || command.full_name == "memory|stats";
}

// For a command other than a script. `now_ms`: no earlier than the time at which it is to run.
// `came_at`: when it came, by Clock::mono().
Obstacle find_obstacle(const Shards& shards, int db, const Command& command,
                       std::span<const std::string_view> args, int64_t now_ms,
                       MonoTime came_at = MonoTime::max());
// For the check that EXEC makes of the keys that it watches.
Obstacle find_obstacle(const Shards& shards, const WatchList& watches, int64_t now_ms);
// For work that reads, or `writes`, all keys of this node.
Obstacle obstacle_to_all_keys(const Shards& shards, bool writes, MonoTime came_at);
// For work that may use any key in these slots of the shard.
Obstacle find_obstacle(Shard& shard, const SlotRange& slots);

}  // namespace holdfast
