// DataSpace: which blocks of the data file are free, the size of the file, and the work that waits
// for room in it. DataStore and LogOverflow get their blocks here.
//
// The file grows ahead of what is needed, by `grow_bytes`, which stay in reserve when it cannot
// grow any more: out_of_space() then asks the owner to add nothing, while checkpoints go on and
// free what was deleted. If even the reserve ends, writes wait and are tried again each kRetryTime.
// Room at the end of the file that nothing has used for a while goes back to the file system.
//
// Invariant: a block is free only when no superblock (G2), no log and no sweep can name it.
#pragma once

#include <algorithm>
#include <deque>
#include <set>

#include "base/clock.h"
#include "base/lifetime.h"
#include "engine/disk/data/extents.h"
#include "engine/disk/store_files.h"

namespace holdfast::disk {

class DataSpace {
 public:
  static constexpr Duration kRetryTime = 500ms;
  static constexpr int64_t kShrinkMs = 3000;

  // Keeps the blocks of a segment from being used again, while sweeps have yet to read them.
  struct Pin {
    Extent dropped;        // empty: the segment is still there
    bool lost = false;     // The device was full, so the blocks were freed.
    bool damaged = false;  // Its refs must not be given to other records.
  };

  DataSpace(StoreFiles& files, uint64_t grow_bytes)
      : reactor_(files.reactor), file_(*files.data), grow_blocks_(blocks_for(grow_bytes)) {}
  ~DataSpace();

  // At open, all blocks are free but those that are taken before start().
  Status take_root(const Extent& root) { return extents_.take(root_ = root); }
  void keep_for_older(const Extent& extent);
  bool is_kept_for_older(const Extent& extent) const {
    return std::ranges::contains(waiting_, extent);
  }
  void start();

  Extents& extents() { return extents_; }
  const Extents& extents() const { return extents_; }
  std::optional<Extent> allocate(uint64_t blocks);
  // The log, or the last checkpoint that did, names the extent no more.
  void give_back(const Extent& extent);
  // Both the log and a checkpoint hold the extent, so the first of the two to give it back does not
  // free it. False: that was so already.
  bool share(const Extent& extent) { return shared_.insert(extent.block).second; }
  bool shared(const Extent& extent) const { return shared_.contains(extent.block); }
  std::shared_ptr<Pin> pin(uint64_t block);

  // Tries until it succeeds, in the order of the calls.
  void when_space(std::function<bool()> attempt);
  // Works like when_space(), for what may not be done between begin_root() and resume().
  void when_open(std::function<bool()> attempt);
  // A write has failed: all that waits is tried once more, so that it learns of that.
  void fail();

  // A checkpoint ends with these calls, in this order.
  void begin_root();
  void drop(const Extent& extent) { dropped_.push_back(extent); }
  std::optional<Extent> allocate_root(uint64_t needed);
  // The superblock names the root now: what was dropped before the previous one is free.
  void became_current();
  void resume();

  // So much is logged that checkpoints have yet to write: the reserve has room for it too.
  void owes(uint64_t bytes);
  // The running checkpoint has written so much of that.
  void pay(uint64_t blocks);
  uint64_t written_blocks() const { return written_blocks_; }
  uint64_t grow_blocks() const { return grow_blocks_; }
  uint64_t reserve() const;
  uint64_t wanted_free() const;
  // Blocks that only checkpoints before the one that is being made need.
  uint64_t waiting_blocks() const;
  // Whether some of those, or the root, lie at or behind `block`.
  bool holds_behind(uint64_t block) const;
  // The file cannot grow, and is down to its reserve.
  bool out_of_space() const { return out_of_space_; }
  bool waits_for_space() const { return !attempts_.empty() || (!writes_.empty() && !ending_); }
  // Out of space, and it is time to try whether a checkpoint gives room free: of what was deleted
  // since (`deleted`: something may have been), or of what only the previous superblock names.
  bool wants_checkpoint(bool deleted) const;

 private:
  void go_on();
  void retry_space();
  void retry_later();
  bool grow(uint64_t blocks);
  void keep_reserve();
  void keep_room_for_root();
  bool break_pins();
  void watch_room();
  void shrink_after(int64_t ms, uint64_t least_blocks);
  void shrink(uint64_t least_blocks);

  Reactor& reactor_;
  File& file_;
  const uint64_t grow_blocks_;
  Extents extents_{0};
  Extent root_;
  Extent next_root_;             // taken for the root that follows a large one, and not written yet
  std::vector<Extent> dropped_;  // by the checkpoint that is being written
  std::vector<Extent> waiting_;  // named by the older superblock's checkpoint only (G2)
  std::set<uint64_t> shared_;    // first blocks
  std::map<uint64_t, std::weak_ptr<Pin>> pins_;  // by the first block of their segments
  std::deque<std::function<bool()>> attempts_;
  std::deque<std::function<bool()>> writes_;  // see when_open()
  bool ending_ = false;
  bool failed_ = false;
  TimerId retry_timer_ = 0;
  TimerId shrink_timer_ = 0;
  uint64_t least_free_ = 0;      // blocks, since shrink() last looked
  uint64_t written_blocks_ = 0;  // see pay()
  uint64_t owed_blocks_ = 0;     // see owes()
  uint64_t paid_blocks_ = 0;     // of these, written by a checkpoint that is not forgotten
  bool forget_paid_ = false;     // as soon as the log is: that checkpoint has ended
  uint64_t too_many_blocks_ = UINT64_MAX;  // the file could not grow by so many lately
  bool out_of_space_ = false;
  bool try_checkpoint_ = false;  // out of space for kRetryTime since the last checkpoint
  Lifetime lifetime_;
};

}  // namespace holdfast::disk
