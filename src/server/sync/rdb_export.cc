// See rdb_export.h.
#include "server/sync/rdb_export.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "base/assert.h"
#include "base/recycle.h"
#include "replica/shard.h"
#include "server/sync/effect_commands.h"
#include "server/sync/follower_modules.h"
#include "store/parts/in_parts.h"
#include "store/rdb/rdb_codec.h"
#include "store/rdb/rdb_file.h"
#include "store/types/stream/stream.h"

namespace holdfast {
namespace {

constexpr char kAbout = '\xfa', kExpiresMs = '\xfc', kDatabase = '\xfe', kEnd = '\xff';

std::string producers_of(const Object& object) {
  return object.type() == ObjectType::kStream ? dump_producers(Stream::of(object)) : "";
}

// Gives what comes before a key. In a file, unlike in a payload of DUMP, nothing can follow the
// value, so a stream's producers are here.
std::string head_of(const Object& object, std::string_view producers) {
  std::string head;
  if (!producers.empty()) put_about(kRdbProducersField, producers, &head);
  if (object.expire_at_ms() != 0) {
    head.push_back(kExpiresMs);
    put_fixed(head, object.expire_at_ms());
  }
  return head;
}

// Appends the key with its value, or with the beginning of that.
void put_named(std::string_view head, std::string_view key, std::string_view value,
               std::string* out) {
  out->append(head).push_back(value[0]);
  put_rdb_string(key, out);
  out->append(value.substr(1));
}

}  // namespace

void put_about(std::string_view name, std::string_view value, std::string* out) {
  out->push_back(kAbout);
  put_rdb_string(name, out);
  put_rdb_string(value, out);
}

RdbExport::RdbExport(std::vector<Shard*> shards, std::string_view sections, RdbDialect dialect)
    : shards_(std::move(shards)), dialect_(dialect), db_(shards_.empty() ? kDbCount : 0) {
  part_ = dialect == RdbDialect::kValkey9 ? "VALKEY0" + std::to_string(kRdbVersionOfValkey9)
                                          : "REDIS00" + std::to_string(kRdbVersionWritten);
  part_ += sections;
  for (Shard* shard : shards_) mapped_at_.push_back(shard->keyspace().catalog().mapped_at());
}

void RdbExport::brake_writers() {
  for (Shard* shard : shards_) {
    brakes_[shard] = shard->brakes().begin(shard->keyspace().parts().bytes());
  }
}

bool RdbExport::take(std::string* out) {
  look_for_changes();
  waits_ = false;
  while (part_.size() < kPartBytes && !spoilt_) {
    if (!large_ && !early_.empty()) {
      part_ += early_.front().bytes;
      large_ = std::move(early_.front().large);
      early_.pop_front();
    } else if (!(large_ ? put_some_large() : db_ < kDbCount && read_some())) {
      break;
    }
  }
  const bool ends = db_ == kDbCount && !large_;
  if (ends) {
    for (const auto& [shard, brake] : brakes_) brake->release();
    part_.push_back(kEnd);
  }
  crc_ = crc64(part_, crc_);
  if (ends) put_fixed(part_, crc_);
  out->append(part_);
  recycle(part_, 1 << 20);
  return !ends;
}

// All shards begin at the same moment, because the log of each has a flush of the whole database.
void RdbExport::begin_database() {
  shard_ = 0;
  for (Shard* shard : shards_)
    marks_[{shard, shard->keyspace().physical(db_)}] = {{{}, shard->last_seq()}};
}

// Reads the old key of a rename that a replica is about to apply, in the entry `seq` (N3).
void RdbExport::read_early(Shard& shard, DbId db, const KeyRef& key, Seq seq) {
  if (!read_early_.try_emplace({&shard, db, std::string(key.bytes)}, seq - 1).second) return;
  const Object* object = shard.keyspace().find(db, key);
  if (object == nullptr) return;
  Early early{std::exchange(part_, {}), std::exchange(large_, {})};
  try {
    put(shard, db, *object);
  } catch (const std::exception&) {
    spoilt_ = true;  // The entry has to be applied all the same.
  }
  std::swap(early.bytes, part_);
  std::swap(early.large, large_);
  early_.push_back(std::move(early));
}

// False: the turn should end.
bool RdbExport::read_some() {
  if (!reader_) begin_database();
  if (reader_ && reader_->at_end()) ++shard_;
  Shard& shard = *shards_[shard_];
  const DbId db = shard.keyspace().physical(db_);
  if (!reader_ || reader_->at_end()) {
    reader_.emplace(to_read(shard), std::vector<ShardReader::Range>{{db}},
                    ShardReader::Order::kOfDevice, true);
    reader_->before_renames(std::bind_front(&RdbExport::read_early, this, std::ref(shard)));
  }
  reader_->read([&](DbId, const Object& object) {
    const bool was_read =
        !read_early_.empty() && read_early_.contains({&shard, db, std::string(object.key())});
    return was_read ? ShardReader::Verdict::kTaken : put(shard, db, object);
  });
  waits_ = reader_->waits();
  std::vector<Mark>& marks = marks_.at({&shard, db});
  if (marks.back().seq == shard.last_seq()) {
    marks.back().end = reader_->place();
  } else if (marks.back().end != reader_->place()) {
    marks.push_back({reader_->place(), shard.last_seq()});
  }
  if (!reader_->at_end()) return large_.has_value();
  if (shard_ + 1 == shards_.size()) {
    reader_.reset();
    ++db_;
  }
  return true;
}

void RdbExport::look_for_changes() {
  for (size_t i = 0; i < shards_.size(); ++i) {
    const Keyspace& keyspace = shards_[i]->keyspace();
    spoilt_ = spoilt_ || keyspace.catalog().mapped_at() != mapped_at_[i];
    if (spoilt_ || !reader_) continue;
    const DbId db = keyspace.physical(db_);
    spoilt_ = keyspace.replaced_at(db) > marks_.at({shards_[i], db}).front().seq;
  }
}

bool RdbExport::shows(const Shard& shard, const Effect& effect, Seq seq) const {
  const std::vector<Mark>& marks = marks_.at({&shard, effect.db});
  if (effect.type == EffectType::kFlushDb) return seq <= marks.front().seq;
  if (!read_early_.empty()) {
    const auto early = read_early_.find({&shard, effect.db, std::string(effect.key.bytes)});
    if (early != read_early_.end()) return seq <= early->second;
  }
  const auto mark = std::ranges::partition_point(
      marks, [&](const Mark& one) { return !ShardReader::is_before(0, effect.key, one.end); });
  HF_ASSERT(mark != marks.end());
  return seq <= mark->seq;
}

ShardReader::Verdict RdbExport::put(Shard& shard, DbId db, const Object& object) {
  using enum ShardReader::Verdict;
  if (!includes_moving_ && shard.keyspace().hides(db, slot_of(object.key()))) return kTaken;
  if (modules_ != nullptr && modules_->need(object.type()) == FollowerModules::Support::kMissing) {
    return kTaken;
  }
  if (std::exchange(named_db_, db_) != db_) {
    part_.push_back(kDatabase);
    put_rdb_length(static_cast<uint64_t>(db_), &part_);
  }
  if (put_later(shard, object)) return kLast;
  put_key(object);
  return part_.size() < kPartBytes ? kTaken : kLast;
}

void RdbExport::put_key(const Object& object) {
  std::string value = dump_value(object);
  value.resize(value.size() - kDumpFooterBytes);
  if (is_expiring_hash(value)) value = expiring_hash(object.key(), std::move(value));
  const std::string producers = producers_of(object);
  value.resize(value.size() - producers.size());
  put_named(head_of(object, producers), object.key(), value, &part_);
}

// False: the value is to be written in one step.
bool RdbExport::put_later(Shard& shard, const Object& object) {
  std::unique_ptr<RdbLargeDump> value = RdbLargeDump::of(object, shard.keyspace(), dialect_);
  if (value == nullptr) return false;
  std::shared_ptr<Brake>& brake = brakes_[&shard];
  if (brake == nullptr) brake = shard.brakes().begin_own(0, 0);  // It only shows the progress.
  large_ = Large{std::move(value), head_of(object, producers_of(object)), std::string(object.key()),
                 brake};
  return true;
}

// False: the turn should end.
bool RdbExport::put_some_large() {
  using Step = RdbLargeDump::Step;
  Large& large = *large_;
  std::string bytes;
  const Step step = large.value->step(&bytes);
  if (!large.value->left_out.empty())
    put_expiries(large.key, std::exchange(large.value->left_out, {}));
  waits_ = step == Step::kWaits;
  spoilt_ = step == Step::kLost;
  if (bytes.empty()) {
    // A reader that gets nothing while a cold value is built would give up.
    constexpr uint64_t kSilentSteps = 16;
    if (!large.begun && ++large.silent_steps % kSilentSteps == 0)
      put_about("holdfast-busy", "", &part_);
  } else if (std::exchange(large.begun, true)) {
    part_ += bytes;
  } else {
    put_named(large.head, large.key, bytes, &part_);
  }
  if (!bytes.empty()) large.brake->advance(bytes.size());
  if (step == Step::kEnd) large_.reset();
  return !bytes.empty();
}

// Gives the hash in the reader's dialect.
std::string RdbExport::expiring_hash(std::string_view key, std::string value) {
  if (dialect_ == RdbDialect::kRedis74) return value;
  if (dialect_ == RdbDialect::kValkey9) return for_valkey_9(value);
  std::vector<FieldExpiry> expiries;
  value = for_redis_7_0(value, &expiries);
  put_expiries(key, expiries);
  return value;
}

void RdbExport::put_expiries(std::string_view key, const std::vector<FieldExpiry>& expiries) {
  append_select(db_, &expiring_db_, &expiries_);
  EffectCommands::append_expiries(key, expiries, &expiries_);
}

}  // namespace holdfast
