// See entry_replay.h.
#include "store/effects/entry_replay.h"

#include <algorithm>
#include <unordered_set>

#include "base/mutant.h"
#include "store/parts/paged_table.h"

namespace holdfast {
namespace {

bool empties_slots(EffectType type) {
  return type == EffectType::kEmpty || type == EffectType::kEmptyDb;
}

// No turn ends during a start, and a replica's turn can make more garbage than its end frees. An
// element takes several bytes of the log, so this frees faster than the log can build.
void free_garbage(Garbage& garbage, size_t applied_bytes) {
  constexpr size_t kBytesOfElement = 2;
  if (garbage.empty()) return;
  garbage.collect(
      static_cast<uint32_t>(std::min<size_t>(applied_bytes / kBytesOfElement, INT32_MAX)));
}

}  // namespace

// Which effects of one entry the keyspace contains already, because it was loaded from records that
// are newer than the entry. A push onto a list, say, must not be applied twice.
class EntryReplay::Containment {
 public:
  explicit Containment(Seq seq) : seq_(seq) {}

  // To be asked before each effect, which is applied when the answer is false.
  bool contains(const Effect& effect, Keyspace& keyspace) {
    if (!has_key(effect.type)) return false;
    const Object* object = keyspace.find(effect.db, effect.key);
    if (object != nullptr && object->mod_seq() >= seq_) {
      // This entry's own number says that it changed the object: now, or before the image was
      // taken.
      return object->mod_seq() > seq_ || !touched_.contains(id(effect));
    }
    if (effect.type != EffectType::kErase) touched_.insert(id(effect));
    return false;
  }

 private:
  // The hash is seeded and 64 bits wide: two keys of an entry do not share it.
  static uint64_t id(const Effect& effect) {
    return effect.key.hash ^ uint64_t{effect.db} * 0x9e3779b97f4a7c15ULL;
  }

