// See effect.h.
#include "store/effects/effect.h"

#include <algorithm>
#include <cstring>
#include <span>
#include <utility>

#include "base/codec.h"
#include "base/large_block.h"
#include "base/mutant.h"
#include "base/store_format.h"
#include "store/difference.h"
#include "store/parts/in_parts.h"
#include "store/rdb/rdb_types.h"
#include "store/types/hyperloglog.h"
#include "store/types/list.h"

namespace holdfast {
namespace {

constexpr uint8_t kRecordVersion = 1;
constexpr uint8_t kMaxRecordVersion = 4;  // store/parts/part_records.h reads versions 2 to 4.

bool has_value(EffectType type) {
  return type != EffectType::kErase && type != EffectType::kSetExpiry &&
         type != EffectType::kFlushDb;
}

bool has_expiry(EffectType type) {
  return type == EffectType::kPutString || type == EffectType::kPutValue ||
         type == EffectType::kSetExpiry;
}

bool has_offset(EffectType type) {
  return type == EffectType::kWriteRange || type == EffectType::kEraseTransaction ||
         type == EffectType::kRename;
}

Effect read_effect(Reader& reader, const Keyspace& keyspace) {
  Effect effect{};
  effect.type = static_cast<EffectType>(reader.fixed<uint8_t>());
  effect.db = reader.fixed<uint8_t>();
  if (has_key(effect.type)) effect.key = keyspace.key(reader.sized_bytes());
  if (has_expiry(effect.type)) effect.expire_at_ms = static_cast<int64_t>(reader.varint());
  if (has_offset(effect.type)) effect.offset = reader.varint();
  if (has_value(effect.type)) effect.value = reader.sized_bytes();
  return effect;
}

// What the codec cannot rule out by itself.
bool valid(const Effect& effect) {
  const bool known =
      (effect.type >= EffectType::kPutString && effect.type <= EffectType::kEmpty) ||
      (effect.type >= EffectType::kFeeds && effect.type <= EffectType::kCountDistinct) ||
      edits_collection(effect.type);
  if (!known) return false;
  if (effect.db >= kDbCount) return false;
  switch (effect.type) {
    case EffectType::kMapDatabases: {
      DbMap map;
      return parse_db_map(effect.value, &map);
    }
    case EffectType::kPutIndex:
    case EffectType::kPutTransaction:
    case EffectType::kPutLibrary: {
      std::string_view name, code;
      return parse_library_image(effect.value, &name, &code);
    }
    case EffectType::kRemember: {
      Remembered remembered;
      return Remembered::decode(effect.value, &remembered);
    }
    case EffectType::kHold: {
      Holdings holdings;
      return Holdings::decode(effect.value, &holdings);
    }
    case EffectType::kEmpty:
    case EffectType::kEmptyDb: {
      SlotRange slots;
      return parse_slots_image(effect.value, &slots);
    }
    case EffectType::kFeeds: {
      Feeds feeds;
      return decode_feeds(effect.value, &feeds);
    }
    case EffectType::kRename:
      return effect.value != effect.key.bytes &&
             effect.offset <= static_cast<uint64_t>(ObjectType::kBloom);
    case EffectType::kCountDistinct: {
      Reader elements(effect.value);
      do elements.sized_bytes();
      while (elements.ok() && !elements.at_end());
      return elements.ok();
    }
    default:
      return true;
  }
}

// Readers that look for renames, slots or transactions pass over the entries of the first version.
bool fits_first_version(const Effect& effect) {
  if (effect.type == EffectType::kPutValue) return !effect.value.starts_with(rdb_types::kModule);
  return effect.type < EffectType::kRemember ||
         (effect.type >= EffectType::kHashSet && effect.type < EffectType::kJsonPut);
}

void encode_record_head(ObjectType type, Seq mod_seq, int64_t expire_at_ms, std::string* out) {
  out->push_back(static_cast<char>(kRecordVersion));
  out->push_back(static_cast<char>(type));
  put_fixed<uint64_t>(*out, mod_seq);
  put_varint(*out, static_cast<uint64_t>(expire_at_ms));
}

// For checkpoints both keys are erased, and the new one is made anew. A replay may find no value,
// if the new key is erased or renamed later (entry_replay.h).
void apply_rename(const Effect& effect, Seq seq, Keyspace& keyspace) {
  const KeyRef old_key = keyspace.key(effect.value);
  Object* object = keyspace.find_value(effect.db, old_key);
  keyspace.renames().note(seq);
  keyspace.erase(effect.db, effect.key, seq);
  if (object == nullptr) return;
  Object* stand_in = Object::create_string(old_key.bytes, {}, 0);
  stand_in->set_version(object->version());
  keyspace.exchange(effect.db, old_key, stand_in);
  keyspace.erase(effect.db, old_key, seq);
  object->set_version({});
  keyspace.put_object(effect.db, effect.key, Object::into_renamed(object, effect.key.bytes), seq);
  if (keyspace.dirty_keys() != nullptr && !mutant(Mutant::kUnlinkedRename)) {
    keyspace.dirty_keys()->link(effect.db, old_key.bytes, effect.key.bytes);  // N1
  }
}

// A replay may meet another value, or none (entry_replay.h).
void apply_count_distinct(const Effect& effect, Seq seq, Keyspace& keyspace) {
  const Object* object = keyspace.find_value(effect.db, effect.key);
  if (object == nullptr || object->is_collection()) return;
  IntScratch scratch;
  std::string value(object->string(scratch));
  if (!hll::plausible(value)) return;
  for (Reader elements(effect.value); !elements.at_end();) {
    bool raised = false;
    if (!hll::raise(&value, hll::place_of(elements.sized_bytes()), UINT64_MAX, &raised)) return;
  }
  hll::mark_outdated(&value);
  keyspace.put_string(effect.db, effect.key, value, object->expire_at_ms(), seq);
}

}  // namespace

std::string library_image(std::string_view name, std::string_view code) {
  std::string image;
  put_varint(image, name.size());
  return image.append(name).append(code);
}

bool parse_library_image(std::string_view image, std::string_view* name, std::string_view* code) {
  Reader reader(image);
  *name = reader.sized_bytes();
  if (!reader.ok() || name->empty()) return false;
  *code = reader.bytes(reader.left());
  return true;
}

std::string slots_image(const SlotRange& slots) {
  std::string image;
  put_fixed(image, slots.first);
  put_fixed(image, slots.last);
  return image;
}

bool parse_slots_image(std::string_view image, SlotRange* slots) {
  Reader reader(image);
  slots->first = reader.fixed<SlotId>();
  slots->last = reader.fixed<SlotId>();
  return reader.ok() && reader.at_end() && slots->first <= slots->last && slots->last < kSlotCount;
}

std::optional<SlotRange> emptied_slots(const Effect& effect, DbId db) {
  if (effect.type == EffectType::kFlushDb && effect.db == db) return kAllSlots;
  SlotRange slots;
  const bool empties =
      effect.type == EffectType::kEmpty || (effect.type == EffectType::kEmptyDb && effect.db == db);
  if (empties && parse_slots_image(effect.value, &slots)) return slots;
  return std::nullopt;
}

PagedTable* edited_table(const Effect& effect, Keyspace& keyspace) {
  if (!edits_collection(effect.type) || !is_hash_or_set(edited_type(effect.type))) return nullptr;
  const Object* object = keyspace.find(effect.db, effect.key);
  return object != nullptr && object->type() == edited_type(effect.type) ? paged_table(object)
                                                                         : nullptr;
}

void load_pages(const Effect& effect, Keyspace& keyspace) {
  if (!edits_collection(effect.type) || mutant(Mutant::kApplyWithoutPages)) return;
  if (PagedTable* table = edited_table(effect, keyspace)) {
    return table->load(PagedTable::names_in(effect.type, Reader(effect.value)));
  }
  const ObjectType type = edited_type(effect.type);
  const Object* object = is_queue(type) ? keyspace.find(effect.db, effect.key) : nullptr;
  if (object == nullptr || object->type() != type || object->cold()) return;
  Reader operands(effect.value);
  collection_type(type).load_pages(effect.type, operands, object->collection());
}

bool apply(const Effect& effect, Seq seq, Keyspace& keyspace) {
  if (edits_collection(effect.type)) {
    return keyspace.edit(effect.db, effect.key, effect.type, effect.value, seq) == nullptr;
  }
  switch (effect.type) {
    case EffectType::kPutString:
      keyspace.put_string(effect.db, effect.key, effect.value, effect.expire_at_ms, seq);
      return false;
    case EffectType::kPutValue: {
      ObjectType type;
      Collection value;
      HF_ASSERT(decode_collection(effect.value, keyspace.limits(), &type, &value));
      keyspace.put_object(
          effect.db, effect.key,
          Object::create_collection(effect.key.bytes, type, value, effect.expire_at_ms), seq);
      return false;
    }
    case EffectType::kWriteRange:
      keyspace.write_range(effect.db, effect.key, effect.offset, effect.value, seq);
      return false;
    case EffectType::kErase:
      keyspace.erase(effect.db, effect.key, seq);
      return false;
    case EffectType::kRename:
      apply_rename(effect, seq, keyspace);
      return false;
    case EffectType::kCountDistinct:
      apply_count_distinct(effect, seq, keyspace);
      return false;
    case EffectType::kSetExpiry:
      keyspace.set_expiry(effect.db, effect.key, effect.expire_at_ms, seq);
      return false;
    case EffectType::kFlushDb:
      keyspace.flush(effect.db, seq);
      return false;
    case EffectType::kMapDatabases: {
      DbMap map;
      HF_ASSERT(parse_db_map(effect.value, &map));
      keyspace.map_databases(map, seq);
      return false;
    }
    case EffectType::kPutLibrary: {
      std::string_view name, code;
      HF_ASSERT(parse_library_image(effect.value, &name, &code));
      keyspace.catalog().put_library(name, code, seq);
      return false;
    }
    case EffectType::kEraseLibrary:
      keyspace.catalog().erase_library(effect.value, seq);
      return false;
    case EffectType::kPutIndex: {
      std::string_view name, definition;
      HF_ASSERT(parse_library_image(effect.value, &name, &definition));
      keyspace.catalog().put_index(name, definition, seq);
      return false;
    }
    case EffectType::kEraseIndex:
      keyspace.catalog().erase_index(effect.value, seq);
      return false;
    case EffectType::kPutTransaction: {
      std::string_view attempt, record;
      HF_ASSERT(parse_library_image(effect.value, &attempt, &record));
      keyspace.catalog().put_transaction(attempt, record, seq);
      return false;
    }
    case EffectType::kEraseTransaction:
      keyspace.catalog().erase_transaction(effect.value, seq);
      return false;
    case EffectType::kRemember: {
      Remembered remembered;
      HF_ASSERT(Remembered::decode(effect.value, &remembered));
      keyspace.catalog().remember(remembered, seq);
      return false;
    }
    case EffectType::kHold: {
      Holdings holdings;
      HF_ASSERT(Holdings::decode(effect.value, &holdings));
      keyspace.hold(std::move(holdings), seq);
      return false;
    }
    case EffectType::kEmpty:
    case EffectType::kEmptyDb:
      for (DbId db = 0; db < kDbCount; ++db) {
        if (const auto slots = emptied_slots(effect, db)) keyspace.empty_slots(db, *slots, seq);
      }
      return false;
    case EffectType::kShare:  // An update does not fit if a checkpoint or a move has brought more.
      if (!effect.value.starts_with(kUpdateMark)) {
        keyspace.catalog().set_shared(effect.value, seq);
      } else if (const auto state = with_update(keyspace.catalog().shared(), effect.value)) {
        keyspace.catalog().set_shared(*state, seq);
      }
      return false;
    case EffectType::kFeeds: {
      Feeds feeds;
      HF_ASSERT(decode_feeds(effect.value, &feeds));
      keyspace.catalog().set_feeds(std::move(feeds), seq);
      return false;
    }
    default:
      HF_ASSERT(false);
  }
}

void append_effect(const Effect& effect, std::string* out) {
  HF_ASSERT(has_key(effect.type));
  out->push_back(static_cast<char>(effect.type));
  out->push_back(static_cast<char>(effect.db));
  put_bytes(*out, effect.key.bytes);
  if (has_expiry(effect.type)) put_varint(*out, static_cast<uint64_t>(effect.expire_at_ms));
  if (has_offset(effect.type)) put_varint(*out, effect.offset);
  if (has_value(effect.type)) put_bytes(*out, effect.value);
}

bool visit_effects(std::string_view effects, const Keyspace& keyspace,
                   const std::function<void(const Effect&)>& visit) {
  for (Reader reader(effects); !reader.at_end();) {
    const Effect effect = read_effect(reader, keyspace);
    if (!reader.ok() || !valid(effect) || !has_key(effect.type)) return false;
    visit(effect);
  }
  return true;
}

void EntryWriter::begin(const EntryHeader& header) {
  HF_ASSERT(!open_);
  open_ = true;
  header_ = header;
  header_.effects = 0;
  start_ = out_->size();
  shared_before_ = shared_bytes_;
  first_shared_ = shared_.size();
  static constexpr char kRoom[kEntryHeaderBytes] = {};
  out_->append(kRoom, sizeof kRoom);
}

// Short effects are put together beside the entry, which then grows once.
void EntryWriter::add(const Effect& effect) {
  HF_ASSERT(open_);
  ++header_.effects;
  if (!fits_first_version(effect)) require(kEntryVersionDistinct);
  constexpr size_t kShort = 512;
  const std::string_view key = has_key(effect.type) ? effect.key.bytes : std::string_view();
  const std::string_view value = has_value(effect.type) ? effect.value : std::string_view();
  const bool is_short = key.size() + value.size() <= kShort;
  char scratch[2 + 3 * kMaxVarintBytes + kShort];
  char* end = scratch;
  const auto put = [&](std::string_view bytes) {
    if (is_short) {
      if (!bytes.empty()) std::memcpy(end, bytes.data(), bytes.size());  // empty: maybe no address
      end += bytes.size();
      return;
    }
    make_room(bytes.size());
    out_->append(scratch, static_cast<size_t>(end - scratch)).append(bytes);
    end = scratch;
  };
  *end++ = static_cast<char>(effect.type);
  *end++ = static_cast<char>(effect.db);
  if (has_key(effect.type)) {
    end = store_varint(end, key.size());
    put(key);
  }
  if (has_expiry(effect.type)) {
    end = store_varint(end, static_cast<uint64_t>(effect.expire_at_ms));
  } else if (has_offset(effect.type)) {
    end = store_varint(end, effect.offset);
  }
  if (has_value(effect.type)) {
    end = store_varint(end, value.size());
    if (value.size() >= LargeBlock::kLeast) put({});
    if (value.size() < LargeBlock::kLeast || !share(value)) put(value);
  }
  out_->append(scratch, static_cast<size_t>(end - scratch));
}

void EntryWriter::add_bytes(std::string_view bytes) {
  HF_ASSERT(open_ && header_.kind != EntryKind::kEffects);
  if (bytes.size() < LargeBlock::kLeast || !share(bytes)) out_->append(bytes);
}

// A busy turn is much like the one before, so its text need not be moved again and again to grow.
void EntryWriter::make_room(size_t bytes) {
  const size_t needed = out_->size() + bytes;
  if (needed <= out_->capacity()) return;
  const size_t expected = std::max(needed, std::min(taken_bytes_, 2 * LargeBlock::kLeast));
  out_->reserve(expected + expected / 16);
}

// False: nobody has it to share.
bool EntryWriter::share(std::string_view value) {
  std::shared_ptr<LargeBlock> block = LargeBlock::of(value);
  if (block == nullptr) return false;
  const uint32_t crc = block->crc_of(value);
  shared_.push_back({out_->size(), {std::move(block), value}, crc});
  shared_bytes_ += value.size();
  return true;
}

void EntryWriter::drop_effects() {
  HF_ASSERT(open_);
  out_->resize(start_ + kEntryHeaderBytes);
  shared_.resize(first_shared_);
  shared_bytes_ = shared_before_;
  header_.effects = 0;
}

uint32_t EntryWriter::end() {
  HF_ASSERT(open_);
  open_ = false;
  return seal_entry(header_, start_, out_, std::span(shared_).subspan(first_shared_));
}

// Who keeps the log in memory is not to keep the room that other turns have needed: what is large
// and fills its room goes as it is, all else as a copy.
Bytes EntryWriter::take() {
  constexpr size_t kLarge = 64 << 10;
  HF_ASSERT(!open_);
  taken_bytes_ = out_->size();
  const bool fills_room = out_->capacity() - out_->size() <= out_->size() / 8;
  const bool goes = out_->size() > kLarge && fills_room;
  const auto text = goes ? std::make_shared<const std::string>(std::exchange(*out_, {}))
                         : std::make_shared<const std::string>(*out_);
  if (out_->capacity() <= kKeptRoom) {
    out_->clear();
  } else {
    std::string().swap(*out_);
  }
  if (shared_.empty()) return text;
  const Bytes all(text);
  std::vector<Bytes> parts;
  size_t from = 0;
  for (SharedPart& part : shared_) {
    if (part.at > from) parts.push_back(all.cut(from, part.at - from));
    parts.push_back(std::move(part.bytes));
    from = part.at;
  }
  if (from < text->size()) parts.push_back(all.cut(from, text->size() - from));
  shared_.clear();
  shared_bytes_ = 0;
  return Bytes::joined(std::move(parts));
}

Status read_effects(std::string_view entry, const Keyspace& keyspace,
                    const std::function<void(const Effect&)>& visit) {
  const Result<EntryHeader> header = read_entry_header(entry);
  return header.ok() ? read_checked_effects(entry, keyspace, visit) : header.status();
}

Status read_checked_effects(std::string_view entry, const Keyspace& keyspace,
                            const std::function<void(const Effect&)>& visit) {
  const EntryHeader header = peek_entry_header(entry);
  if (header.kind != EntryKind::kEffects) return {};
  Reader reader(entry.substr(kEntryHeaderBytes, header.length - kEntryHeaderBytes));
  for (uint32_t i = 0; i < header.effects; ++i) {
    const Effect effect = read_effect(reader, keyspace);
    if (!reader.ok() || !valid(effect)) {
      return Status::corrupt("entry " + std::to_string(header.seq) + ": effect " +
                             std::to_string(i) + " cannot be decoded");
    }
    visit(effect);
  }
  if (!reader.at_end()) return Status::corrupt("entry: bytes behind the last effect");
  return {};
}

void visit_renames(std::string_view entry, const Keyspace& keyspace,
                   const std::function<void(const Effect&)>& visit) {
  if (peek_entry_header(entry).version < kEntryVersionUsers) return;
  (void)read_checked_effects(entry, keyspace, [&visit](const Effect& effect) {
    if (effect.type == EffectType::kRename) visit(effect);
  });
}

std::string string_record_head(Seq mod_seq, int64_t expire_at_ms, uint64_t size) {
  std::string head;
  encode_record_head(ObjectType::kString, mod_seq, expire_at_ms, &head);
  put_varint(head, size);
  return head;
}

void encode_record(const Object& object, std::string* out) {
  encode_record_head(object.type(), object.mod_seq(), object.expire_at_ms(), out);
  if (object.type() == ObjectType::kList) {
    encode_list_record(object.collection(), out);
    return;
  }
  if (object.is_collection()) {
    collection_type(object.type()).encode(object.collection(), out);
    return;
  }
  IntScratch scratch;
  put_bytes(*out, object.string(scratch));
}

namespace {

// The value as it is now: who changes it meanwhile changes a copy.
class LargeStringImage final : public CollectionImage {
 public:
  explicit LargeStringImage(std::string_view value) : value_(LargeBlock::share(value)) {}
  bool append_some(size_t bytes, std::string* out) override {
    const std::string_view next = value_->substr(done_, bytes);
    out->append(next);
    done_ += next.size();
    return done_ < value_.size();
  }
  bool lost() const override { return false; }

