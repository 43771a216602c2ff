// See key_locks.h.
#include "replica/transactions/key_locks.h"

#include <algorithm>

#include "base/assert.h"

namespace holdfast {
namespace {

using Claims = std::vector<KeyLocks::Claim>;

auto claim_of(auto& claims, const KeyLocks::Owner& owner) {
  return std::ranges::find(claims, &owner, &KeyLocks::Claim::owner);
}

// Whether another owner holds the key in a conflicting way, or asked for it so before this one.
bool is_contested(const Claims& claims, const KeyLocks::Owner& owner, bool exclusive) {
  bool earlier = true;
  for (const KeyLocks::Claim& claim : claims) {
    if (claim.owner == &owner) {
      earlier = false;
    } else if ((exclusive || claim.exclusive) && (earlier || claim.owner->holds)) {
      return true;
    }
  }
  return false;
}

const KeyLocks::Owner* older(const KeyLocks::Owner* found, const KeyLocks::Owner* other) {
  return found == nullptr || other->since_ns < found->since_ns ? other : found;
}

}  // namespace

void KeyLocks::claim(Owner& owner, const LockedKey& key) {
  const KeyRef ref = make_key(key.name, seed_);
  auto& queue = queues_.entry(key.db, ref);
  if (const auto own = claim_of(queue.second, owner); own != queue.second.end()) {
    own->exclusive = own->exclusive || key.exclusive;
    return;
  }
  const SlotId slot = owning_slot(key.db, ref.slot);
  const auto later = std::ranges::find_if(queue.second, [&owner](const Claim& claim) {
    return !owner.holds && !claim.owner->holds && claim.owner->came_ns > owner.came_ns;
  });
  queue.second.insert(later, {&owner, key.exclusive});
  owner.keys.emplace_back(&queue, slot);
  ++claims_by_slot_[slot];
}

void KeyLocks::enqueue(Owner& owner, std::span<const LockedKey> keys) {
  HF_ASSERT(owner.keys.empty() && !owner.holds);
  claims_by_slot_.resize(kSlotCount);
  owners_.push_back(&owner);
  for (const LockedKey& key : keys) claim(owner, key);
}

bool KeyLocks::grant(Owner& owner, int64_t now_ns) {
  for (const auto& [queue, slot] : owner.keys) {
    const bool exclusive = claim_of(queue->second, owner)->exclusive;
    if (holds_back(slot) || is_contested(queue->second, owner, exclusive)) return false;
  }
  owner.holds = true;
  owner.since_ns = owner.progress_ns = now_ns;
  return true;
}

bool KeyLocks::extend(Owner& owner, std::span<const LockedKey> keys) {
  HF_ASSERT(owner.holds);
  for (const LockedKey& key : keys) {
    const auto queue = queues_.find_key(key.db, make_key(key.name, seed_));
    if (queue == queues_.end()) continue;
    const auto own = claim_of(queue->second, owner);
    if (own != queue->second.end() && (own->exclusive || !key.exclusive)) continue;
    if (is_contested(queue->second, owner, key.exclusive)) return false;
  }
  for (const LockedKey& key : keys) claim(owner, key);
  return true;
}

void KeyLocks::release(Owner& owner) {
  for (const auto& [queue, slot] : owner.keys) {
    --claims_by_slot_[slot];
    queue->second.erase(claim_of(queue->second, owner));
    if (queue->second.empty()) queues_.erase(queues_.find(queue->first));
  }
  owner.keys.clear();
  owner.holds = false;
  std::erase(owners_, &owner);
}

bool KeyLocks::waits_in_vain(const Owner& owner, int64_t now_ns) {
  return std::ranges::any_of(owner.keys, [&](const auto& key) {
    const Claims& claims = key.first->second;
    const bool exclusive = claim_of(claims, owner)->exclusive;
    return std::ranges::any_of(claims, [&](const Claim& claim) {
      return (exclusive || claim.exclusive) && claim.owner->stalled(now_ns);
    });
  });
}

std::vector<LockedKey> KeyLocks::keys_of(const Owner& owner) {
  std::vector<LockedKey> keys;
  keys.reserve(owner.keys.size());
  for (const auto& [queue, slot] : owner.keys) {
    keys.push_back({static_cast<DbId>(queue->first.db), queue->first.bytes,
                    claim_of(queue->second, owner)->exclusive});
  }
  return keys;
}

const KeyLocks::Owner* KeyLocks::holder(DbId db, const KeyRef& key, bool writes) const {
  if (empty() || claims_by_slot_[owning_slot(db, key.slot)] == 0) return nullptr;
  const auto queue = queues_.find(RegisteredKeyView{key.hash, db, key.bytes});
  if (queue == queues_.end()) return nullptr;
  const Owner* found = nullptr;
  for (const Claim& claim : queue->second) {
    if (claim.owner->holds && (writes || claim.exclusive)) found = older(found, claim.owner);
  }
  return found;
}

const KeyLocks::Owner* KeyLocks::holder(const SlotRange& slots) const {
  if (empty() || (slots.first == slots.last && claims_by_slot_[slots.first] == 0)) return nullptr;
  const auto is_inside = [&slots](const auto& key) { return slots.has(key.second); };
  const Owner* found = nullptr;
  for (const Owner* owner : owners_) {
    if (owner->holds && std::ranges::any_of(owner->keys, is_inside)) found = older(found, owner);
  }
  return found;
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
