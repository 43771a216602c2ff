// Eviction: erases keys of a data set that is a cache, by one of Redis's policies, so that memory
// stays within its limit. An erase is a logged effect like any other.
//
// The policy gives each key a *worth*: the time of its last use, how often it is used, or the time
// at which it expires. A sample of all databases and slots shows below which worth the least eighth
// of the keys lies. A hand goes through all keys, and erases those.
//
// Times of use are whole seconds. So among keys of equal worth, the lru policies spare those that
// were used since the hand last came by: the clock algorithm (Corbato 1968).
//
// Threads: the reactor's.
#pragma once

#include <cstdint>
#include <vector>

#include "base/random.h"
#include "base/reactor/reactor.h"
#include "options/options.h"
#include "replica/expire_due.h"
#include "replica/shard.h"

namespace holdfast {

class Eviction {
 public:
  // Both outlive this.
  Eviction(Reactor& reactor, Shard& shard) : reactor_(reactor), shard_(shard) {}

  // Whichever is reached first is enough.
  struct Enough {
    uint64_t bytes = UINT64_MAX;
    uint64_t keys = UINT64_MAX;
  };

  // Erases keys until about `enough` have gone, nothing is left to erase or `budget_us` is over;
  // gives their bytes. `evicting` is told of each key before it goes. REQUIRES: !shard.failed(), a
  // policy that evicts.
  uint64_t evict(EvictionPolicy policy, Enough enough, int64_t now_ms, int64_t budget_us,
                 const KeyVisitor& evicting);
  // The last two rounds through all keys found nothing.
  bool exhausted() const { return rounds_ >= fruitful_round_ + 2; }

 private:
  static constexpr size_t kSample = 128;
  static constexpr size_t kShare = 8;  // of the sample: one in as many may go

  bool may_go(DbId db, const Object& object, EvictionPolicy policy) const;
  int64_t worth(const Object& object, EvictionPolicy policy) const;
  void find_cutoff(EvictionPolicy policy);
  void step(EvictionPolicy policy);
  uint64_t erase_victims(const KeyVisitor& evicting);

  Reactor& reactor_;
  Shard& shard_;
  DbId db_ = 0;  // the hand: a database, and a scan's cursor in it
  uint64_t cursor_ = 0;
  uint64_t rounds_ = 0;
  uint64_t fruitful_round_ = 0;
  uint64_t evicted_ = 0;          // keys, since start
  int64_t cutoff_ = 0;            // No key that is worth more goes.
  std::vector<Object*> victims_;  // of db_, within one step
  SeededRandom random_{1};
};

}  // namespace holdfast
