// RdbLargeDump: a large value as an RDB file has it, made in steps while commands go on changing
// it. The bytes show the value as it was at the beginning.
//
// Threads: the keyspace's.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "store/keyspace.h"
#include "store/rdb/rdb_value.h"

namespace holdfast {

class RdbLargeDump {
 public:
  enum class Step : uint8_t {
    kMore,
    kWaits,  // for the device
    kEnd,
    kLost,  // The database was flushed.
  };

  // Null: the value has to be taken in one step, by dump_value(). The keyspace outlives the result.
  static std::unique_ptr<RdbLargeDump> of(const Object& object, Keyspace& keyspace,
                                          RdbDialect dialect);
  virtual ~RdbLargeDump() = default;

  // Appends the next bytes, if there are some yet; the first is the type. Throws ValueUnreadable.
  virtual Step step(std::string* out) = 0;

  // For Redis 7.0, the steps of a hash put the expiries of its fields here instead.
  std::vector<FieldExpiry> left_out;
};

}  // namespace holdfast
