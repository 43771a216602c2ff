// RdbLargeValue: turns a value of an RDB file into ordinary commands, an element at a time, so that
// neither the reader nor the server that runs them needs all of it at once.
//
// Any bytes are safe to read.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "store/rdb/rdb_piece.h"
#include "store/rdb/rdb_walk.h"

namespace holdfast {

class RdbLargeValue {
 public:
  // Null for a type that is one string in the file, or that Holdfast lacks. `producers`: see
  // kRdbProducersField.
  static std::unique_ptr<RdbLargeValue> of(uint8_t type, bool of_valkey, std::string producers);
  virtual ~RdbLargeValue() = default;

  // Adds at most one element to the piece, and returns true at the end of the value. If the walk
  // fails, nothing has changed, so the step can be repeated with more bytes.
  virtual bool step(RdbWalk& in, RdbPiece& piece) = 0;
};

}  // namespace holdfast
