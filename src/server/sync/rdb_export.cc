// See rdb_export.h.
#include "server/sync/rdb_export.h"

#include <algorithm>
#include <utility>

#include "replica/shard.h"
#include "resp/protocol/append_command.h"
#include "server/sync/effect_commands.h"
#include "store/rdb/rdb_codec.h"
#include "store/rdb/rdb_file.h"
#include "store/types/stream/stream.h"

namespace holdfast {
namespace {

constexpr char kAbout = '\xfa', kExpiresMs = '\xfc', kDatabase = '\xfe', kEnd = '\xff';

}  // namespace

RdbExport::RdbExport(std::vector<Shard*> shards, std::string_view sections, RdbDialect dialect)
    : shards_(std::move(shards)), dialect_(dialect) {
  part_ = dialect == RdbDialect::kValkey9 ? "VALKEY0" + std::to_string(kRdbVersionOfValkey9)
                                          : "REDIS00" + std::to_string(kRdbVersionWritten);
  part_ += sections;
  for (Shard* shard : shards_) mapped_at_.push_back(shard->keyspace().catalog().mapped_at());
}

bool RdbExport::take(std::string* out) {
  look_for_changes();
  while (db_ < kDbCount && part_.size() < kPartBytes) {
    const bool empty = slot_ == 0 && std::ranges::all_of(shards_, [this](Shard* shard) {
                         return shard->keyspace().size(shard->keyspace().physical(db_)) == 0;
                       });
    for (Shard* shard : shards_) {
      const DbId physical = shard->keyspace().physical(db_);
      read_[{shard, physical}].push_back(shard->last_seq());
      if (!empty) put_slot(*shard, db_, static_cast<SlotId>(slot_));
    }
    if (empty || ++slot_ == kSlotCount) {
      slot_ = 0;
      ++db_;
    }
  }
  const bool ends = db_ == kDbCount;
  if (ends) part_.push_back(kEnd);
  crc_ = crc64(part_, crc_);
  if (ends) put_fixed(part_, crc_);
  out->append(part_);
  part_.clear();
  return !ends;
}

void RdbExport::look_for_changes() {
  for (size_t i = 0; i < shards_.size(); ++i) {
    const Keyspace& keyspace = shards_[i]->keyspace();
    spoilt_ = spoilt_ || keyspace.catalog().mapped_at() != mapped_at_[i];
    if (spoilt_ || slot_ == 0) continue;
    const DbId physical = keyspace.physical(db_);
    spoilt_ = keyspace.replaced_at(physical) > read_[{shards_[i], physical}].front();
  }
}

bool RdbExport::shows(const Shard& shard, DbId db, SlotId slot, Seq seq) const {
  const Read& read = read_.at({&shard, db});
  return seq <= (read.size() == 1 ? read.front() : read[slot]);
}

void RdbExport::put_slot(Shard& shard, int db, SlotId slot) {
  Keyspace& keyspace = shard.keyspace();
  const DbId physical = keyspace.physical(db);
  if (keyspace.hides(physical, slot)) return;  // it is on its way from or to another shard
  std::vector<std::string> on_device;
  const auto put = [&](const Object& object) {
    if (std::exchange(named_db_, db) != db) {
      part_.push_back(kDatabase);
      put_rdb_length(static_cast<uint64_t>(db), &part_);
    }
    put_key(object);
  };
  keyspace.visit_slot(physical, slot, [&](const Object& object) {
    if (object.cold()) {
      on_device.emplace_back(object.key());
    } else {
      put(object);
    }
  });
  for (const std::string& key : on_device) {
    const Object* object = keyspace.find_value(physical, keyspace.key(key));
    if (object != nullptr) put(*object);
  }
}

void RdbExport::put_key(const Object& object) {
  std::string value = dump_value(object);
  value.resize(value.size() - kDumpFooterBytes);
  if (is_expiring_hash(value)) value = expiring_hash(object.key(), std::move(value));
  if (object.type() == ObjectType::kStream && Stream::of(object).producers() != nullptr) {
    // In a file, unlike in a payload of DUMP, nothing can follow the value.
    const std::string producers = dump_producers(Stream::of(object));
    value.resize(value.size() - producers.size());
    part_.push_back(kAbout);
    put_rdb_string(kRdbProducersField, &part_);
    put_rdb_string(producers, &part_);
  }
  if (object.expire_at_ms() != 0) {
    part_.push_back(kExpiresMs);
    put_fixed(part_, object.expire_at_ms());
  }
  part_.push_back(value[0]);
  put_rdb_string(object.key(), &part_);
  part_.append(value, 1);
}

// Gives the hash in the reader's dialect.
std::string RdbExport::expiring_hash(std::string_view key, std::string value) {
  if (dialect_ == RdbDialect::kRedis74) return value;
  if (dialect_ == RdbDialect::kValkey9) return for_valkey_9(value);
  std::vector<FieldExpiry> expiries;
  value = for_redis_7_0(value, &expiries);
  if (std::exchange(expiring_db_, db_) != db_) {
    append_command(&expiries_, {"SELECT", std::to_string(db_)});
  }
  EffectCommands(false).append_expiries(key, expiries, &expiries_);
  return value;
}

}  // namespace holdfast
