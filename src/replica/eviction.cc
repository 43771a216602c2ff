// See eviction.h.
#include "replica/eviction.h"

#include <algorithm>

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
  const int64_t deadline_ns = reactor_.clock().mono_ns() + budget_us * 1000;
  if (exhausted()) fruitful_round_ = rounds_;  // there may be new keys
  uint64_t freed = 0;
  const uint64_t before = evicted_;
  shard_.begin_command(now_ms);
  for (int steps = 1; freed < enough.bytes && evicted_ - before < enough.keys && !exhausted();
       ++steps) {
    step(policy);
    freed += erase_victims(evicting);
    if (steps % kStepsPerLook == 0 && reactor_.clock().mono_ns() >= deadline_ns) break;
  }
  shard_.end_own_command("eviction-cycle");
  return freed;
}

// Moves the hand over the next keys and gathers those that have to go.
void Eviction::step(EvictionPolicy policy) {
  victims_.clear();
  Keyspace& keyspace = shard_.keyspace();
  if (volatile_only(policy) && keyspace.size_with_expiry(db_) == 0) {
    cursor_ = 0;
    return;
  }
  const bool samples = policy == EvictionPolicy::kVolatileTtl || counts_uses(policy);
  const size_t wanted = samples ? kSample : 1;
  const bool moving = keyspace.catalog().holdings().part.role != MovePart::kNone;
  do {
    cursor_ = keyspace.scan(db_, cursor_, [&](Object* object) {
      if (moving && keyspace.hides(db_, slot_of(object->key()))) return;
      if (volatile_only(policy) && object->expire_at_ms() == 0) return;
      const KeyLocks& locks = shard_.locks();
      if (!locks.empty() && locks.holder(db_, keyspace.key(object->key()), true) != nullptr) return;
      if (!keyspace.catalog().feeds().empty() &&
          is_feed(keyspace.catalog().feeds(), db_, object->key()))
        return;
      if (by_use(policy) && object->used()) {
        object->set_used(false);
      } else {
        victims_.push_back(object);
      }
    });
  } while (cursor_ != 0 && victims_.size() < wanted && (samples || volatile_only(policy)));
  if (policy == EvictionPolicy::kVolatileTtl) keep_first(&Object::expire_at_ms);
  if (counts_uses(policy)) {
    keep_first([&clock = keyspace.use_clock()](const Object* object) {
      return clock.frequency(object->access());
    });
  }
}

template <typename Order>
void Eviction::keep_first(const Order& order) {
  if (victims_.empty()) return;
  const size_t going = std::max<size_t>(1, victims_.size() / kShare);
  std::ranges::partial_sort(victims_, victims_.begin() + static_cast<std::ptrdiff_t>(going), {},
                            order);
  victims_.resize(going);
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
