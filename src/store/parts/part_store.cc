// See part_store.h.
#include "store/parts/part_store.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/mutant.h"
#include "base/slabs.h"
#include "store/key.h"
#include "store/parts/part_records.h"

namespace holdfast {
namespace {

const PartsHome& home_of(const Part& part) { return *part.owner->home(); }
bool is_page(const Part& part) { return is_page(home_of(part).type, part); }

// Returns the part whose record has to be read for this one.
const Part& stored_part(const Part& part) {
  const Part* base = base_of(part);
  return *(base != nullptr ? base : &part);
}

uint64_t changed_bytes_of(const Part& part) {
  return base_of(part) != nullptr ? part.excerpt->memory_of_changes() : part.size;
}

std::string patched_bytes(const Part& page, std::string_view of_base) {
  return page.excerpt->rebuild(page, {*base_of(page), of_base});
}

RecordKey record_of(const Part& part) {
  HF_ASSERT(part.has_record());
  const PartsHome& home = home_of(part);
  return {home.db, slot_of(home.key), home.key, part.ref, kPartImageHead + part.size};
}

// Empty if the image is not that of such a part.
std::string_view bytes_in(std::string_view image, ObjectType type, const PartLabel& label) {
  ObjectType found_type;
  PartLabel found;
  std::string_view bytes;
  const bool same = decode_part(image, &found_type, &found, &bytes) && found_type == type &&
                    found == label && is_sound(type, label, bytes);
  return same ? bytes : std::string_view();
}

Result<std::string> bytes_read(Result<std::string> image, ObjectType type, const PartLabel& label) {
  if (!image.ok()) return image;
  if (bytes_in(image.value(), type, label).empty()) return Status::corrupt("another part's record");
  return std::move(image.value().erase(0, image.value().size() - label.size));
}

Part* oldest(const PartLink& list) {
  return list.alone() ? nullptr : static_cast<Part*>(list.newer);
}

}  // namespace

PartStore::~PartStore() {
  for (DbId db = 0; db < kDbCount; ++db) forget(db);
}

void PartStore::set_memory(uint64_t limit, uint64_t share, bool cools) {
  memory_limit_ = limit_ = limit;
  share_ = share;
  cools_ = cools && limit > 0;
  most_wanted_ = std::min(share / 8, 8 * kAheadBytes);
}

// A replica has no choice, so only a command is refused.
void PartStore::expect_room_for_load(uint64_t bytes) const {
  if ((defers_reads_ || loaded_) && !has_room(bytes)) throw ValueTooLarge();
}

uint64_t PartStore::staying() const {
  constexpr uint64_t kBytesOfLabel = 256;  // with the page's place in its value, and in by_ref_
  return count() * kBytesOfLabel + groups_bytes_;
}

// --- records ---

void PartStore::adopt(Parts& parts, DbId db, ObjectType type, std::string_view key) {
  if (parts.home_ == nullptr) {
    parts.home_ = std::make_unique<PartsHome>(PartsHome{this, db, type, std::string(key), {}});
    adopted_.insert(&parts);
  }
  HF_ASSERT(parts.store() == this && parts.home_->db == db);
  parts.home_->value_key = key;
}

void PartStore::set_key_of_records(Parts& parts, std::string_view key) {
  HF_ASSERT(parts.count() == 0);
  parts.home_->key = key;
}

void PartStore::set_record(Part& part, RecordRef ref) {
  const bool is_first = by_ref_.erase(part.ref) == 0;
  if (is_first) bytes_ += part.size;
  const bool fresh = by_ref_.emplace(ref, &part).second;
  HF_ASSERT(fresh);
  part.ref = ref;
  part.moving = part.fetching = false;
  unlist(part);
  if (base_of(part) != nullptr) settling_.push_back(ref);
  if (part.data == nullptr) {
    uncount(part);
    if (is_first && is_page(part)) ++cold_count_;
  } else if (uncount(part) && !is_page(part)) {
    forget_bytes(part);
  } else if (!is_page(part) || part.died != Part::kAlive) {
    part.go_before(spent_);
  } else if (part.edited ||
             (is_short(*part.owner) && part.size <= 2 * part.owner->end_page_bytes())) {
    want(part);
  } else {
    part.go_before(written_);
  }
}

void PartStore::add_changed(Part& page) {
  changed_page_bytes_ += changed_bytes_of(page);
  Part* base = base_of(page);
  if (base == nullptr) return;
  HF_ASSERT(base->has_record() && base_of(*base) == nullptr && page.data == nullptr);  // V6
  ++base->heirs;
  page.ref = next_patch_ref_++;
  by_ref_.emplace(page.ref, &page);
  bytes_ += page.size;
  ++cold_count_;
  leases_.watch(page);
}

bool PartStore::may_settle() const {
  if (settling_.empty() || !device_.on_device) return false;
  const Part* page = find(settling_.front());
  return page == nullptr || base_of(*page) == nullptr || device_.on_device(page->ref);  // V6
}

void PartStore::settle_next() {
  Part* page = find(settling_.front());
  settling_.pop_front();
  Part* base = page == nullptr ? nullptr : base_of(*page);
  if (base == nullptr) return;
  page->excerpt->settle();
  leases_.trim(*page);
  page->owner->leave_base(base);
}

bool PartStore::uncount(Part& part) {
  if (!std::exchange(part.unwritten, false)) return false;
  uint64_t& bytes = is_page(part) ? changed_page_bytes_ : unwritten_bytes_;
  const uint64_t counted = changed_bytes_of(part);
  HF_ASSERT(bytes >= counted);
  bytes -= counted;
  return true;
}

void PartStore::begin_move(Part& part) {
  part.moving = true;
  unlist(part);
}

Part* PartStore::find(RecordRef ref) const {
  const auto found = by_ref_.find(ref);
  return found == by_ref_.end() ? nullptr : found->second;
}

void PartStore::set_head(RecordRef ref, const StoredHead& head) {
  const bool fresh = heads_.emplace(ref, head).second;
  HF_ASSERT(fresh);
  groups_bytes_ += head.groups_bytes;
}

void PartStore::drop_head(RecordRef ref) {
  if (const auto dropped = heads_.extract(ref)) groups_bytes_ -= dropped.mapped().groups_bytes;
}

const PartStore::StoredHead* PartStore::head(RecordRef ref) const {
  const auto found = heads_.find(ref);
  return found == heads_.end() ? nullptr : &found->second;
}

void PartStore::forget(DbId db) {
  const auto is_its = [db](const Parts& parts) { return parts.home_->db == db; };
  std::erase_if(heads_, [&](const auto& head) {
    const bool goes = is_its(head.second.hold.parts());
    if (goes) groups_bytes_ -= head.second.groups_bytes;
    return goes;
  });
  std::erase_if(adopted_, [&](Parts* parts) {
    if (!is_its(*parts)) return false;
    for (Part* part = parts->first_; part != nullptr; part = part->next) {
      uncount(*part);
      if (part->excerpt != nullptr) leases_.forget(*part);
      if (part->ref != 0) release(*part);
    }
    parts->home_->store = nullptr;
    return true;
  });
  std::erase_if(released_, [db](const Released& one) { return one.db == db; });
}

void PartStore::release(DbId db, RecordRef ref, uint64_t bytes) {
  released_.push_back({db, ref});
  dead_bytes_ += bytes;
}

void PartStore::release(Part& part) {
  by_ref_.erase(part.ref);
  bytes_ -= part.size;
  unlist(part);
  if (part.data == nullptr && is_page(part)) --cold_count_;
  if (part.has_record()) release(home_of(part).db, part.ref, part.size);
}

std::vector<PartStore::Released> PartStore::take_released(size_t most) {
  if (withholds_) return {};
  const auto end = released_.begin() + static_cast<ptrdiff_t>(std::min(most, released_.size()));
  std::vector<Released> taken(released_.begin(), end);
  released_.erase(released_.begin(), end);
  dead_bytes_ = 0;
  return taken;
}

// --- memory ---

bool PartStore::readable(const Part& part) const {
  if (mutant(Mutant::kCoolUnwrittenPart)) return part.ref != 0;
  return part.ref != 0 && !part.moving && device_.on_device &&
         device_.on_device(stored_part(part).ref);
}

std::set<std::pair<DbId, std::string>> PartStore::keys_of_changed_pages() const {
  std::set<std::pair<DbId, std::string>> keys;
  for (const Parts* pages : adopted_) {
    const Part* page = pages->table == nullptr ? nullptr : pages->first_;
    while (page != nullptr && (!page->unwritten || page->died != Part::kAlive)) page = page->next;
    if (page != nullptr) keys.emplace(pages->home_->db, pages->home_->value_key);
  }
  return keys;
}

void PartStore::unlist(Part& part) {
  if (part.kept != Part::kNo)
    (part.kept == Part::kWanted ? wanted_bytes_ : recent_bytes_) -= part.size;
  part.kept = Part::kNo;
  part.leave();
}

void PartStore::want(Part& part) {
  unlist(part);
  const bool recent = cools_ && (is_short(*part.owner) || !is_queue(home_of(part).type));
  part.kept = recent ? Part::kRecent : Part::kWanted;
  (recent ? recent_bytes_ : wanted_bytes_) += part.size;
  part.go_before(recent ? recent_ : wanted_);
}

uint64_t PartStore::forget_bytes(Part& part) {
  unlist(part);
  slabs::free(part.memory());
  part.data = nullptr;
  part.room = 0;
  part.read_ahead = false;
  if (is_page(part)) ++cold_count_;
  return part.size;
}

uint64_t PartStore::cool_page(Part& page) {
  if (!is_pinned(page.ref)) return forget_bytes(page);
  unlist(page);
  return 0;
}

void PartStore::unpin(RecordRef ref) {
  if (const auto pin = pinned_.find(ref); pin != pinned_.end()) pinned_.erase(pin);
  Part* page = find(ref);
  if (page != nullptr && page->data != nullptr && page->alone() && !page->moving) want(*page);
}

// What a consumer has taken from a queue leaves memory at once, not with the next checkpoint.
void PartStore::died(Part& part) {
  if (part.ref == 0) return;
  if (part.has_record()) dead_bytes_ += part.size;
  if (part.data == nullptr || part.moving) return;
  if (readable(part)) {
    forget_bytes(part);
  } else {  // Its checkpoint is still running.
    unlist(part);
    part.go_before(spent_);
  }
}

void PartStore::take_bytes(Part& part, std::string_view bytes) {
  part.data = copy_bytes(bytes);
  if (!is_page(part)) return part.go_before(spent_);
  --cold_count_;
  want(part);
}

bool PartStore::warm(Part& part, std::string_view image) {
  if (part.data != nullptr) return true;
  const std::string_view bytes = bytes_in(image, home_of(part).type, stored_part(part));
  if (bytes.empty()) return false;
  take_bytes(part, base_of(part) == nullptr ? bytes : std::string_view(patched_bytes(part, bytes)));
  return true;
}

void PartStore::load(Part& part) {
  if (loaded_) {
    if (!has_room(2 * *loaded_)) throw ValueTooLarge();
    *loaded_ += part.size;
  }
  take_bytes(part, read(part));
}

void PartStore::load(std::span<Part* const> pages) {
  uint64_t bytes = 0;
  for (const Part* page : pages) bytes += page->data == nullptr ? page->size : 0;
  expect_room_for_load(bytes);
  for (Part* page : pages) {
    if (page->data != nullptr) continue;
    if (defers_reads_ && readable(*page)) {
      throw PageIsCold{page, pages_to_read({pages.begin(), pages.end()})};
    }
    load(*page);
  }
}

std::string PartStore::read(const Part& part) const {
  const Part& stored = stored_part(part);
  if (!device_.on_device(stored.ref)) throw ValueUnreadable("a snapshot is being installed");  // V4
  const bool defers = defers_reads_ && !mutant(Mutant::kSearchOnTheSpot);
  if (defers && is_page(part) && part.died == Part::kAlive) throw PageIsCold{&part};
  Result<std::string> bytes =
      bytes_read(device_.read(record_of(stored)), home_of(part).type, stored);
  if (bytes.ok() && &stored != &part) return patched_bytes(part, bytes.value());
  if (bytes.ok()) return std::move(bytes.value());
  device_.damaged(home_of(part).value_key, bytes.status());
  throw ValueUnreadable(bytes.status().message());
}

// The page and its excerpt may be gone when the base arrives, so the callback has copies.
void PartStore::fetch(const Part& part, std::function<void(Result<std::string>)> done) const {
  if (const Part* base = base_of(part)) {
    return fetch(*base, [patch = *part.excerpt, label = static_cast<const PartLabel&>(part),
                         of_base = static_cast<const PartLabel&>(*base),
                         done = std::move(done)](Result<std::string> bytes) {
      if (bytes.ok()) bytes = patch.rebuild(label, {of_base, bytes.value()});
      done(std::move(bytes));
    });
  }
  device_.fetch(record_of(part),
                [type = home_of(part).type, label = static_cast<const PartLabel&>(part),
                 done = std::move(done)](Result<std::string> image) {
                  done(bytes_read(std::move(image), type, label));
                });
}

Part* PartStore::find_cold_page(RecordRef ref) const {
  Part* part = find(ref);
  const bool is_cold = part != nullptr && part->data == nullptr && part->died == Part::kAlive;
  return is_cold && is_page(*part) && device_.on_device(stored_part(*part).ref) ? part : nullptr;
}

// A page that is gone or moved by the time it is read is not found. An error is not believed before
// load() has seen it.
void PartStore::fetch_page(Part& page, std::function<void()> done) {
  page.fetching = true;
  const auto [fetch, is_first] = fetches_.try_emplace(page.ref);
  if (done) fetch->second.push_back(std::move(done));
  if (!is_first) return;
  device_.fetch(record_of(stored_part(page)),
                lifetime_.guard([this, ref = page.ref](const Result<std::string>& image) {
                  const auto ended = fetches_.extract(ref);
                  Part* found = find(ref);
                  const bool awaited = found != nullptr && std::exchange(found->fetching, false);
                  if (awaited && image.ok() && found->died == Part::kAlive)
                    warm(*found, image.value());
                  for (const auto& waiter : ended.mapped()) waiter();
                }));
}

std::vector<Part*> PartStore::cold_pages_if_short(const Parts& pages) const {
  std::vector<Part*> cold;
  if (cold_count_ == 0 || !is_short(pages)) return cold;
  // A value that was large a moment ago may still have very many dead pages.
  if (pages.dead_.size() > kMostFetches) return cold;
  for (Part* page = pages.first_; page != nullptr; page = page->next) {
    if (page->data == nullptr && page->died == Part::kAlive && readable(*page))
      cold.push_back(page);
  }
  return cold;
}

// A walk has the pages behind it in memory, so only those ahead of it are cold.
std::vector<Part*> PartStore::cold_pages_around(const Part& page, size_t most) const {
  std::vector<Part*> cold = {find(page.ref)};
  uint64_t bytes = page.size;
  for (const auto side : {&Part::next, &Part::prev}) {
    Part* part = page.*side;
    for (size_t i = 0; i < most && part != nullptr; ++i, part = part->*side) {
      if (part->died != Part::kAlive) continue;
      if (part->data != nullptr || !readable(*part)) break;
      bytes += part->size;
      if (most_wanted_ != 0 && bytes > most_wanted_ / 2) return cold;
      cold.push_back(part);
    }
  }
  return cold;
}

std::vector<Part*> PartStore::pages_to_read_whole(const Parts& pages) const {
  std::vector<Part*> all;
  if (cold_count_ == 0 || !has_room(pages.bytes())) return all;
  for (Part* page = pages.first_; page != nullptr; page = page->next) {
    if (page->died == Part::kAlive) all.push_back(page);
  }
  return pages_to_read(std::move(all));
}

std::vector<Part*> PartStore::pages_to_read(std::vector<Part*> pages) const {
  std::erase_if(pages, [this](const Part* page) { return !readable(*page); });
  if (std::ranges::count(pages, nullptr, &Part::data) == 0) pages.clear();
  return pages;
}

// Queues share what may be read ahead. How many are being consumed shows in the number of pages
// that all of them enter, while this one enters one.
uint64_t PartStore::window_of(Parts& pages) {
  const uint64_t all = adopted_.size();
  const uint64_t since = std::min(++entered_ - pages.entered_at_, all);
  pages.consumers_ = pages.entered_at_ == 0 ? all : (pages.consumers_ + since) / 2;
  pages.entered_at_ = entered_;
  if (most_wanted_ == 0) return kAheadBytes;
  return most_wanted_ / std::max<uint64_t>(8, 2 * pages.consumers_);
}

void PartStore::read_ahead(Part& from, bool forward) {
  if (cold_count_ == 0) return;
  from.read_ahead = true;
  const uint64_t window = window_of(*from.owner) + from.size;
  // A page that is larger than the window is read too, unless other queues need the room.
  const bool alone = from.owner->consumers_ <= 4;
  uint64_t bytes = 0;
  for (Part* part = &from; part != nullptr && bytes + (alone ? 0 : part->size) <= window;
       part = forward ? part->next : part->prev) {
    bytes += part->size;
    if (part->died != Part::kAlive || part->fetching) continue;
    if (part->data != nullptr) {
      if (readable(*part)) want(*part);
    } else if (fetches_.size() < kMostFetches) {
      fetch_page(*part, {});
    }
  }
}

uint64_t PartStore::cool_recent(uint64_t bytes, uint64_t kept_bytes) {
  uint64_t freed = 0;
  while (freed < bytes && recent_bytes_ > kept_bytes && readable(*oldest(recent_))) {
    freed += cool_page(*oldest(recent_));
  }
  return freed;
}

uint64_t PartStore::cool(uint64_t bytes, bool unread) {
  uint64_t freed = 0;
  for (Part* page; freed < bytes && (page = oldest(written_)) != nullptr;) {
    if (!unread && !readable(*page)) break;  // nor are those behind it
    freed += cool_page(*page);
  }
  while (freed < bytes && wanted_bytes_ > most_wanted_ && readable(*oldest(wanted_))) {
    freed += cool_page(*oldest(wanted_));
  }
  return freed + cool_recent(bytes - std::min(bytes, freed), share_ / 2);
}

bool PartStore::has_garbage() const {
  return !to_sweep_.empty() || spot_bytes_ > 0 || leases_.has_ended() || may_settle() ||
         (!spent_.alone() && readable(*oldest(spent_)));
}

bool PartStore::collect(uint64_t limit) {
  spot_bytes_ = 0;
  leases_.trim();
  for (; limit > 0 && may_settle(); --limit) settle_next();
  for (; limit > 0 && !spent_.alone() && readable(*oldest(spent_)); --limit) {
    forget_bytes(*oldest(spent_));
  }
  while (!to_sweep_.empty()) {
    Parts& parts = *to_sweep_.front();
    if (!parts.sweep(&limit)) return true;
    for (; to_sweep_.front().use_count() == 1 && parts.first_ != nullptr; --limit) {
      if (limit == 0) return true;
      parts.discard(parts.first_);
    }
    to_sweep_.pop_front();
  }
  return has_garbage();
}

}  // namespace holdfast
