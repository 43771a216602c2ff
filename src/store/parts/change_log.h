// ChangeLog: a large hash, set, sorted set or string as the device keeps it: effects that, applied
// to nothing, give the value. They begin with a *base*, which is the value in pieces, and go on
// with every change since. So a checkpoint writes only what has changed.
//
// The base is made while commands go on. Their changes lie between its pieces, and each piece has
// its elements as they were at that point (collection_pieces.h).
//
// Threads: the keyspace's.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>

#include "store/effects/effect_type.h"
#include "store/parts/parts.h"

namespace holdfast {

class ChangeLog {
 public:
  // A log whose base is still to be made, in parts of `part_bytes`.
  explicit ChangeLog(size_t part_bytes)
      : parts_(std::make_shared<Parts>()), part_bytes_(part_bytes) {}
  // A log that was read from the device.
  ChangeLog(size_t part_bytes, Parts& parts, uint64_t stale_bytes)
      : parts_(parts.shared_from_this()),
        part_bytes_(part_bytes),
        stale_bytes_(stale_bytes),
        whole_(true) {}
  ~ChangeLog() { Parts::let_go(std::move(parts_)); }
  ChangeLog(const ChangeLog&) = delete;
  ChangeLog& operator=(const ChangeLog&) = delete;

  Parts& parts() const { return *parts_; }
  // `grew`: the effect made the value longer, so it has probably replaced nothing. The operands of
  // kWriteRange are a varint for the offset, and the bytes. True when a new part was begun.
  bool append(EffectType type, std::string_view operands, bool grew);

  // The base is complete.
  bool whole() const { return whole_; }
  // Appends the next piece of the base. `piece` is given where the last one ended and how many
  // bytes to append, and gives where the next one begins; 0 at the end.
  void extend_base(const std::function<uint64_t(uint64_t place, size_t bytes)>& piece);
  // A new base would be much shorter than this log, of a value that takes so much memory.
  bool worn(size_t memory) const;
  // So much has changed since the last checkpoint that a new base costs the next one less.
  bool outgrew(size_t memory) const { return whole_ && unwritten_bytes_ > memory; }
  void written() { unwritten_bytes_ = 0; }

 private:
  std::shared_ptr<Parts> parts_;
  const size_t part_bytes_;
  Part* open_ = nullptr;  // the last part, while more fits into it
  size_t open_capacity_ = 0;
  uint64_t stale_bytes_ = 0;  // of effects that have replaced or removed something
  uint64_t unwritten_bytes_ = 0;
  uint64_t place_ = 0;
  bool whole_ = false;
};

}  // namespace holdfast
