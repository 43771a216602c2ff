// See rdb_large_dump.h.
#include "store/rdb/rdb_large_dump.h"

#include <deque>
#include <optional>
#include <utility>

#include "base/held_memory.h"
#include "base/large_block.h"
#include "store/collection.h"
#include "store/collection_pieces.h"
#include "store/parts/in_parts.h"
#include "store/parts/value_builder.h"
#include "store/rdb/lzf.h"
#include "store/rdb/rdb_codec.h"
#include "store/types/hash.h"
#include "store/types/hash_forms.h"
#include "store/types/list.h"
#include "store/types/live_hash.h"
#include "store/types/set.h"
#include "store/types/stream/stream.h"

namespace holdfast {
namespace {

bool needs_translation(const Object& object, RdbDialect dialect) {
  return dialect != RdbDialect::kRedis74 && next_field_expiry_ms(object) != kNoFieldExpires;
}

// A list or stream has a node in the file for each page, and a hash or set has the page's entries.
class PagesDump final : public RdbLargeDump {
 public:
  PagesDump(const Object& object, RdbDialect dialect)
      : type_(object.type()), reader_(Hold(pages_to_hold(object)), {}) {
    const Collection value = object.collection();
    if (type_ == ObjectType::kList) {
      head_ = list_head(reader_.hold().count());
    } else if (type_ == ObjectType::kStream) {
      head_ = stream_head(reader_.hold().count(), true);
      tail_ = stream_state(Stream::of(object), true);
    } else if (type_ == ObjectType::kHash) {
      const int64_t first_ms = hash_next_expiry_ms(value);
      if (dialect == RdbDialect::kRedis74) first_ms_ = first_ms;
      encode_hash_head(first_ms_, hash_size(value), &head_);
      is_valkeys_ = dialect == RdbDialect::kValkey9 && first_ms != kNoFieldExpires;
      if (is_valkeys_) head_[0] = kRdbHashValkey;
    } else {
      encode_set_of({}, set_size(value), &head_);
    }
  }

  Step step(std::string* out) override {
    if (reader_.hold().lost()) return Step::kLost;
    out->append(std::exchange(head_, {}));
    if (reader_.at_end()) {
      out->append(tail_);
      return Step::kEnd;
    }
    if (!reader_.ready()) return Step::kWaits;
    const PartReader::Taken page = reader_.take();
    if (is_queue(type_)) {
      (type_ == ObjectType::kList ? dump_list_page : dump_stream_page)(page.label, page.bytes, out);
    } else {
      put_entries({page.label, page.bytes}, out);
    }
    return Step::kMore;
  }

 private:
  void put_entries(const TablePage& page, std::string* out) {
    for (uint32_t i = 0; i < page.count(); ++i) {
      const PageEntry entry = page.entry(i);
      if (type_ == ObjectType::kSet) {
        put_rdb_string(entry.member(), out);
      } else {
        encode_field(first_ms_, entry.field(), entry.value(), entry.expire_at_ms(), out);
      }
      if (is_valkeys_) put_fixed(*out, entry.expire_at_ms() == 0 ? -1 : entry.expire_at_ms());
      if (entry.expire_at_ms() != 0 && !is_valkeys_ && first_ms_ == kNoFieldExpires) {
        left_out.push_back({entry.expire_at_ms(), std::string(entry.field())});
      }
    }
  }

  const ObjectType type_;
  PartReader reader_;
  std::string head_;  // until it is written
  std::string tail_;
  int64_t first_ms_ = kNoFieldExpires;
  bool is_valkeys_ = false;
};

class TableDump final : public RdbLargeDump {
 public:
  TableDump(const Object& object, size_t step_bytes)
      : image_(collection_type(object.type()).begin_image(object.collection())),
        step_bytes_(step_bytes) {
    image_->insist();
  }

  Step step(std::string* out) override {
    return image_->append_some(step_bytes_, out) ? Step::kMore : Step::kEnd;
  }

 private:
  const std::unique_ptr<CollectionImage> image_;
  const size_t step_bytes_;
};

// Blocks of LZF can be joined, but the file has their length first. So all of the string is
// compressed before any of it is written. It goes as it is if some part does not get shorter.
class StringDump final : public RdbLargeDump {
 public:
  StringDump(std::string_view value, size_t step_bytes)
      : value_(LargeBlock::share(value)), step_bytes_(step_bytes) {}

  Step step(std::string* out) override {
    if (compresses_) {
      compress_some(out);
      return Step::kMore;
    }
    if (blocks_.empty()) {
      out->append(next_bytes());
    } else {
      out->append(blocks_.front());
      blocks_.pop_front();
    }
    return blocks_.empty() && done_ == value_.size() ? Step::kEnd : Step::kMore;
  }

