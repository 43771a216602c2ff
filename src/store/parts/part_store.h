// PartStore: the parts of a keyspace that have records. It reads them back, forgets their bytes
// when memory is short, and tells the checkpoint which records nothing needs any more.
//
// Invariants (docs/internals/PARTS.md):
//   V1  a head and its parts show the value after exactly one entry, the head's mod_seq.
//   V2  parts are written before their head, and released only after a head without them.
//   V3  a start releases the parts that no head names. A part that is missing is damage.
//   V4  the bytes of a page leave memory only when a finished checkpoint has its record. Those of
//       a change log go as soon as they have a record, because their value is in memory too.
//       A patched page counts as having the record of its base.
//   V5  every page that an effect needs is in memory before the effect begins, or has all the
//       effect's names in its excerpt.
//   V6  a base keeps its record until each page that rests on it is gone, or has a record of its
//       own in a finished checkpoint.
//
// Threads: the keyspace's.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <vector>

#include "base/lifetime.h"
#include "base/status.h"
#include "engine/engine.h"
#include "options/collection_limits.h"
#include "store/parts/excerpt.h"
#include "store/parts/parts.h"

namespace holdfast {

class PartStore {
 public:
  struct Device {
    std::function<Result<std::string>(const RecordKey&)> read;
    std::function<void(const RecordKey&, const Engine::RecordRead&)> fetch;
    std::function<bool(RecordRef)> on_device;
    std::function<void(std::string_view key, const Status&)> damaged;
  };
  // A head's record, with all that is needed to read its value.
  struct StoredHead {
    Hold hold;
    uint64_t size;                 // Head::size
    Seq mod_seq;                   // likewise
    std::optional<Hold> log = {};  // of a stream's pending entries
    uint64_t groups_bytes = 0;     // see groups_memory() in in_parts.h
  };
  struct Released {
    DbId db;
    RecordRef ref;
  };

  // The limits outlive the store.
  explicit PartStore(const CollectionLimits& limits) : limits_(limits) {}
  ~PartStore();
  PartStore(const PartStore&) = delete;
  PartStore& operator=(const PartStore&) = delete;

  // Without a device no part may leave memory.
  void set_device(Device device) { device_ = std::move(device); }
  // `limit` is memory.limit, and `share` the part of it that falls to this keyspace. 0: none.
  // `cools`: at the limit, values leave memory and keys stay.
  void set_memory(uint64_t limit, uint64_t share, bool cools = true);
  bool cools() const { return cools_; }
  // Pages leave memory, and what stays of their values does not take too much of it yet, even with
  // `more` bytes.
  bool has_room_for_labels(uint64_t more = 0) const {
    return cools_ && staying() + more < share_ / 4;
  }
  // What stays has grown far beyond that.
  bool is_overfull() const { return cools_ && staying() > share_ / 3; }
  // Memory is over its limit, and the last try freed nothing.
  bool is_stuck() const { return is_stuck_; }
  void set_stuck(bool is_stuck) { is_stuck_ = is_stuck; }
  uint64_t limit() const { return memory_limit_; }
  uint64_t share() const { return share_; }
  bool has_room(uint64_t bytes) const { return limit_ == 0 || bytes <= limit_; }

  // While one of these lives, pages that would take half of memory.limit are not loaded:
  // Parts::load() throws ValueTooLarge instead.
  class LoadLimit {
   public:
    explicit LoadLimit(PartStore& store) : store_(store) { store.loaded_ = 0; }
    ~LoadLimit() { store_.loaded_.reset(); }
    LoadLimit(const LoadLimit&) = delete;
    LoadLimit& operator=(const LoadLimit&) = delete;

   private:
    PartStore& store_;
  };
  // While one of these lives, `limit` takes the place of memory.limit; 0 refuses nothing.
  class OtherLimit {
   public:
    OtherLimit(PartStore& store, uint64_t limit)
        : store_(store), limit_(std::exchange(store.limit_, limit)) {}
    ~OtherLimit() { store_.limit_ = limit_; }
    OtherLimit(const OtherLimit&) = delete;
    OtherLimit& operator=(const OtherLimit&) = delete;

