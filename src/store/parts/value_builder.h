// ValueBuilder: makes a value in memory from its parts, one at a time.
//
// Threads: the keyspace's.
#pragma once

#include <memory>
#include <string_view>

#include "base/large_block.h"
#include "options/collection_limits.h"
#include "store/object.h"
#include "store/parts/part_records.h"
#include "store/parts/parts.h"

namespace holdfast {

// Returns the earliest expiry that a part of a change log gives to a field, or INT64_MAX.
int64_t earliest_field_expiry_ms(std::string_view changes);

class ValueBuilder {
 public:
  // `size`: as the head has it. `parts`: those that will be added. `at_once`: nobody else needs the
  // thread, so a sorted set is put in order at the end, which is several times faster.
  ValueBuilder(ObjectType type, uint64_t size, Parts& parts, const CollectionLimits& limits,
               bool at_once);
  // Of a PagedTable.
  ValueBuilder(const Head& head, Parts& pages, const CollectionLimits& limits);
  ~ValueBuilder();
  ValueBuilder(const ValueBuilder&) = delete;
  ValueBuilder& operator=(const ValueBuilder&) = delete;

  // Makes a part of the room that the table will need; false when there is no more to make.
  // Otherwise the first add_changes() makes all of it.
  bool reserve_some();
  // A sorted set gets no order, so it is good only for an image. REQUIRES: no part was added.
  void omit_order();

  // Each of these says false if what it is given cannot be a part of such a value.
  // The next page, which need not be in memory.
  bool add_page(Part& page);
  // The stream's head is `logged`: add_changes() will be given these parts, behind its pages.
  void expect_log(Parts& log) { log_ = &log; }
  // The next part of a change log.
  bool add_changes(std::string_view bytes);
  // `state`: as the head has it.
  bool finish(std::string_view state);

  // The value, in an object that is in no keyspace. `goes_on`: its changes are to be appended to
  // the parts. Unless finish() said true, it is good only to be freed.
  Object* take(std::string_view key, int64_t expire_at_ms, bool goes_on);

 private:
  bool apply(EffectType type, std::string_view operands);
  uint64_t size_now() const;

  const ObjectType type_;
  const uint64_t size_;
  Parts* log_;  // null: the value has none
  const CollectionLimits limits_;
  Collection value_;
  std::shared_ptr<LargeBlock> text_;  // of a string
  uint64_t text_size_ = 0;
  uint64_t reserved_ = 0;  // elements
  bool orders_ = true;
  uint64_t stale_bytes_ = 0;
};

}  // namespace holdfast
