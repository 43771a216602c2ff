// See edit_notes.h. Streams are in stream_notes.cc.
#include "store/types/edit_notes.h"

#include <algorithm>
#include <numeric>
#include <vector>

#include "store/parts/in_parts.h"
#include "store/types/bloom.h"
#include "store/types/document.h"
#include "store/types/hash.h"
#include "store/types/hash_forms.h"
#include "store/types/intset.h"
#include "store/types/list.h"
#include "store/types/set.h"
#include "store/types/stream/stream.h"
#include "store/types/zset.h"

namespace holdfast {
namespace {

// Applies one effect after the other to a collection that is outside of the keyspace.
struct Editor {
  const CollectionLimits& limits;
  Collection* value;
  std::string operands = {};  // of the next effect

  void apply(EffectType type) {
    edit_collection(type, operands, limits, value);
    operands.clear();
  }
};

// --- hashes: for each field its name, whether it was there, and then its value and expiry ---

void note_fields(EffectType type, Reader& in, const Collection& hash, std::string& note) {
  while (!in.at_end()) {
    if (type == EffectType::kHashExpire) in.varint();
    const std::string_view field = in.sized_bytes();
    if (type == EffectType::kHashSet || type == EffectType::kHashUpdate) in.sized_bytes();
    IntScratch scratch;
    const auto value = hash_get(hash, field, scratch);
    put_bytes(note, field);
    put_fixed(note, value.has_value());
    if (!value) continue;
    put_bytes(note, *value);
    const bool any_expires = hash_next_expiry_ms(hash) != kNoFieldExpires;
    put_varint(note, any_expires ? hash_expiry(hash, field).value_or(0) : 0);
  }
}

void revert_field(Reader& note, Editor& hash) {
  const std::string_view field = note.sized_bytes();
  put_bytes(hash.operands, field);
  if (!note.fixed<bool>()) return hash.apply(EffectType::kHashDelete);
  put_bytes(hash.operands, note.sized_bytes());
  hash.apply(EffectType::kHashSet);
  const uint64_t expire_at_ms = note.varint();
  if (expire_at_ms == 0) return;
  put_varint(hash.operands, expire_at_ms);
  put_bytes(hash.operands, field);
  hash.apply(EffectType::kHashExpire);
}

// --- sets and sorted sets: for each member whether it was there, its score, and its name ---

void note_members(EffectType type, Reader& in, const Collection& set, std::string& note) {
  const bool sorted = edited_type(type) == ObjectType::kZset;
  while (!in.at_end()) {
    if (type == EffectType::kZsetAdd) in.fixed<double>();
    const std::string_view member = in.sized_bytes();
    double score = 0;
    const bool there = sorted ? Zset(set).score(member, &score) : set_contains(set, member);
    put_fixed(note, there);
    if (there && sorted) put_fixed(note, score);
    put_bytes(note, member);
  }
}

void revert_member(bool sorted, Reader& note, Editor& set) {
  const bool there = note.fixed<bool>();
  if (there && sorted) put_fixed(set.operands, note.fixed<double>());
  put_bytes(set.operands, note.sized_bytes());
  if (there) return set.apply(sorted ? EffectType::kZsetAdd : EffectType::kSetAdd);
  set.apply(sorted ? EffectType::kZsetRemove : EffectType::kSetRemove);
}

// --- lists: the operands of the opposite effect, or the places of what comes or goes ---

// Goes through the outermost `count` elements of a side in the order that pushes them there.
ListCursor outwards(const Collection& list, ListSide side, uint64_t count) {
  const bool front = side == ListSide::kFront;
  return {list, static_cast<int64_t>(front ? count - 1 : list_size(list) - count), !front};
}

void put_elements(ListCursor& at, uint64_t count, std::string& out) {
  IntScratch scratch;
  for (; count > 0; --count, at.step()) put_bytes(out, element_text(at.get(), scratch));
}

// The note, or the way back, takes a copy of so many elements.
void expect_room(const Collection& list, uint64_t elements) {
  const Quicklist& chain = *static_cast<const Quicklist*>(list.data);
  chain.pages().expect_room(chain.pages().bytes() / chain.size() * elements);
}

// The operands of the push that restores the outermost `count` elements.
void put_end(const Collection& list, ListSide side, uint64_t count, std::string& out) {
  ListCursor at = outwards(list, side, count);
  put_fixed(out, side);
  put_elements(at, count, out);
}

void note_list(EffectType type, Reader& in, const Collection& list, std::string& note) {
  if (type == EffectType::kListSet || type == EffectType::kListInsert) {
    const uint64_t index = in.varint();
    put_varint(note, index);
    if (type == EffectType::kListInsert) return expect_room(list, index);
    ListCursor at(list, static_cast<int64_t>(index), true);
    return put_elements(at, 1, note);
  }
  const auto side = in.fixed<ListSide>();
  if (type == EffectType::kListPush) {
    uint64_t pushed = 0;
    for (; !in.at_end(); ++pushed) in.sized_bytes();
    return put_list_pop(note, side, pushed);
  }
  uint64_t count = std::min(in.varint(), list_size(list));
  if (type == EffectType::kListPop) {
    expect_room(list, count);
    return put_end(list, side, count, note);
  }
  // kListRemove: the element, and before each of its places the number of others that stay.
  const std::string_view element = in.sized_bytes();
  const bool front = side == ListSide::kFront;
  put_fixed(note, side);
  put_bytes(note, element);
  ListCursor at(list, front ? 0 : static_cast<int64_t>(list_size(list)) - 1, front);
  for (uint64_t passed = 0; count > 0; --count, ++passed, at.step()) {
    const uint64_t gap = at.find(element);
    if (!at.valid()) break;
    passed += gap;
    expect_room(list, passed);
    put_varint(note, gap);
  }
}

// A change in the middle is reverted by writing the list anew from one end up to there, which takes
// as many steps as the command took to find the place.
void revert_list(EffectType type, Reader& note, Editor& list) {
  std::string end;
  if (type == EffectType::kListInsert) {
    const uint64_t index = note.varint();
    put_end(*list.value, ListSide::kFront, index, end);
    put_list_pop(list.operands, ListSide::kFront, index + 1);
  } else if (type == EffectType::kListRemove) {
    const auto side = note.fixed<ListSide>();
    const std::string_view element = note.sized_bytes();
    std::vector<uint64_t> gaps;
    while (!note.at_end()) gaps.push_back(note.varint());
    const uint64_t stayed = std::reduce(gaps.begin(), gaps.end());
    ListCursor at = outwards(*list.value, side, stayed);
    put_fixed(end, side);
    for (; !gaps.empty(); gaps.pop_back()) {
      put_bytes(end, element);
      put_elements(at, gaps.back(), end);
    }
    put_list_pop(list.operands, side, stayed);
  } else {
    const EffectType opposite = type == EffectType::kListPush  ? EffectType::kListPop
                                : type == EffectType::kListPop ? EffectType::kListPush
                                                               : type;
    return kListType.apply(opposite, note, list.limits, list.value);
  }
  list.apply(EffectType::kListPop);
  list.operands = std::move(end);
  list.apply(EffectType::kListPush);
}

}  // namespace

Collection copy_compact(const Collection& value) {
  if (value.encoding == Encoding::kJsonText) return copy_document(value);
  if (value.encoding == Encoding::kIntset) {
    return {value.encoding, Intset::copy(Intset(value.data).bytes())};
  }
  if (value.encoding == Encoding::kListpack) {
    return {value.encoding, Listpack::copy(Listpack(value.data).bytes())};
  }
  return {value.encoding, new ExpiringListpack{Listpack::copy(hash_pack(value).bytes()),
                                               hash_next_expiry_ms(value)}};
}

void note_edit(EffectType type, std::string_view operands, const Collection& value,
               std::string* note) {
  Reader in(operands);
  switch (edited_type(type)) {
    case ObjectType::kHash:
      return note_fields(type, in, value, *note);
    case ObjectType::kList:
      return note_list(type, in, value, *note);
    case ObjectType::kStream:
      return static_cast<const Stream*>(value.data)->note_edit(type, in, *note);
    case ObjectType::kDocument:
      return note_document_edit(type, in, value, note);
    case ObjectType::kBloom:
      return BloomFilter::of(value).note_edit(type, in, note);
    default:
      return note_members(type, in, value, *note);
  }
}

void revert_edit(EffectType type, Reader& note, const CollectionLimits& limits, Collection* value) {
  // A table that the effect emptied has to become a table again, however few elements it has: a
  // move of its slot may be half way through it (store/collection_pieces.h).
  CollectionLimits tables = limits;
  tables.hash_max_listpack_entries = tables.zset_max_listpack_entries = 0;
  tables.set_max_listpack_entries = tables.set_max_intset_entries = 0;
  Editor editor{tables, value};
  switch (edited_type(type)) {
    case ObjectType::kHash:
      while (!note.at_end()) revert_field(note, editor);
      return;
    case ObjectType::kList:
      return revert_list(type, note, editor);
    case ObjectType::kStream:
      return static_cast<Stream*>(value->data)->revert_edit(type, note);
    case ObjectType::kDocument:
      return revert_document_edit(note, limits, value);
    case ObjectType::kBloom:
      return BloomFilter::of(*value).revert_edit(type, note);
    default:
      while (!note.at_end()) revert_member(edited_type(type) == ObjectType::kZset, note, editor);
  }
}

}  // namespace holdfast
