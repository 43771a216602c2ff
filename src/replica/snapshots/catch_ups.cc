// See catch_ups.h.
#include "replica/snapshots/catch_ups.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "base/log.h"

namespace holdfast {

CatchUps::CatchUp& CatchUps::of(const Member& member) {
  look_later();
  return all_[member];
}

void CatchUps::began(const Member& to, Seq base) {
  CatchUp& one = of(to);
  if (one.stage == Stage::kLog) {
    outrun(to);
    failed(to, "the member fell too far behind the log again");
  }
  one.stage = Stage::kSnapshot;
  // The log of a device begins long before what is in memory, and is kept until it is trimmed.
  one.held = one.outrun && replica_.core().tail().in_memory(base + 1);
  one.has = base;
  one.began_at = one.advanced_at = now();
  one.keys_sent = one.keys = one.goal = 0;
  if (one.held) {
    log_warning("writes are slowed until a member has its copy", {{"node", uint64_t{to.node}}});
  }
  hold_log();
}

void CatchUps::advanced(const Member& to, uint64_t keys_sent, uint64_t keys) {
  CatchUp& one = of(to);
  one.advanced_at = now();
  one.keys_sent = keys_sent;
  one.keys = keys;
}

void CatchUps::failed(const Member& to, std::string_view reason) {
  CatchUp& one = of(to);
  one.stage = Stage::kWaits;
  one.held = false;
  one.reason = reason;
  ++one.failures;
}

void CatchUps::disconnected(const Member& member) {
  const auto found = all_.find(member);
  if (found == all_.end()) return;
  found->second.stage = Stage::kWaits;
  found->second.held = false;
}

void CatchUps::wrote(uint64_t bytes) {
  if (held_behind_ == LogTail::kNothingHeld) return;
  credit_ -= static_cast<double>(bytes);
  if (credit_ < 0) limits_.pause_writes(true);
}

bool CatchUps::holds_log_for(const Member& member) const {
  const auto found = all_.find(member);
  return found != all_.end() && found->second.held;
}

std::vector<CatchUps::Trouble> CatchUps::troubles() const {
  std::vector<Trouble> troubles;
  for (const auto& [member, one] : all_) {
    if (one.failures > 0) troubles.push_back({member.node, one.failures, one.reason, one.held});
  }
  return troubles;
}

void CatchUps::look_later() {
  if (std::exchange(looking_, true)) return;
  looked_at_ = now();
  reactor_.run_after(from_ms(kLookMs), lifetime_.guard([this] {
    looking_ = false;
    look();
    if (!all_.empty()) look_later();
  }));
}

void CatchUps::look() {
  const std::vector<PeerStatus> peers = replica_.core().peer_status();
  double rate = std::numeric_limits<double>::max();
  for (auto at = all_.begin(); at != all_.end();) {
    auto& [member, one] = *at;
    const auto peer = std::ranges::find(peers, member, &PeerStatus::member);
    if (peer == peers.end() || has_caught_up(one, *peer)) {
      at = all_.erase(at);
      continue;
    }
    if (one.held && now() - one.advanced_at > kStillTime) {
      log_warning("writes are no longer slowed for a member that makes no progress",
                  {{"node", uint64_t{member.node}}});
      one.held = one.outrun = false;
    }
    if (one.held) rate = std::min(rate, bytes_per_second(one));
    ++at;
  }
  hold_log();
  constexpr double kMostSavedS = 0.1;  // a pause of the writers earns no larger burst
  const double seconds = to_seconds(now() - looked_at_);
  credit_ = held_behind_ == LogTail::kNothingHeld
                ? 0
                : std::min(credit_ + rate * seconds, rate * kMostSavedS);
  limits_.pause_writes(credit_ < 0);
}

// The end of the log moves on, so the member is timed on its way to where the end was.
bool CatchUps::has_caught_up(CatchUp& one, const PeerStatus& peer) {
  if (one.stage == Stage::kSnapshot || peer.state != "replicating") return false;
  if (peer.durable > one.has) {
    one.has = peer.durable;
    one.advanced_at = now();
  }
  if (peer.durable < one.goal) return false;
  if (one.goal != 0 && now() - one.goal_set_at < kCloseTime) return true;
  one.goal = replica_.core().last().seq;
  one.goal_set_at = now();
  return false;
}

// The memory that is left is spread over the time that the copy is expected to take. That is at
// least as long as it has taken so far, because keys differ in size; so the rate falls until the
// member is the faster one. It never reaches zero.
double CatchUps::bytes_per_second(const CatchUp& one) const {
  constexpr double kLeastS = 10;
  constexpr uint64_t kLastShare = 16;
  constexpr uint64_t kMostBytes = 256 << 20;
  const uint64_t memory = std::clamp(limits_.memory_bytes, kLeastBytes, kMostBytes);
  const uint64_t used = std::min(memory, replica_.core().tail().footprint());
  const double taken_s = to_seconds(now() - one.began_at);
  const uint64_t keys_left = one.keys - std::min(one.keys, one.keys_sent);
  const double left_to_sent =
      static_cast<double>(keys_left) / static_cast<double>(one.keys_sent + 1);
  return static_cast<double>(std::max(memory - used, memory / kLastShare)) /
         std::max(kLeastS, taken_s * std::max(1.0, left_to_sent));
}

void CatchUps::hold_log() {
  Seq behind = LogTail::kNothingHeld;
  for (const auto& [member, one] : all_) {
    if (one.held) behind = std::min(behind, one.has);
  }
  if (std::exchange(held_behind_, behind) != behind) replica_.step(LogHeld{behind});
}

}  // namespace holdfast
