// See cold_objects.h.
#include "store/cold_objects.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "store/keyspace.h"
#include "store/parts/in_parts.h"
#include "store/parts/value_builder.h"

namespace holdfast {
namespace {

// Roughly, of a collection.
uint64_t value_size(const Object& object) {
  return object.is_collection() ? collection_type(object.type()).memory(object.collection())
                                : object.string_size();
}

// Pages are forgotten one by one (PartStore::cool). Only the head tells for sure, because an undo
// may have built the value anew without them.
bool has_pages(const PartStore::StoredHead* head) {
  if (head == nullptr) return false;
  const ObjectType type = head->hold.parts().home()->type;
  return is_queue(type) || is_table_page(type, *head->hold.first());
}

}  // namespace

// Gives the value in an object that is in no table; null if the object is not in parts.
Object* ColdObjects::read_parts(const Object& object) const {
  const PartStore::StoredHead* head = keyspace_.parts().head(object.ref());
  if (head == nullptr) return nullptr;
  const Hold& hold = head->hold;
  ValueBuilder builder(object.type(), head->size, hold.parts(), keyspace_.limits(), true);
  bool sound = true;
  for (const Part* part = hold.first(); part != nullptr && sound; part = hold.next(*part)) {
    sound = builder.add_changes(part->data != nullptr ? part->bytes() : hold.parts().read(*part));
  }
  if (!sound || !builder.finish({})) throw ValueUnreadable("a collection cannot be decoded");
  return builder.take(object.key(), object.expire_at_ms(), hold.current());
}

std::string ColdObjects::read(DbId db, const Object& object) const {
  if (Object* whole = read_parts(object)) {
    IntScratch scratch;
    std::string value(whole->is_collection() ? "" : whole->string(scratch));
    if (whole->is_collection()) collection_type(whole->type()).encode(whole->collection(), &value);
    Object::destroy(whole);
    return value;
  }
  HF_ASSERT(source_);
  Result<std::string> value = source_(db, keyspace_.key(object.key()), object);
  if (!value.ok()) throw ValueUnreadable(value.status().message());
  return std::move(value.value());
}

Object* ColdObjects::decode(std::string_view key, ObjectType type, std::string_view value,
                            int64_t expire_at_ms) const {
  if (type == ObjectType::kString) return Object::create_string(key, value, expire_at_ms);
  ObjectType found;
  Collection collection;
  if (!decode_collection(value, keyspace_.limits(), &found, &collection)) return nullptr;
  if (found == type) return Object::create_collection(key, type, collection, expire_at_ms);
  destroy_collection(found, collection);
  return nullptr;
}

// False, and nothing is changed, when the value cannot be decoded.
bool ColdObjects::take_value(DbId db, const KeyRef& key, ObjectPlace* place,
                             std::string_view value) {
  Object* warm = decode((*place)->key(), (*place)->type(), value, (*place)->expire_at_ms());
  if (warm != nullptr) take_object(db, key, place, warm);
  return warm != nullptr;
}

void ColdObjects::take_object(DbId db, const KeyRef& key, ObjectPlace* place, Object* warm) {
  if (Keyspace::may_track_fields(**place)) keyspace_.forget_fields(db, key.slot, *place);
  keyspace_.replace(db, key, place, Object::into_warm(*place, warm));
  --count_;
  warm->set_used();
  note_size(db, *warm);
}

void ColdObjects::note_size(DbId db, const Object& object) {
  const PartStore& parts = keyspace_.parts();
  if (object.encoding() != Encoding::kSkiplist || !parts.cools()) return;
  sorted_sets_.note_size(db, object.key(), object.memory(), parts.limit());
}

const Object* ColdObjects::sorted_set_near_limit() const {
  const auto& [db, key] = sorted_sets_.near_limit();
  const Object* object = keyspace_.find(db, keyspace_.key(key));
  const PartStore& parts = keyspace_.parts();
  const bool is_one = object != nullptr && object->encoding() == Encoding::kSkiplist;
  return is_one && parts.cools() && LargeSortedSets::is_near(object->memory(), parts.limit())
             ? object
             : nullptr;
}

void ColdObjects::warm_now(DbId db, const KeyRef& key, ObjectPlace* place) {
  if (Object* warm = read_parts(**place)) return take_object(db, key, place, warm);
  if (!take_value(db, key, place, read(db, **place))) {
    throw ValueUnreadable("a collection cannot be decoded");
  }
}

// A value that cannot be decoded is reported when it is asked for.
void ColdObjects::warm(DbId db, const KeyRef& key, RecordRef ref, std::string_view value) {
  const Object* object = keyspace_.find(db, key);
  if (object == nullptr || !object->cold() || object->ref() != ref) return;
  take_value(db, key, keyspace_.slot(db, key.slot).table.find(key), value);
}

bool ColdObjects::warm(DbId db, const KeyRef& key, const Hold& hold, ValueBuilder& builder) {
  if (!builder.finish({})) return false;
  const Object* object = keyspace_.find(db, key);
  const bool cold = object != nullptr && object->cold();
  const PartStore::StoredHead* head = cold ? keyspace_.parts().head(object->ref()) : nullptr;
  if (head == nullptr || head->hold != hold) return true;
  take_object(db, key, keyspace_.slot(db, key.slot).table.find(key),
              builder.take(key.bytes, object->expire_at_ms(), hold.current()));
  return true;
}

Object* ColdObjects::put(DbId db, const KeyRef& key, ObjectType type, uint64_t size,
                         int64_t expire_at_ms, int64_t field_due_ms) {
  HF_ASSERT(keyspace_.find(db, key) == nullptr);
  may_exist_ = true;
  ++count_;
  Object* object = Object::create_cold(key.bytes, type, size, expire_at_ms, field_due_ms);
  keyspace_.insert(db, key, object);
  if (Keyspace::may_track_fields(*object)) keyspace_.track_fields(db, key.slot, object);
  keyspace_.tell_watcher(db, key.bytes);
  return object;
}

void ColdObjects::visit_due_hashes(DbId db, SlotId slot, int64_t now_ms, uint32_t limit,
                                   const std::function<void(const Object*)>& visit) const {
  if (const auto& hashes = keyspace_.slot(db, slot).hashes) hashes->visit_due(now_ms, limit, visit);
}

uint64_t ColdObjects::cool_some(const std::function<bool(DbId, Object&)>& may_go) {
  candidates_.clear();
  const DbId db = hand_db_;
  hand_cursor_ = keyspace_.scan(db, hand_cursor_, [&](Object* object) {
    if (!object->has_ref() || object->cold() || value_size(*object) < kMinBytes) return;
    // A stream in pages cannot leave, but may be made whole so that its groups can.
    const PartStore::StoredHead* head = keyspace_.parts().head(object->ref());
    const bool is_paged = has_pages(head);
    if (is_paged && head->groups_bytes == 0) return;
    if (object->used()) {
      object->set_used(false);
    } else if (may_go(db, *object) && !is_paged) {
      candidates_.push_back(object);
    }
  });
  if (hand_cursor_ == 0) {
    hand_db_ = static_cast<DbId>((db + 1) % kDbCount);
    if (hand_db_ == 0) ++rounds_;
  }
  uint64_t freed = 0;
  for (Object* object : candidates_) {
    const KeyRef key = keyspace_.key(object->key());
    ObjectPlace* place = keyspace_.slot(db, key.slot).table.find(key);
    const size_t before = object->memory();
    Object* cold = Object::without_value(*object);
    if (Keyspace::may_track_fields(*object)) keyspace_.forget_fields(db, key.slot, object);
    keyspace_.replace(db, key, place, cold);
    keyspace_.garbage().add(object);
    freed += before - std::min(before, cold->memory());
    may_exist_ = true;
    ++count_;
  }
  return freed;
}

}  // namespace holdfast
