// See keyspace.h.
#include "store/keyspace.h"

#include <algorithm>
#include <bit>

#include "base/assert.h"
#include "base/mutant.h"
#include "base/prefetch.h"
#include "store/parts/in_parts.h"
#include "store/scan_cursor.h"

namespace holdfast {
namespace {

// Of a table's places, which a cursor can name.
constexpr uint64_t kScanStep = 1 << (32 - ScanCursor::kPlaceBits);

// Returns the first slot from `slot` on whose bit is set, or kSlotCount.
int next_used_slot(const uint64_t* used, int slot) {
  for (; slot < kSlotCount; slot += 64 - slot % 64) {
    const uint64_t bits = used[slot / 64] >> (slot % 64);
    if (bits != 0) return slot + std::countr_zero(bits);
  }
  return kSlotCount;
}

// Returns the place for the next step, or 0 if the value needs none.
uint64_t compact_value(Object& object, uint64_t place) {
  if (!object.is_collection() || object.cold()) return 0;
  Collection value = object.collection();
  place = compact_collection(object.type(), &value, place);
  if (value.data != object.collection().data) object.set_collection(value);
  return place;
}

}  // namespace

Keyspace::Keyspace(uint64_t hash_seed) : seed_(hash_seed) { limits_.hash_seed = seed_; }

Keyspace::~Keyspace() {
  dirty_ = nullptr;  // its owner may be gone already
  for (int db = 0; db < kDbCount; ++db) flush(static_cast<DbId>(db), 0);
  while (garbage_.collect(1 << 20)) {
  }
}

KeySlot& Keyspace::slot(DbId db, SlotId slot) {
  Database& database = databases_[db];
  if (database.slots == nullptr) {
    database.used = std::make_unique<uint64_t[]>(kSlotCount / 64);
    database.keys_of_group = std::make_unique<uint64_t[]>(kSlotCount / 64);
    database.slots = std::make_unique<KeySlot[]>(kSlotCount);
  }
  return database.slots[slot];
}

Object* Keyspace::find(DbId db, const KeyRef& key) {
  Database& database = databases_[db];
  if (database.slots == nullptr) return nullptr;
  ObjectPlace* place = database.slots[key.slot].table.find(key);
  return place == nullptr ? nullptr : place->get();
}

Object* Keyspace::find_value(DbId db, const KeyRef& key) {
  Object* object = find(db, key);
  if (object == nullptr || !object->cold()) return object;
  ObjectPlace* place = databases_[db].slots[key.slot].table.find(key);
  cold_.warm_now(db, key, place);
  return *place;
}

void Keyspace::prefetch_slot(DbId db, SlotId slot) const {
  const Database& database = databases_[db];
  if (database.slots != nullptr) prefetch_line(&database.slots[slot]);
}

void Keyspace::prefetch_bucket(DbId db, const KeyRef& key) const {
  const Database& database = databases_[db];
  if (database.slots != nullptr) database.slots[key.slot].table.prefetch_bucket(key.hash);
}

void Keyspace::prefetch_object(DbId db, const KeyRef& key) const {
  const Database& database = databases_[db];
  if (database.slots != nullptr) database.slots[key.slot].table.prefetch_entry(key.hash);
}

size_t Keyspace::filter_place(DbId db, const KeyRef& key) {
  return static_cast<size_t>(key.hash + db * 0x9e3779b97f4a7c15ULL) >> 20 & (kFilterPlaces - 1);
}

Seq Keyspace::erased_at(DbId db, const KeyRef& key) const {
  const Seq erased = erased_ == nullptr ? 0 : erased_[filter_place(db, key)];
  const Seq emptied = emptied_at_ == nullptr ? 0 : emptied_at_[key.slot];
  return std::max({erased, databases_[db].flushed_at, emptied});
}

int Keyspace::logical(DbId physical) const {
  const DbMap& map = catalog_.db_map();
  const auto found = std::ranges::find(map, physical);
  HF_ASSERT(found != map.end());
  return static_cast<int>(found - map.begin());
}

uint64_t Keyspace::size_of_slot(DbId db, SlotId slot) const {
  const Database& database = databases_[db];
  return database.slots == nullptr ? 0 : database.slots[slot].table.size();
}

uint64_t Keyspace::shown_size(DbId db) const {
  uint64_t shown = databases_[db].size;
  if (db != 0) return hides(database_slot(db)) ? 0 : shown;
  for (uint32_t s = hidden_.first; s <= hidden_.last; ++s) {
    shown -= size_of_slot(db, static_cast<SlotId>(s));
  }
  return shown;
}

uint64_t Keyspace::scan(DbId db, uint64_t cursor, const std::function<void(Object*)>& visit) const {
  const Database& database = databases_[db];
  if (database.slots == nullptr) return 0;
  const ScanCursor from = ScanCursor::read(cursor, seed_);
  uint64_t place = from.place;
  int slot = from.slot;
  for (; slot < kSlotCount; slot = next_used_slot(database.used.get(), slot + 1), place = 0) {
    const SlotTable& table = database.slots[static_cast<size_t>(slot)].table;
    if (table.size() == 0) continue;
    if (place == 0 && slot + 2 < kSlotCount) {
      database.slots[slot + 2].table.prefetch_bucket(0);
      database.slots[slot + 1].table.prefetch_first_entries();
    }
    do place = table.scan(place, visit);
    while (place % kScanStep != 0);
    if (place == 0) return ScanCursor::at_slot(slot + 1);
    return ScanCursor{static_cast<SlotId>(slot), static_cast<uint32_t>(place)}.value(seed_);
  }
  return ScanCursor::at_slot(slot);
}

uint64_t Keyspace::scan_slot(DbId db, SlotId slot, uint64_t place,
                             const std::function<void(Object*)>& visit) const {
  const Database& database = databases_[db];
  return database.slots == nullptr ? 0 : database.slots[slot].table.scan(place, visit);
}

void visit_slot(const Keyspace& keyspace, DbId db, SlotId slot,
                const std::function<void(const Object&)>& visit) {
  uint64_t place = 0;
  do {
    place = keyspace.scan_slot(db, slot, place, [&](Object* object) { visit(*object); });
  } while (place != 0);
}

Object* Keyspace::random_object(DbId db, Random& random) const {
  const Database& database = databases_[db];
  const uint64_t shown = shown_size(db);
  if (shown == 0) return nullptr;
  uint64_t skip = random.below(shown);
  int s = 0;
  const int shown_end = shown == database.size ? kSlotCount : hidden_.first;
  for (; s + 64 <= shown_end && skip >= database.keys_of_group[s / 64]; s += 64) {
    skip -= database.keys_of_group[s / 64];
  }
  for (; s < kSlotCount; ++s) {
    if (hides(db, static_cast<SlotId>(s))) continue;
    const SlotTable& table = database.slots[static_cast<size_t>(s)].table;
    if (skip < table.size()) {
      return table.random_entry([&random](uint64_t below) { return random.below(below); });
    }
    skip -= table.size();
  }
  HF_ASSERT(false);  // the slots' sizes add up to the database's
}

void Keyspace::sample(uint64_t count, bool expiring, Random& random,
                      const std::function<void(DbId, const Object&)>& visit) const {
  const auto below = [&random](uint64_t end) { return random.below(end); };
  uint64_t all = 0;
  for (const Database& database : databases_)
    all += expiring ? database.with_expiry : database.size;
  const uint64_t stride = std::max<uint64_t>(all / count, 1);
  uint64_t next = below(stride), passed = 0;
  for (DbId db = 0; db < kDbCount; ++db) {
    const Database& database = databases_[db];
    if (database.size == 0) continue;
    for (int s = 0; (s = next_used_slot(database.used.get(), s)) < kSlotCount; ++s) {
      const KeySlot& slot = database.slots[s];
      const uint32_t size = !expiring ? slot.table.size() : slot.heap ? slot.heap->size() : 0;
      for (passed += size; next < passed; next += stride) {
        visit(db, expiring ? *slot.heap->at(static_cast<uint32_t>(below(size)))
                           : *slot.table.random_entry(below));
      }
    }
  }
}

void Keyspace::note_change(DbId db, Object* object, Seq seq) {
  const RecordRef ref = object->take_ref();
  object->set_mod_seq(seq);
  object->set_used();
  databases_[db].last_change = std::max(databases_[db].last_change, seq);
  if (dirty_ != nullptr && !object->dirty()) {
    object->set_dirty(dirty_->odd());
    dirty_->add(db, object->key(), ref);
  }
  tell_watcher(db, object->key());
}

void Keyspace::insert(DbId db, const KeyRef& key, Object* object) {
  slot(db, key.slot).table.insert(key, object, seed_);
  databases_[db].used[key.slot / 64] |= uint64_t{1} << (key.slot % 64);
  ++databases_[db].size;
  ++databases_[db].keys_of_group[key.slot / 64];
  if (object->expire_at_ms() != 0) enter_heap(db, key.slot, object);
}

// Puts `object`, made from the one at `place`, in its stead; the old one is destroyed already.
// The heap position was carried over.
void Keyspace::replace(DbId db, const KeyRef& key, ObjectPlace* place, Object* object) {
  *place = object;
  if (object->expire_at_ms() != 0) databases_[db].slots[key.slot].heap->moved(object);
  if (may_track_fields(*object)) track_fields(db, key.slot, object);
}

void Keyspace::reserve(DbId db, uint64_t keys) {
  if (keys < kSlotCount) return;
  for (int s = 0; s < kSlotCount; ++s) {
    slot(db, static_cast<SlotId>(s)).table.reserve(keys / kSlotCount);
  }
}

Object* Keyspace::put_string(DbId db, const KeyRef& key, std::string_view value,
                             int64_t expire_at_ms, Seq seq) {
  ObjectPlace* place = slot(db, key.slot).table.find(key);
  if (place == nullptr) {
    Object* object = Object::create_string(key.bytes, value, expire_at_ms);
    insert(db, key, object);
    use_clock_.note_use(*object);
    note_change(db, object, seq);
    return object;
  }
  Object* object = *place;
  const bool fits = expire_at_ms == 0 || object->has_prefix();
  const bool was_cold = object->cold();
  if (fits && object->type() == ObjectType::kString && object->assign_string(value)) {
    if (was_cold) --cold_.count_;
    if (object->expire_at_ms() != expire_at_ms) set_expiry(db, key, expire_at_ms, seq);
  } else {
    object = overwrite(db, key, place, Object::create_string(key.bytes, value, expire_at_ms));
  }
  use_clock_.note_use(*object);
  note_change(db, object, seq);
  return object;
}

// Puts another value in the place of the object there.
Object* Keyspace::overwrite(DbId db, const KeyRef& key, ObjectPlace* place, Object* fresh) {
  Object* old = *place;
  if (old->expire_at_ms() != 0) leave_heap(db, key.slot, old);
  if (may_track_fields(*old)) forget_fields(db, key.slot, old);
  fresh->set_version(old->version());
  discard(old);
  *place = fresh;
  if (fresh->expire_at_ms() != 0) enter_heap(db, key.slot, fresh);
  return fresh;
}

// Takes the object out of its table and its heaps.
void Keyspace::unlink(DbId db, const KeyRef& key, ObjectPlace* place) {
  Object* object = *place;
  if (object->expire_at_ms() != 0) leave_heap(db, key.slot, object);
  if (may_track_fields(*object)) forget_fields(db, key.slot, object);
  databases_[db].slots[key.slot].table.erase(key, place);
  --databases_[db].size;
  --databases_[db].keys_of_group[key.slot / 64];
}

Object* Keyspace::exchange(DbId db, const KeyRef& key, Object* object, Seq last) noexcept {
  databases_[db].last_change = std::min(databases_[db].last_change, last);
  if (erased_ != nullptr) {
    Seq& erased = erased_[filter_place(db, key)];
    erased = std::min(erased, last);
  }
  ObjectPlace* place = slot(db, key.slot).table.find(key);
  Object* old = place == nullptr ? nullptr : place->get();
  if (!mutant(Mutant::kIndexMissesRollback)) tell_watcher(db, key.bytes);
  if (old != nullptr) {
    unlink(db, key, place);
    if (old->cold()) --cold_.count_;
  }
  if (object != nullptr) {
    insert(db, key, object);
    if (may_track_fields(*object)) track_fields(db, key.slot, object);
    if (object->cold()) ++cold_.count_;
  }
  return old;
}

void Keyspace::discard(Object* object) {
  if (object->cold()) --cold_.count_;
  garbage_.add(object);
}

Object* Keyspace::put_object(DbId db, const KeyRef& key, Object* object, Seq seq) {
  ObjectPlace* place = slot(db, key.slot).table.find(key);
  if (place == nullptr) {
    insert(db, key, object);
  } else {
    overwrite(db, key, place, object);
  }
  cold_.note_size(db, *object);
  if (may_track_fields(*object)) track_fields(db, key.slot, object);
  use_clock_.note_use(*object);
  note_change(db, object, seq);
  return object;
}

Object* Keyspace::edit(DbId db, const KeyRef& key, EffectType type, std::string_view operands,
                       Seq seq) {
  const ObjectType object_type = edited_type(type);
  const CollectionType& functions = collection_type(object_type);
  ObjectPlace* place = slot(db, key.slot).table.find(key);
  if (place != nullptr && (*place)->cold()) cold_.warm_now(db, key, place);
  Object* object;
  if (place != nullptr) {
    object = *place;
    // Emitted on an object of its type; a replay may meet a stale one (entry_replay.h).
    if (object->type() != object_type) return object;
  } else {
    if (!functions.creates(type)) return nullptr;
    object = Object::create_collection(key.bytes, object_type, functions.create(), 0);
    insert(db, key, object);
  }
  Collection value = object->collection();
  edit_collection(type, operands, limits_, &value);
  if (place == nullptr) fit_collection(&value);
  object->set_collection(value);
  if (object_type != ObjectType::kStream && functions.size(value) == 0) {
    erase(db, key, seq);
    return nullptr;
  }
  if (type == EffectType::kZsetAdd) cold_.note_size(db, *object);
  if (may_track_fields(*object)) track_fields(db, key.slot, object);
  use_clock_.note_use(*object);
  note_change(db, object, seq);
  return object;
}

void Keyspace::write_range(DbId db, const KeyRef& key, uint64_t offset, std::string_view bytes,
                           Seq seq) {
  ObjectPlace* place = slot(db, key.slot).table.find(key);
  if (place == nullptr) {
    insert(db, key, Object::create_string(key.bytes, "", 0));
    place = slot(db, key.slot).table.find(key);
  }
  if ((*place)->is_collection()) return;  // see edit()
  if ((*place)->cold()) cold_.warm_now(db, key, place);
  if ((*place)->encoding() != Encoding::kRaw && (*place)->encoding() != Encoding::kLarge) {
    const uint64_t capacity = std::min<uint64_t>(offset + bytes.size(), LargeBlock::kLeast);
    replace(db, key, place, Object::into_raw(*place, capacity));
  }
  if ((*place)->encoding() == Encoding::kLarge) log_range(*(*place)->large(), offset, bytes);
  (*place)->write_range(offset, bytes);
  use_clock_.note_use(**place);
  note_change(db, *place, seq);
}

void Keyspace::replace_record(DbId db, const KeyRef& key, RecordRef ref, Seq committed) {
  HF_ASSERT(dirty_ != nullptr);
  Object* object = find(db, key);
  if (object != nullptr && !object->dirty()) {
    HF_ASSERT(!object->has_ref() || (object->ref() == ref && !object->cold()));
    if (object->take_ref() != 0) object->set_mod_seq(committed);
    object->set_dirty(dirty_->odd());
  }
  dirty_->add_overtaken(db, key.bytes, ref);
}

void move_record(Keyspace& keyspace, DbId db, const KeyRef& key, RecordRef ref,
                 std::optional<std::string_view> value, Seq committed, DirtyKeys* list) {
  Object* object = keyspace.find(db, key);
  if (object == nullptr || object->ref() != ref) return;
  if (object->cold()) {
    if (!value) return;
    keyspace.cold().warm(db, key, ref, *value);
    object = keyspace.find(db, key);
  }
  list->add(db, key.bytes, object->take_ref());
  object->set_mod_seq(committed);
  object->set_dirty(list->odd());
}

void Keyspace::erase(DbId db, const KeyRef& key, Seq seq) {
  Database& database = databases_[db];
  if (erased_ == nullptr) erased_ = std::make_unique<Seq[]>(kFilterPlaces);
  Seq& erased = erased_[filter_place(db, key)];
  erased = std::max(erased, seq);
  database.last_change = std::max(database.last_change, seq);
  ObjectPlace* place = slot(db, key.slot).table.find(key);
  if (place == nullptr) {
    note_dirty(db, key.bytes, 0);
    return;
  }
  Object* object = *place;
  if (!object->dirty()) note_dirty(db, key.bytes, object->take_ref());
  tell_watcher(db, key.bytes);
  unlink(db, key, place);
  discard(object);
}

void Keyspace::flush(DbId db, Seq seq) {
  Database& database = databases_[db];
  if (database.slots != nullptr) {
    garbage_.add(std::move(database.slots), database.size);
    database = Database();
  }
  database.flushed_at = seq;
  database.last_change = seq;
  if (dirty_ != nullptr) dirty_->add_flush(db, seq);
  if (watcher_ != nullptr) watcher_->emptied(db, kAllSlots);
}

void Keyspace::clear() {
  dirty_ = nullptr;
  for (int db = 0; db < kDbCount; ++db) flush(static_cast<DbId>(db), 0);
  for (DbId db = 0; db < kDbCount; ++db) parts_.forget(db);
  erased_.reset();
  emptied_at_.reset();
  catalog_.erase_library("", 0);
  catalog_.outcomes_ = Outcomes();
  catalog_.outcomes_.set_max_bytes(limits_.outcome_bytes);
  catalog_.transactions_.clear();
  catalog_.feeds_.clear();
  catalog_.indexes_.clear();
  ++catalog_.indexes_version_;
  catalog_.transactions_at_ = catalog_.feeds_at_ = catalog_.indexes_at_ = 0;
}

void forget_layout(Keyspace& keyspace) {
  keyspace.map_databases(plain_db_map(), 0);
  keyspace.hold({}, 0);
  keyspace.catalog().set_shared("", 0);
}

void Keyspace::empty_slots(DbId db, const SlotRange& slots, Seq seq) {
  if (emptied_at_ == nullptr) emptied_at_ = std::make_unique<Seq[]>(kSlotCount);
  std::fill(&emptied_at_[slots.first], &emptied_at_[slots.last] + 1, seq);
  if (watcher_ != nullptr) watcher_->emptied(db, slots);
  Database& database = databases_[db];
  for (uint32_t s = slots.first; database.slots != nullptr && s <= slots.last; ++s) {
    KeySlot& slot = database.slots[s];
    if (slot.table.size() == 0) continue;
    database.size -= slot.table.size();
    database.keys_of_group[s / 64] -= slot.table.size();
    database.last_change = std::max(database.last_change, seq);
    if (slot.heap != nullptr) database.with_expiry -= slot.heap->size();
    database.keys.set(static_cast<SlotId>(s), ExpiryHeap::kNever);
    database.fields.set(static_cast<SlotId>(s), ExpiryHeap::kNever);
    garbage_.count_ += slot.table.size();
    garbage_.emptied_.push_back({db, std::exchange(slot, {})});
  }
}

void Keyspace::hold(Holdings holdings, Seq seq) {
  if (!holdings.same_shape(catalog_.holdings_)) catalog_.shaped_at_ = seq;
  catalog_.holdings_ = std::move(holdings);
  catalog_.held_at_ = seq;
  const MovePart& part = catalog_.holdings_.part;
  const SlotRange before =
      std::exchange(hidden_, part.role == MovePart::kNone ? kNoSlots : part.slots);
  if (hidden_ == before) return;
  for (DbId db = 0; db < kDbCount; ++db) {
    Database& database = databases_[db];
    for (SlotRange slots : {before, hidden_}) {
      if (db != 0) slots = slots.has(database_slot(db)) ? kAllSlots : kNoSlots;
      for (uint32_t s = slots.first; database.slots != nullptr && s <= slots.last; ++s) {
        refresh_due(database, static_cast<SlotId>(s));
      }
    }
  }
}

void Keyspace::map_databases(const DbMap& map, Seq seq) {
  for (size_t i = 0; i < map.size(); ++i) {
    if (catalog_.db_map_[i] == map[i]) continue;
    // Every answer about this database changes.
    databases_[map[i]].flushed_at = seq;
    databases_[map[i]].last_change = std::max(databases_[map[i]].last_change, seq);
  }
  catalog_.db_map_ = map;
  catalog_.mapped_at_ = seq;
}

Object* Keyspace::compact_object(Object* old, KeySlot& slot, Compacted* at) {
  Object* object = Object::into_compact(old);
  if (object->expire_at_ms() != 0) slot.heap->compact(object, object != old);
  if (may_track_fields(*object) && KeySlot::HashAccess::heap_index(object) != UINT32_MAX) {
    slot.hashes->compact(object, object != old);
  }
  const uint64_t place = compact_value(*object, 0);
  if (place != 0) at->large.push_back({std::string(object->key()), place});
  return object;
}

bool Keyspace::compact(Compacted* at) {
  if (!at->large.empty()) {
    Compacted::Large& large = at->large.front();
    Object* object = find(static_cast<DbId>(at->db), key(large.key));
    large.place = object == nullptr ? 0 : compact_value(*object, large.place);
    if (large.place == 0) at->large.pop_front();
    return true;
  }
  for (; at->db < kDbCount; ++at->db, at->slot = 0, at->bucket = 0) {
    Database& database = databases_[at->db];
    if (database.size == 0) continue;
    at->slot = next_used_slot(database.used.get(), at->slot);
    if (at->slot == kSlotCount) continue;
    KeySlot& slot = database.slots[at->slot];
    at->bucket = slot.table.compact(
        at->bucket, [&](Object* object) { return compact_object(object, slot, at); });
    if (at->bucket == 0) ++at->slot;
    return true;
  }
  return false;
}

size_t Keyspace::table_memory(DbId db) const {
  const Database& database = databases_[db];
  if (database.slots == nullptr) return 0;
  size_t total = sizeof(KeySlot) * kSlotCount;
  for (size_t s = 0; s < kSlotCount; ++s) {
    total += database.slots[s].table.memory();
    if (database.slots[s].heap != nullptr) total += database.slots[s].heap->memory();
    if (database.slots[s].hashes != nullptr) total += database.slots[s].hashes->memory();
  }
  return total;
}

}  // namespace holdfast
