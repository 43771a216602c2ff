// Shards: the shards that a process hosts, and which slots each of them has.
//
// A process that is no part of a cluster has one shard with all slots, as soon as that is loaded. A
// node of a cluster is told while it runs which shards to host, and which slots are whose; it
// serves some of them and follows others.
//
// Invariants:
//   H1  a slot has at most one shard here.
//   H2  the keyspaces of all shards hash keys alike, so that a key is hashed before it is known
//       whose it is.
//   H3  a shard stays where it is once it is here, also when it is removed. It outlives this.
//
// Threads: the reactor's only.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <span>
#include <vector>

#include "base/random.h"
#include "replica/shard.h"
#include "store/key.h"
#include "store/slot_set.h"

namespace holdfast {

class Shards {
 public:
  // Of a process that is no part of a cluster.
  explicit Shards(Shard& only);
  // None yet. `hash_seed`: that of their keyspaces.
  explicit Shards(uint64_t hash_seed, bool in_cluster = true)
      : in_cluster_(in_cluster), seed_(hash_seed), by_slot_(in_cluster ? kSlotCount : 0, 0) {}
  Shards(const Shards&) = delete;
  Shards& operator=(const Shards&) = delete;

  // Keys that one command names have to be in one slot, or in another database than 0.
  bool in_cluster() const { return in_cluster_; }
  // The keys of that database are on several shards, or can come to be.
  bool spreads(int db) const { return in_cluster_ && db == 0; }
  // The one that has everything; null in a cluster, and before it is loaded.
  Shard* only() const { return only_; }
  // Null: none that is here.
  Shard* of_slot(SlotId slot) const {
    if (!in_cluster_) return only_;
    const uint16_t place = by_slot_[slot];
    return place == 0 ? nullptr : all_[place - 1];
  }
  Shard* of_key(int db, const KeyRef& key) const { return of_slot(owning_slot(db, key.slot)); }
  // Null: it is not served here, or not now, as it is being handed over.
  Shard* serving(SlotId slot) const;
  Shard* find(ShardId id) const;
  // In the order in which they came.
  const std::vector<Shard*>& all() const { return all_; }
  // Those that the shard may change, as its log says or, as long as that says nothing, the map.
  SlotSet slots_of(Shard& shard) const;
  // Those that serve clients; outside of a cluster the one that there is.
  std::vector<Shard*> served() const;
  // For what needs some shard: one that serves, else any; null when there is none.
  Shard* first() const;

  // The shard has recovered, and its keyspace has the seed of all (H2).
  void add(Shard& shard);
  // The shard serves nobody here any more. REQUIRES: slots are assigned anew right afterwards.
  void remove(Shard& shard);
  // Of a cluster: gives out all slots anew. If a slot is listed twice, the later entry counts.
  // Nobody is told if nothing is other than before, unless `always`.
  struct Assigned {
    Shard* shard;
    SlotRange slots;
  };
  void assign(const std::vector<Assigned>& all, bool always);
  // One at a time: told of a shard that was added, and when slots have changed hands.
  void on_added(std::function<void(Shard&)> hook) { on_added_ = std::move(hook); }
  void on_slots(std::function<void()> hook) { on_slots_ = std::move(hook); }
  // Gives that place at all shards, those that come later too, to the listener; null frees it.
  void listen(ChangeListener::Place place, ChangeListener* listener);

  uint64_t hash_seed() const { return seed_; }
  KeyRef key(std::string_view bytes) const { return make_key(bytes, seed_); }
  // The number that clients have for a database. In a cluster, databases are never swapped.
  int logical(DbId db) const { return only_ != nullptr ? only_->keyspace().logical(db) : db; }
  DbId physical(int db) const {
    return only_ != nullptr ? only_->keyspace().physical(db) : static_cast<DbId>(db);
  }

  // --- the keys of some shards ---
  // As Keyspace::scan: goes through the slots of one shard after another.
  uint64_t scan(std::span<Shard* const> of, DbId db, uint64_t cursor,
                const std::function<void(Object*)>& visit) const;
  static uint64_t size(std::span<Shard* const> of, DbId db);
  // Null when there is no key.
  static Object* random_object(std::span<Shard* const> of, DbId db, Random& random);

  // --- all that is here ---
  template <typename Number>
  uint64_t sum(Number number) const {
    uint64_t total = 0;
    for (Shard* shard : all_) total += number(*shard);
    return total;
  }
  template <typename Is>
  bool any(Is is) const {
    return std::any_of(all_.begin(), all_.end(), [&is](Shard* shard) { return is(*shard); });
  }
  bool checkpoint_runs() const {
    return any([](Shard& shard) { return shard.checkpoint().running(); });
  }
  void set_access_clock(uint32_t seconds) {
    for (Shard* shard : all_) shard->keyspace().use_clock().set_seconds(seconds);
  }

 private:
  uint16_t place_of(const Shard& shard) const;

  const bool in_cluster_;
  Shard* only_ = nullptr;
  const uint64_t seed_;
  std::vector<Shard*> all_;
  std::vector<uint16_t> by_slot_;  // place in all_, from 1; empty if there is only one
  ChangeListeners listeners_ = {};
  std::function<void(Shard&)> on_added_;
  std::function<void()> on_slots_;
};

}  // namespace holdfast
