// Pieces of a large hash, set or sorted set: effects that put it into another keyspace a part at a
// time, while it changes. Whoever applies its later changes, too, in their order between the
// pieces, has the same in the end: each element lies behind one place, and a piece has it as it is.
//
// Threads: the keyspace's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>

#include "store/effects/effect.h"

namespace holdfast {

// Only what is kept in a table has places. Lists and streams have none.
bool has_pieces(const Object& object);

// Visits effects with what lies behind `place`, of about `bytes`; gives the next place, 0 at the
// end. REQUIRES: has_pieces().
uint64_t read_piece(DbId db, const KeyRef& key, const Object& object, uint64_t place, size_t bytes,
                    const std::function<void(const Effect&)>& visit);

}  // namespace holdfast
