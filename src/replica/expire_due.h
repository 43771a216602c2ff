// Removes the keys and the fields of hashes whose time has come, by logged effects of their shard.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <functional>

#include "replica/shard.h"

namespace holdfast {

// Whether a shard that could erase them has a key or a field that is due.
bool has_due_keys(Shard& shard, int64_t now_ms);
// Erases keys that are due, for at most `budget_us`; returns how many. `expiring` is told of each
// before it is erased. True in *more when the budget ended before the work did.
using KeyVisitor = std::function<void(DbId db, const KeyRef& key)>;
uint64_t expire_due_keys(Shard& shard, Clock& clock, int64_t now_ms, int64_t budget_us,
                         const KeyVisitor& expiring, bool* more);
// Deletes fields that are due, likewise. `expired` is called after some of a key's went, with
// whether the key went too. Cold hashes and pages are fetched for a later call, if memory
// `has_room`.
using FieldsVisitor = std::function<void(DbId db, const KeyRef& key, bool emptied)>;
uint64_t expire_due_fields(Shard& shard, Clock& clock, int64_t now_ms, int64_t budget_us,
                           bool has_room, const FieldsVisitor& expired, bool* more);

}  // namespace holdfast