   private:
    PartStore& store_;
    const uint64_t limit_;
  };

  // --- records ---
  // The parts, whose value has that key, will have records from now on, unless they have already.
  void adopt(Parts& parts, DbId db, ObjectType type, std::string_view key);
  // Their records have another key. REQUIRES: they were adopted, and there is no part yet.
  static void set_key_of_records(Parts& parts, std::string_view key);
  uint64_t new_number() { return ++last_number_; }
  void saw_number(uint64_t number) { last_number_ = std::max(last_number_, number); }
  // The part has this record, in place of any that it had. REQUIRES: its owner was adopted.
  void set_record(Part& part, RecordRef ref);
  // The part is about to get another record, and keeps its bytes until then.
  void begin_move(Part& part);
  // Null: the record is not that of a part.
  Part* find(RecordRef ref) const;
  // The parts of the hold keep their records until the head's is dropped.
  void set_head(RecordRef ref, const StoredHead& head);
  // Null: the record is not that of a head.
  const StoredHead* head(RecordRef ref) const;
  void drop_head(RecordRef ref);
  // The engine has dropped all records of the database.
  void forget(DbId db);

  // The record belongs to no part, and is to be given back.
  void release(DbId db, RecordRef ref, uint64_t bytes);
  // While a key is missing, what is left of its value stays on the device (D12).
  void withhold_released(bool on) { withholds_ = on; }
  // Up to `most` records that are to be given back.
  std::vector<Released> take_released(size_t most);
  // Roughly, the room on the device that parts have stopped using since the last take_released().
  uint64_t dead_bytes() const { return withholds_ ? 0 : dead_bytes_; }

  // --- memory ---
  uint64_t count() const { return by_ref_.size(); }
  uint64_t bytes() const { return bytes_; }
  // Of the parts of change logs that have no record yet.
  uint64_t unwritten_bytes() const { return unwritten_bytes_; }
  // Likewise of the pages of hashes and sets. A patched one counts with its changes.
  uint64_t changed_page_bytes() const { return changed_page_bytes_; }
  // The keys that such pages had at their last checkpoint. It takes a step for each page.
  std::set<std::pair<DbId, std::string>> keys_of_changed_pages() const;
  uint64_t cold_count() const { return cold_count_; }  // of pages
  // Gives the bytes to a part that is on the device only; false if the image is not its own.
  bool warm(Part& part, std::string_view image);
  // Calls `done` with the part's bytes, or with an error that Parts::read() has yet to confirm.
  // REQUIRES: the part is on the device only.
  void fetch(const Part& part, std::function<void(Result<std::string>)> done) const;
  // The pages that are on the device only, unless the value is large.
  std::vector<Part*> cold_pages_if_short(const Parts& pages) const;
  // While this is on, a page that could be fetched in the background is not read: PageIsCold is
  // thrown instead.
  void defer_reads(bool on) { defers_reads_ = on; }
  bool defers_reads() const { return defers_reads_; }
  // The page or value of a pinned record does not leave memory.
  void pin(RecordRef ref) { pinned_.insert(ref); }
  void unpin(RecordRef ref);
  bool is_pinned(RecordRef ref) const { return !pinned_.empty() && pinned_.contains(ref); }
  // All pages that have a readable record, unless none is cold or they would not fit into memory.
  std::vector<Part*> pages_to_read_whole(const Parts& pages) const;
  // Returns the given pages that have a readable record, unless none of them is cold.
  std::vector<Part*> pages_to_read(std::vector<Part*> pages) const;
  // The page and up to `most` cold ones on each side of it, as far as they can stay in memory.
  std::vector<Part*> cold_pages_around(const Part& page, size_t most) const;
  // As Parts::load(), for pages of any values.
  void load(std::span<Part* const> pages);
  // Null unless the record is that of a living page which is on the device only.
  Part* find_cold_page(RecordRef ref) const;
  // Has the page read back, and calls `done` in a later turn, also if it could not be read.
  void fetch_page(Part& page, std::function<void()> done);
  size_t fetching() const { return fetches_.size(); }
  // Forgets pages until about `bytes` are freed, and gives what was freed. `unread`: nothing is
  // read before the next checkpoint has finished, so V4 can wait.
  uint64_t cool(uint64_t bytes, bool unread = false);
  // Forgets the pages that cool() spares because they may be as much in use as any other value.
  uint64_t cool_recent(uint64_t bytes, uint64_t kept_bytes = 0);
  // Frees up to `limit` parts that nothing needs; true while there are more. It trims excerpts
  // too, so it must not be called within an entry.
  bool collect(uint64_t limit);
  bool has_garbage() const;

