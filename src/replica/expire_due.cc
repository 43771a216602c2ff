// See expire_due.h.
#include "replica/expire_due.h"

#include <algorithm>
#include <vector>

#include "base/mutant.h"
#include "store/parts/in_parts.h"
#include "store/types/hash.h"

namespace holdfast {
namespace {

Keyspace::Skips locked_slots(const Shard& shard, DbId db) {
  if (shard.locks().empty() || mutant(Mutant::kExpireLockedKey)) return {};
  return [&shard, db](SlotId slot) {
    const SlotId owning = owning_slot(db, slot);
    return shard.locks().holder({owning, owning}) != nullptr;
  };
}

}  // namespace

bool has_due_keys(Shard& shard, int64_t now_ms) {
  if (!shard.accepts_writes()) return false;
  Keyspace& keyspace = shard.keyspace();
  for (int i = 0; i < kDbCount; ++i) {
    const auto db = static_cast<DbId>(i);
    if (keyspace.next_due(db, now_ms) != nullptr || keyspace.next_hash_due(db, now_ms) != nullptr) {
      return true;
    }
  }
  return false;
}

uint64_t expire_due_keys(Shard& shard, Clock& clock, int64_t now_ms, int64_t budget_us,
                         const KeyVisitor& expiring, bool* more) {
  constexpr int kPerEntry = 64;  // erases that share an entry, and a look at the clock
  *more = false;
  if (!shard.accepts_writes() || shard.wants_pause()) return 0;
  const int64_t deadline_ns = clock.mono_ns() + budget_us * 1000;
  uint64_t erased = 0;
  shard.begin_command(now_ms);
  for (int i = 0; i < kDbCount; ++i) {
    const auto db = static_cast<DbId>(i);
    while (Object* object = shard.keyspace().next_due(db, now_ms, locked_slots(shard, db))) {
      const KeyRef key = shard.keyspace().key(object->key());
      if (expiring) expiring(db, key);
      shard.emit(Effect::erase(db, key));
      if (++erased % kPerEntry != 0) continue;
      shard.end_own_command("expire-cycle");
      if (clock.mono_ns() >= deadline_ns) {
        *more = true;
        return erased;
      }
    }
  }
  shard.end_own_command("expire-cycle");
  return erased;
}

uint64_t expire_due_fields(Shard& shard, Clock& clock, int64_t now_ms, int64_t budget_us,
                           const FieldsVisitor& expired, bool* more) {
  constexpr uint32_t kPerEntry = 64;
  constexpr size_t kMaxFetching = 4;
  *more = false;
  if (!shard.accepts_writes() || shard.wants_pause()) return 0;
  const int64_t deadline_ns = clock.mono_ns() + budget_us * 1000;
  uint64_t deleted = 0;
  std::string fields;
  for (int i = 0; i < kDbCount; ++i) {
    const auto db = static_cast<DbId>(i);
    std::vector<SlotId> fetching;  // The first hash of each waits for its pages.
    const auto skips = [&fetching, locked = locked_slots(shard, db)](SlotId slot) {
      return std::ranges::contains(fetching, slot) || (locked && locked(slot));
    };
    while (Object* hash = shard.keyspace().next_hash_due(db, now_ms, std::cref(skips))) {
      const std::string name(hash->key());  // the object may go
      const KeyRef key = shard.keyspace().key(name);
      fields.clear();
      const uint32_t taken = hash_take_due(hash->collection(), now_ms, kPerEntry, &fields);
      if (taken == 0) {
        for (Part* page : paged_table(hash)->cold_due_pages(now_ms)) {
          // A page that cannot be read must not keep the cycle busy, so only progress hurries it.
          *more = *more || deleted > 0 || page->fetching;
          shard.keyspace().parts().fetch_page(*page, nullptr);
        }
        fetching.push_back(key.slot);
        if (fetching.size() == kMaxFetching) break;
        continue;
      }
      shard.begin_command(now_ms);
      const bool emptied = taken == hash_size(hash->collection());
      shard.emit(Effect::edit(EffectType::kHashDelete, db, key, fields));
      shard.end_own_command("expire-cycle");
      deleted += taken;
      if (expired) expired(db, key, emptied);
      if (clock.mono_ns() < deadline_ns) continue;
      *more = true;
      return deleted;
    }
  }
  return deleted;
}

}  // namespace holdfast
