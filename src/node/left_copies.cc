// See left_copies.h.
#include "node/left_copies.h"

#include <utility>

#include "base/log.h"
#include "replica/replica.h"

namespace holdfast {

void LeftCopies::take(HostedShard copy, uint64_t revision) {
  Shard& shard = *copy.shard;
  left_.push_back(std::move(copy));
  on_device_.insert(shard.id());
  shard.checkpoint().stop(lifetime_.guard([this, &shard, revision] {
    // Not within the engine's own call, in which a checkpoint ends.
    reactor_.post(lifetime_.guard([this, &shard, revision] { free(shard, revision); }));
  }));
}

void LeftCopies::free(Shard& shard, uint64_t revision) {
  if (!shard.replica()->core().log_idle()) {
    reactor_.run_after(kPollMs,
                       lifetime_.guard([this, &shard, revision] { free(shard, revision); }));
    return;
  }
  shard.end();
  forget(shard, revision);
}

void LeftCopies::forget(Shard& shard, uint64_t revision) {
  if (!hooks_.is_kept(revision)) {
    reactor_.run_after(kPollMs,
                       lifetime_.guard([this, &shard, revision] { forget(shard, revision); }));
    return;
  }
  const auto forgotten = [this, id = shard.id()](const Status& status) {
    if (!status.ok()) return;  // a store that fails ends the node
    log_info("nothing is left of a copy", {{"shard", uint64_t{id}}});
    on_device_.erase(id);
    hooks_.forgotten();
  };
  shard.engine().forget(shard.id(), lifetime_.guard(forgotten));
}

}  // namespace holdfast
