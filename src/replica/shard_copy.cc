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
      copied_(applied_),
      reader_(to_read(from), ShardReader::all_databases(), ShardReader::Order::kOfDevice,
              to.info().parts, [this] { arrived(&ShardCopy::copy_keys); }) {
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

void ShardCopy::arrived(void (ShardCopy::*step)()) {
  if (std::exchange(waits_, false)) next(step);
}

void ShardCopy::copy_keys() {
  if (reader_.at_end()) {
    const CheckpointMeta meta{applied_,
                              state_without_outcomes(from_.keyspace().catalog(), applied_)};
    return to_.finish_checkpoint(
        0, meta, lifetime_.guard([this](const Status& s) { next(&ShardCopy::copy_log, s); }));
  }
  try {
    reader_.read([this](DbId db, const Object& object) { return take(db, object); });
  } catch (const ValueUnreadable& unreadable) {
    log_error("a damaged record is not copied", {{"reason", unreadable.what()}});
    reader_.skip();
  }
  waits_ = slice_.empty() && reader_.waits();
  if (!waits_) write_slice();
}

// An object that has a record has forgotten when it was changed.
ShardReader::Verdict ShardCopy::take(DbId db, const Object& object) {
  const Keyspace& keyspace = from_.keyspace();
  Row row{db, std::string(object.key()), {}};
  if (to_.info().parts && in_parts(object, keyspace.parts(), keyspace.limits())) {
    FrozenValue value = *freeze(object, keyspace.parts(), keyspace.limits());
    if (object.has_ref()) value.head.mod_seq = applied_;
    records_.emplace(value, &last_number_, [this] { arrived(&ShardCopy::copy_parts); });
    records_->take(&row.image);
    in_work_ = std::move(row);
    return ShardReader::Verdict::kLast;
  }
  const bool has_steps = object.is_collection() || object.encoding() == Encoding::kLarge;
  if (has_steps && object.memory() >= kSliceBytes) large_ = begin_record(object, &row.image);
  if (large_ == nullptr) encode_record(object, &row.image);
  if (object.has_ref()) set_record_seq(&row.image, applied_);
  if (large_ == nullptr) {
    slice_.push_back(std::move(row));
    return ShardReader::Verdict::kTaken;
  }
  large_->insist();  // The value may leave memory meanwhile.
  large_parts_ = {std::exchange(row.image, {})};
  in_work_ = std::move(row);
  return ShardReader::Verdict::kLast;
}

void ShardCopy::write_slice() {
  std::vector<RecordWrite> writes;
  for (const Row& row : slice_) writes.push_back({key_of(row), false, row.image});
  to_.write_records(0, writes, lifetime_.guard([this](const Status& status, const auto&) {
    next(records_ ? &ShardCopy::copy_parts
         : large_ ? &ShardCopy::copy_large
                  : &ShardCopy::copy_keys,
         status);
  }));
  slice_.clear();
}

void ShardCopy::copy_large() {
  if (large_->append_some(kSliceBytes, &large_parts_.emplace_back())) {
    return next(&ShardCopy::copy_large);
  }
  large_.reset();
  to_.write_large_record(0, key_of(in_work_), std::exchange(large_parts_, {}),
                         lifetime_.guard([this](const Status& status, const auto&) {
                           next(&ShardCopy::copy_keys, status);
                         }));
}

// The head is written last. Without it, what was written of a damaged value is nobody's.
void ShardCopy::copy_parts() {
  try {
    for (size_t bytes = 0; bytes < kSliceBytes && !records_->at_end() && records_->ready();) {
      std::string image;
      records_->take(&image);
      bytes += image.size();
      slice_.push_back({in_work_.db, in_work_.key, std::move(image)});
    }
    if (records_->at_end()) {
      slice_.push_back(std::move(in_work_));
      records_.reset();
    }
  } catch (const ValueUnreadable& unreadable) {
    log_error("a damaged record is not copied", {{"reason", unreadable.what()}});
    records_.reset();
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
