// See drafts.h.
#include "replica/transactions/drafts.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "store/collection_type.h"
#include "store/parts/in_parts.h"

namespace holdfast {

Effect copying_effect(DbId db, const KeyRef& key, const Object& object, std::string* scratch) {
  if (object.is_collection()) {
    collection_type(object.type()).encode(object.collection(), scratch);
    return Effect::put_value(db, key, *scratch, object.expire_at_ms());
  }
  IntScratch digits;
  *scratch = object.string(digits);
  return Effect::put_string(db, key, *scratch, object.expire_at_ms());
}

uint64_t bytes_of_value(const Object& object) {
  if (object.cold()) return object.cold_size().bytes;
  const Parts* pages = any_pages_of(object);
  return std::max<uint64_t>(object.memory(), pages != nullptr ? pages->bytes() : 0);
}

void Drafts::sort_in(Shard& shard, std::string_view effects) {
  visit_effects(effects.substr(std::exchange(sorted_bytes_, effects.size())), shard.keyspace(),
                [this](const Effect& effect) {
                  Written& key = keys_[{effect.db, effect.key.slot, std::string(effect.key.bytes)}];
                  append_effect(effect, &key.effects);
                  key.draft.reset();
                });
}

void Drafts::begin_trial(Shard& shard, std::string_view effects) {
  ++trial_;
  drafted_.clear();
  sort_in(shard, effects);
}

void Drafts::restore(Shard& shard, DbId db, std::string_view key) {
  if (keys_.empty()) return;
  const auto found = keys_.find({db, slot_of(key), std::string(key)});
  if (found != keys_.end()) restore(shard, found);
}

bool Drafts::restore_slots(Shard& shard, DbId db, const SlotRange& slots) {
  bool any = false;
  const auto end = keys_.lower_bound({db, static_cast<SlotId>(slots.last + 1), {}});
  for (auto key = keys_.lower_bound({db, slots.first, {}}); key != end; ++key) {
    any = restore(shard, key) || any;
  }
  return any;
}

// An erase or a put makes Undo set the real value aside, and leave the key alone after that.
bool Drafts::restore(Shard& shard, Keys::iterator key) {
  constexpr uint64_t kLeastBytes = 256;  // A copy costs at least as much as repeating these.
  Written& written = key->second;
  if (std::exchange(written.trial, trial_) == trial_) return false;
  Keyspace& keyspace = shard.keyspace();
  const DbId db = std::get<DbId>(key->first);
  const KeyRef ref = keyspace.key(std::get<std::string>(key->first));
  if (written.draft) {
    shard.emit(Effect::erase(db, ref));
    if (Object* draft = written.draft->release()) {
      draft->set_mod_seq(shard.last_seq() + 1);
      draft->set_saved_in_parts(false);
      HF_ASSERT(keyspace.exchange(db, ref, draft) == nullptr);
    }
    written.draft.reset();
    drafted_.push_back(key);
    return true;
  }
  visit_effects(written.effects, keyspace, [&shard](const Effect& effect) { shard.emit(effect); });
  written.repeated_bytes += written.effects.size();
  const Object* value = keyspace.find(db, ref);
  const uint64_t bytes = value == nullptr ? 0 : bytes_of_value(*value);
  if (written.repeated_bytes < bytes + kLeastBytes || bytes > kMaxBytes ||
      !keyspace.parts().has_room(4 * bytes) || (value != nullptr && value->cold())) {
    return true;
  }
  std::string scratch;
  shard.emit(value == nullptr ? Effect::erase(db, ref) : copying_effect(db, ref, *value, &scratch));
  drafted_.push_back(key);
  return true;
}

void Drafts::end_trial(Shard& shard, std::string_view effects) {
  if (drafted_.empty()) return;
  sort_in(shard, effects);
  Keyspace& keyspace = shard.keyspace();
  for (const Keys::iterator& key : drafted_) {
    const KeyRef ref = keyspace.key(std::get<std::string>(key->first));
    Object* draft = keyspace.exchange(std::get<DbId>(key->first), ref, nullptr);
    HF_ASSERT(draft == nullptr || !(draft->cold() || draft->has_ref()));
    key->second.draft.emplace(draft, Discard{&keyspace.garbage()});
  }
}

}  // namespace holdfast
