// See index.h.
#include "search/index.h"

#include <algorithm>
#include <cstring>
#include <new>
#include <utility>

#include "base/mutant.h"
#include "base/slabs.h"
#include "store/parts/in_parts.h"
#include "store/scan_cursor.h"
#include "store/types/document.h"
#include "store/types/hash.h"

namespace holdfast::search {
namespace {

// A step ends after so many keys, or with the key that takes it beyond so many bytes.
constexpr size_t kKeysInStep = 32;
constexpr size_t kBytesInStep = 64 << 10;
constexpr size_t kKeptBytes = 64 << 10;  // of a buffer, for its next use
constexpr size_t kMostFetches = 128;
// The open segment is not swept while it is smaller, or nearly each write would make a new one.
constexpr size_t kLeastSweptBytes = 32 << 10;

IndexedKey* new_key(std::string_view name) {
  auto* key = new (slabs::allocate(sizeof(IndexedKey) + name.size())) IndexedKey();
  key->size = static_cast<uint32_t>(name.size());
  std::ranges::copy(name, reinterpret_cast<char*>(key + 1));
  return key;
}

// Due fields are hidden by a copy. So those of a hash that is larger than memory show until they
// are deleted.
int64_t first_field_due_ms(const Keyspace& keyspace, const Object& object) {
  if (object.type() != ObjectType::kHash || object.cold()) return kNoFieldExpires;
  const bool fits = paged_table(&object) == nullptr || keyspace.parts().has_room(object.memory());
  return fits ? hash_next_expiry_ms(object.collection()) : kNoFieldExpires;
}

Segment::Expiry expiry_of(const Keyspace& keyspace, const Object& object) {
  const int64_t of_key_ms = object.expire_at_ms() == 0 ? INT64_MAX : object.expire_at_ms();
  return {of_key_ms, std::min(of_key_ms, first_field_due_ms(keyspace, object))};
}

bool is_mostly_dead(const Segment& segment) {
  return 2 * segment.living() < segment.size() || 2 * segment.dead_memory() > segment.memory();
}

// Less would not be worth indexing the living keys anew.
bool is_partly_dead(const Segment& segment) {
  return segment.memory() >= kLeastSweptBytes && 8 * segment.dead_memory() > segment.memory();
}

}  // namespace

Index::Index(std::shared_ptr<const Definition> definition, Keyspace& keyspace, DbId db,
             const ColdReader& reader, Headroom& headroom)
    : definition_(std::move(definition)),
      keyspace_(keyspace),
      db_(db),
      reader_(reader),
      headroom_(headroom),
      values_(definition_->fields.size()) {
  if (keyspace_.size(db_) == 0) scan_.reset();
}

// Without memory for the key's name, its whole slot is checked instead.
void Index::note_changed(std::string_view key) {
  constexpr size_t kAlwaysNotedBytes = 8 << 10;
  if (!definition_->covers(key)) return;
  if (headroom_.is_spent() && noted_.size() + key.size() > kAlwaysNotedBytes) {
    const SlotId slot = keyspace_.key(key).slot;
    scan_ = 0;
    return note_emptied({slot, slot});
  }
  headroom_.take(key.size());
  put_bytes(noted_, key);
}

void Index::note_emptied(const SlotRange& slots) {
  if (mutant(Mutant::kIndexKeepsEmptied)) return;
  emptied_ |= slot_set({slots});
  rechecked_ = {};
  recheck_end_ = end();
}

RowPlace Index::end() const {
  return open_ != nullptr ? RowPlace{open_->number(), open_->size()} : RowPlace{next_number_, 0};
}

std::optional<Window> Index::next_window(RowPlace* place, size_t most) const {
  auto next = std::ranges::lower_bound(segments_, place->segment, {}, &Segment::number);
  for (; next != segments_.end(); ++next) {
    const size_t first = (*next)->number() == place->segment ? place->row : 0;
    if (first == (*next)->size()) continue;
    *place = {(*next)->number(), first + std::min(most, (*next)->size() - first)};
    return Window{*next, first, place->row};
  }
  return std::nullopt;
}

// --- one key ---

// A replica's log does not wait for an index. But a batch reads each key only once, so however many
// changes wait, they are little more work than building the index.
size_t Index::catch_up(const std::function<bool()>& has_time) {
  size_t updates = 0;
  while (is_behind()) {
    if (batch_.keys.empty()) {
      batch_.keys.swap(noted_);
      batch_.fresh = end();
    }
    if (!has_time()) break;
    updates += catch_up_some();
  }
  return updates;
}

// A key that was noted many times is indexed once. It then has a fresh row, unless its row was
// amended.
size_t Index::catch_up_some() {
  HF_ASSERT(batch_.done_bytes < batch_.keys.size());
  const auto has_old_row = [this](const KeyRef& key, bool if_none) {
    const IndexedKey* entry = std::as_const(keys_).find(key);
    if (entry == nullptr) return if_none;
    return RowPlace{entry->segment->number(), entry->row} < batch_.fresh;
  };
  size_t updates = 0;
  step_bytes_ = 0;
  Reader in(std::string_view(batch_.keys).substr(batch_.done_bytes));
  for (size_t seen = 0; !in.at_end() && seen < kKeysInStep && step_bytes_ < kBytesInStep; ++seen) {
    const KeyRef key = keyspace_.key(in.sized_bytes());
    if (batch_.amended.find({key.bytes, key.hash}) || !has_old_row(key, true)) continue;
    update(key);
    ++updates;
    if (has_old_row(key, false)) batch_.amended.insert({key.bytes, key.hash});
  }
  batch_.done_bytes = batch_.keys.size() - in.left();
  if (!in.at_end()) return updates;
  batch_.done_bytes = 0;
  batch_.amended = DistinctNames();
  batch_.keys.clear();
  if (batch_.keys.capacity() > kKeptBytes) batch_.keys.shrink_to_fit();
  return updates;
}

// `key` may lie in the index's own entry.
void Index::update(const KeyRef& key, bool needed, int64_t hidden_by_ms) {
  const Object* object = keyspace_.find(db_, key);
  if (object != nullptr && object->type() != definition_->on) object = nullptr;
  if (object != nullptr && headroom_.is_spent()) {
    object = nullptr;
    scan_ = 0;
  }
  if (object != nullptr && is_cold(*object)) return await(key, *object, needed);
  HashCopy live;
  if (object != nullptr && first_field_due_ms(keyspace_, *object) <= hidden_by_ms) {
    step_bytes_ += object->memory();
    live = without_due_fields(*object, hidden_by_ms, keyspace_.limits());
    object = hash_size(live->collection()) > 0 ? live.get() : nullptr;
  }
  if (live != nullptr) {
    hiding_.emplace(key.bytes);
  } else if (const auto hid = hiding_.find(key.bytes); hid != hiding_.end()) {
    hiding_.erase(hid);
  }
  if (!awaited_.empty()) stop_awaiting(key.bytes);
  auto* place = keys_.find(key);
  IndexedKey* entry = place == nullptr ? nullptr : place->get();
  if (entry != nullptr && object != nullptr && amend_row(*entry, *object)) return;
  if (entry != nullptr) kill_row(*entry);  // X1
  if (object == nullptr) {
    if (entry != nullptr) keys_.erase(key, place);
    return slabs::free(entry);
  }
  if (entry == nullptr) {
    entry = new_key(key.bytes);
    keys_.insert(key, entry, keyspace_.limits().hash_seed);
  }
  add_row(entry, key, *object);
}

// A new row would cost as much as its text is long. A segment that is swept must lose its rows.
bool Index::amend_row(const IndexedKey& entry, const Object& object) {
  Segment& segment = *entry.segment;
  const bool is_swept = &segment != open_ && is_mostly_dead(segment);
  if (hold_.use_count() > 1 || is_swept || !segment.has_long_text(entry.row)) return false;
  const bool amended = read_fields(object).empty() &&
                       segment.amend(entry.row, expiry_of(keyspace_, object), values_);
  drop_large_values();
  return amended;
}

// A path may go through a whole document, however little it finds.
std::string Index::read_fields(const Object& object) {
  std::string fault = read_row(definition_->fields, object, row_room(), values_);
  for (const FieldValues& values : values_) step_bytes_ += values.bytes;
  if (object.type() == ObjectType::kDocument)
    step_bytes_ += document_root(object.collection()).bytes();
  return fault;
}

// Nothing counts what these buffers keep, and there may be a thousand indexes.
void Index::drop_large_values() {
  constexpr size_t kKeptRowBytes = 4 << 10;
  for (FieldValues& values : values_) {
    if (values.bytes * values_.size() > kKeptRowBytes) values = {};
  }
}

void Index::add_row(IndexedKey* entry, const KeyRef& key, const Object& object) {
  std::string fault = read_fields(object);
  const size_t before = open_ != nullptr ? open_->memory() : 0;
  if (open_ == nullptr) {
    segments_.push_back(
        std::make_shared<Segment>(definition_, next_number_++, keyspace_.limits().hash_seed));
    open_ = segments_.back().get();
  }
  if (fault.empty()) {
    open_->recognize(*entry, values_);
    fault = count_terms(*definition_, row_room(), values_);
  }
  open_->add(entry, key.slot, expiry_of(keyspace_, object),
             std::span(values_).first(fault.empty() ? values_.size() : 0));
  headroom_.take(std::max(open_->memory(), before) - before);  // Packing its vectors shrinks it.
  drop_large_values();
  if (!fault.empty()) last_failure_ = {std::string(key.bytes), std::move(fault)};
  if (!open_->is_full(keyspace_.limits().segment_rows)) return;
  open_->close();
  if (is_mostly_dead(*open_)) to_sweep_.push_back(open_->number());
  open_ = nullptr;
}

void Index::kill_row(const IndexedKey& entry) {
  Segment& segment = *entry.segment;
  const bool was_listed = &segment != open_ && is_mostly_dead(segment);
  segment.kill(entry.row);
  if ((was_listed && segment.living() > 0) || !is_mostly_dead(segment)) return;
  if (&segment == open_) {
    if (segment.memory() < kLeastSweptBytes) return;
    open_ = nullptr;
  }
  to_sweep_.push_back(segment.number());
}

// --- expired fields ---

size_t Index::hide_due_fields(std::string_view key, int64_t now_ms) {
  step_bytes_ = 0;
  hidden_by_ms_ = now_ms;
  update(keyspace_.key(key), true, now_ms);
  return step_bytes_;
}

void Index::reveal_fields(int64_t now_ms) {
  if (now_ms >= hidden_by_ms_) return;
  hidden_by_ms_ = 0;
  for (const std::string& key : std::exchange(hiding_, {})) put_bytes(noted_, key);
}

// A row is due when the first of its fields is, so it lacks exactly those that expire earlier.
const Object& Index::value_of(std::string_view key) {
  shown_.reset();
  const KeyRef ref = keyspace_.key(key);
  const Object* object = keyspace_.find_value(db_, ref);
  HF_ASSERT(object != nullptr);                                              // X2
  if (paged_table(object) != nullptr) keyspace_.parts().defer_reads(false);  // A search goes on.
  const int64_t due_ms = first_field_due_ms(keyspace_, *object);
  if (due_ms == kNoFieldExpires) return *object;
  const IndexedKey* entry = std::as_const(keys_).find(ref);
  HF_ASSERT(entry != nullptr);
  const int64_t hidden_by_ms = entry->segment->due_ms(entry->row) - 1;
  if (due_ms > hidden_by_ms) return *object;
  shown_ = without_due_fields(*object, hidden_by_ms, keyspace_.limits());
  return *shown_;
}

// --- values on the device ---

// Returns the cold pages that may have fields of the index.
std::vector<Part*> Index::cold_pages_of(const Object& object) const {
  const PagedTable* table = paged_table(&object);
  if (table == nullptr) return {};
  std::vector<std::string_view> names;
  for (const Field& field : definition_->fields) names.push_back(field.identifier);
  std::vector<Part*> pages = table->pages_of(names);
  std::erase_if(pages, [](const Part* page) { return page->data != nullptr; });
  return pages;
}

bool Index::is_cold(const Object& object) const {
  return object.cold() || !cold_pages_of(object).empty();
}

void Index::await(const KeyRef& key, const Object& object, bool needed) {
  Awaited& awaited = awaited_[std::string(key.bytes)];
  if (needed && !std::exchange(awaited.needed, true)) ++needed_;
  if (awaited.fetching) return;
  awaited.fetching = true;
  ++fetching_;
  const std::vector<Part*> pages = cold_pages_of(object);
  const auto left = std::make_shared<size_t>(std::max<size_t>(pages.size(), 1));
  const auto arrived = lifetime_.guard([this, left, name = std::string(key.bytes)] {
    if (--*left > 0) return;
    --fetching_;
    const auto found = awaited_.find(name);
    if (found == awaited_.end()) return;
    found->second.fetching = false;
    const Object* fetched = keyspace_.find(db_, keyspace_.key(name));
    if (fetched == nullptr || !is_cold(*fetched)) return update(keyspace_.key(name));
    if (!found->second.needed) awaited_.erase(found);
  });
  if (object.cold()) {
    step_bytes_ += object.cold_size().bytes;
    reader_.fetch(db_, key, object, arrived);
  }
  for (Part* page : pages) keyspace_.parts().fetch_page(*page, arrived);
}

void Index::stop_awaiting(std::string_view key) {
  const auto found = awaited_.find(key);
  if (found == awaited_.end()) return;
  if (found->second.needed) --needed_;
  awaited_.erase(found);
}

void Index::read_awaited(bool all) {
  for (auto next = awaited_.begin(); next != awaited_.end();) {
    const auto [name, awaited] = *next++;
    if (!awaited.needed || (awaited.fetching && !all)) continue;
    const Object* object = keyspace_.find_value(db_, keyspace_.key(name));
    if (paged_table(object) != nullptr) {
      keyspace_.parts().defer_reads(false);
      keyspace_.parts().load(cold_pages_of(*object));
    }
    update(keyspace_.key(name));
  }
}

// --- in the background ---

bool Index::may_fetch() const {
  const bool has_cold = keyspace_.cold().may_exist() || keyspace_.parts().cold_count() > 0;
  return !has_cold || (awaited_.size() < kMostFetches && reader_.has_room()) ||
         needed_ + fetching_ == 0;
}

bool Index::must_sweep() const {
  if (to_sweep_.empty() || !may_fetch()) return false;
  size_t dead = 0, all = 0;
  for (const auto& segment : segments_) {
    dead += segment->dead_memory();
    all += segment->memory();
  }
  HF_ASSERT(dead <= all);
  return dead > 2 * (all - dead);
}

void Index::sweep(const std::function<bool()>& has_time) {
  while (must_sweep() && has_time()) {
    step_bytes_ = 0;
    sweep_some();
  }
}

bool Index::work() {
  if (!may_fetch()) return false;
  step_bytes_ = 0;
  if (emptied_.any()) {
    recheck_some();
  } else if (scan_ && !lacks_memory()) {
    scan_some();
  } else if (!to_sweep_.empty()) {
    sweep_some();
  } else if (scan_) {
    // Dead rows must not keep out the keys that the index lacks.
    const auto found =
        std::ranges::find_if(segments_, [](const auto& each) { return is_partly_dead(*each); });
    if (found == segments_.end()) return false;
    if (found->get() == open_) open_ = nullptr;
    to_sweep_.push_back((*found)->number());
    swept_ = {};
  } else {
    return false;
  }
  return true;
}

// A key that has a row already was indexed because it changed, and is noted if it changes again.
// One that is awaited gets its row when it arrives. So a step that ends within a bucket can leave
// the cursor before that bucket.
void Index::scan_some() {
  const auto goes_on = [this] { return step_bytes_ < kBytesInStep && !headroom_.is_spent(); };
  for (size_t seen = 0; scan_ && seen < kKeysInStep; ++seen) {
    const uint64_t next = keyspace_.scan(db_, *scan_, [&](const Object* object) {
      ++seen;
      if (object->type() != definition_->on || !definition_->covers(object->key())) return;
      const KeyRef key = keyspace_.key(object->key());
      if (goes_on() && keys_.find(key) == nullptr && !awaited_.contains(key.bytes)) update(key);
    });
    if (!goes_on()) return;
    scan_ = next;
    if (scan_ == 0) scan_.reset();
  }
}

void Index::recheck_some() {
  constexpr size_t kRowsInStep = 8 * kKeysInStep;  // Most are only passed over, or removed.
  const auto window =
      rechecked_ < recheck_end_ ? next_window(&rechecked_, kRowsInStep) : std::nullopt;
  if (!window) emptied_.reset();
  for (size_t i = window ? window->first : 0; window && i < window->end; ++i) {
    const auto row = static_cast<Row>(i);
    const IndexedKey* entry = window->segment->key(row);
    if (entry != nullptr && emptied_[window->segment->slot(row)])
      update(keyspace_.key(entry->name()));
    if (step_bytes_ < kBytesInStep) continue;
    rechecked_.row = i + 1;
    return;
  }
}

// A cold key leaves its segment only when it has been read. kill_row() then lists the segment
// again.
void Index::sweep_some() {
  const auto at = std::ranges::lower_bound(segments_, to_sweep_.front(), {}, &Segment::number);
  if (at == segments_.end() || (*at)->number() != to_sweep_.front()) return to_sweep_.pop_front();
  // NOLINTNEXTLINE(performance-unnecessary-copy-initialization): indexing anew may add segments.
  const std::shared_ptr<Segment> segment = *at;
  if (segment->living() == 0) {
    segments_.erase(at);
    return to_sweep_.pop_front();
  }
  if (swept_.segment != segment->number()) swept_ = {segment->number(), 0};
  for (size_t moved = 0;
       swept_.row < segment->size() && moved < kKeysInStep && step_bytes_ < kBytesInStep;
       ++swept_.row) {
    const IndexedKey* entry = segment->key(static_cast<Row>(swept_.row));
    if (entry == nullptr) continue;
    // Hidden fields stay hidden, or the sweep and a search would undo each other's work for good.
    update(keyspace_.key(entry->name()), false,
           std::min(hidden_by_ms_, segment->due_ms(entry->row) - 1));
    ++moved;
  }
  // An emptied segment stays first, so that the next step frees it.
  if (swept_.row == segment->size() && segment->living() > 0) to_sweep_.pop_front();
}

double Index::built() const {
  constexpr double kNearly = 0.99;
  if (scan_) return kNearly * ScanCursor::slot_of(*scan_) / kSlotCount;
  return complete() ? 1 : kNearly;
}

size_t Index::memory() const {
  size_t bytes = keys_.memory() + noted_.size() + batch_.keys.size();
  for (const auto& segment : segments_) bytes += segment->memory();
  return bytes;
}

uint32_t Index::compact(uint32_t bucket) {
  return keys_.compact(bucket, [](IndexedKey* old) {
    IndexedKey* key = slabs::compact(old);
    if (key != old) key->segment->moved(key);
    return key;
  });
}

// The table of keys is not used any more, so it may point to what is freed.
bool Index::free_some() {
  lifetime_.end();
  if (!segments_.empty()) segments_.pop_back();
  return !segments_.empty();
}

}  // namespace holdfast::search
