// See shard_copy.h.
#include "replica/shard_copy.h"

#include <utility>

#include "base/log.h"
#include "replica/consensus/log_tail.h"
#include "replica/replica.h"
#include "replica/required_format.h"

namespace holdfast {
namespace {

// The outcomes also say which server is followed. A server that started from the copy would follow
// it too, and so lose the data a second time.
std::string state_without_outcomes(const Catalog& catalog, Seq seq) {
  Keyspace bare(0);
  bare.map_databases(catalog.db_map(), seq);
  bare.hold(catalog.holdings(), seq);
  bare.catalog().set_feeds(catalog.feeds(), seq);
  bare.catalog().set_shared(catalog.shared(), seq);
  for (const auto& [name, code] : catalog.libraries()) bare.catalog().put_library(name, code, seq);
  for (const auto& [name, words] : catalog.indexes()) bare.catalog().put_index(name, words, seq);
  return encode_checkpoint_state({{1, seq, 0}, {}}, {}, bare);
}

}  // namespace

ShardCopy::ShardCopy(Reactor& reactor, Shard& from, Engine& to, Engine::Done done)
    : reactor_(reactor),
      from_(from),
      to_(to),
      done_(std::move(done)),
      fingerprint_(fingerprint()),
      applied_(from.last_seq()),
      logged_(from.replica()->core().last().seq),
      copied_(applied_) {
  require_format(to_, from_.engine().info().format);
  from_.checkpoint().stop(lifetime_.guard([this] { next(&ShardCopy::copy_keys); }));
}

// Takes the step in a later turn. An error, or no step, ends the copy.
void ShardCopy::next(void (ShardCopy::*step)(), const Status& status) {
  reactor_.post(lifetime_.guard([this, step, status] {
    const bool changed = fingerprint() != fingerprint_;
    if (!changed && status.ok() && step != nullptr) return (this->*step)();
    const Engine::Done done = done_;
    done(changed ? Status::stale("keys were changed while they were copied") : status);
  }));
}

uint64_t ShardCopy::fingerprint() const {
  uint64_t sum = 0;
  for (DbId db = 0; db < kDbCount; ++db) {
    sum = (sum * 31 + from_.keyspace().last_change(db)) * 31 + from_.keyspace().size(db);
  }
  return sum;
}

RecordKey ShardCopy::key_of(const Row& row) const {
  return {row.db, from_.keyspace().key(row.key).slot, row.key};
}

// A scan visits each key once, because no table changes.
void ShardCopy::list_keys() {
  for (size_t calls = 0; db_ < kDbCount && listed_.size() < kSliceKeys && calls < kSliceKeys;
       ++calls) {
    const auto db = static_cast<DbId>(db_);
    cursor_ = from_.keyspace().scan(db, cursor_, [&](const Object* object) {
      listed_.push_back({db, std::string(object->key()), {}});
    });
    if (cursor_ == 0) ++db_;
  }
}

void ShardCopy::copy_keys() {
  Keyspace& keyspace = from_.keyspace();
  list_keys();
  if (listed_.empty() && db_ == kDbCount) {
    const CheckpointMeta meta{applied_, state_without_outcomes(keyspace.catalog(), applied_)};
    return to_.finish_checkpoint(
        0, meta, lifetime_.guard([this](const Status& s) { next(&ShardCopy::copy_log, s); }));
  }
  reads_ = 1;  // keeps a read that completes at once from writing the slice
  for (size_t bytes = 0; !listed_.empty() && bytes < kSliceBytes && reads_ <= kMostReads;) {
    Row& row = listed_.front();
    const Object& object = *keyspace.find(row.db, keyspace.key(row.key));
    if (to_.info().parts && in_parts(object, keyspace.parts(), keyspace.limits())) {
      if (!slice_.empty() || reads_ > 1) break;
      return begin_parts(*freeze(object, keyspace.parts(), keyspace.limits()), object.has_ref());
    }
    if (object.cold()) {
      bytes += object.string_size();
      read(row, object);
    } else {
      const bool has_parts = object.is_collection() || object.encoding() == Encoding::kLarge;
      if (has_parts && object.memory() >= kSliceBytes) {
        if (!slice_.empty() || reads_ > 1) break;
        large_ = begin_record(object, &row.image);
      }
      if (large_ == nullptr) encode_record(object, &row.image);
      // An object that has a record has forgotten when it was changed.
      if (object.has_ref()) set_record_seq(&row.image, applied_);
      if (large_ != nullptr) {
        large_parts_ = {std::exchange(row.image, {})};
        return copy_large();
      }
      bytes += row.key.size() + row.image.size();
      slice_.push_back(std::move(row));
    }
    listed_.pop_front();
  }
  if (--reads_ == 0) write_slice();
}

void ShardCopy::read(const Row& row, const Object& object) {
  RecordKey place = key_of(row);
  place.ref = object.ref();
  ++reads_;
  const auto was_read = [this, row](const Result<std::string>& image) {
    if (image.ok()) {
      slice_.push_back({row.db, row.key, image.value()});
    } else {
      log_error("a damaged record is not copied", {{"reason", image.status().message()}});
    }
    if (--reads_ == 0) write_slice();
  };
  from_.engine().fetch_record(from_.id(), place, lifetime_.guard(was_read));
}

void ShardCopy::write_slice() {
  std::vector<RecordWrite> writes;
  for (const Row& row : slice_) writes.push_back({key_of(row), false, row.image});
  to_.write_records(0, writes, lifetime_.guard([this](const Status& status, const auto&) {
    next(records_ ? &ShardCopy::copy_parts : &ShardCopy::copy_keys, status);
  }));
  slice_.clear();
}

void ShardCopy::copy_large() {
  if (large_->lost()) {  // the value has gone to the device, and is read from there
    large_.reset();
    return next(&ShardCopy::copy_keys);
  }
  if (large_->append_some(kSliceBytes, &large_parts_.emplace_back())) {
    return next(&ShardCopy::copy_large);
  }
  large_.reset();
  to_.write_large_record(0, key_of(listed_.front()), std::exchange(large_parts_, {}),
                         lifetime_.guard([this](const Status& status, const auto&) {
                           listed_.pop_front();
                           next(&ShardCopy::copy_keys, status);
                         }));
}

void ShardCopy::begin_parts(FrozenValue value, bool has_ref) {
  if (has_ref) value.head.mod_seq = applied_;
  to_.use_parts();
  records_.emplace(value, &last_number_, [this] {
    if (std::exchange(waits_, false)) next(&ShardCopy::copy_parts);
  });
  records_->take(&head_);
  copy_parts();
}

// Without its head, what was written of a damaged value is nobody's.
void ShardCopy::copy_parts() {
  const Row& row = listed_.front();
  try {
    for (size_t bytes = 0; bytes < kSliceBytes && !records_->at_end() && records_->ready();) {
      std::string image;
      records_->take(&image);
      bytes += image.size();
      slice_.push_back({row.db, row.key, std::move(image)});
    }
  } catch (const ValueUnreadable& unreadable) {
    log_error("a damaged record is not copied", {{"reason", unreadable.what()}});
    head_.clear();
  }
  if (head_.empty() || records_->at_end()) {
    if (!head_.empty()) slice_.push_back({row.db, row.key, std::exchange(head_, {})});
    records_.reset();
    listed_.pop_front();
  }
  waits_ = slice_.empty() && records_;
  if (!waits_) write_slice();
}

void ShardCopy::copy_log() {
  if (copied_ >= logged_) return next(nullptr);
  const auto was_read = [this](Result<std::string> read) {
    if (!read.ok()) {
      log_error("the end of a log is not copied", {{"reason", read.status().message()}});
      return next(nullptr);
    }
    LogGroup group{copied_ + 1, 0, std::make_shared<const std::string>(std::move(read.value()))};
    visit_headers(group.bytes, [this](const EntryHeader& header) {
      copied_ = header.seq;
      return true;
    });
    group.last = copied_;
    to_.append(0, std::move(group),
               lifetime_.guard([this](const Status& s) { next(&ShardCopy::copy_log, s); }));
  };
  from_.engine().fetch_log(from_.id(), copied_ + 1, logged_, kSliceBytes,
                           lifetime_.guard(was_read));
}

}  // namespace holdfast
