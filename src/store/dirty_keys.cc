// See dirty_keys.h. One key in a chunk: database (1 byte), varint ref, varint length,
// bytes.
#include "store/dirty_keys.h"

#include <algorithm>

#include "base/assert.h"
#include "base/codec.h"

namespace holdfast {

void DirtyKeys::add_to(Keys& keys, DbId db, std::string_view key, RecordRef ref) {
  auto& chunks = keys.chunks;
  if (chunks.empty() || chunks.back().size() + key.size() + 2 * kMaxVarintBytes > kChunkBytes) {
    chunks.emplace_back().reserve(kChunkBytes);
  }
  std::string& chunk = chunks.back();
  chunk.push_back(static_cast<char>(db));
  put_varint(chunk, ref);
  put_varint(chunk, key.size());
  chunk.append(key);
  ++count_;
}

void DirtyKeys::add_flush(DbId db, Seq seq) {
  flushed_.set(db);
  flushed_at_ = std::max(flushed_at_, seq);
}

void DirtyKeys::rewind(const Mark& to) {
  HF_ASSERT(to.odd == odd_ && to.count <= count_);
  changed_.chunks.resize(to.chunks);
  if (to.chunks > 0) changed_.chunks.back().resize(to.last_bytes);
  count_ = to.count;
}

std::string_view DirtyKeys::take(DbId* db, RecordRef* ref) {
  HF_ASSERT(count_ > 0);
  Keys& keys = overtaken_.empty() ? changed_ : overtaken_;
  if (keys.read == keys.chunks.front().size()) {
    keys.chunks.pop_front();
    keys.read = 0;
  }
  const std::string& chunk = keys.chunks.front();
  Reader reader(std::string_view(chunk).substr(keys.read));
  *db = reader.fixed<DbId>();
  *ref = reader.varint();
  const std::string_view key = reader.bytes(reader.varint());
  HF_ASSERT(reader.ok());
  keys.read = chunk.size() - reader.left();
  --count_;
  return key;
}

size_t DirtyKeys::memory() const {
  size_t total = 0;
  for (const Keys* keys : {&overtaken_, &changed_}) {
    for (const std::string& chunk : keys->chunks) total += chunk.capacity();
  }
  return total;
}

}  // namespace holdfast
