// Keyspace: all keys of a shard, in 16 databases of 16384 slots with a table each.
//
// The state machine that the oplog drives: it changes only through effects
// (store/effects/effect.h), each under the seq of its entry, on the primary, on backups and in
// recovery alike. Reading is free.
//
// Invariants:
//   K1  every change sets the object's mod_seq to its entry's seq; an erase is noted in the erase
//       filter; so for any key, `last_change` is at least the seq of the newest change that a read
//       of it can observe.
//   K2  a database number in this interface is physical. SWAPDB only swaps the map from logical
//       numbers, so it moves no key and is safe to replay.
//   K3  nothing takes time in proportion to the number of keys, except `visit_all`-like reads that
//       the caller asked for; dropping a database hands its tables to the Garbage.
//   K4  a value that is on the device only (Object::cold) is in memory again before anything
//       changes it or writes a record of it.
//   K5  objects, members, pages and tables move between turns, when slabs are compacted. So outside
//       of the keyspace nobody keeps a pointer or a view into any of them beyond the task or
//       command at hand. Who pauses keeps a key's name, a place of a scan, a Hold or a share of a
//       LargeBlock.
//
// What concerns expiry is in keyspace_expiry.cc.
//
// Threads: the reactor's only.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/random.h"
#include "base/types.h"
#include "store/catalog.h"
#include "store/cold_objects.h"
#include "store/collection.h"
#include "store/dirty_keys.h"
#include "store/garbage.h"
#include "store/key.h"
#include "store/key_watcher.h"
#include "store/object.h"
#include "store/parts/part_store.h"
#include "store/renames.h"
#include "store/use_clock.h"

namespace holdfast {

class Keyspace {
 public:
  explicit Keyspace(uint64_t hash_seed);
  ~Keyspace();
  Keyspace(const Keyspace&) = delete;
  Keyspace& operator=(const Keyspace&) = delete;

  KeyRef key(std::string_view bytes) const { return make_key(bytes, seed_); }
  DbId physical(int logical) const { return catalog_.db_map()[static_cast<size_t>(logical)]; }
  int logical(DbId physical) const;
  // The slot is on its way from or to another shard: only the move itself may change what is here
  // of it, and nobody is shown it.
  bool hides(SlotId slot) const { return hidden_.has(slot); }
  // The same of keys of that database which hash to the slot.
  bool hides(DbId db, SlotId slot) const { return hides(owning_slot(db, slot)); }

  Catalog& catalog() { return catalog_; }
  const Catalog& catalog() const { return catalog_; }
  ColdObjects& cold() { return cold_; }
  const ColdObjects& cold() const { return cold_; }
  PartStore& parts() { return parts_; }
  const PartStore& parts() const { return parts_; }
  Garbage& garbage() { return garbage_; }
  const Garbage& garbage() const { return garbage_; }
  Renames& renames() { return renames_; }

  // --- reading ---
  // The object, expired or not; null when absent. Its value may be on the device only.
  Object* find(DbId db, const KeyRef& key);
  // The same with its value, read from the device now if need be. Throws ValueUnreadable.
  Object* find_value(DbId db, const KeyRef& key);
  void prefetch_slot(DbId db, SlotId slot) const;
  void prefetch_bucket(DbId db, const KeyRef& key) const;
  void prefetch_object(DbId db, const KeyRef& key) const;

  // Upper bound of the seq at which an absent key was last erased (K1); 0: never.
  Seq erased_at(DbId db, const KeyRef& key) const;
  // The seq at which the database was last dropped, or mapped to another logical number.
  Seq replaced_at(DbId db) const { return databases_[db].flushed_at; }
  // The seq of the newest change of anything in the database.
  Seq last_change(DbId db) const { return databases_[db].last_change; }

  uint64_t size(DbId db) const { return databases_[db].size; }
  // The same without hidden slots.
  uint64_t shown_size(DbId db) const;
  uint64_t size_with_expiry(DbId db) const { return databases_[db].with_expiry; }
  uint64_t size_of_slot(DbId db, SlotId slot) const;
  // Milliseconds that keys with an expiry have left, on average, from a sample; 0 without any.
  int64_t average_ttl_ms(DbId db, int64_t now_ms) const;

