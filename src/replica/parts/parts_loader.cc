// See parts_loader.h.
#include "replica/parts/parts_loader.h"

#include <algorithm>
#include <utility>

#include "base/mutant.h"
#include "base/slabs.h"
#include "store/effects/effect.h"
#include "store/parts/in_parts.h"

namespace holdfast {

void PartsLoader::FreePart::operator()(Part* part) const {
  slabs::free(part->data);
  delete part;
}

Status PartsLoader::add(const RecordKey& record, std::string_view image) {
  if (record.ref == 0) return undecodable(record.key);  // such an engine keeps values whole
  return is_head(image) ? add_head(record, image) : add_part(record, image);
}

Status PartsLoader::add_head(const RecordKey& record, std::string_view image) {
  auto value = std::make_unique<Value>();
  value->record = {record.db, std::string(record.key), record.ref};
  const Head& head = value->head;
  if (!decode_head(image, &value->head, &value->numbers)) return undecodable(record.key);
  for (const PartNumbers::Run& run : value->numbers.runs()) {
    keyspace_.parts().saw_number(run.first + run.count);  // also of a part that is damaged
  }
  keyspace_.parts().adopt(*value->parts, record.db, head.type, record.key);
  if (head.paged) {
    value->builder.emplace(head, *value->parts, keyspace_.limits());
  } else if (keeps_bytes_ || is_queue(head.type) || head.mod_seq > covered_) {
    value->builder.emplace(head.type, head.size, *value->parts, keyspace_.limits(), at_start_);
  }
  if (head.logged) {
    value->log = std::make_shared<Parts>();
    keyspace_.parts().adopt(*value->log, record.db, kPendingLog, record.key);
    value->builder->expect_log(*value->log);
  }
  return go_on(std::move(value));
}

Status PartsLoader::add_part(const RecordKey& record, std::string_view image) {
  Loose loose{{new Part(), {}}, record.ref, record.db, {}, *keys_.emplace(record.key).first};
  std::string_view bytes;
  if (!decode_part(image, &loose.type, loose.part.get(), &bytes)) return undecodable(record.key);
  const uint64_t number = loose.part->number;
  keyspace_.parts().saw_number(number);
  if (loose.type == ObjectType::kHash && !is_page(loose.type, *loose.part)) {
    loose.field_due_ms = earliest_field_expiry_ms(bytes);
  }
  auto waiting = waiting_.extract(number);
  if (keeps_bytes_ && (waiting.empty() || is_page(loose.type, *loose.part))) {
    if (!is_sound(loose.type, *loose.part, bytes)) return undecodable(record.key);
    loose.part->data = copy_bytes(bytes);
  }
  if (waiting.empty()) {
    return loose_.emplace(number, std::move(loose)).second ? Status() : undecodable(record.key);
  }
  if (!take(*waiting.mapped(), std::move(loose), bytes)) return undecodable(record.key);
  return go_on(std::move(waiting.mapped()));
}

// Takes the parts that have come already, up to the first that has not.
Status PartsLoader::go_on(std::unique_ptr<Value> value) {
  const std::vector<PartNumbers::Run>& runs = value->numbers.runs();
  while (value->run < runs.size()) {
    const uint64_t number = runs[value->run].first + value->offset;
    auto loose = loose_.extract(number);
    if (loose.empty()) {
      if (waiting_.contains(number)) return undecodable(value->record.key);
      waiting_.emplace(number, std::move(value));
      return {};
    }
    if (!take(*value, std::move(loose.mapped()), {})) return undecodable(value->record.key);
  }
  return complete(*value);
}

// `bytes`: those of the part, if they are at hand.
bool PartsLoader::take(Value& value, Loose loose, std::string_view bytes) {
  const bool of_log = value.log != nullptr && loose.type == kPendingLog;
  Parts& parts = *(of_log ? value.log : value.parts);
  if (parts.count() == 0) PartStore::set_key_of_records(parts, loose.key);  // It may be renamed.
  if (loose.db != value.record.db || (loose.type != value.head.type && !of_log) ||
      loose.key != parts.home()->key ||
      is_table_page(loose.type, *loose.part) != value.head.paged) {
    return false;
  }
  if (++value.offset == value.numbers.runs()[value.run].count) {
    ++value.run;
    value.offset = 0;
  }
  Part& part = *parts.insert(loose.part.release(), nullptr);
  std::unique_ptr<char, void (*)(void*)> spent(nullptr, slabs::free);
  if (!is_page(loose.type, part)) spent.reset(std::exchange(part.data, nullptr));
  keyspace_.parts().set_record(part, loose.ref);
  value.field_due_ms = std::min(value.field_due_ms, loose.field_due_ms);
  if (!value.builder) return true;
  if (is_page(loose.type, part)) return value.builder->add_page(part);
  if (spent != nullptr) bytes = {spent.get(), part.size};
  try {
    return value.builder->add_changes(bytes.empty() ? part.owner->read(part) : bytes);
  } catch (const ValueUnreadable&) {
    return false;
  }
}

Status PartsLoader::complete(Value& value) {
  const auto& [db, name, ref] = value.record;
  const KeyRef key = keyspace_.key(name);
  const Head& head = value.head;
  if (keyspace_.find(db, key) != nullptr) return undecodable(name);
  Object* object = nullptr;
  if (!value.builder) {
    const uint64_t bytes = head.type == ObjectType::kString
                               ? head.size
                               : counted_size(value.parts->bytes(), head.size);
    object = keyspace_.cold().put(db, key, head.type, bytes, head.expire_at_ms, value.field_due_ms);
  } else if (value.builder->finish(head.state)) {
    object = keyspace_.put_object(db, key, value.builder->take(name, head.expire_at_ms, true),
                                  head.mod_seq);
  } else {
    return undecodable(name);
  }
  PartStore::StoredHead stored{Hold(*value.parts), head.size, head.mod_seq};
  if (value.log != nullptr) stored.log.emplace(*value.log);
  stored.groups_bytes = groups_memory(*object, keyspace_.limits());
  keyspace_.parts().set_head(ref, stored);
  loaded_(db, ref, *object);
  return {};
}

void PartsLoader::keep_no_bytes() {
  if (!std::exchange(keeps_bytes_, false)) return;
  for (auto& [number, loose] : loose_) slabs::free(std::exchange(loose.part->data, nullptr));
}

std::vector<MissingRecord> PartsLoader::finish() {
  for (const auto& [number, loose] : std::exchange(loose_, {})) {
    keyspace_.parts().release(loose.db, loose.ref, loose.part->size);
  }
  std::vector<MissingRecord> broken;
  for (auto& [number, value] : std::exchange(waiting_, {})) {
    if (!mutant(Mutant::kSkipMissingPart)) broken.push_back(std::move(value->record));
  }
  return broken;
}

}  // namespace holdfast
