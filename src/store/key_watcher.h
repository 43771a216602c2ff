// KeyWatcher: is told which keys of a keyspace may have changed, so that something can be derived
// from their values. It hears of every cause: commands, the log of a primary, snapshots, rollback.
//
// It is called in the middle of a change, so it only takes notes, and looks at the keys later.
#pragma once

#include <string_view>

#include "base/types.h"
#include "store/key.h"

namespace holdfast {

class KeyWatcher {
 public:
  virtual ~KeyWatcher() = default;
  // The key was made, changed or erased.
  virtual void changed(DbId db, std::string_view key) = 0;
  // All keys in these slots were erased.
  virtual void emptied(DbId db, const SlotRange& slots) = 0;
};

}  // namespace holdfast
