// See kept_log.h.
#include "replica/kept_log.h"

#include <algorithm>
#include <utility>

#include "replica/replica.h"
#include "replica/shard.h"
#include "replica/snapshots/snapshots.h"

namespace holdfast {

void KeptLog::keep(const LogReader& reader, Seq behind) {
  if (readers_.empty()) shard_.replica()->step(LogFollowed{true});
  readers_[&reader] = behind;
}

void KeptLog::forget(const LogReader& reader) {
  readers_.erase(&reader);
  if (readers_.empty()) shard_.replica()->step(LogFollowed{false});
}

// A member that has not answered this primary lacks at most what the last one had not committed,
// unless it was away before.
KeptLog::Wanted KeptLog::wanted() const {
  constexpr Duration kSilence = 10s;
  const ReplicaCore& core = shard_.replica()->core();
  const Seq base = core.tail().base().seq;
  const BootTime now = reactor_.clock().boot();
  Wanted wanted{shard_.snapshots()->log_needed(), UINT64_MAX};
  for (const auto& [reader, behind] : readers_) {
    wanted.by_copies = std::min(wanted.by_copies, behind);
  }
  for (const PeerStatus& peer : core.peer_status()) {
    const bool follows = peer.state == "replicating" && now - peer.heard_at < kSilence;
    if (follows) wanted.by_copies = std::min(wanted.by_copies, peer.next - 1);
    const Seq has = peer.durable == 0 ? led_from_ : peer.durable;
    if (has >= base && peer.state != "snapshot" && core.role() == Role::kPrimary) {
      wanted.by_members = std::min(wanted.by_members, has);
    }
  }
  return wanted;
}

void KeptLog::retire(const LogPosition& upto) {
  retired_ = upto;
  look(true);
}

// Releases up to that entry, whose position may have to be read. False: no retired entry would
// stay.
bool KeptLog::shorten_to(Seq behind) {
  if (behind >= retired_.seq) return false;
  const LogTail& tail = shard_.replica()->core().tail();
  const Result<LogPosition> at = tail.position(std::max(behind, tail.base().seq));
  if (at.ok()) release_(at.value());
  return true;
}

void KeptLog::look(bool at_checkpoint) {
  constexpr Duration kLookInterval = 100ms;
  Engine& engine = shard_.engine();
  const ShardId id = shard_.id();
  const auto fits = [&] {
    const RetiredLog log = engine.retired_log(id);
    return !log.in_the_way &&
           (!at_checkpoint || log.bytes + engine.log_bytes_of(id) <= most_bytes_);
  };
  const auto [by_copies, by_members] = wanted();
  const Seq by_any = std::min(by_copies, by_members);
  const bool stays = !is_device_ && by_any < retired_.seq &&
                     (fits() || (shorten_to(by_any) && fits()) ||
                      (shorten_to(by_copies) && (fits() || engine.move_retired_log(id))));
  reactor_.cancel(std::exchange(timer_, 0));
  if (!stays) return release_(retired_);
  timer_ = reactor_.run_after(kLookInterval, [this] {
    timer_ = 0;
    if (!shard_.failed()) look(false);
  });
}

void KeptLog::release_all() {
  if (timer_ == 0) return;
  reactor_.cancel(std::exchange(timer_, 0));
  release_(retired_);
}

Status KeptLog::trim(Seq upto) {
  HF_ASSERT(is_device_ && upto <= shard_.commit_seq());
  if (upto <= trimmed_.seq) return {};
  const Result<LogPosition> at = shard_.replica()->core().tail().position(upto);
  if (!at.ok()) return at.status();
  begin_behind(at.value());
  return {};
}

void KeptLog::begin_behind(const LogPosition& last_gone) {
  trimmed_ = last_gone;
  if (is_device_ && last_gone.seq > 0) checkpoints_left_ = kCheckpointsToFree;
}

bool KeptLog::frees_room_now() const {
  return frees_room() && (hurries_ || shard_.engine().wants_checkpoint(shard_.id()));
}

}  // namespace holdfast
