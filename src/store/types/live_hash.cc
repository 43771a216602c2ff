// See live_hash.h.
#include "store/types/live_hash.h"

#include <string>
#include <string_view>

#include "base/assert.h"

namespace holdfast {

HashCopy without_due_fields(const Object& hash, int64_t now_ms, const CollectionLimits& limits) {
  std::string encoded, due;
  kHashType.encode(hash.collection(), &encoded);
  Reader payload(std::string_view(encoded).substr(1));
  Collection rest = kHashType.create();
  const bool decoded = kHashType.decode(static_cast<uint8_t>(encoded[0]), payload, limits, &rest);
  HF_ASSERT(decoded);
  hash_take_due(rest, now_ms, UINT32_MAX, &due);
  Reader fields(due);
  kHashType.apply(EffectType::kHashDelete, fields, limits, &rest);
  return HashCopy(Object::create_collection({}, ObjectType::kHash, rest, hash.expire_at_ms()));
}

}  // namespace holdfast