  const Seq seq_;
  std::unordered_set<uint64_t> touched_;  // keys that this entry has changed just now
};

Status EntryReplay::add(std::string_view entry) {
  const Result<EntryHeader> header = read_entry_header(entry);
  if (!header.ok()) return header.status();
  const EntryHeader& h = header.value();
  const Seq seq = log_.last.seq + 1;
  if (h.seq != seq) {
    return Status::corrupt("log entry " + std::to_string(seq) + " carries number " +
                           std::to_string(h.seq));
  }
  if (h.previous_crc != log_.last.crc || h.epoch < log_.last.epoch) {
    return Status::corrupt("log entry " + std::to_string(seq) + " does not follow the one before");
  }
  log_.advance({h.epoch, h.seq, h.crc});
  log_clock_ms_ = std::max(log_clock_ms_, h.log_clock_ms);
  ++count_;
  if (entry.size() >= kBatchBytes) {
    if (Status status = flush(); !status.ok()) return status;
    entries_.push_back({seq, 0, entry.size()});
    return apply_batch(entry);
  }
  entries_.push_back({seq, bytes_.size(), bytes_.size() + entry.size()});
  bytes_.append(entry);
  const bool full = entries_.size() >= kBatchEntries || bytes_.size() >= kBatchBytes;
  return full ? flush() : Status();
}

Status EntryReplay::decode(std::string_view batch) {
  for (Entry& entry : entries_) {
    entry.first_effect = effects_.size();
    const Status status = read_checked_effects(
        batch.substr(entry.at, entry.end - entry.at), keyspace_, [&](const Effect& effect) {
          effects_.push_back(effect);
          if (has_key(effect.type)) keyspace_.prefetch_slot(effect.db, effect.key.slot);
        });
    if (!status.ok()) return status;
  }
  return {};
}

Status EntryReplay::flush() {
  const Status status = apply_batch(bytes_);
  bytes_.clear();
  return status;
}

// An entry that cannot be applied for want of a value is applied again as a whole, so it must not
// have begun.
void EntryReplay::read_values(size_t first, size_t end) {
  for (size_t e = first; e < end; ++e) {
    const Effect& effect = effects_[e];
    if (needs_value(effect.type)) keyspace_.find_value(effect.db, effect.key);
  }
}

void EntryReplay::prepare_renames(size_t first, size_t end, Seq seq) {
  for (size_t e = first; e < end; ++e) {
    const Effect& effect = effects_[e];
    if (effect.type != EffectType::kRename) continue;
    const KeyRef old_key = keyspace_.key(effect.value);
    keyspace_.find_value(effect.db, old_key);
    keyspace_.renames().note(seq);
    if (mutant(Mutant::kExportMissesOldKey)) continue;
    keyspace_.renames().warn_copies(effect.db, old_key, seq);  // N3
  }
}

// The slots that the effect empties, if they may have the new key of a later rename whose old key
// lies elsewhere. In a cluster's database 0, both keys of a rename have one slot.
std::optional<SlotRange> EntryReplay::slots_with_newer(const Effect& effect, DbId db,
                                                       Seq seq) const {
  if (keyspace_.last_change(db) < seq || (db == 0 && keyspace_.catalog().holdings().known)) {
    return std::nullopt;
  }
  const std::optional<SlotRange> slots = emptied_slots(effect, db);
  return slots == kAllSlots ? std::nullopt : slots;
}

// Whether some key of these effects may have a record that is not older than their entry.
bool EntryReplay::contains_some(size_t first, size_t end, Seq seq) {
  for (size_t e = first; e < end; ++e) {
    const Effect& effect = effects_[e];
    for (DbId db = 0; empties_slots(effect.type) && db < kDbCount; ++db) {
      if (slots_with_newer(effect, db, seq)) return true;
    }
    if (effect.type == EffectType::kRename) return true;
    if (!has_key(effect.type)) continue;
    const Object* object = keyspace_.find(effect.db, effect.key);
    if (object != nullptr && object->mod_seq() >= seq) return true;
  }
  return false;
}

void EntryReplay::apply_effect(const Effect& effect, Seq seq) {
  if (keyspace_.parts().cold_count() > 0) load_pages(effect, keyspace_);
  apply(effect, seq, keyspace_);
}

void EntryReplay::rename_among_newer(const Effect& effect, Seq seq, Containment& containment) {
  const Effect erase_old = Effect::erase(effect.db, keyspace_.key(effect.value));
  const bool has_old = containment.contains(erase_old, keyspace_);
  const bool has_new = containment.contains(effect, keyspace_);
  if (has_old && has_new) return;
  apply_effect(has_old ? Effect::erase(effect.db, effect.key) : has_new ? erase_old : effect, seq);
}

// Objects that are newer than the entry stay, because the log could not build a renamed one again.
void EntryReplay::empty_among_newer(const Effect& effect, Seq seq, Containment& containment) {
  std::vector<std::pair<DbId, KeyRef>> newer;
  for (DbId db = 0; db < kDbCount; ++db) {
    const std::optional<SlotRange> slots = slots_with_newer(effect, db, seq);
    if (!slots) continue;
    for (uint32_t slot = slots->first; slot <= slots->last; ++slot) {
      if (keyspace_.size_of_slot(db, static_cast<SlotId>(slot)) == 0) continue;
      visit_slot(keyspace_, db, static_cast<SlotId>(slot), [&](const Object& object) {
        if (object.mod_seq() < seq) return;
        const KeyRef key = keyspace_.key(object.key());
        if (containment.contains(Effect::erase(db, key), keyspace_)) newer.emplace_back(db, key);
      });
    }
  }
  std::vector<Object*> objects;
  objects.reserve(newer.size());
  for (const auto& [db, key] : newer) objects.push_back(keyspace_.exchange(db, key, nullptr));
  apply_effect(effect, seq);
  for (size_t i = 0; i < newer.size(); ++i) {
    keyspace_.exchange(newer[i].first, newer[i].second, objects[i]);
  }
}

void EntryReplay::apply_entry(size_t first, size_t end, Seq seq) {
  if (end - first > 1 && keyspace_.cold().may_exist()) read_values(first, end);
  prepare_renames(first, end, seq);
  if (!contains_some(first, end, seq)) {
    for (size_t e = first; e < end; ++e) apply_effect(effects_[e], seq);
    return;
  }
  Containment containment(seq);
  for (size_t e = first; e < end; ++e) {
    const Effect& effect = effects_[e];
    if (effect.type == EffectType::kRename && !mutant(Mutant::kRenameOverNewer)) {
      rename_among_newer(effect, seq, containment);
    } else if (empties_slots(effect.type) && !mutant(Mutant::kEmptyNewerKeys)) {
      empty_among_newer(effect, seq, containment);
    } else if (!containment.contains(effect, keyspace_)) {
      apply_effect(effect, seq);
    }
  }
}

Status EntryReplay::apply_batch(std::string_view batch) {
  effects_.clear();
  if (Status status = decode(batch); !status.ok()) return status;
  for (const Effect& effect : effects_) {
    if (has_key(effect.type)) keyspace_.prefetch_bucket(effect.db, effect.key);
  }
  for (const Effect& effect : effects_) {
    if (has_key(effect.type)) keyspace_.prefetch_object(effect.db, effect.key);
  }
  for (size_t i = 0; i < entries_.size(); ++i) {
    const size_t first = entries_[i].first_effect;
    const size_t end = i + 1 < entries_.size() ? entries_[i + 1].first_effect : effects_.size();
    apply_entry(first, end, entries_[i].seq);
  }
  entries_.clear();
  free_garbage(keyspace_.garbage(), batch.size());
  return {};
}

void visit_cold_values(std::string_view entry, Keyspace& keyspace,
                       const std::function<void(DbId, const Object&)>& visit,
                       const std::function<void(Part&)>& visit_page) {
  if (keyspace.cold().count() + keyspace.parts().cold_count() == 0 ||
      !read_entry_header(entry).ok())
    return;
  (void)read_checked_effects(entry, keyspace, [&](const Effect& effect) {
    if (const PagedTable* table = edited_table(effect, keyspace)) {
      const auto demand = table->demand_of(PagedTable::names_in(effect.type, Reader(effect.value)));
      for (Part* page : demand.pages) {
        if (keyspace.parts().find_cold_page(page->ref) != nullptr) visit_page(*page);
      }
    }
    const bool renames = effect.type == EffectType::kRename;
    if (!renames && !needs_value(effect.type)) return;
    const Object* object =
        keyspace.find(effect.db, renames ? keyspace.key(effect.value) : effect.key);
    if (object != nullptr && object->cold()) visit(effect.db, *object);
  });
}

}  // namespace holdfast
