// Checkpoint: cleaning, which moves the live records out of places of the device that are mostly
// dead.
#include <algorithm>
#include <optional>

#include "base/log.h"
#include "replica/checkpoint.h"
#include "store/effects/effect.h"

namespace holdfast {

// The rest is left to the next checkpoint, which follows at once.
bool Checkpoint::has_cleaned_its_share() const {
  constexpr uint64_t kShareOfLimit = 4, kLeastBytes = 4 << 20;
  const PartStore& store = keyspace_.parts();
  return store.cools() && cleaned_bytes_ >= std::max(store.share() / kShareOfLimit, kLeastBytes);
}

// What is live in a place of the device that is mostly dead goes elsewhere, and leaves it free.
void Checkpoint::clean_some() {
  dropped_.reset();  // what is listed from now on has a record
  engine_.clean(shard_, *this, [this](const Status& status) {
    if (status.code() == Code::kNotFound) {
      cleans_ = false;
    } else if (!status.ok()) {
      log_error("records cannot be read, and are left where they are",
                {{"reason", status.message()}});
    }
    later(&Checkpoint::next_slice);
  });
}

// An object without this very ref is in a list already, or gone.
void Checkpoint::look(std::span<const RecordKey> records, std::span<Wish> wishes) {
  std::vector<Image> images(records.size());
  for (size_t i = 0; i < records.size(); ++i) {
    const KeyRef key = keyspace_.key(records[i].key);
    images[i].db = records[i].db;
    images[i].slot = key.slot;
    images[i].hash = key.hash;
  }
  prefetch(images);
  looked_at_.resize(records.size());
  for (size_t i = 0; i < records.size(); ++i) {
    const KeyRef key{records[i].key, images[i].hash, images[i].slot};
    Object* object = looked_at_[i] = keyspace_.find(records[i].db, key);
    const bool current = object != nullptr && object->ref() == records[i].ref;
    const PartStore& parts = keyspace_.parts();
    if (current) {  // a head is never read back, so its copy need not be on the device yet
      const bool copied = !object->cold() || parts.head(records[i].ref) != nullptr;
      wishes[i] = copied ? Wish::kCopy : Wish::kVisit;
    } else {
      wishes[i] = parts.find(records[i].ref) != nullptr ? Wish::kVisit : Wish::kNothing;
    }
  }
}

void Checkpoint::copied(size_t n, RecordRef ref) {
  PartStore& parts = keyspace_.parts();
  if (const PartStore::StoredHead* head = parts.head(looked_at_[n]->ref())) {
    parts.set_head(ref, *head);
    parts.drop_head(looked_at_[n]->ref());
  }
  looked_at_[n]->set_ref(ref);
}

// A value that is in memory does without a damaged part of its log: it gets a new base.
void Checkpoint::visit_part(Part& part, std::string_view image) {
  if (part.died == Part::kAlive) cleaned_bytes_ += part.size;
  if (parts_.move(part, image)) return;
  const PartsHome& home = *part.owner->home();
  const std::string name = home.value_key;  // The home may go with the log.
  const DbId db = home.db;
  const KeyRef key = keyspace_.key(name);
  const Object* object = keyspace_.find(db, key);
  if (auto* changes =
          object == nullptr || is_page(home.type, part) ? nullptr : changes_of(*object)) {
    changes->reset();
    if (!object->has_ref()) return;  // it is listed already
    return move_record(keyspace_, db, key, object->ref(), {}, committed_.last.seq, &writing_);
  }
  try {
    part.owner->load(part);
  } catch (const ValueUnreadable&) {
    return;  // ColdValues has reported it
  }
  parts_.move(part, {});
}

// Written anew: from memory, where its value is not on the device only.
void Checkpoint::visit(const RecordKey& record, std::string_view image) {
  if (Part* part = keyspace_.parts().find(record.ref)) return visit_part(*part, image);
  cleaned_bytes_ += image.size();
  const KeyRef key = keyspace_.key(record.key);
  try {
    if (keyspace_.parts().head(record.ref) != nullptr) keyspace_.find_value(record.db, key);
  } catch (const ValueUnreadable&) {
    return;  // ColdValues has reported it
  }
  const Result<RecordImage> decoded = decode_record(record.key, image);
  std::optional<std::string_view> value;  // none in a record that is damaged
  if (decoded.ok()) value = decoded.value().value;
  move_record(keyspace_, record.db, key, record.ref, value, committed_.last.seq, &writing_);
  const Object* object = value || !damaged_ ? nullptr : keyspace_.find(record.db, key);
  const bool lost = object != nullptr && object->cold() && object->ref() == record.ref;
  if (lost) damaged_(record.db, key, record.ref);
}

}  // namespace holdfast
