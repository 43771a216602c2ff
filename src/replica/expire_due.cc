// See expire_due.h.
#include "replica/expire_due.h"

#include "base/mutant.h"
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
  *more = false;
  if (!shard.accepts_writes() || shard.wants_pause()) return 0;
  const int64_t deadline_ns = clock.mono_ns() + budget_us * 1000;
  uint64_t deleted = 0;
  std::string fields;
  for (int i = 0; i < kDbCount; ++i) {
    const auto db = static_cast<DbId>(i);
    while (Object* hash = shard.keyspace().next_hash_due(db, now_ms, locked_slots(shard, db))) {
      shard.begin_command(now_ms);
      const std::string name(hash->key());  // the object may go
      const KeyRef key = shard.keyspace().key(name);
      fields.clear();
      const uint32_t taken = hash_take_due(hash->collection(), now_ms, kPerEntry, &fields);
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

bool expire_fields(Shard& shard, DbId db, const KeyRef& key, const Object& hash, int64_t now_ms) {
  std::string fields;
  const uint32_t taken = hash_take_due(hash.collection(), now_ms, UINT32_MAX, &fields);
  const bool emptied = taken == hash_size(hash.collection());
  shard.emit(Effect::edit(EffectType::kHashDelete, db, key, fields));
  return emptied;
}

}  // namespace holdfast
