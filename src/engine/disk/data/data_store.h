// DataStore: writes records into segments of the data file, and the roots of checkpoints, which
// name the segments. DiskEngine gives it the records, Checkpointer asks for the roots.
//
// Records are gathered in memory, a segment for each database of each shard, and written when a
// segment is full or a checkpoint ends. Nothing that is on the device is ever changed: what
// replaces it lies elsewhere, until two checkpoints later nothing names it (G2).
//
// What is overwritten takes room until its segment is cleaned: its live records are written anew,
// and it is free two checkpoints later. Each checkpoint cleans as much as it takes to keep the
// segments at kMostShare of what is live, but moves no more than it writes by itself, or
// kLeastCleaned segments.
//
// Checkpoints of several shards may be under way at once. While one is being ended, from its root
// to its superblock, nothing else is written or dropped: that waits, in order.
//
// Threads: the reactor's. After the first failed write every completion says so.
#pragma once

#include "base/held_memory.h"
#include "engine/disk/data/data_space.h"
#include "engine/disk/data/segments.h"
#include "engine/disk/logged_record.h"

namespace holdfast::disk {

// Every root repeats the state of each shard's last checkpoint, so that stays in memory, once. A
// large state does not count as data, because no eviction could free it.
struct KeptMeta : CheckpointMeta {
  static constexpr size_t kLittleBytes = 4096;

  explicit KeptMeta(CheckpointMeta meta)
      : CheckpointMeta(std::move(meta)), held(state.size() > kLittleBytes ? state.size() : 0) {}

  HeldMemory held;
};
using ShardMetas = std::map<ShardId, std::shared_ptr<const KeptMeta>>;

class DataStore {
 public:
  using RootDone = std::function<void(const Status&, const CheckpointPointer&)>;

  static constexpr uint64_t kInFlightBytes = 8 << 20;
  static constexpr size_t kPagesPerTurn = 64;
  static constexpr uint64_t kSparsePercent = 50;  // live records, below which a segment is cleaned
  static constexpr uint64_t kMostShare = 140;     // percent of what is live: then others are, too
  static constexpr uint64_t kLeastCleaned = 64;

  DataStore(StoreFiles& files, DataSpace& space) : files_(files), space_(space) {}

  // Loads the checkpoint `current`; what only `older` names stays taken until the next one ends.
  Status load(const CheckpointPointer& current, const CheckpointPointer& older, ShardMetas* metas);
  // From here on it may write. The ids of new segments begin with `generation`.
  void start(uint64_t generation);

  // As Engine::write_records. `find` gives the record that a write takes from the log.
  using FindLogged = std::function<const LoggedRecord*(const RecordWrite& write)>;
  void write(ShardId shard, const std::vector<RecordWrite>& writes, const FindLogged& find,
             Engine::RecordsDone done);
  // As Engine::write_large_record (data_large.cc).
  void write_large(ShardId shard, const RecordKey& key, std::vector<std::string> image,
                   Engine::RecordsDone done);
  void drop_database(ShardId shard, DbId db);
  void replace_records(ShardId shard);
  // As Engine::clean (data_clean.cc).
  void clean(ShardId shard, RecordOwner& owner, Done done);
  // Much room would be free after one more checkpoint of the shard, though nothing was written.
  bool wants_cleaning(ShardId shard) const;
  // Segments that are to be cleaned, as found when the last checkpoint ended.
  size_t sparse_segments() const { return sparse_.size(); }

  // Writes all that a checkpoint of the shard names, and then its root; `done` gives where that is,
  // but for the log's position. write() and drop_database() wait from here to became_current().
  // REQUIRES: no other checkpoint is between the two.
  void write_root(uint64_t id, ShardId shard, const ShardMetas& metas, RootDone done);
  // The superblock names the root now.
  void became_current();

