// See undo.h.
#include "store/effects/undo.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/codec.h"
#include "base/mutant.h"
#include "store/types/edit_notes.h"

namespace holdfast {
namespace {

bool is_small(const Object& object) {
  if (object.cold()) return true;
  if (object.is_collection()) return is_compact(object.collection());
  return object.encoding() == Encoding::kInt || object.string_size() <= Object::kMaxEmbedded;
}

// The size of a large string, and the bytes that the effect overwrites with their offset.
void note_range(const Effect& effect, const Object& object, std::string* note) {
  IntScratch scratch;
  const std::string_view value = object.string(scratch);
  put_varint(*note, value.size());
  put_varint(*note, effect.offset);
  if (effect.offset < value.size()) note->append(value.substr(effect.offset, effect.value.size()));
}

Object* revert_range(Reader& note, Object* edited, int64_t expire_at_ms) {
  const uint64_t size = note.varint(), offset = note.varint();
  if (!note.at_end()) edited->write_range(offset, note.bytes(note.left()));
  Object* object = Object::into_shorter(edited, size);
  if (object->expire_at_ms() == expire_at_ms) return object;
  if (!object->has_prefix()) return Object::into_prefixed(object, expire_at_ms);
  object->set_expire_at_ms(expire_at_ms);
  return object;
}

}  // namespace

void Undo::save(const Effect& effect, Seq seq) {
  if (effect.type == EffectType::kFeeds) {
    if (!feeds_) feeds_ = keyspace_.catalog().feeds();
    return;
  }
  HF_ASSERT(has_key(effect.type));
  Object* object = keyspace_.find(effect.db, effect.key);
  const bool renames = effect.type == EffectType::kRename;
  if (!renames && object != nullptr && object->mod_seq() == seq && !object->saved_in_parts())
    return;
  if (steps_.empty() && keyspace_.dirty_keys() != nullptr) listed_ = keyspace_.dirty_keys()->mark();
  // Nothing may throw once an object is set aside.
  if (steps_.size() == steps_.capacity()) steps_.reserve(2 * steps_.size() + 8);
  Step step{.effect = effect.type, .db = effect.db, .key_at = notes_.size()};
  notes_.append(effect.key.bytes);
  step.note_at = notes_.size();
  if (renames) {
    notes_.append(effect.value);
    Object* renamed = keyspace_.find(effect.db, keyspace_.key(effect.value));
    HF_ASSERT(renamed != nullptr && !renamed->cold());
    step.version = renamed->version();
    renamed->set_saved_in_parts(true);  // Its changes under the new key have to be saved too.
  }
  if (object != nullptr) save_object(effect, *object, &step);
  step.end = notes_.size();
  steps_.push_back(step);
}

void Undo::save_object(const Effect& effect, Object& object, Step* step) {
  if (is_small(object) || effect.type == EffectType::kCountDistinct) {
    const bool compact = object.is_collection() && !object.cold();
    step->old = Object::copy_of(object, compact ? copy_compact(object.collection()) : Collection{});
    copied_bytes_ += step->old->memory();
  } else if (!needs_value(effect.type)) {
    Object* stand_in = Object::create_string(effect.key.bytes, {}, 0);
    stand_in->set_version(object.version());
    step->old = keyspace_.exchange(effect.db, effect.key, stand_in);
  } else {
    step->whole = false;
    step->version = object.version();
    step->expire_at_ms = object.expire_at_ms();
    if (!object.is_collection()) {
      note_range(effect, object, &notes_);
    } else if (effect.type != EffectType::kSetExpiry) {
      note_edit(effect.type, effect.value, object.collection(), &notes_);
    }
  }
  object.set_saved_in_parts(!step->whole);
}

// Consumes `edited`, which is null if the effect took the last element of a collection.
Object* Undo::reverted(const Step& step, std::string_view key, Object* edited) const {
  Reader note(std::string_view(notes_).substr(step.note_at, step.end - step.note_at));
  const ObjectType type = edited != nullptr ? edited->type() : edited_type(step.effect);
  const uint32_t access = edited != nullptr ? edited->access() : keyspace_.use_clock().used(0);
  Object* object;
  if (type == ObjectType::kString) {
    object = revert_range(note, edited, step.expire_at_ms);
  } else {
    Collection value = edited != nullptr ? Object::destroy_around_collection(edited)
                                         : collection_type(type).create();
    if (!note.at_end()) revert_edit(step.effect, note, keyspace_.limits(), &value);
    object = Object::create_collection(key, type, value, step.expire_at_ms);
  }
  HF_ASSERT(note.ok() && note.at_end());
  object->set_access(access);
  object->set_version(step.version);
  return object;
}

void Undo::take_back(Seq last) noexcept {
  if (mutant(Mutant::kForgetUndoStep) && steps_.size() > 1) steps_.erase(steps_.begin());
  for (auto step = steps_.rbegin(); step != steps_.rend(); ++step) {
    const KeyRef key = key_of(*step);
    Object* changed = keyspace_.exchange(step->db, key, step->old, last);
    if (step->effect == EffectType::kRename) {
      const KeyRef old_key = keyspace_.key({&notes_[step->note_at], step->end - step->note_at});
      changed->set_version(step->version);
      keyspace_.exchange(step->db, old_key, Object::into_renamed(changed, old_key.bytes), last);
    } else if (!step->whole) {
      keyspace_.exchange(step->db, key, reverted(*step, key.bytes, changed));
    } else if (changed != nullptr) {
      keyspace_.garbage().add(changed);
    }
  }
  if (!steps_.empty() && keyspace_.dirty_keys() != nullptr) keyspace_.dirty_keys()->rewind(listed_);
  if (feeds_) keyspace_.catalog().set_feeds(std::move(*feeds_), keyspace_.catalog().feeds_at());
  clear();
}

void Undo::keep() {
  for (const Step& step : steps_) {
    if (step.old != nullptr) keyspace_.garbage().add(step.old);
  }
  clear();
}

void Undo::clear() {
  constexpr size_t kKeptBytes = 16 << 10;  // of each buffer, for the next entry
  steps_.clear();
  notes_.clear();
  if (steps_.capacity() * sizeof(Step) > kKeptBytes) steps_.shrink_to_fit();
  if (notes_.capacity() > kKeptBytes) notes_.shrink_to_fit();
  copied_bytes_ = 0;
  begun_ = false;
  keyspace_.parts().attempt = 0;
  feeds_.reset();
}

}  // namespace holdfast