 private:
  const Bytes value_;
  size_t done_ = 0;
};

}  // namespace

std::unique_ptr<CollectionImage> begin_record(const Object& object, std::string* out) {
  if (object.encoding() == Encoding::kLarge) {
    IntScratch scratch;
    const std::string_view value = object.string(scratch);
    encode_record_head(object.type(), object.mod_seq(), object.expire_at_ms(), out);
    put_varint(*out, value.size());
    return std::make_unique<LargeStringImage>(value);
  }
  const auto begin = collection_type(object.type()).begin_image;
  std::unique_ptr<CollectionImage> image = begin == nullptr ? nullptr : begin(object.collection());
  if (image != nullptr)
    encode_record_head(object.type(), object.mod_seq(), object.expire_at_ms(), out);
  return image;
}

void set_record_seq(std::string* image, Seq mod_seq) {
  store_fixed<uint64_t>(image->data() + 2, mod_seq);
}

Status undecodable(std::string_view key) {
  return Status::corrupt("record of key '" + std::string(key.substr(0, 64)) +
                         "' cannot be decoded");
}

Result<RecordImage> decode_record(std::string_view key, std::string_view image) {
  Reader reader(image);
  RecordImage record;
  const auto version = reader.fixed<uint8_t>();
  record.type = static_cast<ObjectType>(reader.fixed<uint8_t>());
  record.mod_seq = reader.fixed<uint64_t>();
  record.expire_at_ms = static_cast<int64_t>(reader.varint());
  bool ok = version == kRecordVersion;
  if (version > kMaxRecordVersion || (ok && record.type > ObjectType::kBloom)) {
    return written_by_newer("record", version);
  }
  if (record.type == ObjectType::kString) {
    record.value = reader.sized_bytes();
    ok = ok && reader.at_end();
  } else {
    record.value = reader.bytes(reader.left());
  }
  if (ok && reader.ok()) return record;
  return undecodable(key);
}

Result<Object*> load_record(DbId db, const KeyRef& key, std::string_view image,
                            Keyspace& keyspace) {
  const Result<RecordImage> record = decode_record(key.bytes, image);
  if (!record.ok()) return record.status();
  if (db >= kDbCount) return Status::corrupt("record of a database that cannot be");
  const RecordImage& from = record.value();
  if (from.type == ObjectType::kString) {
    return keyspace.put_string(db, key, from.value, from.expire_at_ms, from.mod_seq);
  }
  ObjectType type;
  Collection value;
  if (!decode_collection(from.value, keyspace.limits(), &type, &value)) {
    return undecodable(key.bytes);
  }
  if (type != from.type) {
    destroy_collection(type, value);
    return undecodable(key.bytes);
  }
  return keyspace.put_object(
      db, key, Object::create_collection(key.bytes, type, value, from.expire_at_ms), from.mod_seq);
}

}  // namespace holdfast
