// See value_builder.h.
#include "store/parts/value_builder.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "store/collection.h"
#include "store/parts/in_parts.h"
#include "store/parts/paged_table.h"
#include "store/types/hash_table.h"
#include "store/types/quicklist.h"
#include "store/types/set_table.h"
#include "store/types/stream/stream.h"
#include "store/types/stream/stream_effects.h"
#include "store/types/zset_index.h"

namespace holdfast {

int64_t earliest_field_expiry_ms(std::string_view changes) {
  int64_t earliest_ms = INT64_MAX;
  for (Reader in(changes); in.ok() && !in.at_end();) {
    const auto type = in.fixed<EffectType>();
    Reader operands(in.sized_bytes());
    while (type == EffectType::kHashExpire && operands.ok() && !operands.at_end()) {
      const auto at_ms = static_cast<int64_t>(operands.varint());
      operands.sized_bytes();
      if (at_ms > 0) earliest_ms = std::min(earliest_ms, at_ms);
    }
  }
  return earliest_ms;
}

ValueBuilder::ValueBuilder(ObjectType type, uint64_t size, Parts& parts,
                           const CollectionLimits& limits, bool at_once)
    : type_(type), size_(size), log_(is_queue(type) ? nullptr : &parts), limits_(limits) {
  switch (type) {
    case ObjectType::kString:
      text_ = LargeBlock::copy_of("", size);
      text_->added(size);  // of new memory, which is zero
      reserved_ = size;
      break;
    case ObjectType::kList:
      value_ = {Encoding::kQuicklist, new Quicklist(parts.shared_from_this())};
      break;
    case ObjectType::kStream:
      value_ = {Encoding::kStream, new Stream(parts.shared_from_this())};
      break;
    case ObjectType::kHash:
      value_ = {Encoding::kHashtable, new HashTable(limits.hash_seed)};
      break;
    case ObjectType::kSet:
      value_ = {Encoding::kHashtable, new SetTable(limits.hash_seed)};
      break;
    case ObjectType::kZset:
      value_ = {Encoding::kSkiplist, new ZsetIndex(limits.hash_seed)};
      if (at_once) static_cast<ZsetIndex*>(value_.data)->order_later();
      break;
    case ObjectType::kDocument:
    case ObjectType::kBloom:
      HF_ASSERT(false);  // These are never in parts.
  }
}

ValueBuilder::ValueBuilder(const Head& head, Parts& pages, const CollectionLimits& limits)
    : type_(head.type),
      size_(head.size),
      log_(nullptr),
      limits_(limits),
      value_{Encoding::kPaged, new PagedTable(head.type, pages, limits)} {}

ValueBuilder::~ValueBuilder() {
  if (value_.data != nullptr) destroy_collection(type_, value_);
}

// The members may come in an order that a growing table does not like.
bool ValueBuilder::reserve_some() {
  constexpr uint64_t kStep = 64 << 10;
  if (reserved_ == size_) return false;
  reserved_ = std::min(size_, reserved_ + kStep);
  if (type_ == ObjectType::kHash) static_cast<HashTable*>(value_.data)->reserve(reserved_);
  if (type_ == ObjectType::kSet) static_cast<SetTable*>(value_.data)->reserve(reserved_);
  if (type_ == ObjectType::kZset) static_cast<ZsetIndex*>(value_.data)->reserve(reserved_);
  return reserved_ < size_;
}

void ValueBuilder::omit_order() {
  orders_ = false;
  if (type_ == ObjectType::kZset) static_cast<ZsetIndex*>(value_.data)->order_later();
}

bool ValueBuilder::add_page(Part& page) {
  if (PagedTable* table = paged_table(value_)) return table->append_page(page);
  if (type_ == ObjectType::kStream) return static_cast<Stream*>(value_.data)->append_page(page);
  static_cast<Quicklist*>(value_.data)->append_page(page);
  return true;
}

uint64_t ValueBuilder::size_now() const {
  return text_ != nullptr ? text_size_ : collection_type(type_).size(value_);
}

bool ValueBuilder::apply(EffectType type, std::string_view operands) {
  Reader in(operands);
  if (text_ == nullptr) {
    if (!edits_collection(type) || edited_type(type) != type_) return false;
    if (type_ == ObjectType::kStream && !edits_group(type)) return false;
    collection_type(type_).apply(type, in, limits_, &value_);
    return in.ok() && in.at_end();
  }
  const uint64_t offset = in.varint();
  const std::string_view bytes = in.bytes(in.left());
  if (type != EffectType::kWriteRange || !in.ok() || offset > size_ ||
      bytes.size() > size_ - offset) {
    return false;
  }
  if (!bytes.empty()) std::memcpy(text_->data() + offset, bytes.data(), bytes.size());
  text_size_ = std::max(text_size_, offset + bytes.size());
  return true;
}

bool ValueBuilder::add_changes(std::string_view bytes) {
  while (reserve_some()) continue;
  for (Reader in(bytes); !in.at_end();) {
    const auto type = in.fixed<EffectType>();
    const std::string_view operands = in.sized_bytes();
    const uint64_t before = size_now();
    if (!in.ok() || !apply(type, operands)) return false;
    if (size_now() <= before && !adds_pending(type)) stale_bytes_ += operands.size();
  }
  return true;
}

bool ValueBuilder::finish(std::string_view state) {
  if (type_ == ObjectType::kStream) {
    return take_stream_state(state, log_ != nullptr, static_cast<Stream*>(value_.data)) &&
           size_now() == size_;
  }
  if (PagedTable* table = paged_table(value_)) {
    if (state.size() != sizeof table->seed) return false;
    table->seed = load_fixed<uint64_t>(std::exchange(state, {}).data());
  }
  if (type_ == ObjectType::kZset && orders_) static_cast<ZsetIndex*>(value_.data)->order_now();
  return state.empty() && size_ > 0 && size_now() == size_;
}

Object* ValueBuilder::take(std::string_view key, int64_t expire_at_ms, bool goes_on) {
  Object* object =
      text_ != nullptr
          ? Object::create_string(key, {text_->data(), size_}, expire_at_ms)
          : Object::create_collection(key, type_, std::exchange(value_, {}), expire_at_ms);
  std::unique_ptr<ChangeLog>* changes = changes_of(*object);
  if (changes != nullptr && log_ != nullptr && goes_on) {
    *changes = std::make_unique<ChangeLog>(limits_.part_bytes, *log_, stale_bytes_);
  }
  return object;
}

}  // namespace holdfast
