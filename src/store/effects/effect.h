// Effects: the small deterministic changes that are all a keyspace ever sees. An entry of the log
// is an atomic set of them.
//
// A command's randomness, clocks and conditions are resolved before it emits effects, so applying
// the same entries in the same order gives the same keyspace everywhere. Bytes:
// docs/internals/ONDISK.md, "Oplog entries"; pinned by tests/unit/store/effect_test.cc.
//
// Replay: entries may be applied over records that are newer than they are (a checkpoint is taken
// while writes go on). apply_entry skips an effect on an object whose record already contains it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/status.h"
#include "base/types.h"
#include "store/collection_image.h"
#include "store/effects/effect_type.h"
#include "store/effects/entry.h"
#include "store/keyspace.h"

namespace holdfast {

class PagedTable;

inline bool has_key(EffectType type) {
  return type <= EffectType::kSetExpiry || type == EffectType::kPutValue ||
         type >= EffectType::kRename;
}

struct Effect {
  EffectType type;
  DbId db = 0;               // physical
  KeyRef key;                // not for kFlushDb, kMapDatabases
  int64_t expire_at_ms = 0;  // kPutString, kPutValue, kSetExpiry: 0 is none
  // kWriteRange; kEraseTransaction: 1 if the entry settles a pledge; kRename: the ObjectType
  uint64_t offset = 0;
  // kPutString, kWriteRange; kMapDatabases: 16 bytes; kPutValue: as CollectionType::encode gives
  // it; of kCountDistinct, or an effect that edits a collection: its operands; kPutLibrary: a
  // library_image; kEraseLibrary: its name, or nothing for all; kRemember: Remembered::encode();
  // kHold: Holdings::encode(); kEmpty, kEmptyDb: slots_image(); kFeeds: encode_feeds(); kShare:
  // SharedState::encode(), or an update of it; kPutIndex: a library_image of its name and
  // definition; kEraseIndex: its name; kPutTransaction: a library_image of its attempt and record;
  // kEraseTransaction: its attempt; kRename: the old key.
  std::string_view value;

  static Effect put_string(DbId db, const KeyRef& key, std::string_view value, int64_t expire) {
    return {EffectType::kPutString, db, key, expire, 0, value};
  }
  static Effect write_range(DbId db, const KeyRef& key, uint64_t offset, std::string_view bytes) {
    return {EffectType::kWriteRange, db, key, 0, offset, bytes};
  }
  static Effect put_value(DbId db, const KeyRef& key, std::string_view encoded, int64_t expire) {
    return {EffectType::kPutValue, db, key, expire, 0, encoded};
  }
  static Effect edit(EffectType type, DbId db, const KeyRef& key, std::string_view operands) {
    return {type, db, key, 0, 0, operands};
  }
  static Effect erase(DbId db, const KeyRef& key) {
    return {EffectType::kErase, db, key, 0, 0, {}};
  }
  // An erase of the old key follows in the same entry, for those who know of one key an effect.
  // Only followers need the value's type: they may lack the module for it.
  static Effect rename(DbId db, std::string_view old_key, const KeyRef& new_key, ObjectType type) {
    return {EffectType::kRename, db, new_key, 0, static_cast<uint64_t>(type), old_key};
  }
  static Effect set_expiry(DbId db, const KeyRef& key, int64_t expire_at_ms) {
    return {EffectType::kSetExpiry, db, key, expire_at_ms, 0, {}};
  }
  static Effect flush_db(DbId db) { return {EffectType::kFlushDb, db, {}, 0, 0, {}}; }
  static Effect put_library(std::string_view image) {
    return {EffectType::kPutLibrary, 0, {}, 0, 0, image};
  }
  static Effect erase_library(std::string_view name) {
    return {EffectType::kEraseLibrary, 0, {}, 0, 0, name};
  }
  static Effect put_index(std::string_view image) {
    return {EffectType::kPutIndex, 0, {}, 0, 0, image};
  }
  static Effect erase_index(std::string_view name) {
    return {EffectType::kEraseIndex, 0, {}, 0, 0, name};
  }
  static Effect put_transaction(std::string_view image) {
    return {EffectType::kPutTransaction, 0, {}, 0, 0, image};
  }
  static Effect erase_transaction(std::string_view attempt, bool settles) {
    return {EffectType::kEraseTransaction, 0, {}, 0, settles ? 1U : 0U, attempt};
  }
  static Effect remember(std::string_view remembered) {
    return {EffectType::kRemember, 0, {}, 0, 0, remembered};
  }
  static Effect hold(std::string_view holdings) {
    return {EffectType::kHold, 0, {}, 0, 0, holdings};
  }
  static Effect set_feeds(std::string_view feeds) {
    return {EffectType::kFeeds, 0, {}, 0, 0, feeds};
  }
  static Effect empty(std::string_view slots) { return {EffectType::kEmpty, 0, {}, 0, 0, slots}; }
  static Effect empty(DbId db, std::string_view slots) {
    return {EffectType::kEmptyDb, db, {}, 0, 0, slots};
  }
  static Effect share(std::string_view state) { return {EffectType::kShare, 0, {}, 0, 0, state}; }
  static Effect map_databases(std::string_view map) {
    return {EffectType::kMapDatabases, 0, {}, 0, 0, map};
  }
};

// A library as an effect and a checkpoint have it: the length of its name, its name, its code.
std::string library_image(std::string_view name, std::string_view code);
// False when it is none. The views live as long as the image.
bool parse_library_image(std::string_view image, std::string_view* name, std::string_view* code);

// Slots as an effect has them.
std::string slots_image(const SlotRange& slots);
bool parse_slots_image(std::string_view image, SlotRange* slots);
// The slots in which the effect removes all keys of that database, if there are any.
std::optional<SlotRange> emptied_slots(const Effect& effect, DbId db);

// Reads the pages that apply() will need (V5). Throws ValueUnreadable.
void load_pages(const Effect& effect, Keyspace& keyspace);
// Null unless the effect edits a hash or set in pages. What it needs of those can be read before
// the effects in front of it are applied, because no effect takes a name out of reach (P4).
PagedTable* edited_table(const Effect& effect, Keyspace& keyspace);
// Changes the keyspace. The only caller of Keyspace's changing half. True when the effect took the
// last element out of a collection, which is gone now.
bool apply(const Effect& effect, Seq seq, Keyspace& keyspace);

// Effects on keys outside of an entry, one behind the other. visit_effects() returns false, and
// stops, at bytes that are no such effect.
void append_effect(const Effect& effect, std::string* out);
bool visit_effects(std::string_view effects, const Keyspace& keyspace,
                   const std::function<void(const Effect&)>& visit);

// --- entries ---

// Writes entries one behind the other into `out`. Large values that others have already are not
// copied, and belong between its bytes.
class EntryWriter {
 public:
  explicit EntryWriter(std::string* out) : out_(out) {}
  bool open() const { return open_; }
  // Of all entries since the last take().
  size_t written() const { return out_->size() + shared_bytes_; }
  // Bytes of the open entry; 0 without one.
  size_t size() const { return open_ ? written() - start_ - shared_before_ : 0; }
  // What was written, and begins anew. REQUIRES: !open().
  Bytes take();
  // `header`: but for its length, crc and effects.
  void begin(const EntryHeader& header);
  void add(const Effect& effect);
  // Keeps versions of Holdfast that do not know `version` from reading the open entry.
  void require(uint8_t version) { header_.version = std::max(header_.version, version); }
  // What an entry of another kind than kEffects holds.
  void add_bytes(std::string_view bytes);
  // Empties the open entry.
  void drop_effects();
  // Gives the entry's crc, which the next one has to name.
  uint32_t end();

