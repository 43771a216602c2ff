// Index: what one definition makes of the keys of one shard. It is derived from the keyspace, and
// never stored: each copy of the shard builds its own.
//
// Invariants:
//   X1  a key has at most one living row.
//   X2  while complete(), each key that the definition covers has a living row of its present
//       value, and no other key has one. Fields that hide_due_fields() has hidden are no part of
//       that value.
//
// A segment whose rows are mostly dead is *swept*: its living keys are indexed anew, and it is
// freed. That can wait, until the dead rows take twice the memory of the living ones.
//
// Without headroom, a key that changes or is swept gets no new row. A later walk finds it again.
//
// Threads: the keyspace's. Only the two note functions may be called while the keyspace changes.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/lifetime.h"
#include "search/segment.h"
#include "store/distinct_names.h"
#include "store/keyspace.h"
#include "store/linear_table.h"
#include "store/types/live_hash.h"

namespace holdfast::search {

// How values that are on the device only come into memory.
struct ColdReader {
  // `done` runs in a later turn, also if the value could not be read.
  std::function<void(DbId, const KeyRef&, const Object&, std::function<void()> done)> fetch;
  std::function<bool()> has_room;  // in memory, for values that nobody waits for yet
};

// The memory that all indexes of a process may still take. Admitting writes cannot bound them,
// because one small write may add to a thousand indexes, and a build needs no write at all.
struct Headroom {
  uint64_t bytes = UINT64_MAX;
  bool stops_builds = false;      // Indexes that are complete still take in their changes.
  size_t row_room = kMaxRowRoom;  // A key that needs more is left out.

  bool is_spent() const { return bytes == 0; }
  void take(uint64_t taken) { bytes -= std::min(bytes, taken); }
};

// A place among the rows of an index. It stays valid whatever happens to the index.
struct RowPlace {
  uint64_t segment = 0;
  size_t row = 0;
  auto operator<=>(const RowPlace&) const = default;
};

// Some rows of one segment, from `first` up to `end`, which is not included.
struct Window {
  std::shared_ptr<Segment> segment;
  size_t first = 0, end = 0;
};

class Index {
 public:
  struct Failure {
    std::string key, why;
  };

  // The keyspace, the reader and the headroom outlive the index.
  Index(std::shared_ptr<const Definition> definition, Keyspace& keyspace, DbId db,
        const ColdReader& reader, Headroom& headroom);

  const std::shared_ptr<const Definition>& definition() const { return definition_; }
  Keyspace& keyspace() const { return keyspace_; }
  DbId db() const { return db_; }
  // Tells this index from any other, also from one that comes to have its address.
  std::shared_ptr<const bool> identity() const { return lifetime_.alive(); }
  // No row is amended for as long as somebody keeps the result, which also tells indexes apart.
  std::shared_ptr<const bool> hold_rows() const { return hold_; }

  void note_changed(std::string_view key);
  void note_emptied(const SlotRange& slots);

  // Indexes the keys that were noted, and asks `has_time` before each short step. Returns how many
  // it has read.
  size_t catch_up(const std::function<bool()>& has_time);
  bool is_behind() const { return !noted_.empty() || !batch_.keys.empty(); }
  // Whether sweeping has waited for too long, and can go on now.
  bool must_sweep() const;
  // Sweeps while it must, and asks `has_time` before each short step.
  void sweep(const std::function<bool()>& has_time);
  // Takes one short step of building or sweeping. False: there is none to take now.
  bool work();
  // Reads the values that could not be fetched, or with `all` any that are awaited, and waits for
  // the device. Throws ValueUnreadable.
  void read_awaited(bool all);
  // Indexes a hash without its expired fields, where they may not be deleted. `key` may lie in the
  // index's own entry. Returns how many bytes it has read.
  size_t hide_due_fields(std::string_view key, int64_t now_ms);
  // If the clock has been set back since then, those hashes count as changed.
  void reveal_fields(int64_t now_ms);
  // The value as its row has it, valid until the next call. Throws ValueUnreadable.
  // REQUIRES: the key has a living row.
  const Object& value_of(std::string_view key);
  bool complete() const { return !is_behind() && !builds() && needed_ == 0; }
  // The index needs more memory to become complete.
  bool lacks_memory() const { return scan_ && (headroom_.is_spent() || headroom_.stops_builds); }
  double built() const;  // from 0 to 1

