// See cold_objects.h.
#include "store/cold_objects.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "store/keyspace.h"
#include "store/types/hash.h"

namespace holdfast {
namespace {

// Roughly, of a collection.
uint64_t value_size(const Object& object) {
  return object.is_collection() ? collection_type(object.type()).memory(object.collection())
                                : object.string_size();
}

}  // namespace

std::string ColdObjects::read(DbId db, const Object& object) const {
  HF_ASSERT(source_);
  Result<std::string> value = source_(db, keyspace_.key(object.key()), object);
  if (!value.ok()) throw ValueUnreadable(value.status().message());
  return std::move(value.value());
}

// False, and nothing is changed, when the value cannot be decoded.
bool ColdObjects::take_value(DbId db, const KeyRef& key, Object** place, std::string_view value) {
  Object* warm;
  if ((*place)->is_collection()) {
    ObjectType type;
    Collection collection;
    if (!decode_collection(value, keyspace_.limits(), &type, &collection)) return false;
    if (type != (*place)->type()) {
      destroy_collection(type, collection);
      return false;
    }
    warm = Object::into_warm(*place, collection);
  } else {
    warm = Object::into_warm(*place, value);
  }
  keyspace_.replace(db, key, place, warm);
  --count_;
  warm->set_used();
  return true;
}

void ColdObjects::warm_now(DbId db, const KeyRef& key, Object** place) {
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

Object* ColdObjects::put(DbId db, const KeyRef& key, ObjectType type, uint64_t size,
                         int64_t expire_at_ms) {
  HF_ASSERT(keyspace_.find(db, key) == nullptr);
  may_exist_ = true;
  ++count_;
  Object* object = Object::create_cold(key.bytes, type, size, expire_at_ms);
  keyspace_.insert(db, key, object);
  return object;
}

uint64_t ColdObjects::cool_some(const std::function<bool(const Object&)>& may_go) {
  candidates_.clear();
  const DbId db = hand_db_;
  hand_cursor_ = keyspace_.scan(db, hand_cursor_, [&](Object* object) {
    if (!object->has_ref() || object->cold() || value_size(*object) < kMinBytes) return;
    // Who would know when its fields are due?
    if (Keyspace::may_track_fields(*object) &&
        hash_place_in_keyspace(object->collection()) != UINT32_MAX) {
      return;
    }
    if (object->used()) {
      object->clear_used();
    } else if (may_go(*object)) {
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
    Object** place = keyspace_.slot(db, key.slot).table.find(key);
    const size_t before = object->memory();
    Object* cold = Object::without_value(*object);
    keyspace_.replace(db, key, place, cold);
    keyspace_.garbage().add(object);
    freed += before - std::min(before, cold->memory());
    may_exist_ = true;
    ++count_;
  }
  return freed;
}

}  // namespace holdfast