  // Visits the next few keys; returns the next cursor, 0 when done. Redis's guarantee: what was
  // there from the first call to the last is visited at least once.
  uint64_t scan(DbId db, uint64_t cursor, const std::function<void(Object*)>& visit) const;
  // The same of one slot, from a place in its table (ScanCursor::place); gives the next; 0: done.
  // The scan has passed a key once that place is beyond SlotTable::position_of() its hash.
  uint64_t scan_slot(DbId db, SlotId slot, uint64_t place,
                     const std::function<void(Object*)>& visit) const;
  // Null when the database is empty, but for hidden slots.
  Object* random_object(DbId db, Random& random) const;
  // Visits about `count` objects, evenly from all databases and slots; or only such as expire.
  void sample(uint64_t count, bool expiring, Random& random,
              const std::function<void(DbId, const Object&)>& visit) const;
  // An object of the database whose expiry is at or before now, or null. Hidden slots are left
  // alone, here and in next_hash_due(), and so are those that the caller `skips`.
  using Skips = std::function<bool(SlotId)>;
  Object* next_due(DbId db, int64_t now_ms, const Skips& skips = {});
  // A hash with fields whose expiry is at or before now, or null. It may be cold.
  Object* next_hash_due(DbId db, int64_t now_ms, const Skips& skips = {});

  // Of all objects.
  UseClock& use_clock() { return use_clock_; }

  // Makes room for `keys` that will follow, evenly over all slots. REQUIRES: the database is empty.
  void reserve(DbId db, uint64_t keys);

  // Up to where collections that change from now on stay compact. Their seed stays what it is.
  void set_limits(const CollectionLimits& limits) {
    limits_ = limits;
    limits_.hash_seed = seed_;
    catalog_.outcomes_.set_max_bytes(limits.outcome_bytes);
  }
  const CollectionLimits& limits() const { return limits_; }

  // --- changing: called by apply() in store/effects/effect.cc only ---
  Object* put_string(DbId db, const KeyRef& key, std::string_view value, int64_t expire_at_ms,
                     Seq seq);
  // Takes over an object of that key, which is in no table.
  Object* put_object(DbId db, const KeyRef& key, Object* object, Seq seq);
  // Changes a part of a collection, which is made if it is absent and the effect may make it, and
  // erased when nothing is left in it (but a stream). Gives the object; null when there is none.
  Object* edit(DbId db, const KeyRef& key, EffectType type, std::string_view operands, Seq seq);
  void write_range(DbId db, const KeyRef& key, uint64_t offset, std::string_view bytes, Seq seq);
  void set_expiry(DbId db, const KeyRef& key, int64_t expire_at_ms, Seq seq);
  void erase(DbId db, const KeyRef& key, Seq seq);
  void flush(DbId db, Seq seq);
  // In no time: what is in these slots is set aside.
  void empty_slots(DbId db, const SlotRange& slots, Seq seq);
  void hold(Holdings holdings, Seq seq);
  void map_databases(const DbMap& map, Seq seq);

  // --- taking changes back: called by Undo, by renames, and for the drafts of trials ---
  // Gives the key another object, or none, and returns the one that it had, or null. This does not
  // count as a change (K1). Afterwards no read of the key waits for an entry behind `last`.
  Object* exchange(DbId db, const KeyRef& key, Object* object, Seq last = UINT64_MAX) noexcept;
  DirtyKeys* dirty_keys() const { return dirty_; }

  // The watcher is owned by the caller; null: there is none.
  void set_watcher(KeyWatcher* watcher) { watcher_ = watcher; }

  // --- checkpoints ---
  // From now on changed keys and dropped databases are listed. Owned by the caller; null turns it
  // off.
  void track_dirty(DirtyKeys* dirty) { dirty_ = dirty; }
  // Another state takes the place of this one, all of which is garbage now. Changes are not listed
  // any more, and may not be before that is collected: its records are no more. The holdings and
  // the map of databases stay until there are others.
  void clear();
  // The record `ref` of the key is to be given back at the next checkpoint, which writes the key
  // anew if it is there. `committed`: up to there all is committed and applied, so an object that
  // is as its record says contains it.
  void replace_record(DbId db, const KeyRef& key, RecordRef ref, Seq committed);

  // How far a pass of compaction (slabs.h) has come.
  struct Compacted {
    struct Large {
      std::string key;
      uint64_t place;
    };
    int db = 0, slot = 0;
    uint32_t bucket = 0;
    std::deque<Large> large;  // collections of that database that need more steps
  };
  // Takes a short step. False: the pass is through.
  bool compact(Compacted* at);

