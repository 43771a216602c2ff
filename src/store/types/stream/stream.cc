// See stream.h. The entries; groups are in stream_groups.cc.
#include "store/types/stream/stream.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "store/types/stream/stream_effects.h"

namespace holdfast {

Stream::~Stream() {
  uint64_t budget = UINT64_MAX;
  destroy_some(&budget);
  Parts::let_go(std::move(pages_));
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
  if (!blocks_.clear_some(budget, [this](Part* page) { pages_->drop(page); })) return false;
  if (producers_ != nullptr && !clear_some(*producers_, budget)) return false;
  producers_.reset();
  for (; !groups_.empty(); groups_.erase(groups_.begin())) {
    if (!clear_some(groups_.begin()->second, budget)) return false;
  }
  return true;
}

bool Stream::contains(const StreamId& id) const {
  const auto at = blocks_.at_or_before(id);
  if (!at || id > at.value()->last) return false;
  pages_->load(*at.value());
  StreamBlock::Entry entry;
  return StreamBlock(at.value()->data, at.id()).find(id, &entry);
}

StreamId Stream::top_id() const {
  const auto at = blocks_.last();
  return at ? at.value()->last : StreamId();
}

// The block behind one that loses all its entries may become the first, whose first id is kept.
void Stream::load_pages(EffectType type, Reader& operands) const {
  StreamIdReader ids(operands);
  if (type == EffectType::kStreamAdd) {
    // Only so that a slow producer does not make a page of each entry.
    const auto tail = blocks_.last();
    const bool sealed =
        tail && pages_->has_room_for_labels() && tail.value()->size >= pages_->end_page_bytes();
    if (tail && !sealed) pages_->load(*tail.value());
  } else if (type == EffectType::kStreamTrim) {
    const StreamId up_to = ids.take();
    auto at = blocks_.at_or_before(up_to);
    if (at && at.value()->last <= up_to) at.next();
    if (!at) return;
    pages_->load(*at.value());
    pages_->read_ahead(*at.value(), true);
  } else if (type == EffectType::kStreamRemove) {
    const size_t most = operands.left() / 2;  // an id takes two bytes at least
    while (!operands.at_end() && operands.ok()) {
      auto at = blocks_.at_or_before(ids.take());
      if (!at) continue;
      pages_->load(*at.value());
      if (at.value()->count > most) continue;
      at.next();
      if (at) pages_->load(*at.value());
    }
  }
}

void Stream::add(const StreamId& id, const StreamPairs& pairs, const CollectionLimits& limits) {
  if (id <= last_id_) return;
  const auto tail = blocks_.last();
  const bool large = bytes() >= limits.large_bytes ||
                     (pages_->full_page_bytes() > 0 && !pages_->has_room_for_labels());
  bool full = true;
  if (tail && tail.value()->data != nullptr) {
    const StreamBlock block(tail.value()->data, tail.id());
    uint64_t most = limits.stream_node_max_bytes;
    if (large) most = std::max(most, limits.part_bytes);
    full = (most != 0 && block.bytes() + pairs.text_bytes() >= most) || !block.fits(pairs);
    const uint64_t most_entries = limits.stream_node_max_entries;
    full = full || (most_entries != 0 && block.live() + block.dead() >= most_entries);
    // A dead entry may have a higher id: XSETID goes below those.
    full = full || (block.dead() > 0 && block.last().id >= id);
  }
  if (full) {
    Listpack pack(StreamBlock::create(pairs));
    // A page is likely to grow as large as the one before it, and would be copied again and again.
    if (large && tail) pack.set_capacity(std::min<size_t>(tail.value()->size, limits.part_bytes));
    StreamBlock block(pack.block(), id);
    block.append(id, pairs);
    insert_block(id, block.data());
  } else {
    StreamBlock block = edit(tail);
    block.append(id, pairs);
    Part& page = *tail.value();
    pages_->edited(&page, block.data(), block.bytes(), page.count + 1);
    page.last = id;
    ++length_;
  }
  ++entries_added_;
  last_id_ = id;
  if (length_ == 1) first_id_ = id;
}

void Stream::insert_block(const StreamId& id, char* data) {
  const auto behind = blocks_.at_or_after(id);
  Part* page = pages_->insert(new Part(), behind ? behind.value() : nullptr);
  page->id = id;
  blocks_.insert(id, page);
  edited(*page, data);
}

StreamBlock Stream::edit(const Blocks::Cursor& at) {
  at.value() = pages_->edit(at.value());
  return {at.value()->data, at.id()};
}

void Stream::edited(Part& page, char* data) {
  const StreamBlock block(data, page.id);
  length_ += block.live() - page.count;
  page.last = block.last_live().id;
  pages_->edited(&page, data, block.bytes(), block.live());
}

void Stream::drop_block(Part& page) {
  length_ -= page.count;
  blocks_.erase(page.id);
  pages_->drop(&page);
}

void Stream::find_first_id() {
  const auto at = blocks_.first();
  first_id_ = StreamId();
  if (!at) return;
  HF_ASSERT(at.value()->data != nullptr);  // V5
  const StreamBlock block(at.value()->data, at.id());
  StreamBlock::Entry entry = block.entry(block.begin());
  while (entry.dead) entry = block.entry(block.next(entry));  // X1
  first_id_ = entry.id;
}

void Stream::remove(const StreamId& id) {
  const auto at = blocks_.at_or_before(id);
  if (!at || id > at.value()->last) return;
  HF_ASSERT(at.value()->data != nullptr);  // V5
  StreamBlock::Entry entry;
  if (!StreamBlock(at.value()->data, at.id()).find(id, &entry)) return;
  if (at.value()->count == 1) {
    drop_block(*at.value());
  } else {
    StreamBlock block = edit(at);
    block.mark_dead(entry);
    edited(*at.value(), block.data());
  }
  max_deleted_id_ = std::max(max_deleted_id_, id);
  if (length_ == 0 || id == first_id_) find_first_id();
}

void Stream::trim(const StreamId& up_to) {
  if (length_ == 0 || first_id_ > up_to) return;
  auto at = blocks_.first();
  for (; at && at.value()->last <= up_to; at = blocks_.first()) drop_block(*at.value());
  if (at && at.id() <= up_to) {
    StreamBlock block = edit(at);
    block.mark_dead_up_to(up_to);
    edited(*at.value(), block.data());
  }
  find_first_id();
}

bool Stream::trim_point(const StreamTrim& trim, StreamId* up_to, uint64_t* removed) const {
  const bool by_length = trim.strategy == StreamTrim::kMaxLength;
  *removed = 0;
  for (auto at = blocks_.first(); at; at.next()) {
    const uint64_t left = length_ - *removed;
    if (by_length && left <= trim.max_length) break;
    Part& page = *at.value();
    if (trim.limit != 0 && *removed + page.count > trim.limit) break;
    // As in Redis, a dead entry at the end keeps a block; but no block is read to find one.
    const bool whole = by_length ? left - page.count >= trim.max_length
                       : page.data == nullptr
                           ? page.last < trim.min_id
                           : StreamBlock(page.data, page.id).last().id < trim.min_id;
    if (whole) {
      *removed += page.count;
      *up_to = page.last;
      continue;
    }
    if (trim.whole_blocks) break;
    pages_->load(page);
    const StreamBlock block(page.data, page.id);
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
  uint64_t left = bytes();
  for (auto at = blocks_.first(); at && left > most_bytes; at.next()) {
    if (left == at.value()->size) break;  // the newest one stays
    left -= at.value()->size;
    *up_to = at.value()->last;
  }
  return left < bytes();
}

std::vector<StreamId> Stream::trim_around(const StreamTrim& trim,
                                          const std::function<bool(const StreamId&)>& stays) const {
  const bool by_length = trim.strategy == StreamTrim::kMaxLength;
  std::vector<StreamId> gone;
  const auto enough = [&] { return by_length && length_ - gone.size() <= trim.max_length; };
  PageWalk walk;
  for (auto at = blocks_.first(); at && !enough(); at.next()) {
    const StreamBlock block(walk.enter(*at.value()), at.id());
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
  if (StreamBlock(data, id).live() == 0) {
    Listpack::destroy(data);
    return true;
  }
  if (length_ > 0 && id <= top_id()) return false;
  insert_block(id, data);
  if (blocks_.size() == 1) find_first_id();
  return true;
}

bool Stream::append_page(Part& page) {
  if (page.count == 0 || page.last < page.id || (length_ > 0 && page.id <= top_id())) return false;
  blocks_.insert(page.id, &page);
  length_ += page.count;
  return true;
}

size_t Stream::memory() const {
  size_t total = sizeof(Stream) + sizeof(Parts) + blocks_.memory();
  total += bytes() + blocks_.size() * sizeof(Part);
  // Of names and of what a map takes for an element.
  constexpr size_t kNode = 48;
  const auto add = [&total](const StreamGroup& group) {
    total += sizeof(StreamGroups::value_type) + kNode + group.pending.memory();
    total += group.pending.size() * sizeof(StreamId);  // the consumers' part
    total += group.consumers.size() * (sizeof(StreamConsumers::value_type) + kNode);
    if (group.claim_order != nullptr) {
      total += group.claim_order->places.size() * (sizeof(ClaimPlace) + kNode);
    }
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
  if (cursor_ && !backward && cursor_.value()->last < low) {
    next_block();
  } else {
    enter_block();
  }
}

// Who goes from one block into the next is probably a consumer.
void StreamIterator::next_block() {
  backward_ ? cursor_.prev() : cursor_.next();
  if (cursor_ && (backward_ ? cursor_.value()->last < low_ : cursor_.id() > high_)) cursor_ = {};
  enter_block();
  if (cursor_) cursor_.value()->owner->read_ahead(*cursor_.value(), !backward_);
}

void StreamIterator::enter_block() {
  on_entry_ = false;
  if (!cursor_) return;
  block_ = StreamBlock(walk_.enter(*cursor_.value()), cursor_.id());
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
    next_block();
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
    next_block();
    if (!cursor_) return false;
  }
  at_ = block_.prev(at_);
  entry_ = block_.entry(at_);
  return true;
}

}  // namespace holdfast
