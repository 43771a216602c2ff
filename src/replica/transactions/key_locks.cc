// See key_locks.h.
#include "replica/transactions/key_locks.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"

namespace holdfast {
namespace {

constexpr KeyLocks::Rank kLast{MonoTime::max(), UINT64_MAX};

KeyLocks::Rank in_line(const KeyLocks::Owner& owner) { return {owner.came_at, owner.number}; }
KeyLocks::Rank as_holder(const KeyLocks::Owner& owner) { return {owner.since, owner.number}; }

bool begins_before(const KeyLocks::Line& line, const KeyLocks::Rank& rank) {
  return !line.empty() && line.begin()->first < rank;
}

// Whether the key is held in a conflicting way, or somebody has asked for it so before that rank.
bool is_contested(const KeyLocks::Queue& queue, const KeyLocks::Rank& rank, bool exclusive) {
  if (queue.exclusive || begins_before(queue.writers, rank)) return true;
  return exclusive && (!queue.holders.empty() || begins_before(queue.readers, rank));
}

}  // namespace

// A key may be named several times, and is exclusive if it is so once.
void KeyLocks::claim(Owner& owner, const LockedKey& key) {
  const KeyRef ref = make_key(key.name, seed_);
  auto& entry = queues_.entry(key.db, ref);
  Queue& queue = entry.second;
  bool was_exclusive = false, is_new = true;
  if (owner.holds) {
    is_new = queue.holders.emplace(as_holder(owner), &owner).second;
    queue.exclusive = queue.exclusive || key.exclusive;
  } else {
    was_exclusive = queue.writers.contains(in_line(owner));
    is_new = queue.readers.erase(in_line(owner)) == 0 && !was_exclusive;
    (was_exclusive || key.exclusive ? queue.writers : queue.readers)[in_line(owner)] = &owner;
  }
  if (is_new) {
    owner.keys.push_back({&entry, owning_slot(key.db, ref.slot), key.exclusive});
    ++claims_by_slot_[owner.keys.back().slot];
  } else if (key.exclusive && !was_exclusive && !owner.holds) {
    std::ranges::find(std::views::reverse(owner.keys), &entry, &Claim::key)->exclusive = true;
  }
}

void KeyLocks::enqueue(Owner& owner, std::span<const LockedKey> keys) {
  HF_ASSERT(owner.keys.empty() && !owner.holds);
  claims_by_slot_.resize(kSlotCount);
  ++owners_;
  owner.number = ++last_number_;
  for (const LockedKey& key : keys) claim(owner, key);
}

bool KeyLocks::grant(Owner& owner, MonoTime now) {
  for (const Claim& claim : owner.keys) {
    if (is_contested(claim.key->second, in_line(owner), claim.exclusive)) return false;
    if (!holds_back(claim.slot)) continue;
    candidates_[in_line(owner)] = &owner;
    return false;
  }
  restore(owner, now);
  return true;
}

void KeyLocks::restore(Owner& owner, MonoTime now) {
  HF_ASSERT(!owner.holds && owner.number != 0);
  owner.holds = true;
  owner.since = owner.progress_at = now;
  candidates_.erase(in_line(owner));
  holders_[as_holder(owner)] = &owner;
  for (const Claim& claim : owner.keys) {
    Queue& queue = claim.key->second;
    (claim.exclusive ? queue.writers : queue.readers).erase(in_line(owner));
    queue.holders[as_holder(owner)] = &owner;
    queue.exclusive = queue.exclusive || claim.exclusive;
  }
}

std::vector<AttemptId> KeyLocks::take_candidates() {
  std::vector<AttemptId> taken;
  for (const auto& [rank, owner] : std::exchange(candidates_, {})) taken.push_back(owner->attempt);
  return taken;
}

// Who waits for a key that the owner reads already, waits for this owner anyway.
bool KeyLocks::extend(Owner& owner, std::span<const LockedKey> keys) {
  HF_ASSERT(owner.holds);
  for (const LockedKey& key : keys) {
    const auto found = queues_.find_key(key.db, make_key(key.name, seed_));
    if (found == queues_.end()) continue;
    const Queue& queue = found->second;
    if (queue.holders.contains(as_holder(owner)) ? key.exclusive && queue.holders.size() > 1
                                                 : is_contested(queue, kLast, key.exclusive)) {
      return false;
    }
  }
  for (const LockedKey& key : keys) claim(owner, key);
  return true;
}

void KeyLocks::release(Owner& owner) {
  if (owner.number == 0) return;
  for (const Claim& claim : owner.keys) {
    --claims_by_slot_[claim.slot];
    Queue& queue = claim.key->second;
    const bool held = queue.holders.erase(as_holder(owner)) > 0;
    if (queue.holders.empty()) queue.exclusive = false;
    if (!held) (claim.exclusive ? queue.writers : queue.readers).erase(in_line(owner));
    if (queue.holders.empty() && queue.readers.empty() && queue.writers.empty()) {
      queues_.erase(queues_.find(claim.key->first));
    } else if (held ? queue.holders.empty() : !queue.exclusive) {
      note_candidates(queue);
    }
  }
  holders_.erase(as_holder(owner));
  candidates_.erase(in_line(owner));
  --owners_;
  owner.keys.clear();
  owner.holds = false;
  owner.number = 0;
}

// The first writer, and the readers before it.
void KeyLocks::note_candidates(const Queue& queue) {
  const Rank writer = queue.writers.empty() ? kLast : queue.writers.begin()->first;
  candidates_.insert(queue.readers.begin(), queue.readers.lower_bound(writer));
  if (!queue.writers.empty()) candidates_.insert(*queue.writers.begin());
}

// A holder that has stalled soon is the oldest.
bool KeyLocks::waits_in_vain(const Owner& owner, MonoTime now) {
  return std::ranges::any_of(owner.keys, [&](const Claim& claim) {
    const Queue& queue = claim.key->second;
    return (claim.exclusive || queue.exclusive) && !queue.holders.empty() &&
           queue.holders.begin()->second->stalled(now);
  });
}

std::vector<LockedKey> KeyLocks::keys_of(const Owner& owner) {
  std::vector<LockedKey> keys;
  keys.reserve(owner.keys.size());
  for (const Claim& claim : owner.keys) {
    const RegisteredKey& key = claim.key->first;
    const bool exclusive = owner.holds ? claim.key->second.exclusive : claim.exclusive;
    keys.push_back({static_cast<DbId>(key.db), key.bytes, exclusive});
  }
  return keys;
}

const KeyLocks::Owner* KeyLocks::holder(DbId db, const KeyRef& key, bool writes) const {
  if (empty() || claims_by_slot_[owning_slot(db, key.slot)] == 0) return nullptr;
  const auto queue = queues_.find(RegisteredKeyView{key.hash, db, key.bytes});
  if (queue == queues_.end() || !(writes || queue->second.exclusive)) return nullptr;
  for (const auto& [rank, owner] : queue->second.holders) {
    if (owner->holds) return owner;  // One that is being settled is not in its own way.
  }
  return nullptr;
}

const KeyLocks::Owner* KeyLocks::holder(const SlotRange& slots) const {
  if (empty() || (slots.first == slots.last && claims_by_slot_[slots.first] == 0)) return nullptr;
  const auto is_inside = [&slots](const Claim& claim) { return slots.has(claim.slot); };
  for (const Owner* owner : holders()) {
    if (owner->holds && std::ranges::any_of(owner->keys, is_inside)) return owner;
  }
  return nullptr;
}

bool KeyLocks::is_held_before(DbId db, const KeyRef& key, int64_t time_ms) const {
  const auto queue = queues_.find(RegisteredKeyView{key.hash, db, key.bytes});
  if (queue == queues_.end()) return false;
  return std::ranges::any_of(queue->second.holders, [time_ms](const auto& each) {
    return each.second->runs_at_ms != 0 && each.second->runs_at_ms < time_ms;
  });
}

const KeyLocks::Owner* KeyLocks::pledged_by(MonoTime time) const {
  for (const Owner* owner : holders()) {
    if ((owner->pledged || owner->bound) && owner->since <= time) return owner;
  }
  return nullptr;
}

bool KeyLocks::pins_any(const SlotRange& slots) const {
  return std::ranges::any_of(std::views::values(pins_), [&slots](const SlotRange& pinned) {
    return pinned.first <= slots.last && slots.first <= pinned.last;
  });
}

void KeyLocks::hold_back(const SlotRange& slots) {
  for (size_t slot = slots.first; slot <= slots.last; ++slot) held_back_.set(slot);
  holding_ = true;
}

void KeyLocks::begin_look() {
  if (!holding_) return;
  ending_ = held_back_;
  held_back_.reset();
}

void KeyLocks::end_look() {
  if (!holding_) return;
  ending_.reset();
  holding_ = held_back_.any();
}

}  // namespace holdfast
