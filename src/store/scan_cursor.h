// ScanCursor: what SCAN answers, and is given to go on: a slot, and a place in the slot's table.
//
// A place says something only where keys are hashed with the same seed. Another process, after a
// restart, a failover or when the slot has moved, has another one: it begins the slot anew, which a
// mark of the seed shows. So nothing that is there all along is left out.
//
// Clients keep cursors as they like, and Lua prints only 14 digits of a number. So those that a
// client sees are below 10^14: bits 0-13 are the slot, 14-30 the place, and 31-43 the mark. Bit 46
// is set in all but the last cursor, 0: by it a gateway tells a cursor that names a slot from those
// of other servers. Bit 47 stays between gateways and nodes: see kInOrder.
#pragma once

#include <cstdint>

#include "base/types.h"

namespace holdfast {

struct ScanCursor {
  static constexpr int kSlotBits = 14;
  static constexpr int kPlaceBits = 17;
  static constexpr uint64_t kNamesSlot = uint64_t{1} << 46;
  // Of who goes by slots, not by nodes: the scan ends at a slot that is not served here, and is to
  // go on where it is. Slots that move meanwhile are met all the same.
  static constexpr uint64_t kInOrder = uint64_t{1} << 47;
  // The end of such a scan, of all slots.
  static constexpr uint64_t kEnd = kNamesSlot | kInOrder | ((uint64_t{1} << 38) - 1);
  static_assert(1 << kSlotBits == kSlotCount);

  SlotId slot = 0;
  // In the table's 32 bits. The last 15 are always 0: what lies between is scanned in one go.
  uint32_t place = 0;

  static bool names_slot(uint64_t cursor) { return (cursor & kNamesSlot) != 0; }
  static SlotId slot_of(uint64_t cursor) { return static_cast<SlotId>(cursor & (kSlotCount - 1)); }
  // Any number can be read, as clients may send any. `seed`: that keys are hashed with here.
  static ScanCursor read(uint64_t cursor, uint64_t seed) {
    const bool known = (cursor & ~(kNamesSlot | kInOrder)) >> kMarkAt == mark_of(seed);
    const uint64_t place = cursor >> kSlotBits & ((1U << kPlaceBits) - 1);
    return {slot_of(cursor), known ? static_cast<uint32_t>(place << (32 - kPlaceBits)) : 0};
  }
  uint64_t value(uint64_t seed) const {
    const uint64_t high = place >> (32 - kPlaceBits);
    return kNamesSlot | mark_of(seed) << kMarkAt | high << kSlotBits | slot;
  }
  // Where a scan goes on that has come to that slot; 0: it is over.
  static uint64_t at_slot(int slot) {
    return slot < kSlotCount ? kNamesSlot | static_cast<uint64_t>(slot) : 0;
  }

 private:
  static constexpr int kMarkAt = kSlotBits + kPlaceBits, kMarkBits = 13;
  static_assert(kNamesSlot + (uint64_t{1} << (kMarkAt + kMarkBits)) < 100'000'000'000'000);

  static uint64_t mark_of(uint64_t seed) {
    constexpr uint64_t kOfEnd = (kEnd & ~(kNamesSlot | kInOrder)) >> kMarkAt;
    const uint64_t mark = seed * 0x9e3779b97f4a7c15ULL >> (64 - kMarkBits);
    return mark == kOfEnd ? mark + 1 : mark;
  }
};

}  // namespace holdfast
