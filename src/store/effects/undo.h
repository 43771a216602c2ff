// Undo: takes back the effects of one entry, as long as nobody outside has seen them.
//
// Before an effect is applied, its key is saved in the cheapest of three ways:
//   - a small object, or one whose value is on the device only, is copied;
//   - a large object that the effect replaces or erases is set aside as it is;
//   - of a large object that the effect edits, the parts that change are noted (edit_notes.h).
// A rename saves its new key so, and is taken back by renaming again.
// So the cost follows the size of the change, not that of the value. Once a key is saved whole,
// further effects on it cost nothing.
//
// Invariants:
//   U1  after take_back() each key has the contents, expiry and version (Object::Version) that it
//       had, and the list of changed keys is as it was. A checkpoint cannot tell that anything
//       happened, so the log needs no trace of it.
//   U2  no checkpoint begins or advances between the first save() and keep() or take_back().
//
// Threads: the keyspace's.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/effects/effect.h"
#include "store/keyspace.h"

namespace holdfast {

class Undo {
 public:
  explicit Undo(Keyspace& keyspace) : keyspace_(keyspace) {}
  Undo(const Undo&) = delete;
  Undo& operator=(const Undo&) = delete;

  void begin() {
    begun_ = true;
    keyspace_.parts().attempt = ++attempts_;
  }
  bool is_begun() const { return begun_; }
  // To be called right before the effect is applied as part of entry `seq`. If it throws
  // std::bad_alloc, nothing has changed. REQUIRES: the effect has a key or sets the feeds; a value
  // that it edits is in memory.
  void save(const Effect& effect, Seq seq);
  // One of these two ends the entry. `last`: the one before it, if it is not going to exist.
  void keep();
  void take_back(Seq last = UINT64_MAX) noexcept;

  // Memory for copies and notes. Objects that were set aside had theirs before.
  size_t bytes() const { return notes_.size() + copied_bytes_ + steps_.size() * sizeof(Step); }
  // Calls visit(effect), without its value, at least for the first effect on each key and for each
  // one that made a key.
  template <typename Visit>
  void visit(const Visit& visit) const {
    for (const Step& step : steps_) visit(Effect::edit(step.effect, step.db, key_of(step), {}));
  }

 private:
  struct Step {
    EffectType effect;
    DbId db;
    bool whole = true;
    size_t key_at = 0, note_at = 0, end = 0;  // in notes_
    Object* old = nullptr;                    // if whole; null: the key was absent
    Object::Version version = {};  // if not whole, like the expiry; of a rename, the old key's
    int64_t expire_at_ms = 0;
  };

  KeyRef key_of(const Step& step) const {
    return keyspace_.key({notes_.data() + step.key_at, step.note_at - step.key_at});
  }
  void save_object(const Effect& effect, Object& object, Step* step);
  Object* reverted(const Step& step, std::string_view key, Object* edited) const;
  void clear();

  Keyspace& keyspace_;
  std::vector<Step> steps_;
  std::string notes_;
  size_t copied_bytes_ = 0;
  bool begun_ = false;
  uint64_t attempts_ = 0;
  DirtyKeys::Mark listed_;      // before the first step
  std::optional<Feeds> feeds_;  // as they were, if they changed
};

}  // namespace holdfast
