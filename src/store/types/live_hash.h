// The expired fields of a hash's object: when there are some, and copies without them. Those are
// for readers of whole values where such fields may not be deleted, as at a standby. Pure.
#pragma once

#include <cstdint>
#include <memory>

#include "store/collection.h"
#include "store/object.h"
#include "store/types/hash.h"

namespace holdfast {

// Takes an object of any type. For a cold hash the answer may be too early, but never too late.
inline int64_t next_field_expiry_ms(const Object& object) {
  if (object.type() != ObjectType::kHash) return kNoFieldExpires;
  if (!object.cold()) return hash_next_expiry_ms(object.collection());
  const Object::ColdFields* fields = object.cold_fields();
  return fields == nullptr ? kNoFieldExpires : int64_t{fields->due_ms};
}

struct DestroyObject {
  void operator()(Object* object) const { Object::destroy(object); }
};
using HashCopy = std::unique_ptr<Object, DestroyObject>;

// The copy has no key, and may have no fields. REQUIRES: `hash` is a hash in memory.
HashCopy without_due_fields(const Object& hash, int64_t now_ms, const CollectionLimits& limits);

}  // namespace holdfast
