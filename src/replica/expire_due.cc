// See expire_due.h.
#include "replica/expire_due.h"

#include <algorithm>
#include <string>
#include <vector>

#include "base/mutant.h"
#include "store/parts/in_parts.h"
#include "store/types/live_hash.h"

namespace holdfast {
namespace {

Keyspace::Skips locked_slots(const Shard& shard, DbId db) {
  if (shard.locks().empty() || mutant(Mutant::kExpireLockedKey)) return {};
  return [&shard, db](SlotId slot) {
    const SlotId owning = owning_slot(db, slot);
    return shard.locks().holder({owning, owning}) != nullptr;
  };
}

// One slice of the work on due fields.
class FieldCycle {
 public:
  FieldCycle(Shard& shard, int64_t now_ms, bool has_room, const FieldsVisitor& expired)
      : shard_(shard),
        keyspace_(shard.keyspace()),
        values_(shard.cold_values()),
        now_ms_(now_ms),
        has_room_(has_room),
        expired_(expired) {}

  // Their slots' turn may come much later, and they would have left memory again by then.
  void see_to_fetched() {
    std::erase_if(values_.due_hashes, [this](const auto& each) {
      const auto& [db, name] = each;
      const KeyRef key = keyspace_.key(name);
      const Object* hash = keyspace_.find(db, key);
      if (hash == nullptr || next_field_expiry_ms(*hash) > now_ms_) return true;
      if (hash->cold() && values_.is_fetching(*hash)) {
        fetching_bytes_ += hash->cold_size().bytes;
        is_reading_ = true;
        return false;
      }
      const Keyspace::Skips locked = locked_slots(shard_, db);
      if (!keyspace_.hides(db, key.slot) && !(locked && locked(key.slot))) delete_some(db, *hash);
      return true;
    });
  }

  // False: none of the hash's due fields is in memory.
  bool delete_some(DbId db, const Object& hash) {
    constexpr uint32_t kPerEntry = 64;
    if (hash.cold()) return false;
    fields_.clear();
    const uint32_t taken = hash_take_due(hash.collection(), now_ms_, kPerEntry, &fields_);
    if (taken == 0) return false;
    const std::string name(hash.key());  // The object may go.
    const KeyRef key = keyspace_.key(name);
    const bool emptied = taken == hash_size(hash.collection());
    shard_.begin_command(now_ms_);
    shard_.emit(Effect::edit(EffectType::kHashDelete, db, key, fields_));
    shard_.end_own_command("expire-cycle");
    deleted_ += taken;
    if (expired_) expired_(db, key, emptied);
    return true;
  }

  // Asks for the due pages of the hash, or for the due hashes of its slot. True: it has asked for a
  // hash, and may well ask for more.
  bool fetch(DbId db, const Object& first) {
    has_work_ = true;
    if (!has_room_) return false;
    if (!first.cold()) {
      for (Part* page : paged_table(&first)->cold_due_pages(now_ms_)) {
        is_reading_ = is_reading_ || page->fetching;
        keyspace_.parts().fetch_page(*page, nullptr);
      }
      return false;
    }
    const size_t before = values_.due_hashes.size();
    keyspace_.cold().visit_due_hashes(db, slot_of(first.key()), now_ms_, ColdValues::kMaxAhead,
                                      [this, db](const Object* hash) { ask_for(db, *hash); });
    return values_.due_hashes.size() > before;
  }

  uint64_t deleted() const { return deleted_; }
  // What cannot be read must not keep the cycle busy, so it hurries only while it can get on.
  bool should_hurry() const { return has_work_ && (deleted_ > 0 || is_reading_ || !has_room_); }

 private:
  // Those in memory are listed too, because the first hash of their slot may never come.
  void ask_for(DbId db, const Object& hash) {
    constexpr uint64_t kMaxBytes = 1 << 20;
    if (values_.due_hashes.size() >= ColdValues::kMaxAhead) return;
    if (hash.cold()) {
      const uint64_t bytes = hash.cold_size().bytes;
      if (values_.is_fetching(hash) || fetching_bytes_ >= kMaxBytes ||
          !keyspace_.parts().has_room(bytes))
        return;
      fetching_bytes_ += bytes;
      values_.fetch(db, keyspace_.key(hash.key()), hash, {});
    }
    values_.due_hashes.emplace_back(db, hash.key());
  }

  Shard& shard_;
  Keyspace& keyspace_;
  ColdValues& values_;
  const int64_t now_ms_;
  const bool has_room_;
  const FieldsVisitor& expired_;
  std::string fields_;
  uint64_t deleted_ = 0, fetching_bytes_ = 0;
  bool has_work_ = false, is_reading_ = false;
};

}  // namespace

bool has_due_keys(Shard& shard, int64_t now_ms) {
  if (!shard.accepts_writes()) return false;
  Keyspace& keyspace = shard.keyspace();
  for (int i = 0; i < kDbCount; ++i) {
    const auto db = static_cast<DbId>(i);
    if (keyspace.next_due(db, now_ms) != nullptr || keyspace.next_hash_due(db, now_ms) != nullptr) {
      return true;
    }
  }
  return false;
}

uint64_t expire_due_keys(Shard& shard, Clock& clock, int64_t now_ms, int64_t budget_us,
                         const KeyVisitor& expiring, bool* more) {
  constexpr int kPerEntry = 64;  // erases that share an entry, and a look at the clock
  *more = false;
  if (!shard.accepts_writes() || shard.wants_pause()) return 0;
  const MonoTime deadline = clock.mono() + budget_us * 1us;
  uint64_t erased = 0;
  shard.begin_command(now_ms);
  for (int i = 0; i < kDbCount; ++i) {
    const auto db = static_cast<DbId>(i);
    while (Object* object = shard.keyspace().next_due(db, now_ms, locked_slots(shard, db))) {
      const KeyRef key = shard.keyspace().key(object->key());
      if (expiring) expiring(db, key);
      shard.emit(Effect::erase(db, key));
      if (++erased % kPerEntry != 0) continue;
      shard.end_own_command("expire-cycle");
      if (clock.mono() >= deadline) {
        *more = true;
        return erased;
      }
    }
  }
  shard.end_own_command("expire-cycle");
  return erased;
}

uint64_t expire_due_fields(Shard& shard, Clock& clock, int64_t now_ms, int64_t budget_us,
                           bool has_room, const FieldsVisitor& expired, bool* more) {
  constexpr size_t kMaxWaitingSlots = 4;
  *more = false;
  if (!shard.accepts_writes() || shard.wants_pause()) return 0;
  const MonoTime deadline = clock.mono() + budget_us * 1us;
  FieldCycle cycle(shard, now_ms, has_room, expired);
  cycle.see_to_fetched();
  for (int i = 0; i < kDbCount; ++i) {
    const auto db = static_cast<DbId>(i);
    std::vector<SlotId> waiting;  // The first hash of each waits for the device.
    const auto skips = [&waiting, locked = locked_slots(shard, db)](SlotId slot) {
      return std::ranges::contains(waiting, slot) || (locked && locked(slot));
    };
    size_t fruitless = 0;
    while (Object* hash = shard.keyspace().next_hash_due(db, now_ms, std::cref(skips))) {
      if (!cycle.delete_some(db, *hash)) {
        waiting.push_back(slot_of(hash->key()));
        if (!cycle.fetch(db, *hash) && ++fruitless == kMaxWaitingSlots) break;
      }
      if (clock.mono() < deadline) continue;
      *more = true;
      return cycle.deleted();
    }
  }
  *more = cycle.should_hurry();
  return cycle.deleted();
}

}  // namespace holdfast
