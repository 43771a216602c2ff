// ChangeListener: is told of every effect that a shard emits as primary. A shard has a fixed place
// for each kind of listener, and an empty place costs nothing.
//
// For one effect the shard calls prepare() of all listeners, then before(), applies the effect, and
// calls after() in reverse order. A listener may leave its place during any of these calls.
//
// Threads: the reactor's only.
#pragma once

#include <array>
#include <cstdint>

#include "store/effects/effect.h"

namespace holdfast {

class Shard;

class ChangeListener {
 public:
  // The listener at kFeeds is told only while the keyspace has feeds.
  enum Place : uint8_t { kFeeds, kWatchedKeys, kBlockedKeys, kAwaiters, kClientCaches, kPlaces };

  virtual ~ChangeListener() = default;
  // Nothing has changed yet, so throwing refuses the effect. The effect may still be undone.
  virtual void prepare(Shard&, const Effect&) {}
  // The effect is going to stay, in the entry Shard::last_seq(). For an effect that can be undone
  // the call is put off until it is kept, and says no more than Undo::visit() does.
  virtual void before(Shard&, const Effect&) {}
  // The effect was applied, and may still be undone. `emptied`: it took the last element out of a
  // collection, which is gone. What a listener emits joins the same entry and is told to all.
  virtual void after(Shard&, const Effect&, bool /*emptied*/) {}
};

using ChangeListeners = std::array<ChangeListener*, ChangeListener::kPlaces>;  // not owned

}  // namespace holdfast
