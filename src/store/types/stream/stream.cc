// See stream.h. The entries; groups are in stream_groups.cc.
#include "store/types/stream/stream.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"

namespace holdfast {

Stream::~Stream() {
  uint64_t budget = UINT64_MAX;
  destroy_some(&budget);
}

namespace {

bool clear_some(StreamGroup& group, uint64_t* budget) {
  const auto nothing = [](auto&) {};
  for (; group.tags != nullptr && !group.tags->ids.empty(); --*budget) {
    if (*budget == 0) return false;
    group.tags->ids.erase(group.tags->ids.begin());
  }
  if (!group.pending.clear_some(budget, nothing)) return false;
  for (; !group.consumers.empty(); --*budget) {
    if (!group.consumers.begin()->second.pending.clear_some(budget, nothing)) return false;
    if (*budget == 0) return false;
    group.consumers.erase(group.consumers.begin());
  }
  return true;
}

}  // namespace

bool Stream::destroy_some(uint64_t* budget) {
  if (image_ != nullptr) std::exchange(image_, nullptr)->lose();
  const auto free_block = [](char* data) { Listpack::destroy(data); };
  if (!blocks_.clear_some(budget, free_block)) return false;
  if (producers_ != nullptr && !clear_some(*producers_, budget)) return false;
  producers_.reset();
  for (; !groups_.empty(); groups_.erase(groups_.begin())) {
    if (!clear_some(groups_.begin()->second, budget)) return false;
  }
  return true;
}

bool Stream::contains(const StreamId& id) const {
  const auto at = blocks_.at_or_before(id);
  if (!at) return false;
  StreamBlock::Entry entry;
  return StreamBlock(at.value(), at.id()).find(id, &entry);
}

StreamId Stream::top_id() const {
  const auto at = blocks_.last();
  return at ? StreamBlock(at.value(), at.id()).last_live().id : StreamId();
}

void Stream::add(const StreamId& id, const StreamPairs& pairs, const CollectionLimits& limits) {
  if (id <= last_id_) return;
  const auto tail = blocks_.last();
  StreamBlock block;
  bool full = true;
  if (tail) {
    block = StreamBlock(tail.value(), tail.id());
    const uint64_t most = limits.stream_node_max_bytes;
    full = (most != 0 && block.bytes() + pairs.text_bytes() >= most) || !block.fits(pairs);
    const uint64_t most_entries = limits.stream_node_max_entries;
    full = full || (most_entries != 0 && block.live() + block.dead() >= most_entries);
    // A dead entry may have a higher id: XSETID goes below those.
    full = full || (block.dead() > 0 && block.last().id >= id);
  }
  if (full) {
    block = StreamBlock(StreamBlock::create(pairs), id);
    block.append(id, pairs);
    blocks_.insert(id, block.data());
  } else {
    begin_change(tail.id(), block);
    block.append(id, pairs);
    tail.value() = block.data();
  }
  bytes_ += block.bytes();
  ++entries_added_;
  last_id_ = id;
  if (++length_ == 1) first_id_ = id;
}

void Stream::begin_change(const StreamId& id, const StreamBlock& block) {
  bytes_ -= block.bytes();
  if (image_ != nullptr) image_->before_change(id, block.data());
}

void Stream::drop_block(const StreamId& id, const StreamBlock& block) {
  length_ -= block.live();
  bytes_ -= block.bytes();
  if (image_ == nullptr || !image_->take(id, block.data())) Listpack::destroy(block.data());
  const StreamId key = id;  // which may lie in the tree
  blocks_.erase(key);
}

void Stream::find_first_id() {
  const auto at = blocks_.first();
  first_id_ = StreamId();
  if (!at) return;
  const StreamBlock block(at.value(), at.id());
  StreamBlock::Entry entry = block.entry(block.begin());
  while (entry.dead) entry = block.entry(block.next(entry));  // X1
  first_id_ = entry.id;
}

void Stream::remove(const StreamId& id) {
  const auto at = blocks_.at_or_before(id);
  if (!at) return;
  StreamBlock block(at.value(), at.id());
  StreamBlock::Entry entry;
  if (!block.find(id, &entry)) return;
  if (block.live() == 1) {
    drop_block(at.id(), block);
  } else {
    begin_change(at.id(), block);
    block.mark_dead(entry);
    bytes_ += block.bytes();
    at.value() = block.data();
    --length_;
  }
  max_deleted_id_ = std::max(max_deleted_id_, id);
  if (length_ == 0 || id == first_id_) find_first_id();
}

void Stream::trim(const StreamId& up_to) {
  if (length_ == 0 || first_id_ > up_to) return;
  for (auto at = blocks_.first(); at; at = blocks_.first()) {
    StreamBlock block(at.value(), at.id());
    if (block.last_live().id > up_to) {
      begin_change(at.id(), block);
      length_ -= block.mark_dead_up_to(up_to);
      bytes_ += block.bytes();
      at.value() = block.data();
      break;
    }
    drop_block(at.id(), block);
  }
  find_first_id();
}

bool Stream::trim_point(const StreamTrim& trim, StreamId* up_to, uint64_t* removed) const {
  const bool by_length = trim.strategy == StreamTrim::kMaxLength;
  *removed = 0;
  for (auto at = blocks_.first(); at; at.next()) {
    const uint64_t left = length_ - *removed;
    if (by_length && left <= trim.max_length) break;
    const StreamBlock block(at.value(), at.id());
    const uint64_t live = block.live();
    if (trim.limit != 0 && *removed + live > trim.limit) break;
    const bool whole = by_length ? left - live >= trim.max_length : block.last().id < trim.min_id;
    if (whole) {
      *removed += live;
      *up_to = block.last_live().id;
      continue;
    }
    if (trim.whole_blocks) break;
    uint64_t excess = left - trim.max_length;  // by_length
    for (StreamBlock::Pos pos = block.begin(); pos != block.end();) {
      const StreamBlock::Entry entry = block.entry(pos);
      pos = block.next(entry);
      if (entry.dead) continue;
      if (by_length ? excess-- == 0 : entry.id >= trim.min_id) break;
      ++*removed;
      *up_to = entry.id;
    }
    break;
  }
  return *removed > 0;
}

bool Stream::excess(uint64_t most_bytes, StreamId* up_to) const {
  uint64_t left = bytes_;
  for (auto at = blocks_.first(); at && left > most_bytes; at.next()) {
    const StreamBlock block(at.value(), at.id());
    if (left == block.bytes()) break;  // the newest one stays
    left -= block.bytes();
    *up_to = block.last_live().id;
  }
  return left < bytes_;
}

std::vector<StreamId> Stream::trim_around(const StreamTrim& trim,
                                          const std::function<bool(const StreamId&)>& stays) const {
  const bool by_length = trim.strategy == StreamTrim::kMaxLength;
  std::vector<StreamId> gone;
  const auto enough = [&] { return by_length && length_ - gone.size() <= trim.max_length; };
  for (auto at = blocks_.first(); at && !enough(); at.next()) {
    const StreamBlock block(at.value(), at.id());
    const uint64_t live = block.live();
    if (trim.limit != 0 && gone.size() + live > trim.limit) break;
    const bool whole =
        by_length ? length_ - gone.size() - live >= trim.max_length : block.last().id < trim.min_id;
    for (StreamBlock::Pos pos = block.begin(); pos != block.end() && !enough();) {
      const StreamBlock::Entry entry = block.entry(pos);
      pos = block.next(entry);
      if (!by_length && entry.id >= trim.min_id) break;
      if (!entry.dead && !stays(entry.id)) gone.push_back(entry.id);
    }
    if (!whole) break;  // as in Redis, whose followers trim to what it had left
  }
  return gone;
}

bool Stream::append_block(const StreamId& id, char* data) {
  const StreamBlock block(data, id);
  const uint64_t live = block.live();
  if (live == 0) {
    Listpack::destroy(data);
    return true;
  }
  const auto tail = blocks_.last();
  if (tail && (id <= tail.id() || id <= top_id())) return false;
  blocks_.insert(id, data);
  length_ += live;
  bytes_ += block.bytes();
  if (length_ == live) find_first_id();
  return true;
}

size_t Stream::memory() const {
  constexpr uint64_t kSample = 8;
  size_t total = sizeof(Stream) + blocks_.memory();
  uint64_t looked_at = 0;
  size_t sampled = 0;
  for (auto at = blocks_.first(); at && looked_at < kSample; at.next(), ++looked_at) {
    sampled += Listpack(at.value()).memory();
  }
  if (looked_at > 0) total += sampled * blocks_.size() / looked_at;
  // Of names and of what a map takes for an element.
  constexpr size_t kNode = 48;
  const auto add = [&total](const StreamGroup& group) {
    total += sizeof(StreamGroups::value_type) + kNode + group.pending.memory();
    total += group.pending.size() * sizeof(StreamId);  // the consumers' part
    total += group.consumers.size() * (sizeof(StreamConsumers::value_type) + kNode);
    if (group.tags != nullptr) {
      total += group.tags->ids.size() * (sizeof(StreamTag) + sizeof(StreamId) + kNode);
    }
  };
  for (const auto& [name, group] : groups_) {
    total += name.capacity();
    add(group);
  }
  if (producers_ != nullptr) add(*producers_);
  return total;
}

// --- StreamIterator ---

StreamIterator::StreamIterator(const Stream& stream, const StreamId& low, const StreamId& high,
                               bool backward)
    : low_(low), high_(high), backward_(backward) {
  cursor_ = stream.blocks_.at_or_before(backward ? high : low);
  if (!cursor_ && !backward) cursor_ = stream.blocks_.first();
  enter_block();
}

void StreamIterator::enter_block() {
  on_entry_ = false;
  if (!cursor_) return;
  block_ = StreamBlock(cursor_.value(), cursor_.id());
  at_ = backward_ ? block_.end() : block_.begin();
}

bool StreamIterator::next() {
  while (backward_ ? step_backward() : step_forward()) {
    if (entry_.dead) continue;
    if (backward_ ? entry_.id > high_ : entry_.id < low_) continue;
    if (backward_ ? entry_.id < low_ : entry_.id > high_) break;
    reader_.start(block_, entry_);
    pairs_read_ = 0;
    return true;
  }
  cursor_ = {};
  on_entry_ = false;
  return false;
}

bool StreamIterator::step_forward() {
  if (!cursor_) return false;
  if (on_entry_) {
    const bool all_read = !entry_.dead && pairs_read_ == entry_.pairs && entry_.pairs > 0;
    at_ = all_read ? block_.next(reader_) : block_.next(entry_);
  }
  if (at_ == block_.end()) {
    cursor_.next();
    enter_block();
    if (!cursor_) return false;
  }
  entry_ = block_.entry(at_);
  on_entry_ = true;
  pairs_read_ = 0;
  return true;
}

bool StreamIterator::step_backward() {
  if (!cursor_) return false;
  if (at_ == block_.begin()) {
    cursor_.prev();
    enter_block();
    if (!cursor_) return false;
  }
  at_ = block_.prev(at_);
  entry_ = block_.entry(at_);
  return true;
}

}  // namespace holdfast
