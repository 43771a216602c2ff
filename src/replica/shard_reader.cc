// See shard_reader.h.
#include "replica/shard_reader.h"

#include <algorithm>
#include <memory>
#include <string_view>
#include <tuple>
#include <utility>

#include "base/assert.h"
#include "base/prefetch.h"
#include "store/effects/effect.h"

namespace holdfast {
namespace {

constexpr uint64_t kTableEnd = uint64_t{1} << SlotTable::kScanBits;

struct InBucket {
  const Object* object;
  uint64_t position = 0;

  std::pair<uint64_t, std::string_view> order() const { return {position, object->key()}; }
};

}  // namespace

std::vector<ShardReader::Range> ShardReader::all_databases() {
  std::vector<Range> all;
  all.reserve(kDbCount);
  for (DbId db = 0; db < kDbCount; ++db) all.push_back({db});
  return all;
}

bool ShardReader::is_before(size_t range, const KeyRef& key, const Place& place) {
  return std::tuple(range, uint32_t{key.slot}, SlotTable::position_of(key.hash), key.bytes) <
         std::tuple(place.range, place.slot, place.position, std::string_view(place.key));
}

ShardReader::ShardReader(const Source& source, std::vector<Range> ranges, Order order,
                         bool takes_parts, std::function<void()> arrived)
    : source_(source),
      ranges_(std::move(ranges)),
      takes_parts_(takes_parts),
      arrived_(std::move(arrived)),
      place_{.slot = ranges_.empty() ? 0U : ranges_.front().slots.first} {
  if (order == Order::kOfDevice) sweep_ = source_.cold_values.begin_sweep([this] { wake(); });
}

void ShardReader::wake() {
  if (std::exchange(waits_, false) && arrived_) arrived_();
}

// Moves the place on until its table has keys. False at the end.
bool ShardReader::find_table(Place* at) const {
  const Keyspace& keyspace = source_.keyspace;
  if (at->position == kTableEnd) *at = {at->range, at->slot + 1};
  while (at->range < ranges_.size()) {
    const Range& range = ranges_[at->range];
    uint32_t slot = keyspace.size(range.db) == 0 ? range.slots.last + 1U : at->slot;
    while (slot <= range.slots.last &&
           keyspace.size_of_slot(range.db, static_cast<SlotId>(slot)) == 0) {
      ++slot;
    }
    if (slot <= range.slots.last) {
      if (slot != at->slot) *at = {at->range, slot};
      return true;
    }
    const size_t next = at->range + 1;
    *at = {next, next < ranges_.size() ? ranges_[next].slots.first : 0U};
  }
  return false;
}

// A bucket may reach back to before the place, because a walk can stop at any key, and because a
// table that shrinks joins buckets.
void ShardReader::walk(Place* at, const Visit& visit) const {
  const Keyspace& keyspace = source_.keyspace;
  std::vector<InBucket> found;
  for (int buckets = 0; buckets < kBuckets && find_table(at); ++buckets) {
    const DbId db = ranges_[at->range].db;
    found.clear();
    const uint64_t next = keyspace.scan_slot(db, static_cast<SlotId>(at->slot), at->position,
                                             [&](const Object* object) {
                                               prefetch_line(object);
                                               found.push_back({object});
                                             });
    for (InBucket& one : found) {
      one.position =
          SlotTable::position_of(hash_of(one.object->key(), keyspace.limits().hash_seed));
    }
    const std::pair<uint64_t, std::string_view> from(at->position, at->key);
    std::erase_if(found, [&from](const InBucket& one) { return one.order() < from; });
    std::ranges::sort(found, {}, &InBucket::order);
    for (size_t i = 0; i < found.size(); ++i) {
      const Verdict verdict = visit(db, *found[i].object);
      if (verdict == Verdict::kLater) return;
      const bool tied = i + 1 < found.size() && found[i + 1].position == found[i].position;
      at->position = found[i].position + (tied ? 0 : 1);
      at->key = tied ? found[i + 1].object->key() : "";
      if (verdict == Verdict::kLast) return;
    }
    HF_ASSERT(next == 0 || next >= at->position);
    *at = {at->range, at->slot, next == 0 ? kTableEnd : next};
  }
}

void ShardReader::read(const Visit& visit) {
  waits_ = false;
  uint64_t bytes = 0;
  const Visit counted = [&](DbId db, const Object& object) {
    PagedTable* table = paged_table(&object);
    if (table != nullptr && table->cut_some(kBytes)) return Verdict::kLater;
    silent_calls_ = 0;
    bytes += object.memory();
    const Verdict verdict = visit(db, object);
    return verdict == Verdict::kTaken && bytes >= kBytes ? Verdict::kLast : verdict;
  };
  if (has_walked()) return sweeps() ? show_swept(counted) : show_damaged(counted);
  ++silent_calls_;
  walk(&place_, [&](DbId db, const Object& object) {
    if (!object.cold() || (takes_parts_ && is_in_parts(object))) return counted(db, object);
    if (!is_left_to_sweep(db, object)) return show_cold(db, object, counted);
    sweep_->add(object.ref());
    bytes += kBytesOfNote;
    return bytes < kBytes ? Verdict::kTaken : Verdict::kLast;
  });
}

void ShardReader::skip() {
  if (!has_walked()) return walk(&place_, [](DbId, const Object&) { return Verdict::kLast; });
  if (sweeps()) return sweep_->pop();
  walk(&again_, [this](DbId, const Object& object) {
    damaged_.erase(object.ref());
    return Verdict::kLast;
  });
}

// Whether a key is hidden has to be seen at the moment at which it is passed.
bool ShardReader::is_left_to_sweep(DbId db, const Object& cold) const {
  return sweep_ != nullptr && silent_calls_ < kMostSilentCalls && !is_in_parts(cold) &&
         sweep_->takes(cold.ref()) && !source_.keyspace.hides(db, slot_of(cold.key()));
}

// The object has the record's own mod_seq, and no ref. Nothing: the image cannot be decoded.
std::optional<ShardReader::Verdict> ShardReader::show_image(DbId db, std::string_view key,
                                                            std::string_view image,
                                                            const Visit& visit) {
  const Result<RecordImage> decoded = decode_record(key, image);
  if (!decoded.ok()) return std::nullopt;
  const RecordImage& record = decoded.value();
  Keyspace& keyspace = source_.keyspace;
  const auto discard = [&keyspace](Object* object) { keyspace.garbage().add(object); };
  const std::unique_ptr<Object, decltype(discard)> own(
      keyspace.cold().decode(key, record.type, record.value, record.expire_at_ms), discard);
  if (own == nullptr) return std::nullopt;
  own->set_mod_seq(record.mod_seq);
  return visit(db, *own);
}

void ShardReader::show_swept(const Visit& visit) {
  for (Verdict verdict = Verdict::kTaken; verdict == Verdict::kTaken && sweeps();) {
    waits_ = !sweep_->ready();
    if (waits_) return;
    RecordKey record;
    std::string_view image;
    const Status read = sweep_->next(&record, &image);
    if (read.code() == Code::kNoSpace) throw ValueUnreadable(read.message());
    if (read.ok()) {
      const std::optional<Verdict> shown = show_image(record.db, record.key, image, visit);
      if (!shown) throw ValueUnreadable("a collection cannot be decoded");
      verdict = *shown;
    } else {
      damaged_.insert(record.ref);
    }
    if (verdict != Verdict::kLater) sweep_->pop();
  }
}

// A damaged record does not tell its key. An object that still has the record is unchanged since it
// was passed, and the keyspace has its value or asks for a repair.
void ShardReader::show_damaged(const Visit& visit) {
  Keyspace& keyspace = source_.keyspace;
  walk(&again_, [&](DbId db, const Object& object) {
    const RecordRef ref = object.ref();
    if (!damaged_.contains(ref)) return Verdict::kTaken;
    const std::string key(object.key());
    if (visit(db, *keyspace.find_value(db, keyspace.key(key))) == Verdict::kLater) {
      return Verdict::kLater;
    }
    damaged_.erase(ref);
    return Verdict::kLast;
  });
  if (again_.range < ranges_.size() || damaged_.empty()) return;
  damaged_.clear();
  throw ValueUnreadable("a record was damaged, and its key has changed since");
}

void ShardReader::before_renames(Renames::Warning warning) {
  *copy_ = [this, warning = std::move(warning)](DbId db, const KeyRef& key, Seq seq) {
    for (size_t i = place_.range; i < ranges_.size(); ++i) {
      const bool is_its = ranges_[i].db == db && ranges_[i].slots.has(key.slot);
      if (is_its && !is_before(i, key, place_)) warning(db, key, seq);
    }
  };
}

bool ShardReader::is_in_parts(const Object& cold) const {
  return source_.keyspace.parts().head(cold.ref()) != nullptr;
}

// A record's place is free when a checkpoint has finished, and the next one may put a newer value
// of the same key there. So what was fetched before both is fetched again.
ShardReader::Verdict ShardReader::show_cold(DbId db, const Object& cold, const Visit& visit) {
  Keyspace& keyspace = source_.keyspace;
  auto found = fetched_.find(cold.key());
  if (missing_ == 0 && (found == fetched_.end() || fetched_range_ != place_.range ||
                        found->second.ref != cold.ref() ||
                        source_.checkpoint.begun_count() > found->second.checkpoints + 1)) {
    fetch_ahead();
    found = fetched_.find(cold.key());
    HF_ASSERT(found != fetched_.end());
  }
  waits_ = missing_ > 0;
  if (waits_) return Verdict::kLater;
  const std::optional<Verdict> shown = show_image(db, found->first, found->second.image, visit);
  // An error is not believed before the keyspace has seen it, which also asks for a repair.
  const Verdict verdict =
      shown ? *shown : visit(db, *keyspace.find_value(db, keyspace.key(found->first)));
  if (verdict != Verdict::kLater) fetched_.erase(found);
  return verdict;
}

void ShardReader::fetch_ahead() {
  fetched_.clear();
  fetched_range_ = place_.range;
  uint64_t bytes = 0;
  Place at = place_;
  walk(&at, [&](DbId db, const Object& object) {
    if (at.range != fetched_range_) return Verdict::kLater;
    if (!object.cold() || (takes_parts_ && is_in_parts(object)) || is_left_to_sweep(db, object)) {
      return Verdict::kTaken;
    }
    bytes += object.cold_size().bytes + kLeastFetch;
    if (bytes > kBytes && !fetched_.empty()) return Verdict::kLater;
    fetch(db, object);
    return Verdict::kTaken;
  });
}

// A value in parts is built in steps, which only the keyspace can do.
void ShardReader::fetch(DbId db, const Object& cold) {
  Fetched& fetched = fetched_[std::string(cold.key())];
  fetched.ref = cold.ref();
  ++missing_;
  auto done = lifetime_.guard([this, &fetched](Result<std::string> image) {
    const Checkpoint& checkpoint = source_.checkpoint;
    fetched.checkpoints = checkpoint.begun_count() - (checkpoint.running() ? 1 : 0);
    if (image.ok()) fetched.image = std::move(image.value());
    if (--missing_ == 0) wake();
  });
  if (!is_in_parts(cold)) return source_.cold_values.peek(db, cold, std::move(done));
  source_.cold_values.fetch(db, source_.keyspace.key(cold.key()), cold,
                            [done]() mutable { done(std::string()); });
}

}  // namespace holdfast
