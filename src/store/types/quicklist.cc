// See quicklist.h.
#include "store/types/quicklist.h"

#include <algorithm>
#include <cstring>
#include <functional>
#include <utility>

#include "base/assert.h"

namespace holdfast {
namespace {

constexpr size_t kChunkBytes[] = {4096, 8192, 16384, 32768, 65536};  // of -1, -2, ...
// With a limit on elements, this many bytes end a chunk all the same.
constexpr size_t kSafeBytes = 8192;
constexpr uint64_t kPageElements = 4096;          // as many as a search of a default chunk may pass
constexpr size_t kQuicklistElementOverhead = 11;  // at most: head and length behind it

bool has_room(const Quicklist::Chunk* chunk, size_t element, const ChunkLimit& limit) {
  return chunk != nullptr && !chunk->plain() && !chunk->cold() &&
         limit.allows(chunk->bytes() + element + kQuicklistElementOverhead, chunk->count + 1ULL);
}

bool is_large(std::string_view element, const ChunkLimit& limit) {
  return element.size() > limit.bytes;
}

}  // namespace

uint64_t count_equal(const PartLabel& page, std::string_view bytes, std::string_view element,
                     uint64_t most) {
  if (page.count == 0) return bytes == element ? 1 : 0;
  const Listpack pack(const_cast<char*>(bytes.data()));
  uint64_t equal = 0;
  for (auto at = pack.first(); equal < most && (at = pack.find(at, element)) != pack.end();
       ++equal) {
    at = pack.next(at);
  }
  return equal;
}

ChunkLimit ChunkLimit::of(const CollectionLimits& limits, const Parts* pages) {
  const int64_t size = limits.list_max_listpack_size;
  const ChunkLimit limit =
      size >= 0 ? ChunkLimit{kSafeBytes, static_cast<uint64_t>(std::max<int64_t>(size, 1))}
                : ChunkLimit{kChunkBytes[std::min<int64_t>(-(size + 1), 4)], UINT64_MAX};
  const bool paged =
      pages != nullptr && (pages->bytes() >= limits.large_bytes || pages->home() != nullptr);
  return paged && limits.part_bytes > limit.bytes ? ChunkLimit{limits.part_bytes, kPageElements}
                                                  : limit;
}

Quicklist::~Quicklist() {
  drop_chunks(UINT64_MAX);
  Parts::let_go(std::move(pages_));
}

uint64_t Quicklist::drop_chunks(uint64_t limit) {
  uint64_t dropped = 0;
  for (; dropped < limit && first_ != nullptr; ++dropped) drop(first_);
  return dropped;
}

Quicklist::Place Quicklist::find(uint64_t index) const {
  HF_ASSERT(index < size_);
  if (index < size_ / 2) {
    Chunk* chunk = first_;
    for (; index >= chunk->count; chunk = chunk->next) index -= chunk->count;
    return {chunk, static_cast<uint32_t>(index)};
  }
  uint64_t behind = size_ - index;  // elements from the place to the end
  Chunk* chunk = last_;
  for (; behind > chunk->count; chunk = chunk->prev) behind -= chunk->count;
  return {chunk, static_cast<uint32_t>(chunk->count - behind)};
}

size_t Quicklist::memory() const {
  return sizeof(*this) + sizeof(Parts) + pages_->bytes() + chunks_ * (sizeof(Chunk) + sizeof(Part));
}

// --- the chain ---

// Before that chunk; null: behind all.
Quicklist::Chunk* Quicklist::link(Part& page, Chunk* before) {
  auto* chunk = new Chunk{before == nullptr ? last_ : before->prev, before, &page,
                          std::max<uint32_t>(page.count, 1)};
  (chunk->prev == nullptr ? first_ : chunk->prev->next) = chunk;
  (before == nullptr ? last_ : before->prev) = chunk;
  ++chunks_;
  size_ += chunk->count;
  return chunk;
}

void Quicklist::append_page(Part& page) { link(page, nullptr); }

// Takes over a listpack, or a plain element of that size.
Quicklist::Chunk* Quicklist::add_chunk(Chunk* before, char* data, size_t plain_size) {
  Part* page = pages_->insert(new Part(), before == nullptr ? nullptr : before->page);
  if (plain_size != 0) {
    pages_->edited(page, data, plain_size, 0);
  } else {
    pages_->edited(page, data, Listpack(data).total(), Listpack(data).count());
  }
  return link(*page, before);
}

void Quicklist::drop(Chunk* chunk) {
  (chunk->prev == nullptr ? first_ : chunk->prev->next) = chunk->next;
  (chunk->next == nullptr ? last_ : chunk->next->prev) = chunk->prev;
  --chunks_;
  size_ -= chunk->count;
  pages_->drop(chunk->page);
  delete chunk;
}

Listpack Quicklist::edit(Chunk* chunk) {
  Part* page = chunk->page = pages_->edit(chunk->page);
  if (page->room != 0) {
    std::memmove(page->memory(), page->data, page->size);
    page->data = page->memory();
    page->room = 0;
  }
  return chunk->pack();
}

void Quicklist::edited(Chunk* chunk, const Listpack& pack, uint64_t count) {
  size_ += count - chunk->count;
  chunk->count = static_cast<uint32_t>(count);
  pages_->edited(chunk->page, pack.block(), pack.total(), count);
}

Quicklist::Chunk* Quicklist::new_chunk(Chunk* before, std::string_view element, bool plain) {
  if (plain) return add_chunk(before, copy_bytes(element), element.size());
  Listpack pack(Listpack::create());
  pack.append(element);
  return add_chunk(before, pack.block());
}

void Quicklist::append_pack(char* data, const ChunkLimit& limit) {
  Listpack pack(data);
  if (pack.total() > std::max(limit.bytes, kMaxForeignBytes)) {
    IntScratch scratch;
    for (auto at = pack.first(); at != pack.end(); at = pack.next(at)) {
      push(false, pack.text(at, scratch), limit);
    }
    Listpack::destroy(data);
    return;
  }
  if (pack.empty()) {
    Listpack::destroy(data);
    return;
  }
  add_chunk(nullptr, data);
}

// --- changes ---

void Quicklist::put(Chunk* chunk, Listpack::Pos at, std::string_view element) {
  Listpack pack = edit(chunk);
  pack.insert(at, element);
  edited(chunk, pack, chunk->count + 1);
}

// To a new chunk, all the memory that it may fill. One element alone may fill more.
void Quicklist::give_memory(Chunk* chunk, bool front, const ChunkLimit& limit) {
  Listpack pack = chunk->pack();
  if (pack.total() >= limit.bytes) return;
  pack.set_capacity(limit.bytes);
  Part& page = *chunk->page;
  page.room = front ? static_cast<uint32_t>(limit.bytes - page.size) : 0;
  page.data = pack.block() + page.room;
  if (front) std::memmove(page.data, pack.block(), page.size);
}

// Takes back what the chunk does not fill, if that is worth moving it.
void Quicklist::fit_memory(Chunk* chunk) {
  if (chunk == nullptr || chunk->plain() || pages_->frozen(*chunk->page)) return;
  if (chunk->page->room != 0 && chunk->page->room < chunk->bytes() / 16) return;
  Listpack pack = edit(chunk);
  pack.set_capacity(0);
  edited(chunk, pack, chunk->count);
}

bool Quicklist::put_into_room(std::string_view element) {
  first_->page = pages_->edit(first_->page);
  Listpack pack = first_->pack();
  if (!pack.push_into_room(element, &first_->page->room)) return false;
  edited(first_, pack, first_->count + 1);
  return true;
}

void Quicklist::push(bool front, std::string_view element, const ChunkLimit& limit) {
  Chunk* end = front ? first_ : last_;
  const bool large = is_large(element, limit);
  if (!popped_) taken_at_front_ = !front;
  if (is_sealed(end)) {
    const std::vector<Chunk*> run = crumbs(front);
    if (!run.empty() && std::ranges::none_of(run, &Chunk::cold)) {
      front ? join(run.front(), run.back()) : join(run.back(), run.front());
    }
    new_chunk(front ? first_ : nullptr, element, large);
  } else if (large || !has_room(end, element.size(), limit)) {
    fit_memory(end);
    Chunk* chunk = new_chunk(front ? first_ : nullptr, element, large);
    if (is_long() && !large) give_memory(chunk, front, limit);
  } else if (!front || end->page->room == 0 || !put_into_room(element)) {
    put(end, front ? end->pack().first() : end->pack().end(), element);
  }
}

// REQUIRES: the first chunk has more elements.
void Quicklist::pop_into_room(uint32_t count) {
  first_->page = pages_->edit(first_->page);
  Listpack pack = first_->pack();
  pack.pop_into_room(count, &first_->page->room);
  edited(first_, pack, first_->count - count);
}

void Quicklist::pop(bool front, uint64_t count) {
  HF_ASSERT(count <= size_);
  taken_at_front_ = front;
  popped_ = true;
  while (count > 0) {
    Chunk* end = front ? first_ : last_;
    if (end->count <= count) {
      count -= end->count;
      drop(end);
      continue;
    }
    const auto few = static_cast<uint32_t>(count);
    if (front && is_long()) {
      pop_into_room(few);
    } else {
      Listpack pack = edit(end);
      pack.erase(front ? pack.first() : pack.seek(-static_cast<int64_t>(few)), few);
      edited(end, pack, end->count - few);
    }
    return;
  }
}

void Quicklist::erase_at(Chunk* chunk, uint32_t offset) {
  if (chunk->count == 1) return drop(chunk);
  Listpack pack = edit(chunk);
  pack.erase(pack.seek(offset));
  edited(chunk, pack, chunk->count - 1);
}

void Quicklist::set(uint64_t index, std::string_view element, const ChunkLimit& limit) {
  const auto [chunk, offset] = find(index);
  if (!is_large(element, limit) && !chunk->plain()) {
    Listpack pack = edit(chunk);
    const Listpack::Pos at = pack.seek(offset);
    const size_t rest = pack.total() - (pack.next(at) - at);
    if (limit.allows(rest + element.size() + kQuicklistElementOverhead, chunk->count)) {
      pack.replace(at, element);
      return edited(chunk, pack, chunk->count);
    }
  }
  insert(index, element, limit);
  const Place old = find(index + 1);
  erase_at(old.chunk, old.offset);
}

void Quicklist::insert(uint64_t index, std::string_view element, const ChunkLimit& limit) {
  if (index == 0) return push(true, element, limit);
  if (index == size_) return push(false, element, limit);
  const bool large = is_large(element, limit);
  auto [chunk, offset] = find(index);
  if (!large && has_room(chunk, element.size(), limit)) {
    put(chunk, chunk->pack().seek(offset), element);
    return;
  }
  Chunk* right = chunk;
  if (offset > 0) right = split(chunk, offset);
  Chunk* left = right->prev;
  if (!large && has_room(left, element.size(), limit)) {
    put(left, left->pack().end(), element);
  } else if (!large && has_room(right, element.size(), limit)) {
    put(right, right->pack().first(), element);
  } else {
    new_chunk(right, element, large);
  }
  if (offset > 0) {
    merge_small(right, limit);
    merge_small(left->prev, limit);
  }
}

// Elements from `offset` on go into a chunk of their own, behind this one, which is given.
Quicklist::Chunk* Quicklist::split(Chunk* chunk, uint32_t offset) {
  Listpack pack = edit(chunk);
  const Listpack::Pos from = pack.seek(offset);
  Listpack moved(Listpack::create(pack.end() - from + Listpack::kHeaderBytes + 1));
  moved.append_rest(pack, from, chunk->count - offset);
  pack.erase(from, chunk->count - offset);
  edited(chunk, pack, offset);
  return add_chunk(chunk->next, moved.block());
}

// Joins the chunk with the next one if both are small, so that splits at the same places again and
// again leave no crumbs. Half of the limit: what was joined is not split at once again.
void Quicklist::merge_small(Chunk* chunk, const ChunkLimit& limit) {
  if (chunk == nullptr || chunk->next == nullptr) return;
  Chunk* next = chunk->next;
  if (chunk->plain() || next->plain() || chunk->cold() || next->cold()) return;
  const size_t total = chunk->bytes() + next->bytes();
  if (total > limit.bytes / 2 || uint64_t{chunk->count} + next->count > limit.count / 2) return;
  Listpack pack = edit(chunk);
  pack.append_rest(next->pack(), next->pack().first(), next->count);
  edited(chunk, pack, chunk->count + next->count);
  drop(next);
}

// --- pages that leave memory ---

bool Quicklist::is_sealed(const Chunk* end) const {
  if (end == nullptr || end->page->ref == 0) return false;
  const size_t least = pages_->end_page_bytes();
  return least > 0 && end->bytes() >= least;
}

// The short chunks at that end, from the outside in, if they are worth joining. Those of a short
// list are not, because they would soon be cut up again.
std::vector<Quicklist::Chunk*> Quicklist::crumbs(bool front) const {
  const size_t full = pages_->full_page_bytes();
  std::vector<Chunk*> run;
  uint64_t bytes = 0, count = 0;
  for (Chunk* chunk = front ? first_ : last_; chunk != nullptr;
       chunk = front ? chunk->next : chunk->prev) {
    if (chunk->plain() || chunk->bytes() >= full / 2 || bytes + chunk->bytes() > full) break;
    if (count + chunk->count > kPageElements) break;
    run.push_back(chunk);
    bytes += chunk->bytes();
    count += chunk->count;
  }
  const bool fills = bytes >= full / 4 * 3 || count >= kPageElements / 4 * 3;
  if (!fills || run.size() < 2 || pages_->bytes() < bytes + full) run.clear();
  return run;
}

// A short page is read only so that a slow producer does not make a page of each element.
void Quicklist::load_end(bool front) const {
  const Chunk* end = front ? first_ : last_;
  if (is_sealed(end)) {
    for (const Chunk* chunk : crumbs(front)) pages_->load(*chunk->page);
  } else if (!end->plain()) {
    pages_->load(*end->page);
  }
}

// Puts one chunk in the place of these and all between them.
Quicklist::Chunk* Quicklist::join(Chunk* first, Chunk* last) {
  Chunk* const behind = last->next;
  size_t bytes = 0;
  for (const Chunk* chunk = first; chunk != behind; chunk = chunk->next) bytes += chunk->bytes();
  Listpack all(Listpack::create(bytes));
  for (Chunk* chunk = first; chunk != behind; drop(std::exchange(chunk, chunk->next))) {
    HF_ASSERT(!chunk->plain() && !chunk->cold());
    all.append_rest(chunk->pack(), chunk->pack().first(), chunk->count);
  }
  return add_chunk(behind, all.block());
}

void Quicklist::join_all() {
  const ChunkLimit limit{pages_->full_page_bytes(), kPageElements};
  for (Chunk* first = first_; first != nullptr; first = first->next) {
    Chunk* last = first;
    uint64_t bytes = first->bytes(), count = first->count;
    while (!first->plain() && last->next != nullptr && !last->next->plain() &&
           limit.allows(bytes + last->next->bytes(), count + last->next->count)) {
      last = last->next;
      bytes += last->bytes();
      count += last->count;
    }
    if (last != first) first = join(first, last);
  }
}

// The pieces grow towards the inside, where they are not needed so soon.
void Quicklist::cut_up(Chunk* end) {
  const Listpack pack = end->pack();
  std::vector<size_t> sizes;
  for (Listpack::Pos at = pack.first(); at != pack.end(); at = pack.next(at)) {
    sizes.push_back(pack.next(at) - at);
  }
  if (!taken_at_front_) std::ranges::reverse(sizes);
  std::vector<uint32_t> cuts;
  size_t passed = 0, piece = 0;
  for (uint32_t i = 1; i < end->count; ++i) {
    piece += sizes[i - 1];
    if (piece + sizes[i] <= std::max(pages_->end_page_bytes(), passed / 3)) continue;
    cuts.push_back(taken_at_front_ ? i : end->count - i);
    passed += std::exchange(piece, 0);
  }
  std::ranges::sort(cuts, std::greater());
  for (const uint32_t offset : cuts) split(end, offset);
  fit_memory(end);
}

// A list that is large when it is first written has full pages already.
void Quicklist::shape_pages(bool first) {
  constexpr uint64_t kMostJoinedPages = 32;
  const size_t full = pages_->full_page_bytes();
  if (full == 0) return;
  if (first && pages_->bytes() < kMostJoinedPages * full) join_all();
  Chunk* end = taken_at_front_ ? first_ : last_;
  const bool is_new = !end->cold() && !pages_->frozen(*end->page);
  if (is_new && !end->plain() && end->bytes() > 2 * pages_->end_page_bytes()) cut_up(end);
}

uint64_t remove_from_pack(Listpack* pack, bool front, uint64_t count, std::string_view element) {
  uint64_t removed = 0;
  if (front) {
    Listpack::Pos at = pack->first();
    while (removed < count && (at = pack->find(at, element)) != pack->end()) {
      // Equal neighbours go at once, so that what is behind them is moved once.
      uint32_t run = 1;
      for (auto next = pack->next(at);
           removed + run < count && next != pack->end() && pack->equals(next, element);
           next = pack->next(next)) {
        ++run;
      }
      pack->erase(at, run);
      removed += run;
    }
    return removed;
  }
  for (Listpack::Pos at = pack->end(); removed < count && at != pack->first();) {
    at = pack->prev(at);
    if (!pack->equals(at, element)) continue;
    pack->erase(at);
    ++removed;
  }
  return removed;
}

void Quicklist::load_equal(bool front, uint64_t count, std::string_view element) const {
  PageWalk walk;
  const uint64_t lacking = pages_->lacking(element);
  for (Chunk* chunk = front ? first_ : last_; chunk != nullptr && count > 0;
       chunk = front ? chunk->next : chunk->prev) {
    Part& page = *chunk->page;
    if (page.lacks == lacking || (chunk->plain() && page.size != element.size())) continue;
    const uint64_t equal = count_equal(page, {walk.enter(page), page.size}, element, count);
    if (equal > 0) pages_->load(page);
    count -= equal;
  }
}

void Quicklist::remove(bool front, uint64_t count, std::string_view element) {
  Chunk* next = nullptr;
  const uint64_t lacking = pages_->lacking(element);
  for (Chunk* chunk = front ? first_ : last_; chunk != nullptr && count > 0; chunk = next) {
    next = front ? chunk->next : chunk->prev;
    const Part& page = *chunk->page;
    if (page.lacks == lacking || chunk->cold()) continue;  // load_equal() found none there
    uint64_t removed = 0;
    if (chunk->plain()) {
      removed = page.bytes() == element ? 1 : 0;
    } else if (!pages_->frozen(page) || count_equal(page, page.bytes(), element, 1) > 0) {
      Listpack pack = edit(chunk);
      removed = remove_from_pack(&pack, front, count, element);
      edited(chunk, pack, chunk->count - removed);
    }
    count -= removed;
    if (chunk->count == 0 || (removed > 0 && chunk->plain())) drop(chunk);
  }
}

}  // namespace holdfast
