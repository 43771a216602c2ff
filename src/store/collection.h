// Collections of any type: finds the CollectionType that knows one.
#pragma once

#include <cstdint>
#include <string_view>

#include "store/collection_type.h"

namespace holdfast {

// REQUIRES: not kString.
const CollectionType& collection_type(ObjectType type);

// Which type an RDB value is of, by its first bytes; false for strings and what is unknown.
bool type_of_rdb(std::string_view value, ObjectType* type);

// At once, however large.
void destroy_collection(ObjectType type, Collection value);

// A collection that was just made gives back the room that it got while it grew.
void fit_collection(Collection* value);

// A short step of compaction (slabs.h), which begins at place 0. Returns the next place, or 0 at
// the end. The value may change between two steps.
uint64_t compact_collection(ObjectType type, Collection* value, uint64_t place);

// A cache hint for finding `member` in a large hash, set or sorted set: first for its bucket, later
// for its `entry`. Does nothing for other collections.
void prefetch_member(ObjectType type, const Collection& value, std::string_view member, bool entry);

// A value as encode() gives it. False when it is none; bytes behind it are wrong too.
bool decode_collection(std::string_view bytes, const CollectionLimits& limits, ObjectType* type,
                       Collection* out);

}  // namespace holdfast
