// See object.h.
#include "store/object.h"

#include <algorithm>
#include <utility>

#include "base/slabs.h"
#include "store/collection.h"
#include "store/types/hash.h"

namespace holdfast {
namespace {

// The payload of a cold object is the size of its value in the record. That is not known of a
// collection that has been in memory, which has this bit instead, then its length in 31 bits and
// its memory in 32.
constexpr uint64_t kCounted = uint64_t{1} << 63;

constexpr size_t kPointerPayload = sizeof(ShortPointer<void>);
constexpr uint64_t kEmbstrLimit = 44;  // OBJECT ENCODING says embstr up to here, as Redis does
constexpr uint64_t kMaxPreallocation = 1 << 20;  // growth doubles up to this much to spare

// An empty view may have no address, which memcpy must not be given.
void move_bytes(char* to, std::string_view from) {
  if (!from.empty()) std::memmove(to, from.data(), from.size());
}

std::optional<int64_t> as_number(std::string_view value) {
  int64_t number;
  return parse_int64(value, &number) ? std::optional(number) : std::nullopt;
}

// The payload of a string that lies in its object.
size_t payload_of(std::string_view value, std::optional<int64_t> number) {
  if (!number) return value.size();
  return std::in_range<int32_t>(*number) ? sizeof(int32_t) : sizeof(int64_t);
}

RawString* allocate_raw(uint64_t capacity) {
  auto* raw = static_cast<RawString*>(slabs::allocate(sizeof(RawString) + capacity));
  raw->size = 0;
  raw->capacity = capacity;
  return raw;
}

// Shares the bytes, if they are most of what they lie in.
LargeString* make_large(std::string_view value) {
  std::shared_ptr<LargeBlock> block = LargeBlock::of(value);
  if (block != nullptr && value.size() >= block->size() / 2) {
    return new LargeString{std::move(block), value};
  }
  block = LargeBlock::copy_of(value);
  const std::string_view copy(block->data(), value.size());
  return new LargeString{std::move(block), copy};
}

}  // namespace

Object* Object::allocate(std::string_view key, size_t payload, int64_t expire_at_ms, bool prefix) {
  const bool is_long = key.size() >= kLong || payload > UINT8_MAX;
  const size_t before = prefix ? sizeof(Prefix) : 0;
  const size_t head = sizeof(Object) + (is_long ? sizeof(LongSizes) : 0);
  char* at = static_cast<char*>(slabs::allocate(before + head + key.size() + payload)) + before;
  auto* object = reinterpret_cast<Object*>(at);
  object->word_ = prefix ? kPrefix : 0;
  object->access_ = 0;
  object->key_size_ = is_long ? kLong : static_cast<uint8_t>(key.size());
  object->payload_size_ = static_cast<uint8_t>(payload);
  if (is_long) {
    *object->long_sizes() = {static_cast<uint32_t>(key.size()), static_cast<uint16_t>(payload)};
  }
  move_bytes(at + head, key);
  if (prefix) *object->prefix() = {expire_at_ms, 0};
  return object;
}

// REQUIRES: the payload has the size that payload_of() gives.
void Object::set_string(std::string_view value, std::optional<int64_t> number) {
  set_encoding(number ? Encoding::kInt : Encoding::kEmbedded);
  if (!number) {
    move_bytes(payload(), value);
  } else if (std::in_range<int32_t>(*number)) {
    store_fixed(payload(), static_cast<int32_t>(*number));
  } else {
    store_fixed(payload(), *number);
  }
}

int64_t Object::number() const {
  if (payload_size() == sizeof(int32_t)) return load_fixed<int32_t>(payload());
  return load_fixed<int64_t>(payload());
}

Object* Object::create_string(std::string_view key, std::string_view value, int64_t expire_at_ms) {
  const bool prefix = expire_at_ms != 0;
  if (value.size() <= kMaxEmbedded) {
    const std::optional<int64_t> number = as_number(value);
    Object* object = allocate(key, payload_of(value, number), expire_at_ms, prefix);
    object->set_string(value, number);
    return object;
  }
  Object* object = allocate(key, kPointerPayload, expire_at_ms, prefix);
  if (value.size() >= LargeBlock::kLeast) {
    object->set_encoding(Encoding::kLarge);
    object->set_pointer(make_large(value));
    return object;
  }
  object->set_encoding(Encoding::kRaw);
  RawString* raw = allocate_raw(value.size());
  raw->size = value.size();
  move_bytes(raw->data, value);
  object->set_pointer(raw);
  return object;
}

Object* Object::create_collection(std::string_view key, ObjectType type, Collection value,
                                  int64_t expire_at_ms) {
  Object* object = allocate(key, kPointerPayload, expire_at_ms, expire_at_ms != 0);
  object->set_type(type);
  object->set_collection(value);
  return object;
}

void Object::set_collection(Collection value) {
  set_encoding(value.encoding);
  set_pointer(value.data);
}

Object* Object::create_cold(std::string_view key, ObjectType type, uint64_t size,
                            int64_t expire_at_ms, int64_t field_due_ms) {
  const bool has_fields = field_due_ms != kNoFieldExpires;
  HF_ASSERT(!has_fields || (type == ObjectType::kHash && field_due_ms > 0));
  const size_t payload = sizeof size + (has_fields ? sizeof(ColdFields) : 0);
  Object* object = allocate(key, payload, expire_at_ms, expire_at_ms != 0);
  object->set_type(type);
  object->set_encoding(Encoding::kCold);
  store_fixed(object->payload(), size);
  if (has_fields) *object->cold_fields() = {field_due_ms};
  return object;
}

uint64_t counted_size(uint64_t memory, uint64_t length) {
  return kCounted | (length <= INT32_MAX ? length << 32 : 0) |
         std::min<uint64_t>(memory, UINT32_MAX);
}

void Object::destroy(Object* object) {
  if (object->encoding() == Encoding::kRaw) {
    slabs::free(object->raw());
  } else if (object->encoding() == Encoding::kLarge) {
    delete object->large();
  } else if (object->is_collection() && !object->cold()) {
    destroy_collection(object->type(), object->collection());
  }
  slabs::free(object->block());
}

Object* Object::copy_of(const Object& object, Collection collection) {
  HF_ASSERT(object.encoding() != Encoding::kLarge);
  const size_t size = object.payload_size();
  Object* copy = allocate(object.key(), size, object.expire_at_ms(), object.has_prefix());
  copy->word_ = object.word_;
  copy->access_ = object.access_;
  if (object.encoding() == Encoding::kRaw) {
    RawString* raw = allocate_raw(object.raw()->size);
    raw->size = raw->capacity;
    std::memcpy(raw->data, object.raw()->data, raw->size);
    copy->set_pointer(raw);
  } else if (object.is_collection() && !object.cold()) {
    copy->set_collection(collection);
  } else {
    std::memcpy(copy->payload(), object.payload(), size);
    if (ColdFields* fields = copy->cold_fields()) fields->place_in_keyspace = UINT32_MAX;
  }
  return copy;
}

Collection Object::destroy_around_collection(Object* object) {
  const Collection value = object->collection();
  slabs::free(object->block());
  return value;
}

std::string_view Object::string(IntScratch& scratch) const {
  switch (encoding()) {
    case Encoding::kInt:
      return format_int64(number(), scratch.bytes);
    case Encoding::kEmbedded:
      return {payload(), payload_size()};
    case Encoding::kRaw:
      return {raw()->data, raw()->size};
    case Encoding::kLarge:
      return large()->value;
    default:
      HF_ASSERT(false);
  }
}

uint64_t Object::string_size() const {
  if (cold()) {
    const auto known = load_fixed<uint64_t>(payload());
    return (known & kCounted) != 0 ? 0 : known;
  }
  IntScratch scratch;
  return string(scratch).size();
}

Object::ColdSize Object::cold_size() const {
  const auto known = load_fixed<uint64_t>(payload());
  if ((known & kCounted) == 0) return {known, 0};
  return {known & UINT32_MAX, (known & ~kCounted) >> 32};
}

bool Object::integer(int64_t* out) const {
  if (encoding() == Encoding::kInt) {
    *out = number();
    return true;
  }
  IntScratch scratch;
  return parse_int64(string(scratch), out);
}

std::string_view Object::encoding_name() const {
  switch (encoding()) {
    case Encoding::kInt:
      return "int";
    case Encoding::kIntset:
      return "intset";
    case Encoding::kListpack:
      return "listpack";
    case Encoding::kListpackEx:
      return "listpackex";
    case Encoding::kHashtable:
    case Encoding::kPaged:
      return "hashtable";
    case Encoding::kQuicklist:
      return "quicklist";
    case Encoding::kSkiplist:
      return "skiplist";
    case Encoding::kStream:
      return "stream";
    case Encoding::kJsonText:
    case Encoding::kJsonTree:
    case Encoding::kBloom:
      return "raw";
    default:
      break;
  }
  HF_ASSERT(!is_collection());
  if (has_flag(kEdited) || string_size() > kEmbstrLimit) return "raw";
  return "embstr";
}

bool Object::assign_string(std::string_view value) {
  if (encoding() == Encoding::kLarge || value.size() >= LargeBlock::kLeast) return false;
  if (encoding() == Encoding::kRaw) {
    RawString* old = raw();
    if (value.size() <= kMaxEmbedded || value.size() > old->capacity ||
        value.size() < old->capacity / 2) {
      return false;
    }
    move_bytes(old->data, value);
    old->size = value.size();
    set_flag(kEdited, false);
    return true;
  }
  if (value.size() > kMaxEmbedded) return false;
  const std::optional<int64_t> number = as_number(value);
  if (const size_t needs = payload_of(value, number); needs != payload_size()) {
    const auto head = static_cast<size_t>(payload() - static_cast<char*>(block()));
    if (!slabs::suits(block(), head + needs)) return false;
    if (key_size_ == kLong) {
      long_sizes()->payload = static_cast<uint16_t>(needs);
    } else if (needs <= UINT8_MAX) {
      payload_size_ = static_cast<uint8_t>(needs);
    } else {
      return false;
    }
  }
  set_string(value, number);
  set_flag(kEdited, false);
  return true;
}

bool LargeString::make_room_in_place(uint64_t offset, uint64_t bytes) const {
  const uint64_t size = value.size(), end = std::max(size, offset + bytes);
  if (offset < size && block.use_count() > 1) return false;
  const bool last = value.data() + size == block->data() + block->size();
  return end == size || (last && block->room(end - size) != nullptr);
}

// In its block, as far as nobody else would see it; else in a copy.
void Object::write_large(uint64_t offset, std::string_view bytes) {
  LargeString* string = large();
  LargeBlock& block = *string->block;
  const uint64_t size = string->value.size(), end = std::max(size, offset + bytes.size());
  char* at = const_cast<char*>(string->value.data());
  if (string->make_room_in_place(offset, bytes.size())) {
    block.changes(static_cast<size_t>(at - block.data()) + std::min(offset, size));
    block.added(end - size);
    if (offset > size) std::memset(at + size, 0, offset - size);
  } else {
    string->block = LargeBlock::copy_of(string->value, end - size);
    string->block->added(end - size);  // of new memory, which is zero
    at = string->block->data();
  }
  move_bytes(at + offset, bytes);
  string->value = {at, end};
}

void Object::write_range(uint64_t offset, std::string_view bytes) {
  set_flag(kEdited, true);
  if (encoding() == Encoding::kLarge) return write_large(offset, bytes);
  HF_ASSERT(encoding() == Encoding::kRaw);
  RawString* string = raw();
  const uint64_t end = offset + bytes.size();
  if (end >= LargeBlock::kLeast) {
    const std::string_view value(string->data, string->size);
    auto block = LargeBlock::copy_of(value, end - string->size);
    const std::string_view copy(block->data(), value.size());
    set_pointer(new LargeString{std::move(block), copy});
    slabs::free(string);
    set_encoding(Encoding::kLarge);
    return write_large(offset, bytes);
  }
  if (end > string->capacity) {
    const uint64_t capacity = end + std::min(end, kMaxPreallocation);
    string = static_cast<RawString*>(slabs::reallocate(string, sizeof(RawString) + capacity));
    string->capacity = capacity;
    set_pointer(string);
  }
  if (offset > string->size) std::memset(string->data + string->size, 0, offset - string->size);
  move_bytes(string->data + offset, bytes);
  if (end > string->size) string->size = end;
}

RecordRef Object::take_ref() {
  const RecordRef taken = ref();
  if (taken == 0) return 0;
  word_ &= ~(kRef | kPlaceMask);
  return taken;
}

void Object::inherit_rest(const Object& other) {
  set_type(other.type());
  access_ = other.access_;
  set_version(other.version());
  set_flag(kInParts, other.saved_in_parts());
  set_flag(kEdited, other.has_flag(kEdited));
  set_flag(kUsed, other.used());
  if (has_prefix() && other.has_prefix()) prefix()->heap_index = other.heap_index();
}

Object* Object::into_raw(Object* old, uint64_t capacity) {
  HF_ASSERT(old->encoding() != Encoding::kRaw && old->encoding() != Encoding::kLarge);
  IntScratch scratch;
  const std::string_view value = old->string(scratch);
  Object* object = allocate(old->key(), kPointerPayload, old->expire_at_ms(), old->has_prefix());
  object->inherit_rest(*old);
  object->set_encoding(Encoding::kRaw);
  RawString* raw = allocate_raw(std::max<uint64_t>(capacity, value.size()));
  raw->size = value.size();
  move_bytes(raw->data, value);
  object->set_pointer(raw);
  destroy(old);
  return object;
}

Object* Object::into_prefixed(Object* old, int64_t expire_at_ms) {
  HF_ASSERT(!old->has_prefix());
  return into_other_block(old, old->key(), expire_at_ms, true);
}

Object* Object::into_renamed(Object* old, std::string_view key) {
  return into_other_block(old, key, old->expire_at_ms(), old->has_prefix());
}

Object* Object::into_other_block(Object* old, std::string_view key, int64_t expire_at_ms,
                                 bool prefix) {
  const size_t size = old->payload_size();
  Object* object = allocate(key, size, expire_at_ms, prefix);
  object->inherit_rest(*old);
  object->set_encoding(old->encoding());
  std::memcpy(object->payload(), old->payload(), size);
  slabs::free(old->block());  // not destroy: the raw value, if any, lives on
  return object;
}

Object* Object::into_shorter(Object* old, uint64_t size) {
  if (old->encoding() == Encoding::kRaw && size >= old->raw()->capacity / 2) {
    old->raw()->size = size;
    return old;
  }
  IntScratch scratch;
  const std::string_view value = old->string(scratch).substr(0, size);  // shared, if it is large
  Object* object = create_string(old->key(), value, old->expire_at_ms());
  object->inherit_rest(*old);
  destroy(old);
  return object;
}

Object* Object::into_compact(Object* old) {
  const size_t before = old->has_prefix() ? sizeof(Prefix) : 0;
  auto* object =
      reinterpret_cast<Object*>(static_cast<char*>(slabs::compact(old->block())) + before);
  if (object->encoding() == Encoding::kRaw) object->set_pointer(slabs::compact(object->raw()));
  return object;
}

Object* Object::without_value(const Object& old) {
  HF_ASSERT(old.has_ref() && !old.cold());
  const uint64_t known =
      old.is_collection()
          ? counted_size(old.memory(), collection_type(old.type()).size(old.collection()))
          : old.string_size();
  const int64_t field_due_ms =
      old.type() == ObjectType::kHash ? hash_next_expiry_ms(old.collection()) : kNoFieldExpires;
  Object* object = create_cold(old.key(), old.type(), known, old.expire_at_ms(), field_due_ms);
  object->inherit_rest(old);
  return object;
}

Object* Object::into_warm(Object* cold, Object* warm) {
  HF_ASSERT(cold->cold() && cold->type() == warm->type());
  warm->inherit_rest(*cold);
  destroy(cold);
  return warm;
}

size_t Object::memory() const {
  size_t total = slabs::size_of(block());
  if (encoding() == Encoding::kRaw) {
    total += slabs::size_of(raw());
  } else if (encoding() == Encoding::kLarge) {
    total += sizeof(LargeString) + large()->value.size();
  } else if (is_collection() && !cold()) {
    total += collection_type(type()).memory(collection());
  }
  return total;
}

}  // namespace holdfast
