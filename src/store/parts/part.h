// Part: a piece of a large value, which has a record of its own on the device.
//
// The parts of a list or stream are its *pages*: one listpack each, or one large element. A hash or
// set can have pages too (paged_table.h). Other parts hold effects (change_log.h).
// docs/internals/PARTS.md shows how they work together.
#pragma once

#include <cstdint>
#include <stdexcept>
#include <string_view>
#include <vector>

#include "base/types.h"
#include "store/types/stream/stream_id.h"
#include "store/value_type.h"

namespace holdfast {

// A value cannot be read from the device: thrown by what needs it, answered as an error.
struct ValueUnreadable : std::runtime_error {
  using std::runtime_error::runtime_error;
};

// More of a value is needed at once than memory.limit allows.
struct ValueTooLarge : std::length_error {
  ValueTooLarge() : std::length_error("memory.limit") {}
};

inline bool is_queue(ObjectType type) {
  return type == ObjectType::kList || type == ObjectType::kStream;
}
inline bool is_hash_or_set(ObjectType type) {
  return type == ObjectType::kHash || type == ObjectType::kSet;
}

// A stream's log of pending entries has parts of this type, because they hold effects as a hash's
// do.
inline constexpr ObjectType kPendingLog = ObjectType::kHash;

// What is known of a part while its bytes are on the device only.
struct PartLabel {
  uint64_t number = 0;        // by which a head names its record; unique in a shard's store
  uint32_t size = 0;          // of its bytes
  uint32_t count = 0;         // of a page's elements; 0: it is one large element, or no page
  StreamId id, last;          // of a stream's block, and of its last live entry
  uint32_t from = 0, to = 0;  // the positions that a page of a hash or set is for
  int64_t due_ms = 0;         // when the first of its fields expires; 0: none does

  bool operator==(const PartLabel&) const = default;
};

inline bool is_table_page(ObjectType type, const PartLabel& label) {
  return is_hash_or_set(type) && label.count > 0;
}
inline bool is_page(ObjectType type, const PartLabel& label) {
  return is_queue(type) || is_table_page(type, label);
}

// A place in a circular list, which the place can leave without knowing the list.
struct PartLink {
  PartLink* older = this;
  PartLink* newer = this;

  PartLink() = default;
  ~PartLink() { leave(); }
  PartLink(const PartLink&) = delete;
  PartLink& operator=(const PartLink&) = delete;

  bool alone() const { return newer == this; }
  void leave() {
    older->newer = newer;
    newer->older = older;
    older = newer = this;
  }
  void go_before(PartLink& place) {
    leave();
    older = place.older;
    newer = &place;
    older->newer = place.older = this;
  }
};

class Excerpt;
class Parts;

struct Part : PartLink, PartLabel {
  static constexpr uint64_t kAlive = UINT64_MAX;
  // A patched page has a ref from here on until it has a record, so it is found, fetched and
  // pinned like any other. No engine sees such a ref.
  static constexpr RecordRef kFirstPatchRef = uint64_t{1} << 63;

  Part* prev = nullptr;  // in its value, where dead parts count too
  Part* next = nullptr;
  Parts* owner = nullptr;
  uint64_t born = 0, died = kAlive;  // versions of the owner
  RecordRef ref = 0;                 // 0: it has no record yet
  uint64_t lacks = 0;                // the number of a search that found nothing in it
  char* data = nullptr;              // null: it is on the device only
  Excerpt* excerpt = nullptr;        // It is owned, and null unless a page has one (excerpt.h).
  uint32_t heirs = 0;                // the patched pages that rest on this one
  uint32_t room = 0;                 // bytes of its memory in front of `data`
  bool moving = false;               // its record is being written anew
  bool fetching = false;
  bool unwritten = false;  // it counts for PartStore::unwritten_bytes() or changed_page_bytes()
  enum Kept : uint8_t { kNo, kWanted, kRecent } kept = kNo;  // in which list of its PartStore
  bool edited = false;      // it took the place of another page of a hash or set
  bool read_ahead = false;  // the parts that follow it were asked for

  bool has_record() const { return ref != 0 && ref < kFirstPatchRef; }
  std::string_view bytes() const { return {data, size}; }
  char* memory() const { return data - room; }  // from slabs::allocate()
};

// One draw from a hash or set. The position chooses the page, and the chance chooses its entry.
struct PageDraw {
  uint32_t position, chance;
};

// Thrown in place of a read that would hold up the thread; see PartStore::defer_reads().
struct PageIsCold {
  const Part* page;
  std::vector<Part*> needed = {};    // all pages that are, if the thrower knows them
  std::vector<PageDraw> draws = {};  // or these from the page's table, whose pages are too many
  // If this is set, it is enough to count the fields that are due by then: those of the needed
  // pages, or else of the whole table.
  int64_t due_by_ms = 0;
};

// From slabs::allocate().
char* copy_bytes(std::string_view bytes);

}  // namespace holdfast
