// See record_loader.h.
#include "replica/record_loader.h"

#include <algorithm>
#include <set>

#include "base/log.h"
#include "store/effects/effect.h"
#include "store/parts/in_parts.h"
#include "store/types/hash.h"

namespace holdfast {
namespace {

constexpr uint64_t kProgressEvery = 5'000'000;

Status two_records(std::string_view key) {
  return Status::corrupt("two live records of key '" + std::string(key.substr(0, 64)) + "'");
}

}  // namespace

RecordLoader::RecordLoader(Keyspace& keyspace, Seq covered, std::function<bool()> memory_is_short,
                           bool at_start)
    : keyspace_(keyspace),
      covered_(covered),
      parts_(keyspace, covered, at_start,
             [this](DbId db, RecordRef ref, Object& object) { loaded(db, ref, object); }),
      memory_is_short_(std::move(memory_is_short)) {}

Status RecordLoader::add(const RecordKey& record, std::string_view image) {
  if (record.db >= kDbCount) return Status::corrupt("a record of a database that cannot be");
  if (is_head(image) || is_part(image)) {
    count_bytes(image.size());
    return parts_.add(record, image);
  }
  const KeyRef key = keyspace_.key(record.key);
  const Record place{record.db, record.ref, {{}, key.hash, key.slot}, 0, 0, 0};
  if (image.size() >= kAskBytes) {  // too large to be copied, or to be loaded along with others
    if (Status status = load_batch(); !status.ok()) return status;
    count_bytes(image.size());
    return load_one(place, key, image);
  }
  Record& added = batch_.emplace_back(place);
  added.key_at = bytes_.size();
  bytes_.append(record.key);
  added.image_at = bytes_.size();
  bytes_.append(image);
  added.end = bytes_.size();
  return batch_.size() < kBatch && bytes_.size() < kAskBytes ? Status() : load_batch();
}

Status RecordLoader::load_batch() {
  for (const Record& record : batch_) keyspace_.prefetch_slot(record.db, record.key.slot);
  for (const Record& record : batch_) keyspace_.prefetch_bucket(record.db, record.key);
  const std::string_view bytes(bytes_);
  count_bytes(bytes.size());
  for (const Record& record : batch_) {
    KeyRef key = record.key;
    key.bytes = bytes.substr(record.key_at, record.image_at - record.key_at);
    const std::string_view image = bytes.substr(record.image_at, record.end - record.image_at);
    if (Status status = load_one(record, key, image); !status.ok()) return status;
  }
  batch_.clear();
  bytes_.clear();
  return {};
}

Status RecordLoader::finish() {
  if (Status status = load_batch(); !status.ok()) return status;
  return doubles_.empty() ? finish_parts(nullptr) : two_records(doubles_.begin()->first.second);
}

// A damaged record may be a part, which only its head can tell. One record of each key stays, so
// that the next start misses the key too; a value that is whole had no need of any other.
Status RecordLoader::finish_parts(std::vector<MissingRecord>* damaged) {
  std::vector<MissingRecord> missing = parts_.finish();
  if (damaged == nullptr) {
    if (missing.empty()) return {};
    return Status::corrupt("a part of key '" + missing.front().key.substr(0, 64) + "' is missing");
  }
  std::set<Name> names;
  for (const MissingRecord& head : missing) names.emplace(head.db, head.key);
  for (MissingRecord& record : *damaged) {
    const Object* object = keyspace_.find(record.db, keyspace_.key(record.key));
    const bool whole =
        object != nullptr && in_parts(*object, keyspace_.parts(), keyspace_.limits());
    if (!whole && names.emplace(record.db, record.key).second) {
      missing.push_back(std::move(record));
    } else {
      keyspace_.parts().release(record.db, record.ref, 0);
    }
  }
  *damaged = std::move(missing);
  return {};
}

// The older records go with the next root, whichever shard writes it. So no root has one of them
// without the newest, which would bring back a key that is deleted later.
Status RecordLoader::finish(Engine& engine, ShardId shard, std::vector<MissingRecord>* damaged) {
  if (Status status = load_batch(); !status.ok()) return status;
  if (Status status = finish_parts(damaged); !status.ok() || doubles_.empty()) return status;
  std::erase_if(newer_, [this](const Newer& one) {
    const auto found = doubles_.find({one.db, one.key});
    if (found != doubles_.end()) found->second.push_back(one.ref);
    return found != doubles_.end();
  });
  std::vector<RecordWrite> older;
  for (auto& [name, refs] : doubles_) {
    if (Status status = load_newest(engine, shard, name, &refs); !status.ok()) return status;
    const auto& [db, key] = name;
    for (const RecordRef ref : refs) older.push_back({{db, slot_of(key), key, ref}, true, {}});
  }
  log_warning("some keys have several records; the newest of each is kept",
              {{"shard", uint64_t{shard}}, {"keys", uint64_t{doubles_.size()}}});
  // An engine that fails refuses all that follows, too.
  engine.write_records(shard, older, [](const Status&, const std::vector<RecordRef>&) {});
  doubles_.clear();
  return {};
}

// Leaves the records that are not the newest in `refs`. All are read again, because an object that
// has a ref has forgotten its seq.
Status RecordLoader::load_newest(Engine& engine, ShardId shard, const Name& name,
                                 std::vector<RecordRef>* refs) {
  const DbId db = name.first;
  const KeyRef key = keyspace_.key(name.second);
  if (const RecordRef loaded = keyspace_.find(db, key)->ref(); loaded != 0) refs->push_back(loaded);
  RecordRef newest = 0;
  Seq newest_seq = 0;
  std::string newest_image;
  bool ambiguous = false;
  for (const RecordRef ref : *refs) {
    Result<std::string> image = engine.read_record(shard, {db, key.slot, key.bytes, ref});
    if (!image.ok()) return image.status();
    const Result<RecordImage> decoded = decode_record(key.bytes, image.value());
    if (!decoded.ok()) return decoded.status();
    const Seq seq = decoded.value().mod_seq;
    if (newest == 0 || seq > newest_seq) {
      newest = ref;
      newest_seq = seq;
      newest_image = std::move(image.value());
      ambiguous = false;
    } else if (seq == newest_seq && image.value() != newest_image) {
      ambiguous = true;
    }
  }
  if (ambiguous) return two_records(key.bytes);
  std::erase(*refs, newest);
  keyspace_.erase(db, key, 0);
  --count_;
  count_bytes(newest_image.size());
  return load_one({db, newest, {}, 0, 0, 0}, key, newest_image);
}

Status RecordLoader::load_one(const Record& record, const KeyRef& key, std::string_view image) {
  if (record.ref != 0 && keyspace_.find(record.db, key) != nullptr) {
    doubles_[{record.db, std::string(key.bytes)}].push_back(record.ref);
    return {};
  }
  const Result<Object*> object = load(record, key, image);
  if (object.ok()) loaded(record.db, record.ref, *object.value());
  return object.status();
}

void RecordLoader::loaded(DbId db, RecordRef ref, Object& object) {
  object.set_used(false);  // nobody has asked for it
  if (ref != 0 && object.mod_seq() <= covered_) {
    object.set_ref(ref);
    if (!values_stay_ && object.memory() >= object.key().size() + ColdObjects::kMinBytes) {
      lowest_ = std::min(lowest_, ref);
      highest_ = std::max(highest_, ref);
    }
  } else if (ref != 0) {
    newer_.push_back({db, std::string(object.key()), ref});
  }
  if (++count_ % kProgressEvery == 0) log_info("loading records", {{"records", count_}});
}

void RecordLoader::count_bytes(uint64_t bytes) {
  bytes_since_asked_ += bytes;
  if (bytes_since_asked_ >= kAskBytes) make_room();
}

// Values that were loaded together lie together in memory. Each round forgets another quarter of
// them, because forgetting some of all would leave every slab half empty, and nothing compacts
// slabs during a start.
RecordRef RecordLoader::first_to_cool() const {
  const uint64_t quarters = keyspace_.cold().rounds() - first_round_ + 1;
  if (quarters >= 4 || highest_ == 0) return 0;
  return highest_ - (highest_ - lowest_) / 4 * quarters;
}

void RecordLoader::make_room() {
  const uint64_t wanted = std::exchange(bytes_since_asked_, 0);
  if (none_left_ || !memory_is_short_ || !memory_is_short_()) return;
  values_stay_ = true;
  parts_.keep_no_bytes();
  // All that is loaded has a record on the device, and none of it was used.
  const uint64_t last_round =
      (first_to_cool() == 0 ? keyspace_.cold().rounds() : first_round_ + 3) + 2;
  uint64_t freed = keyspace_.parts().cool(wanted, true);
  int steps = 0;
  while (freed < wanted && steps < kMostSteps && keyspace_.cold().rounds() < last_round) {
    const RecordRef first = first_to_cool();
    freed +=
        keyspace_.cold().cool_some([first](DbId, const Object& one) { return one.ref() >= first; });
    ++steps;
  }
  while (keyspace_.garbage().collect(UINT32_MAX)) continue;  // no turn ends during a start
  none_left_ = freed == 0 && keyspace_.cold().rounds() == last_round;
}

Result<Object*> RecordLoader::load(const Record& record, const KeyRef& key,
                                   std::string_view image) {
  if (!values_stay_ || record.ref == 0) return load_record(record.db, key, image, keyspace_);
  const Result<RecordImage> decoded = decode_record(key.bytes, image);
  if (!decoded.ok()) return decoded.status();
  const RecordImage& from = decoded.value();
  if (from.mod_seq > covered_ || from.value.size() < ColdObjects::kMinBytes) {
    return load_record(record.db, key, image, keyspace_);
  }
  const bool is_hash = from.type == ObjectType::kHash;
  return keyspace_.cold().put(record.db, key, from.type, from.value.size(), from.expire_at_ms,
                              is_hash ? encoded_next_expiry_ms(from.value) : kNoFieldExpires);
}

bool RecordLoader::replace_newer(size_t most) {
  for (; !newer_.empty() && most > 0; --most) {
    const Newer& one = newer_.back();
    keyspace_.replace_record(one.db, keyspace_.key(one.key), one.ref, covered_);
    newer_.pop_back();
  }
  return !newer_.empty();
}

}  // namespace holdfast
