// See volume_size.h.
#include "replica/devices/volume_size.h"

#include <algorithm>
#include <vector>

#include "base/codec.h"
#include "base/log.h"

namespace holdfast {

void erase_behind_end(Volume& volume, int64_t now_ms) {
  constexpr uint64_t kNumber = (1ULL << 56) - 1;  // of a key: the chunk's
  constexpr DbId kChunks = 0;
  Shard& shard = volume.shard();
  if (!shard.accepts_writes()) return;
  std::vector<uint64_t> behind;
  uint64_t cursor = 0;
  do {
    cursor = shard.keyspace().scan(kChunks, cursor, [&](const Object* object) {
      const uint64_t begin =
          (load_fixed<uint64_t>(object->key().data()) & kNumber) * Volume::kChunk;
      if (begin + object->string_size() > volume.bytes()) behind.push_back(begin);
    });
  } while (cursor != 0);
  for (const uint64_t begin : behind) {
    const uint64_t from = std::max(begin, volume.bytes());
    try {
      volume.zero(from, begin + Volume::kChunk - from, now_ms);
    } catch (const ValueUnreadable& unreadable) {
      log_error("the end of a volume cannot be read", {{"reason", unreadable.what()}});
    }
    if (shard.gathered_bytes() > Device::kMostGathered) shard.submit();
  }
}

}  // namespace holdfast