  // Up to `most` rows from that place on, which is moved behind them. Nothing at the present end.
  std::optional<Window> next_window(RowPlace* place, size_t most) const;
  const std::vector<std::shared_ptr<Segment>>& segments() const { return segments_; }
  const Failure& last_failure() const { return last_failure_; }
  size_t row_room() const { return headroom_.row_room; }
  size_t memory() const;
  // True only the first time, so that the log has one piece of advice for an index.
  bool takes_advice() { return !std::exchange(is_advised_, true); }

  // As LinearTable::compact(), for the index's copies of the keys.
  uint32_t compact(uint32_t bucket);
  // Frees a part of an index that is no longer used. False when nothing is left.
  bool free_some();

 private:
  struct KeyTraits {
    using Key = KeyRef;
    static std::string_view name(const IndexedKey& key) { return key.name(); }
  };
  struct Awaited {
    bool needed = false;  // The key's row is out of date. Otherwise it is only being swept.
    bool fetching = false;
  };
  // Noted keys that are being indexed, which may take several turns.
  struct Batch {
    std::string keys;
    size_t done_bytes = 0;
    RowPlace fresh;  // The rows from here on were made after all these keys were noted.
    DistinctNames amended;
  };

  bool builds() const { return scan_.has_value() || emptied_.any(); }
  bool may_fetch() const;
  RowPlace end() const;
  size_t catch_up_some();
  void update(const KeyRef& key, bool needed = true, int64_t hidden_by_ms = 0);
  bool amend_row(const IndexedKey& entry, const Object& object);
  std::string read_fields(const Object& object);
  void drop_large_values();
  void add_row(IndexedKey* entry, const KeyRef& key, const Object& object);
  void kill_row(const IndexedKey& entry);
  std::vector<Part*> cold_pages_of(const Object& object) const;
  bool is_cold(const Object& object) const;
  void await(const KeyRef& key, const Object& object, bool needed);
  void stop_awaiting(std::string_view key);
  void scan_some();
  void recheck_some();
  void sweep_some();

  const std::shared_ptr<const Definition> definition_;
  Keyspace& keyspace_;
  const DbId db_;
  const ColdReader& reader_;
  Headroom& headroom_;

  std::vector<std::shared_ptr<Segment>> segments_;  // oldest first
  Segment* open_ = nullptr;                         // takes new rows; null: the next one will
  uint64_t next_number_ = 1;
  LinearTable<IndexedKey, KeyTraits> keys_;
  std::vector<FieldValues> values_;            // of the key at hand
  HashCopy shown_;                             // what value_of() gave last, if it hid fields
  int64_t hidden_by_ms_ = 0;                   // the time of the last hide_due_fields()
  std::set<std::string, std::less<>> hiding_;  // the hashes that are indexed without some fields
  const std::shared_ptr<const bool> hold_ = std::make_shared<bool>();
  Failure last_failure_;
  bool is_advised_ = false;

  std::string noted_;  // keys, as put_bytes() writes them
  Batch batch_;
  size_t step_bytes_ = 0;             // what the step at hand has read of values
  std::optional<uint64_t> scan_ = 0;  // the cursor of the walk through the keyspace
  SlotSet emptied_;                   // Their rows between the next two places are to be checked.
  RowPlace rechecked_, recheck_end_;
  std::deque<uint64_t> to_sweep_;  // segments, by number
  RowPlace swept_;
  std::map<std::string, Awaited, std::less<>> awaited_;
  size_t needed_ = 0, fetching_ = 0;  // of those
  Lifetime lifetime_;
};

}  // namespace holdfast::search
