// See hard_state_ring.h.
#include "engine/disk/hard_state_ring.h"

namespace holdfast::disk {

AlignedBuffer HardStateRing::block_of(uint64_t copy) const {
  AlignedBuffer block(kBlock);
  encode_hard_states(states_, files_.uuid, states_.slot(copy), block.span());
  return block;
}

void HardStateRing::save(ShardId shard, const std::optional<HardState>& state, Done done) {
  if (!state) {
    states_.shards.erase(shard);
  } else if (states_.shards.size() < kMaxHardStates || states_.shards.contains(shard)) {
    states_.shards[shard] = *state;
  } else {
    return files_.reactor.post([done] {
      done(Status::invalid("a device holds at most " + std::to_string(kMaxHardStates) + " shards"));
    });
  }
  waiters_.push_back(std::move(done));
  if (!saving_) write();
}

// What is saved meanwhile shares the next write.
void HardStateRing::write() {
  saving_ = true;
  ++states_.sequence;
  const auto written = [this, left = std::make_shared<int>(2),
                        waiters = std::exchange(waiters_, {})](const Status& status) {
    files_.note(status);
    if (--*left > 0) return;
    for (const Done& done : waiters) done(files_.failure);
    saving_ = false;
    if (!waiters_.empty()) write();
  };
  for (const uint64_t copy : {0, 1}) {
    files_.wal_writer->write(kHardStateOffset + states_.slot(copy) * kBlock, block_of(copy),
                             written);
  }
}

// Durable before the log is written: a generation is never used twice, not even by an opening that
// a crash ends, and no crash leaves a shorter log that is trusted.
Status HardStateRing::begin_generation(std::optional<ShardId> distrusted) {
  if (distrusted) {
    states_.shards.try_emplace(*distrusted);
    for (auto& [shard, state] : states_.shards) state.distrusted = true;
  }
  ++states_.generation;
  ++states_.sequence;
  const Result<std::unique_ptr<File>> file = files_.open_write_through(0);
  if (!file.ok()) return file.status();
  for (const uint64_t copy : {0, 1}) {
    if (mutant(Mutant::kReuseGeneration)) continue;
    const Status status = file.value()->write_at(kHardStateOffset + states_.slot(copy) * kBlock,
                                                 block_of(copy).span());
    if (!status.ok()) return status;
  }
  // What the scan read may be in the device's cache only.
  return file.value()->sync();
}

}  // namespace holdfast::disk
