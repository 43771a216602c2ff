// How a collection is saved before an effect edits it, for store/effects/undo.h: a compact one is
// copied, and of a large one a note keeps the parts that the effect is about to change.
//
// Notes never leave the process: their bytes are no format.
#pragma once

#include <string>
#include <string_view>

#include "store/collection.h"

namespace holdfast {

// True if the collection is a single block of bytes.
inline bool is_compact(const Collection& value) {
  return value.encoding == Encoding::kListpack || value.encoding == Encoding::kIntset ||
         value.encoding == Encoding::kListpackEx || value.encoding == Encoding::kJsonText;
}
// REQUIRES: is_compact(value).
Collection copy_compact(const Collection& value);

// Appends the note for an effect with these operands. REQUIRES: !is_compact(value).
void note_edit(EffectType type, std::string_view operands, const Collection& value,
               std::string* note);
// Restores what the note says. REQUIRES: `value` has the contents that the effect left.
void revert_edit(EffectType type, Reader& note, const CollectionLimits& limits, Collection* value);

}  // namespace holdfast
