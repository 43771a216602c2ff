// Copies of hashes without their expired fields, for readers of whole values where those fields may
// not be deleted, as at a standby. Pure.
#pragma once

#include <cstdint>
#include <memory>

#include "store/collection.h"
#include "store/object.h"

namespace holdfast {

struct DestroyObject {
  void operator()(Object* object) const { Object::destroy(object); }
};
using HashCopy = std::unique_ptr<Object, DestroyObject>;

// The copy has no key, and may have no fields. REQUIRES: `hash` is a hash in memory.
HashCopy without_due_fields(const Object& hash, int64_t now_ms, const CollectionLimits& limits);

}  // namespace holdfast
