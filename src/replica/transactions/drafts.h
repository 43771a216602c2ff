// Drafts: gives a trial the keys as its branch's earlier rounds have left them.
//
// Each trial is undone (T2), so the next one has to emit the earlier effects on its keys again.
// Repeated effects would make n calls on one key cost n * n. So once they have cost as much as a
// copy of the value, the branch takes a copy, the key's *draft*. From then on, each trial puts the
// draft into the keyspace, edits it there, and takes it out again.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "replica/shard.h"

namespace holdfast {

// The effect that gives the key this value. `scratch` has its bytes. REQUIRES: !object.cold().
Effect copying_effect(DbId db, const KeyRef& key, const Object& object, std::string* scratch);
// Roughly, with the pages that are on the device only.
uint64_t bytes_of_value(const Object& object);

class Drafts {
 public:
  // The most that a transaction may pledge at one shard, and the largest value that it may copy.
  static constexpr size_t kMaxBytes = 64 << 20;

  // All of these are called within a trial. `effects`: all that the branch has had so far.
  void begin_trial(Shard& shard, std::string_view effects);
  void restore(Shard& shard, DbId db, std::string_view key);
  // Restores the keys that hash to those slots. False: all of them were there already.
  bool restore_slots(Shard& shard, DbId db, const SlotRange& slots);
  // Takes the drafts out. It is left out if the trial has had effects that the branch does not
  // keep.
  void end_trial(Shard& shard, std::string_view effects);

 private:
  struct Discard {
    Garbage* garbage;
    void operator()(Object* object) const { garbage->add(object); }
  };
  using Draft = std::unique_ptr<Object, Discard>;  // null: the key is absent
  struct Written {
    std::string effects;
    std::optional<Draft> draft;
    uint64_t repeated_bytes = 0;
    uint64_t trial = 0;  // the last that has restored it
  };
  using Keys = std::map<std::tuple<DbId, SlotId, std::string>, Written>;

  void sort_in(Shard& shard, std::string_view effects);
  bool restore(Shard& shard, Keys::iterator key);

  Keys keys_;
  size_t sorted_bytes_ = 0;  // of the branch's effects
  uint64_t trial_ = 0;
  std::vector<Keys::iterator> drafted_;  // whose drafts are in the keyspace
};

}  // namespace holdfast
