// Garbage: what a keyspace has let go of but not freed yet. Large collections, emptied slots and
// dropped databases are freed in slices, so that no command waits for them (K3).
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>

#include "store/collection.h"
#include "store/expiry_heap.h"
#include "store/object.h"
#include "store/slot_table.h"

namespace holdfast {

class Keyspace;

// The keys of one slot of one database.
struct KeySlot {
  struct HashAccess {
    static int64_t expire_at_ms(const Object* hash);
    static uint32_t heap_index(const Object* hash);
    static void set_heap_index(Object* hash, uint32_t index);
  };
  using HashHeap = BasicExpiryHeap<Object, HashAccess>;

  SlotTable table;
  std::unique_ptr<ExpiryHeap> heap;
  std::unique_ptr<HashHeap> hashes;  // whose fields expire
};

class Garbage {
 public:
  explicit Garbage(Keyspace& keyspace) : keyspace_(keyspace) {}

  // Takes an object that is in no table. Any but a large collection is freed at once.
  void add(Object* object);
  // Frees up to `limit` objects of slots that were emptied, and lists their records: true while
  // there are more, which a checkpoint has to wait for.
  bool free_emptied(uint32_t limit);
  // Frees up to `limit` objects or elements of any kind; true while there are more.
  bool collect(uint32_t limit);
  bool empty() const;
  uint64_t count() const { return count_; }  // objects
  uint64_t freed() const { return freed_; }  // since start

 private:
  friend class Keyspace;  // adds slots and databases

  // Takes the kSlotCount slots of a database that has so many keys.
  void add(std::unique_ptr<KeySlot[]> slots, uint64_t keys);

  struct Value {
    ObjectType type;
    Collection value;
  };
  struct Emptied {
    DbId db;
    KeySlot slot;
  };
  struct Dropped {
    std::unique_ptr<KeySlot[]> slots;
    uint32_t count;
  };

  Keyspace& keyspace_;
  std::deque<Value> values_;
  std::deque<Emptied> emptied_;
  std::deque<Dropped> databases_;
  uint32_t next_slot_ = 0;  // of the first of databases_
  uint64_t count_ = 0;
  uint64_t freed_ = 0;
};

}  // namespace holdfast
