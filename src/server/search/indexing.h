// Indexing: keeps the search indexes of all shards here up to date, whether they serve or follow.
//
// What a turn has changed is indexed at its end, after the replies have left. If that takes more
// than 25 ms, later turns do the rest, and the shard's writers wait so that they cannot get ahead.
// Building and sweeping take a share of the time between turns.
//
// Threads: the reactor's only.
#pragma once

#include <functional>
#include <list>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "base/reactor/reactor.h"
#include "base/reactor/time_share.h"
#include "replica/shard.h"
#include "search/indexes.h"

namespace holdfast {

class Cursors;

class Indexing {
 public:
  // `has_room`: whether values may be read into memory ahead of need. The reactor outlives this.
  Indexing(Reactor& reactor, std::function<bool()> has_room);
  ~Indexing();

  // The shard outlives this, or is removed first. See search::Indexes for `packs_vectors`.
  void add(Shard& shard, bool packs_vectors);
  void remove(const Shard& shard);

  // Null if the shard has none of that name or alias. It lives until the end of the command.
  search::Index* find(const Shard& shard, std::string_view name);
  search::Indexes& of(const Shard& shard);  // REQUIRES: it was added.
  // Indexes the keys that have changed, before the turn's end. False: the turn has no more time.
  bool catch_up(search::Index& index);
  // Adds the shards whose writers have to wait for an index.
  void add_busy(std::vector<Shard*>* busy) const;
  size_t memory() const;
  Cursors& cursors() { return *cursors_; }

  // The calls that have paused with more to compute, oldest first, each as what wakes it.
  std::list<std::function<void()>> paused_calls;

  void turn_end() {
    for (const auto& [shard, indexes] : hosted_) {
      if (!indexes->idle()) return work();
    }
  }

 private:
  void work();
  // Returns whether this turn still has time to catch up, as a function that counts from now on.
  std::function<bool()> time_to_catch_up() const;

  Reactor& reactor_;
  const std::function<bool()> has_room_;
  TimeShare share_;
  const std::unique_ptr<Cursors> cursors_;
  std::vector<std::pair<Shard*, std::unique_ptr<search::Indexes>>> hosted_;
  size_t next_ = 0;             // the shard, by its place, that works first
  std::vector<Shard*> behind_;  // as of the last turn's end
  int64_t caught_up_ns_ = 0;    // what searches have spent on catching up in this turn
};

}  // namespace holdfast