  // Bytes of the tables and heaps (not of the objects).
  size_t table_memory(DbId db) const;

 private:
  friend class ColdObjects;
  friend class Garbage;

  // When the soonest of each slot expires, or the soonest field.
  struct Due {
    std::unique_ptr<int64_t[]> at_ms;  // null while nothing ever did
    int slots = 0;                     // where anything does
    SlotId cursor = 0;

    void set(SlotId slot, int64_t ms);
    // A slot where something is due, or none.
    std::optional<SlotId> next(int64_t now_ms, const Skips& skips);
  };
  struct Database {
    std::unique_ptr<KeySlot[]> slots;  // null while the database was never used
    std::unique_ptr<uint64_t[]> used;  // A bit for each slot that has had a key; null likewise.
    std::unique_ptr<uint64_t[]> keys_of_group;  // of each 64 slots; null likewise
    Due keys, fields;
    uint64_t size = 0;
    uint64_t with_expiry = 0;
    Seq last_change = 0;
    Seq flushed_at = 0;
  };

  KeySlot& slot(DbId db, SlotId slot);
  void insert(DbId db, const KeyRef& key, Object* object);
  void replace(DbId db, const KeyRef& key, ObjectPlace* place, Object* object);
  Object* overwrite(DbId db, const KeyRef& key, ObjectPlace* place, Object* fresh);
  void unlink(DbId db, const KeyRef& key, ObjectPlace* place);
  void discard(Object* object);
  Object* compact_object(Object* old, KeySlot& slot, Compacted* at);
  void note_change(DbId db, Object* object, Seq seq);
  void note_dirty(DbId db, std::string_view key, RecordRef ref) {
    if (dirty_ != nullptr) dirty_->add(db, key, ref);
  }
  void tell_watcher(DbId db, std::string_view key) {
    if (watcher_ != nullptr) [[unlikely]]
      watcher_->changed(db, key);
  }
  void enter_heap(DbId db, SlotId slot, Object* object);
  void leave_heap(DbId db, SlotId slot, Object* object);
  void refresh_due(Database& db, SlotId slot) const;
  // A hash with a place for when its fields expire.
  static bool may_track_fields(const Object& object) {
    return object.type() == ObjectType::kHash && object.encoding() != Encoding::kListpack &&
           (!object.cold() || object.cold_fields() != nullptr);
  }
  void track_fields(DbId db, SlotId slot, Object* object);
  void forget_fields(DbId db, SlotId slot, Object* object);
  static size_t filter_place(DbId db, const KeyRef& key);

  const uint64_t seed_;
  UseClock use_clock_;
  Catalog catalog_;
  Renames renames_;
  std::array<Database, kDbCount> databases_;
  DirtyKeys* dirty_ = nullptr;
  KeyWatcher* watcher_ = nullptr;

  static constexpr SlotRange kNoSlots{1, 0};
  SlotRange hidden_ = kNoSlots;

  // Newest erase per place, a place being shared by the keys that hash to it: the answer for a key
  // may be too high, never too low. That can only make a read wait that need not.
  static constexpr size_t kFilterPlaces = 1 << 14;
  std::unique_ptr<Seq[]> erased_;      // null: nothing ever was
  std::unique_ptr<Seq[]> emptied_at_;  // by slot; null: none ever was

  CollectionLimits limits_;
  PartStore parts_{limits_};
  ColdObjects cold_{*this};
  Garbage garbage_{*this};
};

// Every object of a slot, each once.
void visit_slot(const Keyspace& keyspace, DbId db, SlotId slot,
                const std::function<void(const Object&)>& visit);
// Whether any hash has a field that expires.
bool has_expiring_fields(Keyspace& keyspace);

// Puts the key into `list`, if `ref` is its record, to have it written elsewhere. `value` is the
// record's, if it can be read; without it a value that is on the device only stays.
void move_record(Keyspace& keyspace, DbId db, const KeyRef& key, RecordRef ref,
                 std::optional<std::string_view> value, Seq committed, DirtyKeys* list);

// Forgets what clear() leaves, so that the keyspace is like that of a new store.
void forget_layout(Keyspace& keyspace);

}  // namespace holdfast
