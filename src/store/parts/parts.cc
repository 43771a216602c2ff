// See parts.h.
#include "store/parts/parts.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <utility>

#include "base/assert.h"
#include "base/mutant.h"
#include "base/slabs.h"
#include "store/parts/part_store.h"

namespace holdfast {
namespace {

char* allocate_part(size_t bytes) { return static_cast<char*>(slabs::allocate(bytes)); }

PartStore& store_with(PartStore* store) {
  if (store == nullptr) throw ValueUnreadable("its database was flushed");
  return *store;
}

}  // namespace

char* copy_bytes(std::string_view bytes) {
  return static_cast<char*>(std::memcpy(allocate_part(bytes.size()), bytes.data(), bytes.size()));
}

Parts::~Parts() {
  while (first_ != nullptr) discard(first_);
  if (store() != nullptr) store()->leave(*this);
}

Part* Parts::insert(Part* part, Part* before) {
  part->owner = this;
  part->born = changed_ = version_;
  part->next = before;
  part->prev = before == nullptr ? last_ : before->prev;
  (part->prev == nullptr ? first_ : part->prev->next) = part;
  (before == nullptr ? last_ : before->prev) = part;
  ++count_;
  bytes_ += part->size;
  return part;
}

void Parts::insert_unwritten(Part* page, Part* before) {
  insert(page, before)->unwritten = store() != nullptr;
  if (page->unwritten) store()->add_changed(*page);
  HF_ASSERT(page->data != nullptr || page->ref != 0);  // V4
}

Part* Parts::replace(Part* part) {
  HF_ASSERT(part->data != nullptr);  // V5
  auto* copy = new Part();
  static_cast<PartLabel&>(*copy) = *part;
  copy->number = 0;
  copy->room = part->room;
  copy->read_ahead = part->read_ahead;
  copy->data = allocate_part(size_t{part->room} + part->size) + part->room;
  std::memcpy(copy->data, part->data, part->size);
  insert(copy, part);
  drop(part);
  return copy;
}

bool Parts::seen(const Part& part) const {
  if (mutant(Mutant::kReleaseNamedPart) && part.ref != 0) return false;
  return std::ranges::any_of(held_, [&](uint64_t at) { return part.born <= at && at < part.died; });
}

void Parts::logged(Part& part, size_t bytes) {
  edited(&part, part.data, part.size + bytes, 0);
  if (store() == nullptr) return;
  part.unwritten = true;
  store()->unwritten_bytes_ += bytes;
}

void Parts::drop(Part* part) {
  --count_;
  bytes_ -= part->size;
  part->died = changed_ = version_;
  if (part->heirs == 0 && !seen(*part)) return discard(part);
  if (part->heirs == 0) dead_.push_back(part);
  if (store() != nullptr) store()->died(*part);
}

void Parts::leave_base(Part* base) {
  HF_ASSERT(base->heirs > 0 && base->died != Part::kAlive);  // V6
  if (--base->heirs > 0) return;
  if (!seen(*base)) return discard(base);
  dead_.push_back(base);
}

// Heirs lie in front of their base, so parts can be discarded from the first on.
void Parts::discard(Part* part) {
  HF_ASSERT(part->heirs == 0);  // V6
  if (to_compact_ == part) to_compact_ = part->next;
  (part->prev == nullptr ? first_ : part->prev->next) = part->next;
  (part->next == nullptr ? last_ : part->next->prev) = part->prev;
  if (part->unwritten) store()->uncount(*part);
  if (part->ref != 0 && store() != nullptr) store()->release(*part);
  if (part->data != nullptr) slabs::free(part->memory());
  Part* base = base_of(*part);
  if (part->excerpt != nullptr && store() != nullptr) leases().forget(*part);
  delete part->excerpt;
  delete part;
  if (base != nullptr) leave_base(base);
}

bool Parts::sweep(uint64_t* budget) {
  for (; swept_ < dead_.size(); --*budget) {
    if (*budget == 0) return false;
    if (seen(*dead_[swept_])) {
      ++swept_;
      continue;
    }
    Part* part = std::exchange(dead_[swept_], dead_.back());
    dead_.pop_back();
    discard(part);
  }
  return true;
}

void Parts::let_go(std::shared_ptr<Parts> parts) {
  if (PartStore* store = parts->store()) return store->sweep_soon(std::move(parts));
  uint64_t all = UINT64_MAX;
  parts->sweep(&all);
}

size_t Parts::full_page_bytes() const {
  return store() != nullptr && store()->cools_ ? store()->limits_.part_bytes : 0;
}

bool Parts::has_room_for_labels() const {
  return store() != nullptr && store()->has_room_for_labels();
}

bool Parts::compact(bool from_first) {
  constexpr int kPartsInStep = 16;
  if (from_first) to_compact_ = first_;
  for (int i = 0; i < kPartsInStep && to_compact_ != nullptr; ++i) {
    Part& part = *std::exchange(to_compact_, to_compact_->next);
    if (part.data != nullptr) part.data = slabs::compact(part.memory()) + part.room;
  }
  return to_compact_ != nullptr;
}

void Parts::load_cold(Part& part) const { store_with(store()).load(part); }

void Parts::load(std::span<Part* const> pages) const {
  if (std::ranges::count(pages, nullptr, &Part::data) > 0) store_with(store()).load(pages);
}

void Parts::use(Part& page) const {
  if (page.data == nullptr) return load(std::array{&page});
  if (page.ref != 0 && !page.moving && store() != nullptr) store()->want(page);
}

std::string Parts::read(const Part& part) const { return store_with(store()).read(part); }

void Parts::read_ahead(Part& from, bool forward) const {
  if (!from.read_ahead && store() != nullptr) store()->read_ahead(from, forward);
}

void Parts::keep(Part& part, std::string_view bytes) const {
  if (part.data == nullptr) store_with(store()).take_bytes(part, bytes);
}

void Parts::expect_room(uint64_t bytes) const {
  if (store() != nullptr && !store()->has_room(bytes)) throw ValueTooLarge();
}

void Parts::expect_room_for_load(uint64_t bytes) const {
  store_with(store()).expect_room_for_load(bytes);
}

// A start does not know the limit yet, and so has a bound of its own.
bool Parts::takes_turns(uint64_t page_bytes, uint64_t excerpt_bytes) const {
  constexpr uint64_t kShareOfLimit = 8, kWithoutLimit = 2 << 20;
  if (store() == nullptr) return false;
  const uint64_t most = store()->limit() == 0 ? kWithoutLimit : store()->limit() / kShareOfLimit;
  return page_bytes > std::max(most, excerpt_bytes);
}

bool Parts::loads_in_turns(uint64_t page_bytes, uint64_t excerpt_bytes) const {
  PartStore& all = store_with(store());
  if (all.defers_reads()) return takes_turns(page_bytes, excerpt_bytes);
  if (page_bytes > excerpt_bytes && takes_turns(all.spot_bytes_ + page_bytes, 0)) return true;
  all.spot_bytes_ += page_bytes;
  return false;
}

ExcerptLeases& Parts::leases() const {
  HF_ASSERT(store() != nullptr);
  return store()->leases_;
}

Hold::Hold(Parts& parts)
    : parts_(parts.shared_from_this()),
      version_(parts.version_++),
      count_(parts.count_),
      bytes_(parts.bytes_) {
  parts.held_.push_back(version_);
  parts.newest_held_ = version_;
}

Hold::Hold(const Hold& other)
    : parts_(other.parts_), version_(other.version_), count_(other.count_), bytes_(other.bytes_) {
  parts_->held_.push_back(version_);
}

Hold::~Hold() {
  std::vector<uint64_t>& held = parts_->held_;
  held.erase(std::ranges::find(held, version_));
  parts_->newest_held_ = held.empty() ? 0 : std::ranges::max(held);
  parts_->swept_ = 0;
  Parts::let_go(std::move(parts_));
}

Part* Hold::visible(Part* from, bool forward) const {
  while (from != nullptr && (from->born > version_ || from->died <= version_)) {
    from = forward ? from->next : from->prev;
  }
  return from;
}

char* PageWalk::read(Part& page) {
  constexpr int kMostLoaded = 4;
  if (++loaded_ <= kMostLoaded) {
    page.owner->load(page);
    return page.data;
  }
  passing_ = page.owner->read(page);
  return passing_.data();
}

}  // namespace holdfast
