// See data_space.h.
#include "engine/disk/data/data_space.h"

#include <bit>

#include "base/log.h"
#include "engine/disk/data/segments.h"

namespace holdfast::disk {

constexpr uint64_t kLargeRootBlocks = (1 << 20) / kBlock;

DataSpace::~DataSpace() {
  reactor_.cancel(retry_timer_);
  reactor_.cancel(shrink_timer_);
}

void DataSpace::keep_for_older(const Extent& extent) {
  if (extent.count > 0 && extents_.take(extent).ok()) waiting_.push_back(extent);
}

void DataSpace::start() {
  const Result<uint64_t> hole = file_.first_hole(0);
  if (hole.ok() && hole.value() < kRegionOffset + extents_.blocks() * kBlock) {
    // The file was copied, and give_back() looks whether what is free has room.
    std::vector<Extent> free;
    for (uint64_t blocks = kSegmentBlocks; blocks > 0; blocks /= 2) {
      while (const auto extent = extents_.allocate(blocks)) free.push_back(*extent);
    }
    for (const Extent& extent : free) give_back(extent);
  }
  keep_room_for_root();
  keep_reserve();
  watch_room();
}

void DataSpace::when_space(std::function<bool()> attempt) {
  if (attempts_.empty() && attempt()) return;
  attempts_.push_back(std::move(attempt));
  retry_later();
}

void DataSpace::when_open(std::function<bool()> attempt) {
  writes_.push_back(std::move(attempt));
  if (writes_.size() == 1) go_on();
}

void DataSpace::go_on() {
  while (!writes_.empty() && (!ending_ || failed_)) {
    if (!writes_.front()()) return retry_later();
    writes_.pop_front();
  }
}

void DataSpace::retry_later() {
  if (retry_timer_ == 0) retry_timer_ = reactor_.run_after(kRetryTime, [this] { retry_space(); });
}

void DataSpace::retry_space() {
  retry_timer_ = 0;
  too_many_blocks_ = UINT64_MAX;
  while (!attempts_.empty() && attempts_.front()()) attempts_.pop_front();
  if (!attempts_.empty()) retry_later();
  go_on();
  if (!ending_) keep_room_for_root();
  keep_reserve();
  try_checkpoint_ = out_of_space_;
}

void DataSpace::fail() {
  failed_ = true;
  reactor_.post(lifetime_.guard([this] { retry_space(); }));
}

// Every checkpoint leaves the root before it behind; more than that is room to be had.
bool DataSpace::wants_checkpoint(bool deleted) const {
  return try_checkpoint_ && out_of_space_ && (deleted || waiting_.size() > 1);
}

std::optional<Extent> DataSpace::allocate(uint64_t blocks) {
  std::optional<Extent> extent = extents_.allocate(blocks);
  if (!extent && grow(blocks)) extent = extents_.allocate(blocks);
  keep_reserve();
  return extent;
}

void DataSpace::give_back(const Extent& extent) {
  if (shared_.erase(extent.block) != 0) return;
  if (const auto pin = pins_.find(extent.block); pin != pins_.end()) {
    pin->second.lock()->dropped = extent;
    return;
  }
  // What is free has room on the device. In a file that was copied it may have none of its own yet:
  // zeros take it. Without any it stays taken, as a write to it would end the server.
  const Result<uint64_t> hole = file_.first_hole(extent.offset());
  if (hole.ok() && hole.value() < extent.offset() + extent.bytes() &&
      !file_.write_at(extent.offset(), AlignedBuffer(extent.bytes()).span()).ok()) {
    reactor_.run_after(kRetryTime, lifetime_.guard([this, extent] { give_back(extent); }));
    return;
  }
  extents_.release(extent);
}

std::shared_ptr<DataSpace::Pin> DataSpace::pin(uint64_t block) {
  if (std::shared_ptr<Pin> known = pins_[block].lock()) return known;
  const auto unpin = [this, block, alive = lifetime_.alive()](Pin* unused) {
    const std::unique_ptr<Pin> pin(unused);
    if (!*alive || pin->lost) return;
    pins_.erase(block);
    if (pin->dropped.count > 0) give_back(pin->dropped);
  };
  std::shared_ptr<Pin> pin(new Pin(), unpin);
  pins_[block] = pin;
  return pin;
}

// Writers come before copies. False: no pin had blocks to give.
bool DataSpace::break_pins() {
  std::vector<Extent> freed;
  std::erase_if(pins_, [&freed](const auto& each) {
    Pin& pin = *each.second.lock();
    pin.lost = pin.dropped.count > 0 && !pin.damaged;
    if (pin.lost) freed.push_back(pin.dropped);
    return pin.lost;
  });
  for (const Extent& extent : freed) give_back(extent);
  return !freed.empty();
}

// The larger the file, the larger the steps; but any step that suffices, when space is short. What
// was refused is not asked for again for a while: a full file system takes milliseconds to refuse.
bool DataSpace::grow(uint64_t blocks) {
  uint64_t step = std::max({blocks, reserve(), extents_.blocks() / 16});
  while (true) {
    const uint64_t grown = extents_.blocks() + step;
    if (step < too_many_blocks_ && file_.reserve(kRegionOffset + grown * kBlock).ok()) {
      extents_.grow(grown);
      return true;
    }
    too_many_blocks_ = std::min(too_many_blocks_, step);
    retry_later();
    if (step == blocks) return false;
    step = std::max(blocks, step / 2);
  }
}

void DataSpace::owes(uint64_t bytes) {
  const uint64_t before = std::exchange(owed_blocks_, blocks_for(bytes));
  if (owed_blocks_ < before && std::exchange(forget_paid_, false)) paid_blocks_ = written_blocks_;
  if (!out_of_space_) keep_reserve();
}

void DataSpace::pay(uint64_t blocks) {
  written_blocks_ += blocks;
  paid_blocks_ += blocks;
}

// Some room is always kept, for the checkpoints that make deleted keys' room free again. They must
// first write what was accepted before the device was full.
void DataSpace::keep_reserve() {
  const bool was = out_of_space_;
  const uint64_t wanted = wanted_free(), free = extents_.free_blocks();
  const bool lacks = free < wanted && !grow(wanted - free);
  if (lacks && break_pins()) return keep_reserve();
  out_of_space_ = lacks;
  least_free_ = std::min(least_free_, free);
  if (out_of_space_ && !was) {
    log_warning("the device is full: commands that add data are refused until there is room",
                {{"free_mb", extents_.free_blocks() * kBlock >> 20}});
  }
  if (!out_of_space_ && was) log_info("the device has room again", {});
  if (out_of_space_) retry_later();
}

// A root lies in one piece, and records would break up the free room until no piece is large
// enough.
void DataSpace::keep_room_for_root() {
  if (root_.count < kLargeRootBlocks || next_root_.count > 0) return;
  next_root_ = allocate(root_.count).value_or(Extent());
}

// A small store needs less for its checkpoints, and should be small.
uint64_t DataSpace::reserve() const {
  return std::clamp(extents_.blocks() / 16, grow_blocks_ / 4, grow_blocks_);
}

// A root can have megabytes of stored replies, and the next one is written beside it.
uint64_t DataSpace::wanted_free() const {
  const uint64_t for_root = next_root_.count > 0 ? 0 : root_.count;
  return reserve() + for_root + owed_blocks_ - std::min(owed_blocks_, paid_blocks_);
}

void DataSpace::watch_room() {
  if (shrink_timer_ != 0) return;
  least_free_ = extents_.free_blocks();
  if (least_free_ >= 2 * wanted_free()) shrink_after(kShrinkMs, reserve());
}

void DataSpace::shrink_after(int64_t ms, uint64_t least_blocks) {
  shrink_timer_ = reactor_.run_after(from_ms(ms), [this, least_blocks] {
    shrink_timer_ = 0;
    shrink(least_blocks);
  });
}

// What nothing has used since the last look goes, as far as it lies at the end. It goes in small
// steps, because a file system that discards what it frees takes about a millisecond for each MB.
void DataSpace::shrink(uint64_t least_blocks) {
  constexpr uint64_t kStepBlocks = (4 << 20) / kBlock;
  constexpr int64_t kPauseMs = 20;
  const uint64_t kept = wanted_free();
  const uint64_t unused = least_free_ > kept ? least_free_ - kept : 0;
  const uint64_t spare = std::min(unused, extents_.free_at_end());
  const uint64_t step = std::min(spare, kStepBlocks);
  const uint64_t blocks = extents_.blocks() - step;
  const bool cut =
      spare >= least_blocks && !failed_ && file_.truncate(kRegionOffset + blocks * kBlock).ok();
  if (!cut) return watch_room();
  extents_.cut(blocks);
  least_free_ -= step;
  shrink_after(kPauseMs, 1);
}

void DataSpace::begin_root() {
  HF_ASSERT(!ending_);
  ending_ = true;
}

// Large roots come in few sizes, so that one which has grown a little fits where another has been.
std::optional<Extent> DataSpace::allocate_root(uint64_t needed) {
  if (next_root_.count > 0) extents_.release(std::exchange(next_root_, {}));
  const uint64_t unit = needed < kLargeRootBlocks ? 1 : std::bit_floor(needed) / 16;
  auto extent = allocate(round_up(needed, unit));
  if (!extent) extent = allocate(needed);
  if (extent) drop(std::exchange(root_, *extent));
  return extent;
}

void DataSpace::became_current() {
  try_checkpoint_ = false;
  forget_paid_ = true;
  written_blocks_ = 0;
  for (const Extent& extent : waiting_) give_back(extent);
  waiting_ = std::exchange(dropped_, {});
  std::erase_if(waiting_, [](const Extent& extent) { return extent.count == 0; });
  if (mutant(Mutant::kReuseOlderExtents)) {
    for (const Extent& extent : std::exchange(waiting_, {})) give_back(extent);
  }
  keep_room_for_root();
  keep_reserve();
  watch_room();
}

void DataSpace::resume() {
  ending_ = false;
  go_on();
}

uint64_t DataSpace::waiting_blocks() const {
  uint64_t blocks = 0;
  for (const Extent& extent : dropped_) blocks += extent.count;
  for (const Extent& extent : waiting_) blocks += extent.count;
  return blocks;
}

bool DataSpace::holds_behind(uint64_t block) const {
  const auto behind = [block](const Extent& extent) { return extent.block >= block; };
  return behind(root_) || std::ranges::any_of(waiting_, behind);
}

}  // namespace holdfast::disk
