// See garbage.h.
#include "store/garbage.h"

#include "base/assert.h"
#include "base/mutant.h"
#include "store/keyspace.h"

namespace holdfast {

void Garbage::add(Object* object) {
  constexpr uint64_t kFreedAtOnce = 64;  // elements
  const bool large = object->encoding() == Encoding::kJsonTree ||
                     (object->is_collection() && !object->cold() &&
                      collection_type(object->type()).size(object->collection()) > kFreedAtOnce);
  if (!large) {
    Object::destroy(object);
    return;
  }
  const ObjectType type = object->type();
  values_.push_back({type, Object::destroy_around_collection(object)});
  ++count_;
}

// A database's slots take far more memory than a few keys do, and one turn can drop thousands of
// such databases. So their empty slots go at once.
void Garbage::add(std::unique_ptr<KeySlot[]> slots, uint64_t keys) {
  constexpr uint64_t kFewKeys = 1024;
  if (keys == 0) return;
  count_ += keys;
  if (keys > kFewKeys) return databases_.push_back({std::move(slots), kSlotCount});
  Dropped used{std::make_unique<KeySlot[]>(keys), 0};
  for (uint32_t s = 0; s < kSlotCount; ++s) {
    if (slots[s].table.size() == 0) continue;
    HF_ASSERT(used.count < keys);
    used.slots[used.count++] = std::move(slots[s]);
  }
  databases_.push_back(std::move(used));
}

bool Garbage::free_emptied(uint32_t limit) {
  while (!emptied_.empty() && limit > 0) {
    const DbId db = emptied_.front().db;
    SlotTable& table = emptied_.front().slot.table;
    const uint32_t freed = table.drain(limit, [this, db](Object* object) {
      const bool has_record = !object->dirty() && !mutant(Mutant::kKeepEmptied);
      // The key may have been made anew and listed since its slot was emptied. Its old record must
      // go before a checkpoint writes the new one, or a root could name both.
      DirtyKeys* dirty = keyspace_.dirty_keys();
      if (has_record && object->has_ref() && dirty != nullptr) {
        dirty->add_overtaken(db, object->key(), object->take_ref());
      } else if (has_record) {
        keyspace_.note_dirty(db, object->key(), 0);
      }
      keyspace_.discard(object);
    });
    count_ -= freed;
    freed_ += freed;
    limit -= freed;
    if (table.size() == 0) emptied_.pop_front();
  }
  return !emptied_.empty();
}

bool Garbage::empty() const { return count_ == 0 && !keyspace_.parts().has_garbage(); }

bool Garbage::collect(uint32_t limit) {
  const uint32_t parts = limit;
  uint64_t budget = limit;
  while (!values_.empty() && budget > 0) {
    Value& garbage = values_.front();
    if (!collection_type(garbage.type).destroy_some(garbage.value, &budget)) break;
    values_.pop_front();
    --count_;
    ++freed_;
  }
  limit = static_cast<uint32_t>(budget);
  if (free_emptied(limit)) return true;
  while (!databases_.empty() && limit > 0) {
    const Dropped& dropped = databases_.front();
    while (next_slot_ < dropped.count && limit > 0) {
      KeySlot& s = dropped.slots[next_slot_];
      s.heap.reset();
      s.hashes.reset();
      const uint32_t freed =
          s.table.drain(limit, [this](Object* object) { keyspace_.discard(object); });
      count_ -= freed;
      freed_ += freed;
      limit -= freed;
      if (s.table.size() == 0) ++next_slot_;
    }
    if (next_slot_ == dropped.count) {
      databases_.pop_front();
      next_slot_ = 0;
    }
  }
  return keyspace_.parts().collect(parts) || !databases_.empty() || !values_.empty();
}

}  // namespace holdfast
