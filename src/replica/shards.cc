// See shards.h.
#include "replica/shards.h"

#include <utility>

#include "base/assert.h"
#include "store/scan_cursor.h"

namespace holdfast {

Shards::Shards(Shard& only) : Shards(only.keyspace().limits().hash_seed, false) { add(only); }

Shard* Shards::find(ShardId id) const {
  const auto found = std::ranges::find(all_, id, [](const Shard* shard) { return shard->id(); });
  return found == all_.end() ? nullptr : *found;
}

Shard* Shards::serving(SlotId slot) const {
  Shard* shard = of_slot(slot);
  const bool serves = shard != nullptr && shard->serves() && !shard->keyspace().hides(slot);
  return serves ? shard : nullptr;
}

SlotSet Shards::slots_of(Shard& shard) const {
  SlotSet slots;
  const Keyspace& keyspace = shard.keyspace();
  const Holdings& holdings = keyspace.catalog().holdings();
  for (size_t slot = 0; slot < slots.size(); ++slot) {
    const auto at = static_cast<SlotId>(slot);
    slots[slot] = holdings.known ? holdings.has(at) && !keyspace.hides(at) : of_slot(at) == &shard;
  }
  return slots;
}

std::vector<Shard*> Shards::served() const {
  std::vector<Shard*> found;
  for (Shard* shard : all_) {
    if (shard == only_ || shard->serves()) found.push_back(shard);
  }
  return found;
}

Shard* Shards::first() const {
  if (only_ != nullptr || all_.empty()) return only_;
  const auto serving = std::ranges::find_if(all_, [](const Shard* s) { return s->serves(); });
  return serving == all_.end() ? all_.front() : *serving;
}

void Shards::add(Shard& shard) {
  HF_ASSERT(shard.keyspace().limits().hash_seed == seed_);  // H2
  HF_ASSERT(find(shard.id()) == nullptr && all_.size() < (in_cluster_ ? UINT16_MAX : 1));
  if (!in_cluster_) only_ = &shard;
  all_.push_back(&shard);
  shard.set_listeners(listeners_);
  if (on_added_) on_added_(shard);
}

void Shards::listen(ChangeListener::Place place, ChangeListener* listener) {
  if (std::exchange(listeners_[place], listener) == listener) return;
  for (Shard* shard : all_) shard->set_listeners(listeners_);
}

void Shards::remove(Shard& shard) {
  HF_ASSERT(!shard.serves());
  shard.set_listeners({});
  const uint16_t place = place_of(shard);
  for (uint16_t& owner : by_slot_) {
    if (owner == place) owner = 0;
    if (owner > place) --owner;
  }
  all_.erase(all_.begin() + place - 1);
}

uint16_t Shards::place_of(const Shard& shard) const {
  const auto found = std::find(all_.begin(), all_.end(), &shard);
  HF_ASSERT(in_cluster() && found != all_.end());
  return static_cast<uint16_t>(found - all_.begin() + 1);
}

void Shards::assign(const std::vector<Assigned>& all, bool always) {
  const std::vector<uint16_t> before =
      std::exchange(by_slot_, std::vector<uint16_t>(by_slot_.size()));
  for (const auto& [shard, slots] : all) {
    HF_ASSERT(slots.first <= slots.last && slots.last < kSlotCount);
    std::fill_n(&by_slot_[slots.first], slots.last - slots.first + 1, place_of(*shard));  // H1
  }
  if (on_slots_ && (always || by_slot_ != before)) on_slots_();
}

// A cursor names a slot, and so a shard. A shard may hold keys of slots that it does not have (any
// more, or not yet): they are not shown.
uint64_t Shards::scan(std::span<Shard* const> of, DbId db, uint64_t cursor,
                      const std::function<void(Object*)>& visit) const {
  if (Shard* whole = db == 0 ? only_ : of_slot(database_slot(db))) {
    return whole->keyspace().scan(db, cursor, visit);
  }
  const auto served = [this, of](int slot) {
    Shard* shard = of_slot(static_cast<SlotId>(slot));
    const bool is_named = std::ranges::find(of, shard) != of.end();
    return is_named && !shard->keyspace().hides(static_cast<SlotId>(slot)) ? shard : nullptr;
  };
  const uint64_t in_order = cursor & ScanCursor::kInOrder;
  int slot = ScanCursor::slot_of(cursor);
  for (; slot < kSlotCount; cursor = ScanCursor::at_slot(++slot)) {
    Shard* shard = served(slot);
    if (shard == nullptr && in_order != 0) return ScanCursor::at_slot(slot) | in_order;
    if (shard == nullptr) continue;
    Keyspace& keyspace = shard->keyspace();
    if (keyspace.size_of_slot(db, static_cast<SlotId>(slot)) == 0) continue;
    cursor = keyspace.scan(db, cursor, visit);
    if (cursor != 0 && ScanCursor::slot_of(cursor) == slot) return cursor | in_order;
    break;  // it may have come to the next slot, which can be another's
  }
  ++slot;
  if (in_order != 0) {
    return slot < kSlotCount ? ScanCursor::at_slot(slot) | in_order : ScanCursor::kEnd;
  }
  // It names a slot that is served here, so that a gateway comes back.
  while (slot < kSlotCount && served(slot) == nullptr) ++slot;
  return ScanCursor::at_slot(slot);
}

uint64_t Shards::size(std::span<Shard* const> of, DbId db) {
  uint64_t keys = 0;
  for (Shard* shard : of) keys += shard->keyspace().shown_size(db);
  return keys;
}

Object* Shards::random_object(std::span<Shard* const> of, DbId db, Random& random) {
  if (of.size() == 1) return of.front()->keyspace().random_object(db, random);
  const uint64_t keys = size(of, db);
  if (keys == 0) return nullptr;
  uint64_t skip = random.below(keys);
  for (Shard* shard : of) {
    const uint64_t here = shard->keyspace().shown_size(db);
    if (skip < here) return shard->keyspace().random_object(db, random);
    skip -= here;
  }
  HF_ASSERT(false);  // the sizes add up
}

}  // namespace holdfast
