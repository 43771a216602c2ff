// See parts_writer.h.
#include "replica/parts/parts_writer.h"

#include <algorithm>
#include <memory>
#include <ranges>
#include <utility>

#include "base/assert.h"
#include "store/types/quicklist.h"

namespace holdfast {

bool PartsWriter::has_many_pending(const Object& object) const {
  constexpr uint64_t kShareOfLarge = 16;  // 1,024 pending entries
  return object.type() == ObjectType::kStream &&
         logged_memory(object) >= keyspace_.limits().large_bytes / kShareOfLarge;
}

// A string that was set whole has the record that the log made of it, which costs nothing.
bool PartsWriter::wants_log(const Object& object) const {
  if (changes_of(object) == nullptr || !engine_.info().parts) return false;
  if (!object.is_collection()) return object.large()->edited || *changes_of(object) != nullptr;
  const CollectionLimits& limits = keyspace_.limits();
  if (object.type() != ObjectType::kStream) return object.memory() >= limits.large_bytes;
  return has_many_pending(object) && pages_of(object, limits) != nullptr;
}

// A value that leaves memory whole is read and written whole for each push or pop.
bool PartsWriter::wants_pages(const Object& object) const {
  constexpr uint64_t kShareOfLarge = 64;  // 16 KiB
  const Parts* pages = any_pages_of(object);
  if (pages == nullptr || !engine_.info().parts) return false;
  const CollectionLimits& limits = keyspace_.limits();
  const PartStore& store = keyspace_.parts();
  if (!store.cools())
    return has_many_pending(object) && logged_memory(object) >= limits.large_bytes;
  return (pages->bytes() >= limits.large_bytes / kShareOfLarge || has_many_pending(object)) &&
         store.has_room_for_labels(groups_memory(object, limits));
}

// Searches read hashes whole, which takes fewer reads without pages.
bool PartsWriter::wants_cut(const Object& object) const {
  constexpr uint64_t kShareOfLarge = 16;  // 64 KiB, which a disk reads about as fast as a page
  const PartStore& store = keyspace_.parts();
  if (object.encoding() != Encoding::kHashtable || !store.cools() || !engine_.info().parts ||
      !PagedTable::can_take(object.type(), object.collection())) {
    return false;
  }
  const uint64_t memory = object.memory(), large_bytes = keyspace_.limits().large_bytes;
  if (object.type() == ObjectType::kHash && !keyspace_.catalog().indexes().empty()) {
    return memory >= store.limit() / 4;
  }
  return memory >= std::max(large_bytes, store.limit() / 8) ||
         (memory >= large_bytes / kShareOfLarge && store.has_room_for_labels());
}

void PartsWriter::cut(Object& object) const {
  object.set_collection(
      {Encoding::kPaged, new PagedTable(object.type(), object.collection(), keyspace_.limits())});
}

// A stream is chosen only once, because it stays in pages if one of them is damaged.
bool PartsWriter::wants_whole(const Object& object) const {
  constexpr uint64_t kWorthBytes = 2 << 10;
  if (!keyspace_.parts().is_overfull()) return false;
  if (groups_memory(object, keyspace_.limits()) <= kWorthBytes) return false;
  const PartsHome* home = any_pages_of(object)->home();
  return home != nullptr && !home->becomes_whole;
}

void PartsWriter::make_whole(Object& object) const {
  any_pages_of(object)->home()->becomes_whole = true;
}

void PartsWriter::prepare_pages(DbId db, Object& object) {
  const CollectionLimits& limits = keyspace_.limits();
  Parts* pages = wants_pages(object) ? any_pages_of(object) : pages_of(object, limits);
  if (pages == nullptr) return;
  const bool first = pages->home() == nullptr;
  if (!first && pages->home()->becomes_whole && pages->bytes() < limits.large_bytes) {
    try {
      return keyspace_.garbage().add(leave_parts(object, limits));
    } catch (const ValueUnreadable&) {
      return;  // The read has reported the damage, and the other pages are still of use.
    }
  }
  keyspace_.parts().adopt(*pages, db, object.type(), object.key());
  if (object.type() == ObjectType::kList) {
    static_cast<Quicklist*>(object.collection().data)->shape_pages(first);
  }
}

bool PartsWriter::prepare(DbId db, Object& object) {
  const CollectionLimits& limits = keyspace_.limits();
  // Pages free no memory before all are written, so a table is cut before it has filled memory.
  const PartStore& store = keyspace_.parts();
  if (wants_cut(object) && object.memory() >= store.limit() / 4 * (store.is_stuck() ? 1 : 3)) {
    cut(object);
  }
  if (engine_.info().parts) prepare_pages(db, object);
  if (PagedTable* table = paged_table(&object)) return table->cut_some(limits.large_bytes / 4 + 1);
  std::unique_ptr<ChangeLog>* changes = changes_of(object);
  if (changes == nullptr) return false;
  const size_t memory = logged_memory(object);
  if (!wants_log(object)) {
    changes->reset();
    return false;
  }
  if (*changes != nullptr && (*changes)->whole() && !(*changes)->worn(memory)) return false;
  // Damage in a base that was begun under another name would not have been traced to this value.
  if (*changes == nullptr || (*changes)->whole() ||
      (*changes)->parts().home()->value_key != object.key()) {
    *changes = std::make_unique<ChangeLog>(limits.part_bytes);
    const ObjectType type = object.type() == ObjectType::kStream ? kPendingLog : object.type();
    keyspace_.parts().adopt((*changes)->parts(), db, type, object.key());
    queued_of_base_ = 0;
  }
  extend_base(object);
  if ((*changes)->whole()) return false;
  queue_base((*changes)->parts());
  return true;
}

// A base is written while it is made, so that it is never in memory as a whole. Without a head, its
// parts are nobody's (V3).
void PartsWriter::queue_base(Parts& base) {
  if (base.bytes() < queued_of_base_ + keyspace_.limits().large_bytes) return;
  queued_of_base_ = base.bytes();
  const Hold hold(base);
  std::vector<Part*> fresh;
  for (Part* part = hold.first(false); part != nullptr && part->ref == 0;
       part = hold.next(*part, false)) {
    fresh.push_back(part);
  }
  for (Part* part : std::views::reverse(fresh)) queue_.push_back({hold, part});
}

bool PartsWriter::begin(DbId db, const Object& object) {
  if (!engine_.info().parts) return false;
  std::optional<FrozenValue> value = freeze(object, keyspace_.parts(), keyspace_.limits());
  if (!value) return false;
  if (auto* changes = changes_of(object); changes != nullptr && *changes != nullptr) {
    (*changes)->written();
  }
  if (value->log) keyspace_.parts().adopt(value->log->parts(), db, kPendingLog, object.key());
  keyspace_.parts().adopt(value->hold.parts(), db, object.type(), object.key());
  values_.push_back({std::move(*value), groups_memory(object, keyspace_.limits())});
  return true;
}

bool PartsWriter::write_some() {
  while (next_ == nullptr) {
    if (written_ == values_.size()) return false;
    Value& value = values_[written_];
    hold_ = hold_ == nullptr ? &value.frozen.hold : value.frozen.after(*hold_);
    if (hold_ != nullptr) {
      next_ = hold_->first();
    } else {
      encode_head(value.frozen.head, std::exchange(numbers_, {}), &value.head);  // V2
      ++written_;
    }
  }
  for (size_t seen = 0;
       next_ != nullptr && seen < kSliceParts && bytes_.size() + fetching_bytes_ < kSliceBytes;
       ++seen, next_ = hold_->next(*next_)) {
    if (!next_->has_record()) next_->data != nullptr ? add(*next_) : add_when_fetched(*next_);
    numbers_.add(next_->number);
  }
  if (fetching_bytes_ == 0) write_slice();
  return true;
}

bool PartsWriter::gives_up_values() {
  HF_ASSERT(written_ == values_.size());
  if (!std::exchange(lacks_page_, false)) return false;
  values_.clear();
  written_ = 0;
  return true;
}

void PartsWriter::end(RecordRef ref) {
  HF_ASSERT(written_ > 0 && !lacks_page_);  // V2
  const auto& [frozen, groups_bytes, head] = values_.front();
  keyspace_.parts().set_head(
      ref, {frozen.hold, frozen.head.size, frozen.head.mod_seq, frozen.log, groups_bytes});
  values_.pop_front();
  --written_;
}

void PartsWriter::add(Part& part) {
  HF_ASSERT(part.data != nullptr);  // V4
  if (!part.has_record()) part.number = keyspace_.parts().new_number();
  add(part, part.bytes());
}

void PartsWriter::add_when_fetched(Part& page) {
  HF_ASSERT(base_of(page) != nullptr);  // V4
  page.number = keyspace_.parts().new_number();
  fetching_bytes_ += page.size;
  keyspace_.parts().fetch(page, lifetime_.guard([this, &page](const Result<std::string>& bytes) {
    try {
      if (bytes.ok() || page.data != nullptr) {
        add(page, bytes.ok() ? bytes.value() : page.bytes());
      } else {
        add(page, page.owner->read(page));
      }
    } catch (const ValueUnreadable&) {
      lacks_page_ = true;  // The read has reported the damage.
    }
    fetching_bytes_ -= page.size;
    if (fetching_bytes_ == 0) write_slice();
  }));
}

void PartsWriter::add(Part& part, std::string_view bytes) {
  encode_part(part.owner->home()->type, part, bytes, &bytes_);
  slice_.push_back(&part);
  ends_.push_back(bytes_.size());
}

void PartsWriter::write_slice() {
  if (slice_.empty()) return done_({});
  std::vector<RecordWrite> writes;
  for (size_t i = 0, at = 0; i < slice_.size(); at = ends_[i++]) {
    const PartsHome& home = *slice_[i]->owner->home();
    const RecordRef old = slice_[i]->has_record() ? slice_[i]->ref : 0;
    writes.push_back({{home.db, slot_of(home.key), home.key, old},
                      false,
                      std::string_view(bytes_).substr(at, ends_[i] - at)});
  }
  const auto written = [this](const Status& status, const std::vector<RecordRef>& refs) {
    for (size_t i = 0; i < slice_.size() && status.ok(); ++i) {
      keyspace_.parts().set_record(*slice_[i], refs[i]);
    }
    for (; taken_ > 0; --taken_) queue_.pop_front();
    slice_.clear();
    ends_.clear();
    bytes_.clear();
    done_(status);
  };
  engine_.write_records(shard_, writes, lifetime_.guard(written));
}

// A dead part is released soon, unless a reader holds it.
bool PartsWriter::move(Part& part, std::string_view image) {
  if (part.died != Part::kAlive || part.moving) return true;
  if (!keyspace_.parts().warm(part, image)) return false;
  keyspace_.parts().begin_move(part);
  queue_.push_back({Hold(*part.owner), &part});
  return true;
}

bool PartsWriter::write_queued() {
  if (queue_.empty()) return false;
  while (taken_ < queue_.size() && bytes_.size() < kSliceBytes) add(*queue_[taken_++].part);
  write_slice();
  return true;
}

bool PartsWriter::tidy() {
  const bool more = keyspace_.parts().collect(kSliceParts);
  std::vector<RecordWrite> erases;
  for (const PartStore::Released& one : keyspace_.parts().take_released(kSliceParts)) {
    erases.push_back({{one.db, 0, {}, one.ref}, true, {}});
  }
  if (erases.empty() && !more) return false;
  engine_.write_records(shard_, erases, lifetime_.guard([this](const Status& status, const auto&) {
    done_(status);
  }));
  return true;
}

void PartsWriter::reset() {
  lifetime_.renew();
  queued_of_base_ = fetching_bytes_ = taken_ = written_ = 0;
  values_.clear();
  lacks_page_ = false;
  hold_ = nullptr;
  next_ = nullptr;
  numbers_ = {};
  queue_.clear();
  slice_.clear();
  ends_.clear();
  std::string().swap(bytes_);
}

}  // namespace holdfast
