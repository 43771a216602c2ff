// CatchUps: follows each member from its first snapshot until it has caught up with the log, and
// makes sure that it does, however fast clients write.
//
// A member needs all of the log behind its snapshot. At first that stays in the engine, as long as
// the engine has room. If writes outrun a member, the log for its next snapshot is held in memory
// instead, where it takes no room from other shards, and this shard's writers are slowed so that
// the memory lasts. They run freely again when the member has caught up, is gone, or stands still.
//
// Threads: the reactor's.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/lifetime.h"
#include "base/reactor/reactor.h"
#include "replica/replica.h"

namespace holdfast {

class CatchUps {
 public:
  struct Limits {
    uint64_t memory_bytes = 0;               // for the log that is held; taken as 32 to 256 MiB
    std::function<void(bool)> pause_writes;  // true: no more writes until it is called with false
  };
  // A member that has not caught up yet, and for which snapshots were given up.
  struct Trouble {
    NodeId node;
    uint64_t failures;
    std::string reason;  // of the last one
    bool slows_writers;
  };

  // All outlive this.
  CatchUps(Reactor& reactor, Replica& replica, const Limits& limits)
      : reactor_(reactor), replica_(replica), limits_(limits) {}

  // --- what becomes of a snapshot ---
  void began(const Member& to, Seq base);
  void advanced(const Member& to, uint64_t keys_sent, uint64_t keys);
  void installed(const Member& to) { of(to).stage = Stage::kLog; }
  void failed(const Member& to, std::string_view reason);
  // The log that it needs is gone, so the next one gets its log held.
  void outrun(const Member& to) { of(to).outrun = true; }
  void disconnected(const Member& member);

  // The primary has logged so many bytes more.
  void wrote(uint64_t bytes);

  bool holds_log_for(const Member& member) const;
  std::vector<Trouble> troubles() const;

 private:
  static constexpr uint64_t kLeastBytes = 32 << 20;
  static constexpr int64_t kLookMs = 20;
  // A member has caught up when it is less than this behind the primary.
  static constexpr Duration kCloseTime = 1s;
  // Writers are not slowed for a member that makes no progress for so long.
  static constexpr Duration kStillTime = 30s;

  enum class Stage : uint8_t { kWaits, kSnapshot, kLog };
  struct CatchUp {
    Stage stage = Stage::kWaits;
    uint64_t failures = 0;
    std::string reason;
    bool outrun = false;
    bool held = false;  // the log behind `has` is
    Seq has = 0;        // the base, and then what the member has acknowledged
    MonoTime began_at = {}, advanced_at = {};
    uint64_t keys_sent = 0, keys = 0;
    Seq goal = 0;  // the end of the log at goal_set_at
    MonoTime goal_set_at = {};
  };

  CatchUp& of(const Member& member);
  void look_later();
  void look();
  bool has_caught_up(CatchUp& one, const PeerStatus& peer);
  double bytes_per_second(const CatchUp& one) const;
  void hold_log();
  MonoTime now() const { return reactor_.clock().mono(); }

  Reactor& reactor_;
  Replica& replica_;
  const Limits& limits_;
  std::map<Member, CatchUp> all_;
  Seq held_behind_ = LogTail::kNothingHeld;
  double credit_ = 0;  // bytes that may still be written; writers wait while it is negative
  MonoTime looked_at_;
  bool looking_ = false;
  Lifetime lifetime_;
};

}  // namespace holdfast
