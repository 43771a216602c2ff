// PartsWriter: what a checkpoint does for values in parts (store/parts/part_store.h). It makes the
// bases of change logs, cuts tables into pages, writes the parts that have no record yet, moves
// those that are in the way, and gives back the records that nothing needs.
//
// Bounds: a step looks at kSliceParts parts or writes kSliceBytes, whichever comes first.
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/lifetime.h"
#include "engine/engine.h"
#include "store/keyspace.h"
#include "store/parts/in_parts.h"

namespace holdfast {

class PartsWriter {
 public:
  // `done` is called after each step, maybe within the call. All references outlive the writer.
  PartsWriter(Engine& engine, Keyspace& keyspace, ShardId shard, Engine::Done done)
      : engine_(engine), keyspace_(keyspace), shard_(shard), done_(std::move(done)) {}

  // Whether a list or stream is worth keeping in parts, even if it is not large.
  bool wants_pages(const Object& object) const;
  // Whether a hash or set should be cut into pages instead of leaving memory whole.
  bool wants_cut(const Object& object) const;
  // Begins that, and prepare() goes on with it. REQUIRES: wants_cut().
  void cut(Object& object) const;
  // Whether a short stream should leave its pages, so that its groups can leave memory.
  bool wants_whole(const Object& object) const;
  // Has prepare() do that. REQUIRES: wants_whole().
  void make_whole(Object& object) const;
  // A step towards parts that are worth writing. False: the object has them, or needs none.
  bool prepare(DbId db, Object& object);

  // Takes the value as it is now, behind any others. False: it is to be written whole.
  bool begin(DbId db, const Object& object);
  bool has_value() const { return !values_.empty(); }
  // A step of writing the values' parts. False: all are written.
  bool write_some();
  // The image of the n-th value's head. REQUIRES: all parts are written.
  std::string_view head(size_t n) const { return values_[n].head; }
  // The first value is done, and its head has that record.
  void end(RecordRef ref);
  // Forgets all values if a page of one could not be written, because its base cannot be read. No
  // head of them may be written then (V2). REQUIRES: write_some() has said false.
  bool gives_up_values();

  // The part is to be written elsewhere. `image`: of its record; empty if that is damaged. False:
  // its bytes are nowhere else.
  bool move(Part& part, std::string_view image);
  // A step of writing the parts that move, or that a base has so far. False: there are none.
  bool write_queued();
  // A step of releasing records. False: there was nothing to do.
  bool tidy();

  // The checkpoint has ended.
  void reset();

 private:
  static constexpr size_t kSliceParts = 4096;
  static constexpr size_t kSliceBytes = 1 << 20;

  struct Value {
    FrozenValue frozen;
    uint64_t groups_bytes;
    std::string head = {};
  };
  struct Queued {
    Hold hold;  // keeps the part from being freed
    Part* part;
  };

  bool has_many_pending(const Object& object) const;
  bool wants_log(const Object& object) const;
  void prepare_pages(DbId db, Object& object);
  void queue_base(Parts& base);
  void add(Part& part);
  void add(Part& part, std::string_view bytes);
  void add_when_fetched(Part& page);
  void write_slice();

  Engine& engine_;
  Keyspace& keyspace_;
  const ShardId shard_;
  const Engine::Done done_;
  uint64_t queued_of_base_ = 0;  // bytes of the one that is being made

  std::deque<Value> values_;
  size_t written_ = 0;          // so many of them have all their parts written
  const Hold* hold_ = nullptr;  // of the next one; null: that is not begun
  Part* next_ = nullptr;
  PartNumbers numbers_;  // of the parts before it
  bool lacks_page_ = false;

  std::deque<Queued> queue_;
  size_t taken_ = 0;  // so many of them are in the slice

  uint64_t fetching_bytes_ = 0;  // of the patched pages that the slice waits for
  std::vector<Part*> slice_;
  std::vector<size_t> ends_;  // of their images in bytes_
  std::string bytes_;
  Lifetime lifetime_;
};

}  // namespace holdfast