 private:
  static constexpr size_t kKeptRoom = 256 << 10;  // that take() leaves for what is written next

  void make_room(size_t bytes);
  bool share(std::string_view value);

  std::string* out_;
  size_t start_ = 0;  // of the open entry
  EntryHeader header_;
  bool open_ = false;
  size_t taken_bytes_ = 0;  // of text, by the last take()
  std::vector<SharedPart> shared_;
  size_t shared_bytes_ = 0;
  size_t shared_before_ = 0, first_shared_ = 0;  // of the bytes, and the parts: before the open one
};

// Checks and decodes the effects of an entry in order; another kind than kEffects has none. `hash`
// turns key bytes into a KeyRef.
Status read_effects(std::string_view entry, const Keyspace& keyspace,
                    const std::function<void(const Effect&)>& visit);
// The same of an entry that was checked (read_entry_header) since it was read or received.
Status read_checked_effects(std::string_view entry, const Keyspace& keyspace,
                            const std::function<void(const Effect&)>& visit);

// Visits the renames of a checked entry. A failure to decode it is left to whoever applies it.
void visit_renames(std::string_view entry, const Keyspace& keyspace,
                   const std::function<void(const Effect&)>& visit);

// --- records: one object's image in a checkpoint ---

void encode_record(const Object& object, std::string* out);
// The same of a collection or a large string, without waiting for all of it: what comes before the
// value is appended, the value follows from what is given. Null: nothing was appended,
// encode_record() it.
std::unique_ptr<CollectionImage> begin_record(const Object& object, std::string* out);
// Gives an image another mod_seq. REQUIRES: it is one.
void set_record_seq(std::string* image, Seq mod_seq);
// The image of a string but for the value, which follows.
std::string string_record_head(Seq mod_seq, int64_t expire_at_ms, uint64_t size);
// An image is at most this longer than the value.
inline constexpr uint64_t kRecordImageHead = 2 + sizeof(Seq) + 2 * kMaxVarintBytes;
struct RecordImage {
  ObjectType type = ObjectType::kString;
  Seq mod_seq = 0;
  int64_t expire_at_ms = 0;
  std::string_view value;  // of a collection: as CollectionType::encode gives it
};
// The error for a record of that key which is not what it should be.
Status undecodable(std::string_view key);
// kCorrupt when it is not an image. The views live as long as the bytes.
Result<RecordImage> decode_record(std::string_view key, std::string_view image);
// Puts the image's object into the keyspace, not dirty, with its own mod_seq, and gives it.
Result<Object*> load_record(DbId db, const KeyRef& key, std::string_view image, Keyspace& keyspace);

}  // namespace holdfast