  // Numbers the runs of scripts and transactions that can be undone; 0 outside of them.
  uint64_t attempt = 0;

 private:
  friend class Parts;

  static constexpr uint64_t kAheadBytes = 4 << 20;
  static constexpr size_t kMostFetches = 256;

  void leave(Parts& parts) { adopted_.erase(&parts); }
  void sweep_soon(std::shared_ptr<Parts> parts) { to_sweep_.push_back(std::move(parts)); }
  void expect_room_for_load(uint64_t bytes) const;
  void add_changed(Part& page);
  bool may_settle() const;
  void settle_next();
  void died(Part& part);
  bool uncount(Part& part);
  void release(Part& part);
  void load(Part& part);
  std::string read(const Part& part) const;
  void read_ahead(Part& from, bool forward);
  bool readable(const Part& part) const;
  void take_bytes(Part& part, std::string_view bytes);
  bool is_short(const Parts& pages) const { return pages.bytes() < limits_.large_bytes; }
  uint64_t staying() const;
  uint64_t window_of(Parts& pages);
  void want(Part& part);
  void unlist(Part& part);
  uint64_t forget_bytes(Part& part);
  uint64_t cool_page(Part& page);

  const CollectionLimits& limits_;
  Device device_;
  uint64_t memory_limit_ = 0, share_ = 0;
  uint64_t limit_ = 0;  // for has_room(): memory.limit, or an OtherLimit
  bool cools_ = false, is_stuck_ = false;
  uint64_t most_wanted_ = 0;        // bytes of wanted pages that stay, however short memory is
  std::optional<uint64_t> loaded_;  // bytes, under a LoadLimit
  uint64_t spot_bytes_ = 0;         // of the pages that were read for names, since collect()
  uint64_t last_number_ = 0;
  RecordRef next_patch_ref_ = Part::kFirstPatchRef;
  std::deque<RecordRef> settling_;  // the records of patched pages, the oldest first
  ExcerptLeases leases_;
  std::set<Parts*> adopted_;
  std::map<RecordRef, Part*> by_ref_;
  std::map<RecordRef, StoredHead> heads_;
  std::deque<Released> released_;
  std::unordered_multiset<RecordRef> pinned_;
  bool withholds_ = false;
  bool defers_reads_ = false;
  uint64_t bytes_ = 0;  // of by_ref_
  uint64_t dead_bytes_ = 0, unwritten_bytes_ = 0, changed_page_bytes_ = 0;
  std::deque<std::shared_ptr<Parts>> to_sweep_;

  // Parts that have both a record and their bytes are in one of these lists, the oldest first.
  // Only a page that is pinned may be in none.
  PartLink written_;  // pages, which are the first to go when memory is short
  PartLink wanted_;   // pages of large queues that were read, or are about to be
  PartLink recent_;   // the same of other values, and the pages at the ends of short queues
  PartLink spent_;    // other parts: their value is in memory in another form
  uint64_t wanted_bytes_ = 0, recent_bytes_ = 0;
  uint64_t groups_bytes_ = 0;  // of all heads
  uint64_t entered_ = 0;       // pages that consumers have come to
  uint64_t cold_count_ = 0;
  std::unordered_map<RecordRef, std::vector<std::function<void()>>> fetches_;  // with who waits
  Lifetime lifetime_;
};

}  // namespace holdfast
