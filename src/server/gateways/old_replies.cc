// See old_replies.h.
#include "server/gateways/old_replies.h"

#include <string>
#include <utility>
#include <vector>

namespace holdfast {

void OldReplies::drop(const Shards& shards, Clock& clock) {
  if (clock.mono() - looked_at_ < from_ms(kKeepMs)) return;
  looked_at_ = clock.mono();
  const std::map<ShardId, Mark> before = std::exchange(marks_, {});
  for (Shard* shard : shards.served()) {
    marks_[shard->id()] = {shard->epoch(), shard->last_seq()};
    const auto mark = before.find(shard->id());
    if (mark == before.end() || mark->second.epoch != shard->epoch()) continue;
    if (!shard->accepts_writes() || shard->wants_pause()) continue;
    const std::vector<WriteTag> old =
        shard->keyspace().catalog().outcomes().replies_up_to(mark->second.seq);
    if (old.empty()) continue;
    shard->begin_command(clock.wall_ms());
    for (const WriteTag& tag : old) {
      const std::string without_reply = Remembered{tag, false, {}}.encode();
      shard->emit(Effect::remember(without_reply));
    }
    shard->end_own_command("old-replies");
  }
}

}  // namespace holdfast
