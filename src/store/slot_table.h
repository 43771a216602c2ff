// SlotTable: the keys of one slot of one database. See linear_table.h; the seed is the keyspace's.
#pragma once

#include "store/key.h"
#include "store/linear_table.h"
#include "store/object.h"

namespace holdfast {

struct SlotTableTraits {
  using Key = KeyRef;
  static std::string_view name(const Object& object) { return object.key(); }
};

extern template class LinearTable<Object, SlotTableTraits>;
using SlotTable = LinearTable<Object, SlotTableTraits>;
using ObjectPlace = SlotTable::Place;

}  // namespace holdfast
