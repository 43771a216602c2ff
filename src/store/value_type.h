// The types of values, and the encodings in which they are kept.
#pragma once

#include <cstdint>

namespace holdfast {

enum class ObjectType : uint8_t { kString, kList, kSet, kZset, kHash, kStream, kDocument, kBloom };
// kCold: the value is on the device only, in the record of its object. The last ones are those of
// collections, in Redis's words.
enum class Encoding : uint8_t {
  kInt,
  kEmbedded,
  kRaw,
  kCold,
  kIntset,
  kListpack,
  kListpackEx,  // with an expiry for each field
  kHashtable,
  kQuicklist,
  kSkiplist,
  kStream,
  kLarge,  // a string in a block that others may hold too
  kJsonText,
  kJsonTree,
  kBloom,
  kPaged,  // a hash or set in pages; to clients it is a kHashtable
};

// A collection (store/collection_type.h): how it is kept, and where. Owned by who holds it.
struct Collection {
  Encoding encoding = Encoding::kListpack;
  void* data = nullptr;
};

}  // namespace holdfast
