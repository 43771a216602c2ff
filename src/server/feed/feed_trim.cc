// See feed_trim.h.
#include "server/feed/feed_trim.h"

#include <algorithm>
#include <string>

#include "store/feed.h"
#include "store/types/stream/stream.h"
#include "store/types/stream/stream_effects.h"

namespace holdfast {
namespace {

// Null: there is none, or it is on the device only.
const Stream* stream_of(const Feed& feed, Keyspace& keyspace) {
  const Object* object = keyspace.find(feed.db, keyspace.key(feed.stream));
  const bool here = object != nullptr && object->type() == ObjectType::kStream && !object->cold();
  return here ? &Stream::of(*object) : nullptr;
}

}  // namespace

uint64_t feed_bytes(Shard& shard) {
  uint64_t bytes = 0;
  for (const Feed& feed : shard.keyspace().catalog().feeds()) {
    const Stream* stream = stream_of(feed, shard.keyspace());
    if (stream != nullptr) bytes += stream->bytes();
  }
  return bytes;
}

void trim_feeds(Shard& shard, uint64_t memory_limit, int64_t now_ms) {
  constexpr uint64_t kShare = 8, kMostAtOnce = 16 << 20;
  Keyspace& keyspace = shard.keyspace();
  const Feeds& feeds = keyspace.catalog().feeds();
  for (const Feed& feed : feeds) {
    const KeyRef key = keyspace.key(feed.stream);
    const Stream* stream = stream_of(feed, keyspace);
    // A shard that gives all its slots away has its streams in one of them (M4).
    if (stream == nullptr || keyspace.hides(key.slot)) continue;
    const uint64_t most = memory_limit / kShare / feeds.size();
    const uint64_t now = stream->bytes() - std::min(stream->bytes(), kMostAtOnce);
    StreamId last;
    if (!stream->excess(std::max(most, now), &last)) continue;
    std::string operands;
    put_stream_id(operands, last);
    const Effect trim = Effect::edit(EffectType::kStreamTrim, feed.db, key, operands);
    try {
      load_pages(trim, keyspace);
    } catch (const ValueUnreadable&) {
      continue;  // ColdValues has reported it
    }
    shard.begin_command(now_ms);
    shard.emit(trim);
    shard.end_own_command("feed-trim");
  }
}

}  // namespace holdfast
