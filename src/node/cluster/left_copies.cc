// See left_copies.h.
#include "node/cluster/left_copies.h"

#include <string>
#include <utility>

#include "base/log.h"
#include "replica/replica.h"
#include "replica/snapshots/snapshots.h"

namespace holdfast {

void LeftCopies::take(HostedShard copy, Epoch epoch, uint64_t revision, bool may_be_last) {
  Shard& shard = *copy.shard;
  left_.push_back(std::move(copy));
  on_device_.insert(shard.id());
  fence(shard, epoch, revision, may_be_last);
}

void LeftCopies::fence(Shard& shard, Epoch epoch, uint64_t revision, bool may_be_last) {
  if (shard.replica()->is_absent()) {
    const auto again = [=, this, &shard] { fence(shard, epoch, revision, may_be_last); };
    reactor_.run_after(from_ms(kPollMs), lifetime_.guard(again));
    return;
  }
  // LeftOut would drop the end of the log, so the copy is only fenced until it is set aside.
  const Member self = shard.replica()->core().self();
  shard.replica()->receive({shard.id(), 0, kCoordinatorMember, self, Stale{epoch}});
  if (may_be_last) return set_aside(shard, epoch, revision);
  constexpr int kTries = 5000 / kPollMs;
  answers_.erase(shard.id());
  ask(shard, epoch, revision, kTries);
}

// A copy that is receiving a snapshot has given up its data already.
void LeftCopies::ask(Shard& shard, Epoch epoch, uint64_t revision, int tries_left) {
  const LogPosition commit = shard.replica()->possible_commit();
  const CommitIs& answer = answers_[shard.id()];
  if (answer.kind == CommitIs::kLost)
    return set_aside(shard, epoch, revision, SetAside::kLostWrites);
  if (answer.at == commit || shard.snapshots()->installing()) {
    return leave(shard, epoch, revision);
  }
  hooks_.ask_primary(shard);
  if (tries_left == 0) return set_aside(shard, epoch, revision);
  const auto again = [=, this, &shard] { ask(shard, epoch, revision, tries_left - 1); };
  reactor_.run_after(from_ms(kPollMs), lifetime_.guard(again));
}

void LeftCopies::set_aside(Shard& shard, Epoch epoch, uint64_t revision, std::string_view kind) {
  const auto again = [=, this, &shard] { set_aside(shard, epoch, revision, kind); };
  if (!shard.replica()->core().log_idle() || shard.applies()) {
    reactor_.run_after(from_ms(kPollMs), lifetime_.guard(again));
    return;
  }
  const auto done = [this, &shard, epoch, revision, again](const Status& status) {
    jobs_.erase(shard.id());
    if (!status.ok()) return again();
    leave(shard, epoch, revision);
  };
  jobs_[shard.id()] = set_aside_.begin(shard, std::string(kind) + std::to_string(shard.id()), done);
}

void LeftCopies::leave(Shard& shard, Epoch epoch, uint64_t revision) {
  shard.replica()->step(LeftOut{epoch});
  shard.checkpoint().stop(lifetime_.guard([this, &shard, revision] {
    // Not within the engine's own call, in which a checkpoint ends.
    reactor_.post(lifetime_.guard([this, &shard, revision] { free(shard, revision); }));
  }));
}

void LeftCopies::free(Shard& shard, uint64_t revision) {
  if (!shard.replica()->core().log_idle()) {
    reactor_.run_after(from_ms(kPollMs),
                       lifetime_.guard([this, &shard, revision] { free(shard, revision); }));
    return;
  }
  shard.end();
  forget(shard, revision);
}

void LeftCopies::forget(Shard& shard, uint64_t revision) {
  if (!hooks_.is_kept(revision)) {
    reactor_.run_after(from_ms(kPollMs),
                       lifetime_.guard([this, &shard, revision] { forget(shard, revision); }));
    return;
  }
  const auto forgotten = [this, id = shard.id()](const Status& status) {
    if (!status.ok()) return hooks_.write_failed(status);
    log_info("nothing is left of a copy", {{"shard", uint64_t{id}}});
    on_device_.erase(id);
    hooks_.forgotten();
  };
  shard.engine().forget(shard.id(), lifetime_.guard(forgotten));
}

}  // namespace holdfast
