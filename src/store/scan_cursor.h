// The cursors that SCAN, HSCAN, SSCAN and ZSCAN answer, and are given to go on.
//
// A place in a table says something only where names are hashed with the same seed. Another process
// has another seed, so a cursor carries a mark of it. After a restart, a failover or a move, the
// cursor is *foreign*, and the scan of that table restarts. So nothing that is there all along is
// left out. The cursor also counts its restarts: see restarts_now().
//
// Clients keep cursors as they like, and Lua prints only 14 digits of a number. So those that a
// client sees are below 10^14.
#pragma once

#include <algorithm>
#include <cstdint>

#include "base/assert.h"
#include "base/random.h"
#include "base/types.h"

namespace holdfast {

inline constexpr uint64_t kCursorLimit = 100'000'000'000'000;

inline uint64_t mark_of_seed(uint64_t seed, int bits) {
  return seed * 0x9e3779b97f4a7c15ULL >> (64 - bits);
}

// Whether a node restarts the scan of a table with `size` entries for a foreign cursor. If not, it
// returns the same cursor and no entries.
//
// A scan whose calls alternate between nodes would never end if each of them restarted it. So they
// back off: the first restart is certain, and each makes the next four times less likely, until one
// node has the time to finish. No scan needs more calls than the table has entries.
inline bool restarts_now(uint32_t restarts, uint64_t size, Random& random) {
  HF_ASSERT(restarts < 32);
  const uint64_t odds = std::min(uint64_t{1} << (2 * restarts), size);
  return odds <= 1 || random.one_in(odds);
}

// The cursor of SCAN. Bits 0-13 are the slot, 14-16 the restarts in that slot, 17-30 the place in
// the slot's table, and 31-43 the mark. Bit 46 is set in all but the last cursor, 0: by it a
// gateway tells a cursor that names a slot from those of other servers. Bit 47 stays between
// gateways and nodes: see kInOrder.
struct ScanCursor {
  static constexpr int kSlotBits = 14;
  static constexpr int kPlaceBits = 14;
  static constexpr uint32_t kMaxRestarts = 7;
  static constexpr uint64_t kNamesSlot = uint64_t{1} << 46;
  // Of who goes by slots, not by nodes: the scan ends at a slot that is not served here, and is to
  // go on where it is. Slots that move meanwhile are met all the same.
  static constexpr uint64_t kInOrder = uint64_t{1} << 47;
  // The end of such a scan, of all slots.
  static constexpr uint64_t kEnd = kNamesSlot | kInOrder | ((uint64_t{1} << 38) - 1);
  static_assert(1 << kSlotBits == kSlotCount);

  SlotId slot = 0;
  // In the table's 32 bits. The last 18 are always 0: what lies between is scanned in one go.
  uint32_t place = 0;

  static bool names_slot(uint64_t cursor) { return (cursor & kNamesSlot) != 0; }
  static SlotId slot_of(uint64_t cursor) { return static_cast<SlotId>(cursor & (kSlotCount - 1)); }
  static uint32_t restarts_of(uint64_t cursor) {
    return static_cast<uint32_t>(cursor >> kSlotBits & kMaxRestarts);
  }
  // `seed`: that keys are hashed with here.
  static bool is_foreign(uint64_t cursor, uint64_t seed) {
    return place_of(cursor) != 0 && (cursor & ~(kNamesSlot | kInOrder)) >> kMarkAt != mark_of(seed);
  }
  // Any number can be read, as clients may send any.
  static ScanCursor read(uint64_t cursor, uint64_t seed) {
    return {slot_of(cursor), is_foreign(cursor, seed) ? 0 : place_of(cursor)};
  }
  uint64_t value(uint64_t seed) const {
    const uint64_t high = place >> (32 - kPlaceBits);
    return kNamesSlot | mark_of(seed) << kMarkAt | high << kPlaceAt | slot;
  }
  // Adds the restarts of that slot to a cursor that is still in it.
  static uint64_t with_restarts(uint64_t cursor, SlotId of_slot, uint32_t restarts) {
    if (slot_of(cursor) != of_slot || place_of(cursor) == 0) return cursor;
    return cursor | uint64_t{std::min(restarts, kMaxRestarts)} << kSlotBits;
  }
  // Where a scan goes on that has come to that slot; 0: it is over.
  static uint64_t at_slot(int slot) {
    return slot < kSlotCount ? kNamesSlot | static_cast<uint64_t>(slot) : 0;
  }

 private:
  static constexpr int kPlaceAt = 17, kMarkAt = kPlaceAt + kPlaceBits, kMarkBits = 13;
  static_assert(kMaxRestarts + 1 == 1 << (kPlaceAt - kSlotBits));
  static_assert(kNamesSlot + (uint64_t{1} << (kMarkAt + kMarkBits)) < kCursorLimit);

  static uint32_t place_of(uint64_t cursor) {
    return static_cast<uint32_t>(cursor >> kPlaceAt << (32 - kPlaceBits));
  }
  static uint64_t mark_of(uint64_t seed) {
    constexpr uint64_t kOfEnd = (kEnd & ~(kNamesSlot | kInOrder)) >> kMarkAt;
    const uint64_t mark = mark_of_seed(seed, kMarkBits);
    return mark == kOfEnd ? mark + 1 : mark;
  }
};

// The cursor of HSCAN, SSCAN and ZSCAN. Bits 0-19 are the place, 20-41 the mark, and 42-45 the
// restarts. The mark's highest bit is set, so the bare places that older releases give are foreign.
struct MemberCursor {
  static constexpr int kPlaceBits = 20;
  static constexpr uint32_t kMaxRestarts = 15;
  // A cursor can name the multiples of this among the table's 2^32 positions.
  static constexpr uint32_t kStep = 1U << (32 - kPlaceBits);

  uint32_t place = 0;
  uint32_t mark = 0;
  uint32_t restarts = 0;

  static uint32_t mark_of(uint64_t seed) {
    return static_cast<uint32_t>(mark_of_seed(seed, kMarkBits)) | 1U << (kMarkBits - 1);
  }
  // Any number can be read, as clients may send any.
  static MemberCursor read(uint64_t cursor) {
    return {static_cast<uint32_t>(cursor) * kStep,
            static_cast<uint32_t>(cursor >> kPlaceBits & ((1U << kMarkBits) - 1)),
            static_cast<uint32_t>(cursor >> kRestartsAt & kMaxRestarts)};
  }
  bool is_foreign(uint64_t seed) const { return place != 0 && mark != mark_of(seed); }
  // The place 0 ends the scan.
  uint64_t value() const {
    HF_ASSERT(place % kStep == 0);
    if (place == 0) return 0;
    return uint64_t{std::min(restarts, kMaxRestarts)} << kRestartsAt |
           uint64_t{mark} << kPlaceBits | place / kStep;
  }

 private:
  static constexpr int kMarkBits = 22, kRestartsAt = kPlaceBits + kMarkBits;
  static_assert((uint64_t{kMaxRestarts} + 1) << kRestartsAt < kCursorLimit);
};

}  // namespace holdfast
