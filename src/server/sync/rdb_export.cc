// See rdb_export.h.
#include "server/sync/rdb_export.h"

#include <algorithm>
#include <utility>

#include "replica/shard.h"
#include "resp/protocol/append_command.h"
#include "server/sync/effect_commands.h"
#include "store/parts/in_parts.h"
#include "store/rdb/rdb_codec.h"
#include "store/rdb/rdb_file.h"
#include "store/types/list.h"
#include "store/types/stream/stream.h"

namespace holdfast {
namespace {

constexpr char kAbout = '\xfa', kExpiresMs = '\xfc', kDatabase = '\xfe', kEnd = '\xff';

std::string producers_of(const Object& object) {
  return object.type() == ObjectType::kStream ? dump_producers(Stream::of(object)) : "";
}

// Appends the key with its value, or with the beginning of that. In a file, unlike in a payload of
// DUMP, nothing can follow the value, so a stream's producers come first.
void put_named(const Object& object, std::string_view producers, std::string_view value,
               std::string* out) {
  if (!producers.empty()) {
    out->push_back(kAbout);
    put_rdb_string(kRdbProducersField, out);
    put_rdb_string(producers, out);
  }
  if (object.expire_at_ms() != 0) {
    out->push_back(kExpiresMs);
    put_fixed(*out, object.expire_at_ms());
  }
  out->push_back(value[0]);
  put_rdb_string(object.key(), out);
  out->append(value.substr(1));
}

}  // namespace

RdbExport::RdbExport(std::vector<Shard*> shards, std::string_view sections, RdbDialect dialect)
    : shards_(std::move(shards)), dialect_(dialect) {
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
  while (part_.size() < kPartBytes && !waits_ && !spoilt_) {
    if (!paged_.empty()) {
      put_page();
    } else if (db_ < kDbCount) {
      next_slot();
    } else {
      break;
    }
  }
  const bool ends = db_ == kDbCount && paged_.empty();
  if (ends) brakes_.clear();
  if (ends) part_.push_back(kEnd);
  crc_ = crc64(part_, crc_);
  if (ends) put_fixed(part_, crc_);
  out->append(part_);
  part_.clear();
  return !ends;
}

void RdbExport::next_slot() {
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
    if (Parts* pages = pages_of(object, keyspace.limits())) {
      hold_pages(shard, object, *pages);
    } else {
      put_key(object);
    }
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
  const std::string producers = producers_of(object);
  value.resize(value.size() - producers.size());
  put_named(object, producers, value, &part_);
}

void RdbExport::hold_pages(Shard& shard, const Object& object, Parts& pages) {
  Paged& paged = paged_.emplace_back(object.type(), pages);
  const bool list = object.type() == ObjectType::kList;
  put_named(object, producers_of(object),
            list ? list_head(pages.count()) : stream_head(pages.count(), true), &paged.head);
  if (!list) paged.tail = stream_state(Stream::of(object), true);
  paged.brake = brakes_[&shard];
}

void RdbExport::put_page() {
  Paged& paged = paged_.front();
  part_ += std::exchange(paged.head, {});
  spoilt_ = paged.reader.hold().lost();
  if (spoilt_) return;
  if (paged.reader.at_end()) {
    part_ += paged.tail;
    return paged_.pop_front();
  }
  waits_ = !paged.reader.ready();
  if (waits_) return;
  const PartReader::Taken page = paged.reader.take();
  (paged.type == ObjectType::kList ? dump_list_page : dump_stream_page)(page.label, page.bytes,
                                                                        &part_);
  if (paged.brake != nullptr) paged.brake->advance(page.bytes.size());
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