 private:
  // The last step takes what would be left, because a few bytes alone never get shorter.
  std::string_view next_bytes() {
    const size_t left = value_.size() - done_;
    const std::string_view bytes =
        value_->substr(done_, left < 2 * step_bytes_ ? left : step_bytes_);
    done_ += bytes.size();
    return bytes;
  }

  void compress_some(std::string* out) {
    constexpr char kTypeString = 0, kCompressed = '\xc3';
    const std::string_view bytes = next_bytes();
    std::string block;
    const bool shorter = lzf_compress(bytes, bytes.size() - 1, &block);
    blocks_bytes_ += blocks_.emplace_back(block).size();  // a copy has no spare room
    compresses_ = shorter && done_ < value_.size();
    if (compresses_) return;
    out->push_back(kTypeString);
    if (shorter) {
      out->push_back(kCompressed);
      put_rdb_length(blocks_bytes_, out);
    } else {
      blocks_.clear();
      done_ = 0;
    }
    put_rdb_length(value_.size(), out);
  }

  const Bytes value_;
  const size_t step_bytes_;
  bool compresses_ = true;
  size_t done_ = 0;  // of value_
  std::deque<std::string> blocks_;
  uint64_t blocks_bytes_ = 0;
};

// A value that is on the device only is built outside of the keyspace, where nothing changes it.
class ColdDump final : public RdbLargeDump {
 public:
  ColdDump(ObjectType type, const PartStore::StoredHead& head, Keyspace& keyspace,
           RdbDialect dialect)
      : type_(type),
        dialect_(dialect),
        size_(head.size),
        keyspace_(keyspace),
        reader_(head.hold, {}) {}
  // A hold that is lost may be of a keyspace that is gone.
  ~ColdDump() override {
    dump_.reset();
    if (builder_) object_ = builder_->take({}, 0, false);
    if (object_ == nullptr) return;
    reader_.hold().lost() ? Object::destroy(object_) : keyspace_.garbage().add(object_);
  }

  Step step(std::string* out) override { return dump_ != nullptr ? dump_->step(out) : build(out); }

 private:
  Step build(std::string* out) {
    const CollectionLimits& limits = keyspace_.limits();
    if (reader_.hold().lost()) return Step::kLost;
    if (!builder_)
      builder_.emplace(type_, size_, reader_.hold().parts(), limits, false).omit_order();
    if (builder_->reserve_some()) return Step::kMore;
    if (!reader_.at_end()) {
      if (!reader_.ready()) return Step::kWaits;
      expect_sound(builder_->add_changes(reader_.take().bytes));
      return Step::kMore;
    }
    expect_sound(builder_->finish({}));
    object_ = builder_->take({}, 0, false);
    builder_.reset();
    if (needs_translation(*object_, dialect_)) {
      std::string encoded;
      kHashType.encode(object_->collection(), &encoded);
      out->append(dialect_ == RdbDialect::kValkey9 ? for_valkey_9(encoded)
                                                   : for_redis_7_0(encoded, &left_out));
      return Step::kEnd;
    }
    if (object_->is_collection()) {
      dump_ = std::make_unique<TableDump>(*object_, limits.part_bytes);
    } else {
      IntScratch scratch;
      dump_ = std::make_unique<StringDump>(object_->string(scratch), limits.part_bytes);
    }
    return dump_->step(out);
  }

  static void expect_sound(bool sound) {
    if (!sound) throw ValueUnreadable("a collection cannot be decoded");
  }

  const ObjectType type_;
  const RdbDialect dialect_;
  const uint64_t size_;
  Keyspace& keyspace_;
  PartReader reader_;
  std::optional<ValueBuilder> builder_;
  const HeldMemory held_{reader_.hold().bytes()};  // The value takes at least so much.
  Object* object_ = nullptr;
  std::unique_ptr<RdbLargeDump> dump_;
};

}  // namespace

std::unique_ptr<RdbLargeDump> RdbLargeDump::of(const Object& object, Keyspace& keyspace,
                                               RdbDialect dialect) {
  const CollectionLimits& limits = keyspace.limits();
  if (object.cold()) {
    const PartStore::StoredHead* head = keyspace.parts().head(object.ref());
    return head == nullptr ? nullptr
                           : std::make_unique<ColdDump>(object.type(), *head, keyspace, dialect);
  }
  if (pages_of(object, limits) != nullptr) return std::make_unique<PagesDump>(object, dialect);
  if (object.memory() < limits.large_bytes) return nullptr;
  if (object.encoding() == Encoding::kLarge) {
    return std::make_unique<StringDump>(object.large()->value, limits.part_bytes);
  }
  if (needs_translation(object, dialect) || !has_pieces(object)) return nullptr;
  return std::make_unique<TableDump>(object, limits.part_bytes);
}

}  // namespace holdfast
