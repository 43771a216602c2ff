// See cold_reads.h.
#include "server/request/cold_reads.h"

#include "base/assert.h"
#include "replica/transactions/drafts.h"

namespace holdfast {

ColdReads::~ColdReads() {
  for (const Read& read : reads_) {
    Shard* shard = shards_.find(read.shard);
    if (shard != nullptr && read.kept_bytes > 0) shard->keyspace().parts().unpin(read.ref);
  }
}

void ColdReads::add(Shard& shard, DbId db, const Object& object, bool keeps) {
  HF_ASSERT(object.has_ref());
  keeps = keeps && shard.keyspace().parts().head(object.ref()) == nullptr;
  add(shard, {shard.id(), object.ref(), keeps ? bytes_of_value(object) : 0, false, db,
              std::string(object.key())});
}

void ColdReads::add(Shard& shard, Read read) {
  if (read.kept_bytes > 0) shard.keyspace().parts().pin(read.ref);
  reads_.push_back(std::move(read));
  go_on();
}

void ColdReads::start_excerpts() {
  excerpts_.start();
  charge_excerpts();
}

void ColdReads::charge_excerpts() {
  charge_.take(excerpts_.bytes() - excerpt_bytes_);
  excerpt_bytes_ = excerpts_.bytes();
}

// The device gets only some at a time, so that the reads of other requests need not wait for all.
void ColdReads::go_on() {
  for (; begun_ < reads_.size() && reading_ < ColdValues::kMaxAhead; ++begun_) {
    if (Shard* shard = shards_.find(reads_[begun_].shard)) begin(*shard, reads_[begun_]);
  }
}

void ColdReads::begin(Shard& shard, const Read& read) {
  // The allocator may round a value up by a quarter.
  const uint64_t bytes = read.kept_bytes + (read.is_page ? 0 : read.kept_bytes / 4);
  const auto arrived = lifetime_.guard([this, bytes] {
    HF_ASSERT(reading_ > 0);
    --reading_;
    charge_.take(bytes);
    go_on();
    if (!under_way()) done_();
  });
  Keyspace& keyspace = shard.keyspace();
  if (read.is_page) {
    Part* page = keyspace.parts().find_cold_page(read.ref);
    if (page == nullptr) return charge_.take(bytes);
    keyspace.parts().fetch_page(*page, arrived);
  } else {
    const KeyRef key = keyspace.key(read.key);
    const Object* object = keyspace.find(read.db, key);
    if (object == nullptr || !object->cold()) return charge_.take(bytes);
    shard.cold_values().fetch(read.db, key, *object, arrived);
  }
  ++reading_;
}

}  // namespace holdfast
