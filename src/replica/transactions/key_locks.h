// KeyLocks: the keys of one shard that cross-shard transactions hold or wait for. Only a primary
// has any, and ordinary commands take none: they only wait until the way is clear.
//
// Each key has a queue. An owner joins the queues of all its keys at once and gets them all at
// once, so owners that wait cannot deadlock within a shard, and none is passed over for ever.
// The queues are in the order in which the requests came to their homes. If a request went to the
// end of the queue at each shard, it would keep its keys at the others for all that time.
//
// Nothing here looks at all who wait, so a lock costs the same however many they are.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <ranges>
#include <span>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "replica/transactions/steps.h"
#include "store/key.h"
#include "store/key_registry.h"
#include "store/slot_set.h"

namespace holdfast {

// The error for whoever gives up behind a lock that is overdue.
inline constexpr std::string_view kKeyLocked =
    "TRYAGAIN A key is locked by a transaction that waits for a shard; 'holdfast status' names it";

class KeyLocks {
 public:
  // A command does not wait for an older lock if that would hold up other clients.
  static constexpr Duration kOverdueTime = 250ms;
  // An owner without progress for so long waits for a shard in trouble, so nobody queues behind it.
  static constexpr Duration kStallTime = 1s;

  struct Owner;
  using Rank = std::pair<MonoTime, uint64_t>;  // a time, and the owner's number
  using Line = std::map<Rank, Owner*>;
  struct Queue {
    Line holders;            // by since
    bool exclusive = false;  // of the holders, which are then one
    Line readers, writers;   // that wait, by came_at
  };
  using Queues = KeyRegistry<Queue>;
  struct Claim {
    Queues::value_type* key;
    SlotId slot;
    bool exclusive;  // while its owner waits; then the queue says so
  };
  struct Owner {
    AttemptId attempt;
    bool holds = false;  // its keys; until then it waits for them
    bool pledged = false;
    bool bound = false;         // It is the home's own, and counts as pledged for readers (T14).
    MonoTime came_at = {};      // when its request came to the home
    MonoTime since = {};        // when it got its first keys
    MonoTime progress_at = {};  // when it pledged; before that, when its home was last heard
    std::vector<Claim> keys = {};
    uint64_t number = 0;     // given by enqueue()
    int64_t runs_at_ms = 0;  // the time for all its commands; 0 until the first

    bool overdue(MonoTime now) const { return holds && now - since > kOverdueTime; }
    bool stalled(MonoTime now) const { return holds && now - progress_at > kStallTime; }
  };

  explicit KeyLocks(uint64_t hash_seed) : seed_(hash_seed) {}

  bool empty() const { return owners_ == 0; }
  bool idle() const { return empty() && !holding_; }
  size_t size() const { return queues_.size(); }
  auto holders() const { return std::views::values(holders_); }  // oldest first

  // --- for transactions ---
  // REQUIRES: the owner has no keys.
  void enqueue(Owner& owner, std::span<const LockedKey> keys);
  // Gives the owner the keys that it waits for, if it is its turn. True: it holds them.
  bool grant(Owner& owner, MonoTime now);
  // Gives the owner its keys without a wait, because it held them under another primary.
  void restore(Owner& owner, MonoTime now);
  // The owners whose turn may have come since the last call, oldest first.
  std::vector<AttemptId> take_candidates();
  // Gives it further keys, or none of them if one is taken or wanted. REQUIRES: owner.holds.
  bool extend(Owner& owner, std::span<const LockedKey> keys);
  void release(Owner& owner);
  // Whether one of the keys that the owner waits for is held by one that has stalled.
  static bool waits_in_vain(const Owner& owner, MonoTime now);
  static std::vector<LockedKey> keys_of(const Owner& owner);
  // A pin locks no key, but keeps its slots from being given away (T9).
  void pin(const AttemptId& attempt, const SlotRange& slots) { pins_.emplace(attempt, slots); }
  void unpin(const AttemptId& attempt) { pins_.erase(attempt); }

  // --- for everything else ---
  // The oldest owner that keeps a command from reading or writing the key; null if there is none.
  const Owner* holder(DbId db, const KeyRef& key, bool writes) const;
  // Whether a holder of the key runs at an earlier time than this.
  bool is_held_before(DbId db, const KeyRef& key, int64_t time_ms) const;
  // The oldest owner that has pledged or is bound, of those that had their first keys by then.
  const Owner* pledged_by(MonoTime time) const;
  // The oldest owner of any key in these slots. A database other than 0 counts as its one slot.
  const Owner* holder(const SlotRange& slots) const;
  bool pins_any(const SlotRange& slots) const;
  // No new owner gets keys in these slots until whoever waits for them has had another look.
  void hold_back(const SlotRange& slots);
  bool holds_back(SlotId slot) const { return holding_ && (held_back_[slot] || ending_[slot]); }
  // The look begins and ends. Slots that are held back again in between stay so.
  void begin_look();
  void end_look();

 private:
  void claim(Owner& owner, const LockedKey& key);
  void note_candidates(const Queue& queue);

  const uint64_t seed_;
  Queues queues_;
  size_t owners_ = 0;
  uint64_t last_number_ = 0;
  Line holders_, candidates_;
  std::vector<uint32_t> claims_by_slot_;  // empty until the first claim
  std::multimap<AttemptId, SlotRange> pins_;
  SlotSet held_back_, ending_;
  bool holding_ = false;  // any slot
};

}  // namespace holdfast