  // --- for RecordReader and Scrub ---
  const Segments& segments() const { return segments_; }
  // The segment is whole on the device: it was when the last checkpoint ended.
  bool on_device(const Segment& segment) const { return segment.id < on_device_below_; }
  // The blocks of a segment that is still being filled; else none.
  std::span<char> gathered(const Segment& segment);
  // Runs the task as soon as no write of the segment is in flight.
  void when_written(const Segment& segment, Task task);
  // Writes all that is gathered, and waits for it.
  Status flush();
  // Reads a part of a segment's blocks, without waiting. `done` gets no segment if it is gone by
  // then: its blocks may hold anything. REQUIRES: the part is on the device.
  using BlocksRead =
      std::function<void(const Segment* segment, const Status& status, AlignedBuffer blocks)>;
  void read_blocks(const Segment& segment, const Extent& part, BlocksRead done);
  // Reads the root again, without waiting.
  void check_root(const CheckpointPointer& pointer, Done done);
  // The next checkpoint writes the page of the segment that begins at `block`.
  void rewrite_page(uint64_t block) { segments_.all().at(block).changed = true; }

  // --- for LogOverflow, which writes to the same file ---
  uint64_t new_segment_id() { return next_segment_++; }
  // A write to the file has ended.
  void written(const Status& status);
  const Status& failure() const { return failure_; }
  // Runs the task in a later turn, unless the store is gone by then.
  void post(Task task) { files_.reactor.post(lifetime_.guard(std::move(task))); }

 private:
  using Owner = std::pair<ShardId, DbId>;
  // A segment that is being filled.
  struct Builder {
    uint64_t block = 0;  // its key in segments_
    AlignedBuffer buffer;
    size_t used = 0;
  };
  // A checkpoint that ends.
  struct RootWork {
    CheckpointPointer pointer;
    ShardMetas metas;
    RootDone done;
    std::vector<uint64_t> changed;  // segments, by block, whose pages are still to be written
    bool issued = false;
    std::optional<HeldMemory> root_memory;  // while the root is on its way to the device
  };
  struct Slice;        // of a checkpoint, until all its records have a place
  struct LargeRecord;  // that is being written

  Status load_segments(std::vector<Segment> segments);
  void keep_older(const CheckpointPointer& older);
  void find_sparse();
  void leave_end();
  const Segment* next_sparse(ShardId shard);
  void move_records(const Segment& segment, std::span<char> blocks, RecordOwner& owner);
  bool place(Slice& slice);
  void begin_anew(Slice& slice);
  bool place_record(const Owner& owner, std::string_view encoded, RecordRef* ref);
  RecordRef add_single(const Owner& owner, uint64_t id, const Extent& extent);
  void write_piece(const std::shared_ptr<LargeRecord>& record);
  void name_large(const std::shared_ptr<LargeRecord>& record);
  Segment& add_segment(const Owner& owner, uint64_t id, const Extent& extent, bool single);
  void seal(Builder builder);
  void seal_all();
  void write_blocks(const Extent& extent, AlignedBuffer data);
  void free_unnamed();
  void pace(Task next = nullptr);
  bool write_pages();
  bool write_root_blocks();

  StoreFiles& files_;
  DataSpace& space_;
  uint64_t next_segment_ = 0;
  uint64_t on_device_below_ = 0;  // ids of segments
  Segments segments_;
  std::map<Owner, Builder> builders_;
  std::vector<Extent> unnamed_;   // by any root, but perhaps still being written
  std::vector<uint64_t> sparse_;  // segments of the last checkpoint, by block, the sparsest last
  uint64_t sparse_blocks_ = 0;    // that they would free
  uint64_t gain_ = 0;             // blocks that would be free after another checkpoint or two
  int fruitless_ = 0;             // checkpoints that made no difference to that
  bool cleans_ = false;           // the running checkpoint has written all else
  uint64_t cleaned_blocks_ = 0;   // live, of segments that it cleans
  // The ids of the segments that a shard's running checkpoint may still clean.
  std::map<ShardId, std::set<uint64_t>> to_clean_;
  // What waits for a write of the checkpoint, by the write's first block.
  std::map<uint64_t, std::vector<Task>> being_written_;
  uint64_t in_flight_ = 0;  // writes of the checkpoint
  uint64_t in_flight_bytes_ = 0;
  std::deque<Task> paced_;              // completions that wait for writes to arrive
  std::shared_ptr<Slice> half_placed_;  // waits for space, and its records belong together
  std::unique_ptr<RootWork> root_work_;
  Status failure_;
  Lifetime lifetime_;
};

}  // namespace holdfast::disk
