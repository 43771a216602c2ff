// Holdings: which slots a shard has, and its part in a move of slots, as its own log says
// (docs/internals/REPLICATION_MOVES.md). A part of the keyspace that changes as a whole, by effects
// of type kHold.
//
// Two shards hand slots over by an entry each: the source's says that it gives them, and then the
// target's that it has them. Between the two nobody serves them.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"
#include "store/key.h"
#include "store/log_position.h"

namespace holdfast {

struct HeldSlots {
  SlotRange slots;
  MoveId since = 0;  // that brought them; 0: they were the shard's from the start
  bool operator==(const HeldSlots&) const = default;
};

// Of a shard, in the move that is open. It takes part in one at a time.
struct MovePart {
  enum Role : uint8_t {
    kNone,
    kPulls,  // the slots come here
    kGives,  // they have been copied, and change here no more
  };
  Role role = kNone;
  MoveId move = 0;
  ShardId other = 0;  // source or target
  SlotRange slots;
  // kPulls: the slots before `next` are as the source's log had made them at `at`. What there is of
  // the others is of no use.
  LogPosition at;
  uint32_t next = 0;

  bool operator==(const MovePart&) const = default;
};

struct Holdings {
  bool known = false;  // else the cluster's map says which slots the shard has
  std::vector<HeldSlots> slots;
  MovePart part;
  MoveId last_move = 0;     // the newest that has ended here
  bool last_taken = false;  // the slots went from one shard to the other by it

  bool has(SlotId slot) const {
    return std::ranges::any_of(slots,
                               [slot](const HeldSlots& held) { return held.slots.has(slot); });
  }
  bool has_all(const SlotRange& range) const;
  void add(const HeldSlots& more);
  void remove(const SlotRange& range);
  // But for how far a copy has come.
  bool same_shape(const Holdings& other) const;
  // Of the shard's part in the move, which begins no more.
  void end_part(MoveId move, bool taken);

  std::string encode() const;
  // False when it is none.
  static bool decode(std::string_view bytes, Holdings* into);
  bool operator==(const Holdings&) const = default;
};

}  // namespace holdfast
