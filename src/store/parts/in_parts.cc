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
#include "store/types/stream/stream_effects.h"
#include "store/types/zset.h"

namespace holdfast {
namespace {

Parts* parts_of(const Object& object, const CollectionLimits& limits) {
  if (any_pages_of(object) != nullptr) return pages_of(object, limits);
  const std::unique_ptr<ChangeLog>* changes = changes_of(object);
  if (changes == nullptr) return nullptr;
  return *changes != nullptr && (*changes)->whole() ? &(*changes)->parts() : nullptr;
}

size_t logged_memory_of(ObjectType type, const Collection& value) {
  return type == ObjectType::kStream ? static_cast<Stream*>(value.data)->pending_memory()
                                     : collection_type(type).memory(value);
}

bool append_range(ChangeLog& changes, uint64_t offset, std::string_view bytes, bool grew) {
  std::string operands;
  put_varint(operands, offset);
  return changes.append(EffectType::kWriteRange, operands.append(bytes), grew);
}

}  // namespace

Parts* any_pages_of(const Object& object) {
  if (const PagedTable* table = paged_table(&object)) return &table->pages();
  if (object.encoding() == Encoding::kStream) return &Stream::of(object).pages();
  if (object.encoding() != Encoding::kQuicklist) return nullptr;
  return &static_cast<const Quicklist*>(object.collection().data)->pages();
}

Parts* pages_of(const Object& object, const CollectionLimits& limits) {
  Parts* pages = any_pages_of(object);
  if (pages == nullptr || !is_queue(object.type())) return pages;
  return pages->home() != nullptr || pages->bytes() >= limits.large_bytes ? pages : nullptr;
}

Parts& pages_to_hold(const Object& object) {
  if (PagedTable* table = paged_table(&object)) table->cut_some(UINT64_MAX);
  return *any_pages_of(object);
}

void expect_room_for(const Object& object) {
  if (const Parts* pages = any_pages_of(object)) pages->expect_room(pages->bytes());
}

std::unique_ptr<ChangeLog>* changes_of(ObjectType type, const Collection& value) {
  if (value.encoding == Encoding::kSkiplist) return &static_cast<ZsetIndex*>(value.data)->changes;
  if (value.encoding == Encoding::kStream) return &static_cast<Stream*>(value.data)->changes;
  if (value.encoding != Encoding::kHashtable) return nullptr;
  return type == ObjectType::kHash ? &static_cast<HashTable*>(value.data)->changes
                                   : &static_cast<SetTable*>(value.data)->changes;
}

std::unique_ptr<ChangeLog>* changes_of(const Object& object) {
  if (object.encoding() == Encoding::kLarge) return &object.large()->changes;
  if (object.cold() || !object.is_collection()) return nullptr;
  return changes_of(object.type(), object.collection());
}

size_t logged_memory(const Object& object) {
  return object.type() == ObjectType::kStream ? Stream::of(object).pending_memory()
                                              : object.memory();
}

uint64_t groups_memory(const Object& object, const CollectionLimits& limits) {
  constexpr uint64_t kBytesOfConsumer = 160;
  if (object.encoding() != Encoding::kStream) return 0;
  const Stream& stream = Stream::of(object);
  if (stream.pages().bytes() >= limits.large_bytes) return 0;
  uint64_t bytes = stream.pending_memory();
  for (const auto& [name, group] : stream.groups()) {
    bytes += (1 + group.consumers.size()) * kBytesOfConsumer;
  }
  return bytes;
}

Object* leave_parts(Object& object, const CollectionLimits& limits) {
  const Collection old = object.collection();
  std::string encoded;
  collection_type(object.type()).encode(old, &encoded);
  ObjectType type;
  Collection whole;
  const bool decoded = decode_collection(encoded, limits, &type, &whole);
  HF_ASSERT(decoded && type == object.type());
  object.set_collection(whole);
  return Object::create_collection(object.key(), type, old, 0);
}

void edit_collection(EffectType type, std::string_view operands, const CollectionLimits& limits,
                     Collection* value) {
  const CollectionType& functions = collection_type(edited_type(type));
  std::unique_ptr<ChangeLog>* changes = changes_of(edited_type(type), *value);
  const bool logs = changes != nullptr && *changes != nullptr &&
                    (edited_type(type) != ObjectType::kStream || edits_group(type));
  const uint64_t before = logs ? functions.size(*value) : 0;
  Reader in(operands);
  functions.apply(type, in, limits, value);
  HF_ASSERT(in.ok() && in.at_end());
  if (!logs) return;
  HF_ASSERT(changes == changes_of(edited_type(type), *value));  // a table stays a table
  const bool began =
      (*changes)->append(type, operands, functions.size(*value) > before || adds_pending(type));
  if (began && (*changes)->outgrew(logged_memory_of(edited_type(type), *value))) changes->reset();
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
    if (object.type() == ObjectType::kStream) {
      return static_cast<Stream*>(object.collection().data)->extend_base(place == 0, bytes) ? 1 : 0;
    }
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
  const PartStore::StoredHead* stored = store.head(object.ref());
  if (stored != nullptr) head.mod_seq = stored->mod_seq;
  if (object.cold()) {
    head.size = stored->size;
    return FrozenValue{std::move(head), stored->hold};
  }
  head.size = object.is_collection() ? collection_type(object.type()).size(object.collection())
                                     : object.string_size();
  if (const PagedTable* table = paged_table(&object)) {
    head.paged = true;
    put_fixed(head.state, table->seed);
    return FrozenValue{std::move(head), Hold(pages_to_hold(object))};
  }
  FrozenValue value{std::move(head), Hold(*parts_of(object, limits))};
  if (object.type() != ObjectType::kStream) return value;
  const Stream& stream = Stream::of(object);
  value.head.logged = stream.changes != nullptr && stream.changes->whole();
  value.head.state = value.head.logged ? logged_stream_state(stream) : stream_state(stream);
  if (value.head.logged) value.log.emplace(stream.changes->parts());
  return value;
}

ValueRecords::ValueRecords(const FrozenValue& value, uint64_t* last_number,
                           std::function<void()> arrived)
    : type_(value.head.type), number_(*last_number), reader_(value.hold, arrived) {
  if (value.log) log_.emplace(*value.log, std::move(arrived));
  *last_number += value.hold.count() + (value.log ? value.log->count() : 0);
  PartNumbers numbers;
  numbers.add(number_ + 1, *last_number - number_);
  encode_head(value.head, numbers, &head_);
}

void ValueRecords::take(std::string* out) {
  if (!head_.empty()) {
    out->append(std::exchange(head_, {}));
    return;
  }
  const bool of_log = reader_.at_end();
  const PartReader::Taken part = (of_log ? *log_ : reader_).take();
  PartLabel label = part.label;
  label.number = ++number_;
  encode_part(of_log ? kPendingLog : type_, label, part.bytes, out);
}

}  // namespace holdfast
