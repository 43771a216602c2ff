// See eviction.h.
#include "replica/eviction.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "base/prefetch.h"

namespace holdfast {
namespace {

bool volatile_only(EvictionPolicy policy) {
  return policy == EvictionPolicy::kVolatileLru || policy == EvictionPolicy::kVolatileLfu ||
         policy == EvictionPolicy::kVolatileLrm || policy == EvictionPolicy::kVolatileRandom ||
         policy == EvictionPolicy::kVolatileTtl;
}

bool by_use(EvictionPolicy policy) {
  return policy == EvictionPolicy::kAllKeysLru || policy == EvictionPolicy::kVolatileLru ||
         ignores_reads(policy);
}

}  // namespace

uint64_t Eviction::evict(EvictionPolicy policy, Enough enough, int64_t now_ms, int64_t budget_us,
                         const KeyVisitor& evicting) {
  constexpr int kStepsPerLook = 16;
  const MonoTime deadline = reactor_.clock().mono() + budget_us * 1us;
  if (exhausted()) fruitful_round_ = rounds_;  // there may be new keys
  uint64_t freed = 0;
  const uint64_t before = evicted_;
  std::optional<uint64_t> sampled;  // in which round
  shard_.begin_command(now_ms);
  for (int steps = 1; freed < enough.bytes && evicted_ - before < enough.keys && !exhausted();
       ++steps) {
    if (std::exchange(sampled, rounds_) != rounds_) find_cutoff(policy);
    step(policy);
    freed += erase_victims(evicting);
    if (steps % kStepsPerLook == 0 && reactor_.clock().mono() >= deadline) break;
  }
  shard_.end_own_command("eviction-cycle");
  return freed;
}

bool Eviction::may_go(DbId db, const Object& object, EvictionPolicy policy) const {
  if (volatile_only(policy) && object.expire_at_ms() == 0) return false;
  const Keyspace& keyspace = shard_.keyspace();
  const Catalog& catalog = keyspace.catalog();
  const bool moving = catalog.holdings().part.role != MovePart::kNone;
  if (moving && keyspace.hides(db, slot_of(object.key()))) return false;
  const KeyLocks& locks = shard_.locks();
  if (!locks.empty() && locks.holder(db, keyspace.key(object.key()), true) != nullptr) return false;
  return catalog.feeds().empty() || !is_feed(catalog.feeds(), db, object.key());
}

int64_t Eviction::worth(const Object& object, EvictionPolicy policy) const {
  const UseClock& clock = shard_.keyspace().use_clock();
  if (policy == EvictionPolicy::kVolatileTtl) return object.expire_at_ms();
  if (counts_uses(policy)) return clock.frequency(object.access());
  return by_use(policy) ? -int64_t{clock.idle_seconds(object.access())} : 0;
}

void Eviction::find_cutoff(EvictionPolicy policy) {
  std::vector<int64_t> worths;
  shard_.keyspace().sample(kSample, volatile_only(policy), random_,
                           [&](DbId db, const Object& object) {
                             if (may_go(db, object, policy))
                               worths.push_back(worth(object, policy));
                           });
  std::ranges::sort(worths);
  cutoff_ = worths.empty() ? INT64_MAX : worths[worths.size() / kShare];
}

// Moves the hand over the next keys and gathers those that have to go.
void Eviction::step(EvictionPolicy policy) {
  victims_.clear();
  const Keyspace& keyspace = shard_.keyspace();
  if (volatile_only(policy) && keyspace.size_with_expiry(db_) == 0) {
    cursor_ = 0;
    return;
  }
  cursor_ = keyspace.scan(db_, cursor_, [this](Object* object) {
    prefetch_line(object);
    victims_.push_back(object);
  });
  std::erase_if(victims_, [&](Object* object) {
    const bool used = by_use(policy) && object->used();
    if (used) object->set_used(false);
    const int64_t its = worth(*object, policy);
    return its > cutoff_ || (its == cutoff_ && used) || !may_go(db_, *object, policy);
  });
}

uint64_t Eviction::erase_victims(const KeyVisitor& evicting) {
  uint64_t freed = 0;
  for (Object* object : victims_) {
    const KeyRef key = shard_.keyspace().key(object->key());
    freed += object->memory();
    evicting(db_, key);
    shard_.emit(Effect::erase(db_, key));
  }
  evicted_ += victims_.size();
  if (!victims_.empty()) fruitful_round_ = rounds_;
  if (cursor_ == 0) {
    db_ = static_cast<DbId>((db_ + 1) % kDbCount);
    if (db_ == 0) ++rounds_;
  }
  return freed;
}

}  // namespace holdfast
