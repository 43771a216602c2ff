// Sets: a small one of integers only is an intset, another small one a listpack, a large one a
// SetTable or a PagedTable.
#pragma once

#include <bitset>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/random.h"
#include "store/collection_type.h"
#include "store/parts/paged_table.h"
#include "store/types/listpack.h"
#include "store/types/set_table.h"

namespace holdfast {

extern const CollectionType kSetType;

uint64_t set_size(const Collection& set);
bool set_contains(const Collection& set, std::string_view member);

// Goes through all members. The set must not change meanwhile; a view lives until next().
class SetCursor {
 public:
  explicit SetCursor(const Collection& set);
  // At the next member, first at the first one; false behind the last.
  bool next();
  std::string_view member() const { return member_; }

 private:
  const Collection set_;
  uint64_t at_ = 0;  // index or position
  SetTable::Table::Iterator entries_;
  std::unique_ptr<PagedTable::Cursor> paged_;
  IntScratch scratch_;
  std::string_view member_;
};

// A member drawn with equal chances; an integer is printed into `scratch`. REQUIRES: not empty.
std::string_view set_random(const Collection& set, Random& random, IntScratch& scratch);

// Null unless the set is a SetTable.
const SetTable* set_table(const Collection& set);

// A set that is being made, outside of any key: of members that come one by one.
class SetBuilder {
 public:
  explicit SetBuilder(const CollectionLimits& limits);  // which outlive it
  explicit SetBuilder(CollectionLimits&& limits) = delete;
  ~SetBuilder();
  SetBuilder(const SetBuilder&) = delete;
  SetBuilder& operator=(const SetBuilder&) = delete;

  // Room for so many, if that is more than a small one has.
  void expect(uint64_t members);
  bool add(std::string_view member);  // false when it is there already
  const Collection& set() const { return set_; }
  Collection take();

 private:
  const CollectionLimits& limits_;
  Collection set_;
  std::bitset<2048> seen_;  // by the hashes of members; most new ones then need no search
};

// Appends a set as CollectionType::encode does. `members` has `count` different ones, each from
// put_bytes().
void encode_set_of(std::string_view members, uint64_t count, std::string* out);

}  // namespace holdfast
