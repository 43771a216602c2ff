// See kept_log.h.
#include "replica/kept_log.h"

#include "replica/replica.h"
#include "replica/shard.h"

namespace holdfast {

void KeptLog::keep(const LogReader& reader, Seq behind) {
  if (readers_.empty()) shard_.replica()->step(LogFollowed{true});
  readers_[&reader] = behind;
}

void KeptLog::forget(const LogReader& reader) {
  readers_.erase(&reader);
  if (readers_.empty()) shard_.replica()->step(LogFollowed{false});
}

Status KeptLog::trim(Seq upto) {
  HF_ASSERT(is_device_ && upto <= shard_.commit_seq());
  if (upto <= trimmed_.seq) return {};
  const Result<LogPosition> at = shard_.replica()->core().tail().position(upto);
  if (!at.ok()) return at.status();
  trimmed_ = at.value();
  checkpoints_left_ = kCheckpointsToFree;
  return {};
}

bool KeptLog::frees_room_now() const {
  return frees_room() && (hurries_ || shard_.engine().wants_checkpoint(shard_.id()));
}

}  // namespace holdfast
