// Pieces of a large collection: effects that put it into another keyspace a part at a time.
//
// A hash, set or sorted set may change meanwhile. Whoever applies its later changes, too, in their
// order between the pieces, has the same in the end: each element lies behind one place, and a
// piece has it as it is. A value in pages is read from a Hold, and its changes come after.
//
// Threads: the keyspace's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string_view>

#include "store/effects/effect_type.h"
#include "store/object.h"

namespace holdfast {

using PieceVisitor = std::function<void(EffectType type, std::string_view operands)>;

// Only what is kept in a table has places. Values in pages have none.
bool has_pieces(const Object& object);

// Visits effects with what lies behind `place`, of about `bytes`; gives the next place, 0 at the
// end. REQUIRES: has_pieces().
uint64_t read_piece(const Object& object, uint64_t place, size_t bytes, const PieceVisitor& visit);

// Visits effects that add the elements of a page; in a list or stream, behind all others.
void read_page(ObjectType type, const PartLabel& label, std::string_view bytes,
               const PieceVisitor& visit);

}  // namespace holdfast
