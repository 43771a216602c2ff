// What Keyspace knows of the time at which keys, and fields of hashes, expire: their heaps.
#include <algorithm>

#include "base/mutant.h"
#include "store/keyspace.h"
#include "store/types/live_hash.h"

namespace holdfast {

void Keyspace::Due::set(SlotId slot, int64_t ms) {
  if (at_ms == nullptr) {
    if (ms == ExpiryHeap::kNever) return;
    at_ms = std::make_unique<int64_t[]>(kSlotCount);
    std::fill_n(at_ms.get(), kSlotCount, ExpiryHeap::kNever);
  }
  slots += (ms != ExpiryHeap::kNever ? 1 : 0) - (at_ms[slot] != ExpiryHeap::kNever ? 1 : 0);
  at_ms[slot] = ms;
}

std::optional<SlotId> Keyspace::Due::next(int64_t now_ms, const Skips& skips) {
  for (int steps = 0; slots > 0 && steps < kSlotCount; ++steps) {
    if (at_ms[cursor] <= now_ms && !(skips && skips(cursor))) return cursor;
    cursor = static_cast<SlotId>((cursor + 1) % kSlotCount);
  }
  return {};
}

Object* Keyspace::next_due(DbId db, int64_t now_ms, const Skips& skips) {
  Database& database = databases_[db];
  const std::optional<SlotId> slot = database.keys.next(now_ms, skips);
  return slot ? database.slots[*slot].heap->first() : nullptr;
}

void Keyspace::refresh_due(Database& database, SlotId s) const {
  const KeySlot& slot = database.slots[s];
  const auto db = static_cast<DbId>(&database - databases_.data());
  const bool hidden = hides(db, s) && !mutant(Mutant::kExpireWhilePulled);
  const auto first_ms = [hidden](const auto& heap) {
    return hidden || heap == nullptr ? ExpiryHeap::kNever : heap->first_ms();
  };
  database.keys.set(s, first_ms(slot.heap));
  database.fields.set(s, first_ms(slot.hashes));
}

void Keyspace::enter_heap(DbId db, SlotId s, Object* object) {
  Database& database = databases_[db];
  auto& heap = database.slots[s].heap;
  if (heap == nullptr) heap = std::make_unique<ExpiryHeap>();
  heap->add(object);
  ++database.with_expiry;
  refresh_due(database, s);
}

void Keyspace::leave_heap(DbId db, SlotId s, Object* object) {
  Database& database = databases_[db];
  auto& heap = database.slots[s].heap;
  heap->remove(object);
  --database.with_expiry;
  refresh_due(database, s);
  if (heap->size() == 0) heap.reset();
}

void Keyspace::set_expiry(DbId db, const KeyRef& key, int64_t expire_at_ms, Seq seq) {
  ObjectPlace* place = slot(db, key.slot).table.find(key);
  if (place == nullptr) return;  // replay over a newer image; see effect.h
  if ((*place)->cold()) cold_.warm_now(db, key, place);
  Object* object = *place;
  const bool in_heap = object->expire_at_ms() != 0;
  if (expire_at_ms == 0) {
    if (in_heap) {
      leave_heap(db, key.slot, object);
      object->set_expire_at_ms(0);
    }
  } else if (in_heap) {
    object->set_expire_at_ms(expire_at_ms);
    databases_[db].slots[key.slot].heap->update(object);
    refresh_due(databases_[db], key.slot);
  } else {
    if (object->has_prefix()) {
      object->set_expire_at_ms(expire_at_ms);
    } else {
      *place = object = Object::into_prefixed(object, expire_at_ms);
      if (may_track_fields(*object)) track_fields(db, key.slot, object);
    }
    enter_heap(db, key.slot, object);
  }
  note_change(db, object, seq);
}

int64_t Keyspace::average_ttl_ms(DbId db, int64_t now_ms) const {
  constexpr uint32_t kSample = 256;
  const Database& database = databases_[db];
  int64_t total = 0;
  uint32_t seen = 0;
  for (size_t s = 0; s < kSlotCount && seen < kSample && database.with_expiry > 0; ++s) {
    const auto& heap = database.slots[s].heap;
    if (heap == nullptr) continue;
    // Not the soonest, which would say too little: the last of the heap is an ordinary one.
    total += std::max<int64_t>(0, heap->last_ms() - now_ms);
    ++seen;
  }
  return seen == 0 ? 0 : total / seen;
}

int64_t KeySlot::HashAccess::expire_at_ms(const Object* hash) {
  return next_field_expiry_ms(*hash);
}
uint32_t KeySlot::HashAccess::heap_index(const Object* hash) {
  if (hash->cold()) return hash->cold_fields()->place_in_keyspace;
  return hash_place_in_keyspace(hash->collection());
}
void KeySlot::HashAccess::set_heap_index(Object* hash, uint32_t index) {
  if (hash->cold()) {
    hash->cold_fields()->place_in_keyspace = index;
  } else {
    set_hash_place_in_keyspace(hash->collection(), index);
  }
}

// After any change of a hash, or of where its object is.
void Keyspace::track_fields(DbId db, SlotId s, Object* object) {
  const bool tracked = KeySlot::HashAccess::heap_index(object) != UINT32_MAX;
  if (next_field_expiry_ms(*object) == kNoFieldExpires) {
    if (tracked) forget_fields(db, s, object);
    return;
  }
  Database& database = databases_[db];
  auto& hashes = database.slots[s].hashes;
  if (hashes == nullptr) hashes = std::make_unique<KeySlot::HashHeap>();
  if (tracked) {
    hashes->moved(object);
    hashes->update(object);
  } else {
    hashes->add(object);
  }
  refresh_due(database, s);
}

// Before the object goes, or when none of its fields expires any more.
void Keyspace::forget_fields(DbId db, SlotId s, Object* object) {
  if (KeySlot::HashAccess::heap_index(object) == UINT32_MAX) return;
  Database& database = databases_[db];
  auto& hashes = database.slots[s].hashes;
  hashes->remove(object);
  KeySlot::HashAccess::set_heap_index(object, UINT32_MAX);
  refresh_due(database, s);
  if (hashes->size() == 0) hashes.reset();
}

Object* Keyspace::next_hash_due(DbId db, int64_t now_ms, const Skips& skips) {
  Database& database = databases_[db];
  const std::optional<SlotId> slot = database.fields.next(now_ms, skips);
  return slot ? database.slots[*slot].hashes->first() : nullptr;
}

bool has_expiring_fields(Keyspace& keyspace) {
  const Keyspace::Skips none;
  for (DbId db = 0; db < kDbCount; ++db) {
    if (keyspace.size(db) > 0 && keyspace.next_hash_due(db, kNoFieldExpires - 1, none) != nullptr)
      return true;
  }
  return false;
}

}  // namespace holdfast
