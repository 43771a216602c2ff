// Which objects are in parts, and what their heads say.
//
// Threads: the keyspace's.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "options/collection_limits.h"
#include "store/object.h"
#include "store/parts/change_log.h"
#include "store/parts/paged_table.h"
#include "store/parts/part_reader.h"
#include "store/parts/part_records.h"
#include "store/parts/part_store.h"

namespace holdfast {

// Null unless the object is a hash or set in pages. It may be null itself.
inline PagedTable* paged_table(const Object* object) {
  const bool is_paged = object != nullptr && object->encoding() == Encoding::kPaged;
  return is_paged ? paged_table(object->collection()) : nullptr;
}
// The pages of any value that has some; else null.
Parts* any_pages_of(const Object& object);
// The same, but null for a list or stream that is short and has no records.
Parts* pages_of(const Object& object, const CollectionLimits& limits);
// Returns the pages for a Hold. A table that is being cut is cut to its end first.
// REQUIRES: pages_of() gives some.
Parts& pages_to_hold(const Object& object);
// Throws ValueTooLarge if the whole value cannot be in memory at once.
void expect_room_for(const Object& object);

// Where the value keeps its log, which may be null. Null if it is not of a kind that can have one.
std::unique_ptr<ChangeLog>* changes_of(ObjectType type, const Collection& value);
std::unique_ptr<ChangeLog>* changes_of(const Object& object);
// The memory of what its log stands for: the whole value, or the pending entries of a stream.
size_t logged_memory(const Object& object);
// Of a stream that is not large, roughly the memory of its groups; else 0. They would leave memory
// with the stream if that were not in parts.
uint64_t groups_memory(const Object& object, const CollectionLimits& limits);
// Gives a list or stream new pages, which have no records. Returns an object with the old ones, to
// be freed. Throws ValueUnreadable.
Object* leave_parts(Object& object, const CollectionLimits& limits);
// Applies the effect as CollectionType::apply does, and adds it to the collection's log.
void edit_collection(EffectType type, std::string_view operands, const CollectionLimits& limits,
                     Collection* value);
// Adds bytes that are about to be written at an offset to the string's log, if it has one.
void log_range(LargeString& string, uint64_t offset, std::string_view bytes);
// Appends the next piece of the value to its log. REQUIRES: it has one, which is not whole.
void extend_base(const Object& object);

// A value in parts as it was at one moment.
struct FrozenValue {
  Head head;
  Hold hold;
  std::optional<Hold> log = {};  // if head.logged

  // The hold whose parts follow those of `done` in the head; null at the end.
  const Hold* after(const Hold& done) const { return &done == &hold && log ? &*log : nullptr; }
};
// Nothing: the object is not in parts, or its base is still being made. Takes no time, but for the
// groups of a stream, and what is left to cut of a table.
std::optional<FrozenValue> freeze(const Object& object, const PartStore& store,
                                  const CollectionLimits& limits);
// Whether freeze() would give something.
bool in_parts(const Object& object, const PartStore& store, const CollectionLimits& limits);

// The records of a frozen value for another store: first the head, then the parts.
class ValueRecords {
 public:
  // The parts get the numbers behind *last_number, which is moved on. `arrived` is PartReader's.
  ValueRecords(const FrozenValue& value, uint64_t* last_number, std::function<void()> arrived);

  bool at_end() const { return head_.empty() && reader_.at_end() && (!log_ || log_->at_end()); }
  bool ready() { return !head_.empty() || (reader_.at_end() ? *log_ : reader_).ready(); }
  // Appends the next image. Throws ValueUnreadable. REQUIRES: !at_end().
  void take(std::string* out);

 private:
  const ObjectType type_;
  uint64_t number_;
  std::string head_;  // until it is taken
  PartReader reader_;
  std::optional<PartReader> log_;
};

}  // namespace holdfast
