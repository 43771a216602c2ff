// See checkpointer.h.
#include "engine/disk/checkpointer.h"

namespace holdfast::disk {

Status Checkpointer::load() {
  const std::optional<Superblock>& older = superblocks_.older();
  return data_.load(superblocks_.newest().checkpoint,
                    older ? older->checkpoint : CheckpointPointer{}, &metas_);
}

void Checkpointer::finish(ShardId shard, std::optional<CheckpointMeta> meta, Done done) {
  if (files_.refused(done)) return;
  if (finishing_) {
    auto held = std::make_shared<HeldMemory>(meta ? meta->state.size() : 0);
    to_finish_.emplace_back([this, shard, meta = std::move(meta), held, done]() mutable {
      held.reset();
      finish(shard, std::move(meta), done);
    });
    return;
  }
  finishing_ = true;
  ShardMetas metas = metas_;
  metas.erase(shard);
  if (meta) metas[shard] = std::make_shared<const KeptMeta>(std::move(*meta));
  const Done ended = [this, done = std::move(done)](const Status& status) {
    if (status.ok()) became_current();
    done(status);
    finish_next();
  };
  // The records hold nothing newer than what was appended by now. If the log ended before that, the
  // entries that take those numbers after a crash would be taken for contained.
  const auto written = [this, metas, ended, newest = appender_.appended_groups()](
                           const Status& status, CheckpointPointer pointer) {
    files_.note(status);
    if (!status.ok()) return ended(status);
    pointer.wal = appender_.wal().first_in_flight();
    appender_.when_logged(newest, [this, metas, pointer, ended]() mutable {
      if (files_.refused(ended)) return;
      metas_ = metas;
      // Within a completion of the log, entries of the same batch may have no place yet.
      const WalPosition from = replay_from();
      if (from.block < pointer.wal.block) pointer.wal = from;
      superblocks_.write(pointer, appender_.ring_blocks(), appender_.wal().durable_block(), ended);
    });
  };
  data_.write_root(superblocks_.newest().checkpoint.id + 1, shard, metas, written);
}

// After a failure all of them are refused.
void Checkpointer::finish_next() {
  while (!to_finish_.empty() && (!finishing_ || !files_.failure.ok())) {
    Task next = std::move(to_finish_.front());
    to_finish_.pop_front();
    next();
  }
}

// The first batch with an entry that no checkpoint covers. Entries that have no place yet will get
// one at the end of the log.
WalPosition Checkpointer::replay_from() const {
  WalPosition from = appender_.wal().first_in_flight();
  for (const auto& [shard, log] : logs_.live()) {
    const LoggedGroup* group = log.first_above(covered(shard));
    if (group != nullptr && group->placed() && group->at.batch.block < from.block)
      from = group->at.batch;
  }
  return from;
}

void Checkpointer::became_current() {
  finishing_ = false;
  // Not sooner: should the newest be lost, the other one would look for the log behind that end.
  const uint64_t ring = appender_.ring_blocks();
  if (appender_.wal().ring_ends() && superblocks_.older()->wal_blocks == ring)
    appender_.wal().set_ring(ring);
  data_.became_current();
  appender_.trim();
}

// A quarter of the ring for the log of each of: the older checkpoint, the newest one, the one that
// should be on its way, and what arrives meanwhile. A checkpoint gives free what the one before it
// kept, so when room is short another one helps even if little was logged since the last.
//
// Of several shards, those are asked whose entries lie in the old part of the ring, however little
// they log: a checkpoint of another one would not make it free. If there is none, any will do.
bool Checkpointer::would_free_log(ShardId shard) const {
  const uint64_t ring = superblocks_.newest().wal_blocks;
  const uint64_t since = appender_.wal().end().block - superblocks_.newest().checkpoint.wal.block;
  if (since <= ring / 4 && appender_.wal().free_blocks() >= ring / 8 * 3) return false;
  bool held = false;
  for (const auto& [id, log] : logs_.live()) {
    const uint64_t end = appender_.wal().end().block;
    const bool old = log.first_block() < end && end - log.first_block() > ring / 4;
    if (old && id == shard) return true;
    held = held || old;
  }
  return !held;
}

}  // namespace holdfast::disk
