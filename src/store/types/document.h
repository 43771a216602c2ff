// JSON documents. A small one is its text in normal form (json/text.h), in one block. A large array
// or object is a json::Tree. A document counts as one element, so it is never empty.
#pragma once

#include <string>
#include <string_view>

#include "json/value.h"
#include "store/collection_type.h"

namespace holdfast {

extern const CollectionType kDocumentType;

json::Value document_root(const Collection& document);

// The effects on documents are json::Edits.
EffectType effect_of(json::Edit::Action action);
json::Edit decode_edit(EffectType type, Reader& operands);

// For edit_notes.h.
Collection copy_document(const Collection& document);
void note_document_edit(EffectType type, Reader& operands, const Collection& document,
                        std::string* note);
void revert_document_edit(Reader& note, const CollectionLimits& limits, Collection* document);

}  // namespace holdfast
