// ShardReader: goes through the keys of a live shard, a few in each turn, for snapshots, moves,
// set-aside copies and exports. They only encode what it shows them.
//
// Keys come in an order that does not depend on the size of their tables: by range, slot, hash and
// name. So a Place divides all keys, also those that are made later, into the read and the unread.
// Each key is shown at most once, and as it is at that moment.
//
// Values that are on the device only are fetched in the background, and stay out of the keyspace.
// With Order::kOfDevice, the reader only notes the records of the small ones as it passes them. It
// shows these behind all other keys, but as they were when it passed. So it reads the device once,
// from front to back, and not once for each key.
//
// Bounds: one call looks at kBuckets buckets or shows kBytes of values, whichever comes first.
// About kBytes are fetched at a time. A single larger value exceeds both.
//
// Threads: the reactor's.
#pragma once

#include <compare>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/lifetime.h"
#include "replica/checkpoint.h"
#include "replica/cold_values.h"
#include "store/keyspace.h"

namespace holdfast {

class ShardReader {
 public:
  static constexpr uint64_t kBytes = 256 << 10;

  // Of the shard, which outlives the reader.
  struct Source {
    Keyspace& keyspace;
    ColdValues& cold_values;
    const Checkpoint& checkpoint;
  };
  struct Range {
    DbId db;  // physical
    SlotRange slots = kAllSlots;
  };
  static std::vector<Range> all_databases();

  // The keys before it are read.
  struct Place {
    size_t range = 0;
    uint32_t slot = 0;
    uint64_t position = 0;  // in the slot's table
    std::string key = {};   // empty, unless a key with the same position was read
    bool operator==(const Place&) const = default;
  };
  // Whether a key of that range comes before the place.
  static bool is_before(size_t range, const KeyRef& key, const Place& place);

  enum class Order : uint8_t { kOfKeys, kOfDevice };
  // `takes_parts`: a value in parts may be shown while it is cold. Any other is always shown in
  // memory. `arrived`, which may be empty, is called when waits() has become false.
  ShardReader(const Source& source, std::vector<Range> ranges, Order order, bool takes_parts,
              std::function<void()> arrived = {});

  enum class Verdict : uint8_t {
    kTaken,
    kLast,   // It is taken, and no further key is wanted now. The place stays within its slot.
    kLater,  // It is to be shown again by the next call.
  };
  // The object is valid only within the call, and need not be the one in the keyspace.
  using Visit = std::function<Verdict(DbId db, const Object& object)>;
  // Shows the next keys. Throws ValueUnreadable, with the place before that key.
  void read(const Visit& visit);
  // Passes over the next key.
  void skip();
  // On a replica, `warning` is called for the old key of a rename if that key is still to be read.
  void before_renames(Renames::Warning warning);

  bool at_end() const { return has_walked() && !sweeps() && damaged_.empty(); }
  bool waits() const { return waits_; }  // for the device
  const Place& place() const { return place_; }
  const std::vector<Range>& ranges() const { return ranges_; }

 private:
  static constexpr int kBuckets = 1024;
  static constexpr uint64_t kBytesOfNote = 64;  // what a record costs that is left to the sweep
  static constexpr int kMostSilentCalls = 64;   // A receiver gives up if nothing comes for long.
  static constexpr uint64_t kLeastFetch = 4 << 10;  // what a small value costs

  struct Fetched {
    RecordRef ref = 0;
    uint64_t checkpoints = 0;  // that had finished when it arrived
    std::string image = {};    // empty: the keyspace has to give the value
  };

  bool find_table(Place* at) const;
  void walk(Place* at, const Visit& visit) const;
  bool is_in_parts(const Object& cold) const;
  bool has_walked() const { return place_.range == ranges_.size(); }
  bool sweeps() const { return sweep_ != nullptr && !sweep_->at_end(); }
  bool is_left_to_sweep(DbId db, const Object& cold) const;
  std::optional<Verdict> show_image(DbId db, std::string_view key, std::string_view image,
                                    const Visit& visit);
  void show_swept(const Visit& visit);
  void show_damaged(const Visit& visit);
  void wake();
  Verdict show_cold(DbId db, const Object& cold, const Visit& visit);
  void fetch_ahead();
  void fetch(DbId db, const Object& cold);

  const Source source_;
  const std::vector<Range> ranges_;
  const bool takes_parts_;
  const std::function<void()> arrived_;
  const Renames::Copy copy_ = source_.keyspace.renames().begin_copy();
  Place place_;
  std::map<std::string, Fetched, std::less<>> fetched_;  // by key
  size_t fetched_range_ = 0;
  size_t missing_ = 0;  // of fetched_, those that have not arrived
  bool waits_ = false;
  std::unique_ptr<RecordSweep> sweep_;
  int silent_calls_ = 0;
  std::set<RecordRef> damaged_;  // Their keys are found by a second walk, which is at:
  Place again_ = place_;
  Lifetime lifetime_;
};

}  // namespace holdfast
