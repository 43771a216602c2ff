// See in_parts.h.
#include "store/parts/in_parts.h"

#include <utility>

#include "base/assert.h"
#include "store/collection.h"
#include "store/collection_pieces.h"
#include "store/types/hash.h"
#include "store/types/quicklist.h"
#include "store/types/set.h"
#include "store/types/stream/stream.h"
#include "store/types/zset.h"

namespace holdfast {
namespace {

Parts* any_pages_of(const Object& object) {
  if (object.encoding() == Encoding::kStream) return &Stream::of(object).pages();
  if (object.encoding() != Encoding::kQuicklist) return nullptr;
  return &static_cast<const Quicklist*>(object.collection().data)->pages();
}

Parts* parts_of(const Object& object, const CollectionLimits& limits) {
  const std::unique_ptr<ChangeLog>* changes = changes_of(object);
  if (changes == nullptr) return pages_of(object, limits);
  return *changes != nullptr && (*changes)->whole() ? &(*changes)->parts() : nullptr;
}

bool append_range(ChangeLog& changes, uint64_t offset, std::string_view bytes, bool grew) {
  std::string operands;
  put_varint(operands, offset);
  return changes.append(EffectType::kWriteRange, operands.append(bytes), grew);
}

}  // namespace

Parts* pages_of(const Object& object, const CollectionLimits& limits) {
  Parts* pages = any_pages_of(object);
  if (pages == nullptr) return nullptr;
  return pages->home() != nullptr || pages->bytes() >= limits.large_bytes ? pages : nullptr;
}

void expect_room_for(const Object& object) {
  if (const Parts* pages = any_pages_of(object)) pages->expect_room(pages->bytes());
}

std::unique_ptr<ChangeLog>* changes_of(ObjectType type, const Collection& value) {
  if (value.encoding == Encoding::kSkiplist) return &static_cast<ZsetIndex*>(value.data)->changes;
  if (value.encoding != Encoding::kHashtable) return nullptr;
  return type == ObjectType::kHash ? &static_cast<HashTable*>(value.data)->changes
                                   : &static_cast<SetTable*>(value.data)->changes;
}

std::unique_ptr<ChangeLog>* changes_of(const Object& object) {
  if (object.encoding() == Encoding::kLarge) return &object.large()->changes;
  if (object.cold() || !object.is_collection()) return nullptr;
  return changes_of(object.type(), object.collection());
}

void edit_collection(EffectType type, std::string_view operands, const CollectionLimits& limits,
                     Collection* value) {
  const CollectionType& functions = collection_type(edited_type(type));
  std::unique_ptr<ChangeLog>* changes = changes_of(edited_type(type), *value);
  const bool logs = changes != nullptr && *changes != nullptr;
  const uint64_t before = logs ? functions.size(*value) : 0;
  Reader in(operands);
  functions.apply(type, in, limits, value);
  HF_ASSERT(in.ok() && in.at_end());
  if (!logs) return;
  HF_ASSERT(changes == changes_of(edited_type(type), *value));  // a table stays a table
  const bool began = (*changes)->append(type, operands, functions.size(*value) > before);
  if (began && (*changes)->outgrew(functions.memory(*value))) changes->reset();
}

void log_range(LargeString& string, uint64_t offset, std::string_view bytes) {
  string.edited = true;
  if (string.changes == nullptr) return;
  const bool began = append_range(*string.changes, offset, bytes, offset >= string.value.size());
  if (began && string.changes->outgrew(string.value.size())) string.changes.reset();
}

void extend_base(const Object& object) {
  ChangeLog& changes = **changes_of(object);
  changes.extend_base([&](uint64_t place, size_t bytes) -> uint64_t {
    if (object.is_collection()) {
      return read_piece(object, place, bytes, [&](EffectType type, std::string_view operands) {
        changes.append(type, operands, true);
      });
    }
    const std::string_view value = object.large()->value;
    append_range(changes, place, value.substr(place, bytes), true);
    return place + bytes < value.size() ? place + bytes : 0;
  });
}

bool in_parts(const Object& object, const PartStore& store, const CollectionLimits& limits) {
  return object.cold() ? store.head(object.ref()) != nullptr : parts_of(object, limits) != nullptr;
}

std::optional<FrozenValue> freeze(const Object& object, const PartStore& store,
                                  const CollectionLimits& limits) {
  if (!in_parts(object, store, limits)) return std::nullopt;
  Head head{object.type(), object.mod_seq(), object.expire_at_ms(), 0, {}};
  if (object.cold()) {
    const PartStore::StoredHead& stored = *store.head(object.ref());
    head.size = stored.size;
    return FrozenValue{std::move(head), stored.hold};
  }
  head.size = object.is_collection() ? collection_type(object.type()).size(object.collection())
                                     : object.string_size();
  if (object.type() == ObjectType::kStream) head.state = stream_state(Stream::of(object));
  return FrozenValue{std::move(head), Hold(*parts_of(object, limits))};
}

ValueRecords::ValueRecords(const FrozenValue& value, uint64_t* last_number,
                           std::function<void()> arrived)
    : type_(value.head.type), number_(*last_number), reader_(value.hold, std::move(arrived)) {
  PartNumbers numbers;
  numbers.add(number_ + 1, value.hold.count());
  *last_number += value.hold.count();
  encode_head(value.head, numbers, &head_);
}

void ValueRecords::take(std::string* out) {
  if (!head_.empty()) {
    out->append(std::exchange(head_, {}));
    return;
  }
  const PartReader::Taken part = reader_.take();
  PartLabel label = part.label;
  label.number = ++number_;
  encode_part(type_, label, part.bytes, out);
}

}  // namespace holdfast
