// A key with what is computed from it once: its slot and its hash.
//
// Slots are Redis Cluster's: CRC16 (XMODEM) of the key, or of the part between the first '{' and
// the next '}' when that part is not empty, modulo 16384.
#pragma once

#include <cstdint>
#include <cstring>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"

namespace holdfast {

struct KeyRef {
  std::string_view bytes;  // not owned
  uint64_t hash = 0;       // XXH3 under the keyspace's seed: decides the place in a slot's table
  SlotId slot = 0;
};

struct SlotRange {
  SlotId first = 0;
  SlotId last = 0;  // included
  bool has(SlotId slot) const { return first <= slot && slot <= last; }
  bool operator==(const SlotRange&) const = default;
};

inline constexpr SlotRange kAllSlots{0, kSlotCount - 1};

// As in "0-99 200-200".
std::string slots_text(const std::vector<SlotRange>& slots);
// As people type them: 100, 0-99, 0..99.
std::optional<SlotRange> parse_slots(std::string_view text);
// Of a text as slots_text() makes it; false: it is none.
bool parse_slots(std::string_view text, std::vector<SlotRange>* slots);
// Joined with the last of them, if it is next to that.
void add_slot(std::vector<SlotRange>* slots, SlotId slot);

uint16_t crc16(std::string_view bytes);
SlotId slot_of(std::string_view key);

// In a cluster, database 0 is spread over all slots, and every other database belongs whole to one.
// The step is the golden section of the slots, so that neighbouring databases lie far apart.
constexpr SlotId database_slot(int db) { return static_cast<SlotId>(db * 10125 % kSlotCount); }
// The slot whose shard has a key of that database. `slot` is the one that the key hashes to.
constexpr SlotId owning_slot(int db, SlotId slot) { return db == 0 ? slot : database_slot(db); }
// The database that belongs to the slot, or 0 if none does.
constexpr DbId database_at(uint32_t slot) {
  for (DbId db = 1; db < kDbCount; ++db) {
    if (database_slot(db) == slot) return db;
  }
  return 0;
}
// The number of a database, as SELECT takes it.
std::optional<int> parse_database(std::string_view text);
// The log of this slot's shard has the users and settings that all nodes share.
inline constexpr SlotId kSharedSlot = 0;

uint64_t hash_of(std::string_view key, uint64_t seed);

inline KeyRef make_key(std::string_view key, uint64_t seed) {
  return {key, hash_of(key, seed), slot_of(key)};
}

// REQUIRES: size >= sizeof(Word).
template <typename Word>
bool same_words(const char* a, const char* b, size_t size) {
  const auto difference = [&](size_t at) {
    Word word_a, word_b;
    std::memcpy(&word_a, a + at, sizeof word_a);
    std::memcpy(&word_b, b + at, sizeof word_b);
    return word_a ^ word_b;
  };
  const size_t last = size - sizeof(Word);
  for (size_t at = 0; at < last; at += sizeof(Word)) {
    if (difference(at) != 0) return false;
  }
  return difference(last) == 0;
}

// a == b, for names, which are short. memcmp loads more than they have under a mask: beside a page
// that is not mapped that takes the processor 80 ns.
inline bool same_text(std::string_view a, std::string_view b) {
  constexpr size_t kShort = 64;
  if (a.size() != b.size()) return false;
  if (a.empty() || a.size() > kShort) return a == b;
  if (a.size() >= 8) return same_words<uint64_t>(a.data(), b.data(), a.size());
  if (a.size() >= 4) return same_words<uint32_t>(a.data(), b.data(), a.size());
  return same_words<uint8_t>(a.data(), b.data(), a.size());
}

}  // namespace holdfast
