// ColdObjects: the objects of a keyspace whose values are on the device only. Brings such values
// back into memory, and forgets those that were not used for long.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "store/key.h"
#include "store/large_sorted_sets.h"
#include "store/object.h"
#include "store/slot_table.h"

namespace holdfast {

class Keyspace;
class ValueBuilder;

class ColdObjects {
 public:
  static constexpr uint64_t kMinBytes = 64;  // of a value that is worth forgetting

  explicit ColdObjects(Keyspace& keyspace) : keyspace_(keyspace) {}

  // Gives the value in a record, and waits for it. Without a source no value may be cooled.
  using Source =
      std::function<Result<std::string>(DbId db, const KeyRef& key, const Object& object)>;
  void set_source(Source source) { source_ = std::move(source); }
  // The value, which stays on the device. Throws ValueUnreadable. REQUIRES: object.cold().
  std::string read(DbId db, const Object& object) const;
  // An object in no table; null if `value` is none of that type.
  Object* decode(std::string_view key, ObjectType type, std::string_view value,
                 int64_t expire_at_ms) const;
  // True once any value was cooled.
  bool may_exist() const { return may_exist_; }
  uint64_t count() const { return count_; }
  // The value has been read from `ref`: taken, if that is still where the object's value is.
  void warm(DbId db, const KeyRef& key, RecordRef ref, std::string_view value);
  // The same of a value in parts, all of which the builder has. False: they are not a whole value.
  bool warm(DbId db, const KeyRef& key, const Hold& hold, ValueBuilder& builder);
  // Puts the object of a record into the keyspace without its value; see Object::create_cold().
  Object* put(DbId db, const KeyRef& key, ObjectType type, uint64_t size, int64_t expire_at_ms,
              int64_t field_due_ms = INT64_MAX);
  // Visits up to `limit` of a slot's hashes that have due fields, so that they can be read
  // together.
  void visit_due_hashes(DbId db, SlotId slot, int64_t now_ms, uint32_t limit,
                        const std::function<void(const Object*)>& visit) const;
  // Looks at the next objects, some tens, and forgets the values of those that were not used since
  // the last look, if `may_go` allows it. Gives the bytes freed, of which large collections are
  // left to the Garbage.
  uint64_t cool_some(const std::function<bool(DbId, Object&)>& may_go);
  // Rounds that cool_some() has made through all keys.
  uint64_t rounds() const { return rounds_; }
  LargeSortedSets& sorted_sets() { return sorted_sets_; }
  const Object* sorted_set_near_limit() const;  // null: none is known to be

 private:
  friend class Keyspace;  // keeps the count, and warms what it is about to change (K4)

  bool take_value(DbId db, const KeyRef& key, ObjectPlace* place, std::string_view value);
  void take_object(DbId db, const KeyRef& key, ObjectPlace* place, Object* warm);
  void note_size(DbId db, const Object& object);
  Object* read_parts(const Object& object) const;
  void warm_now(DbId db, const KeyRef& key, ObjectPlace* place);

  Keyspace& keyspace_;
  Source source_;
  bool may_exist_ = false;
  uint64_t count_ = 0;
  DbId hand_db_ = 0;  // the clock's hand: a database, and a scan's cursor in it
  uint64_t hand_cursor_ = 0;
  uint64_t rounds_ = 0;
  std::vector<Object*> candidates_;
  LargeSortedSets sorted_sets_;
};

}  // namespace holdfast
