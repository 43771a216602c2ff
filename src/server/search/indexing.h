// Indexing: keeps the search indexes of all shards here up to date, whether they serve or follow.
//
// One rule paces the work. What a turn has changed is indexed at its end, after the replies have
// left, and an index with too many dead rows is swept. That never takes more than 25 ms. While some
// of it is left, the shard's indexes are *behind* (Shard::indexes_behind), and whoever could add
// keys waits. Building and other sweeping take a share of the time between turns.
//
// Threads: the reactor's only.
#pragma once

#include <functional>
#include <list>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/reactor/reactor.h"
#include "base/reactor/time_share.h"
#include "replica/shard.h"
#include "search/indexes.h"

namespace holdfast {

class Cursors;
class MemoryLimit;

class Indexing {
 public:
  // The reactor and the limit outlive this.
  Indexing(Reactor& reactor, const MemoryLimit& limit);
  ~Indexing();

  // The shard outlives this, or is removed first. See search::Indexes for `packs_vectors`.
  void add(Shard& shard, bool packs_vectors);
  void remove(const Shard& shard);

  // Null if the shard has none of that name or alias. It lives until the end of the command.
  search::Index* find(const Shard& shard, std::string_view name);
  search::Indexes& of(const Shard& shard);  // REQUIRES: it was added.
  // Indexes the keys that have changed, before the turn's end. False: the turn has no more time.
  bool catch_up(search::Index& index);
  size_t memory() const;
  // Names keys that the indexes of the serving shards have left out. These are notes and not
  // problems, because any client can write such a key, and it must not hold up a rolling restart.
  std::vector<std::string> notes() const;
  // Works out how much more memory the indexes may take, as the end of a turn with indexes does.
  void renew_headroom();
  Cursors& cursors() { return *cursors_; }

  // The calls that have paused with more to compute, oldest first, each as what wakes it.
  std::list<std::function<void()>> paused_calls;

  void turn_end() {
    for (const auto& [shard, indexes] : hosted_) {
      if (!indexes->idle() || shard->indexes_behind) return work();
    }
  }

 private:
  void work();
  // Returns whether this turn still has time to catch up, as a function that counts from now on.
  std::function<bool()> time_to_catch_up() const;

  Reactor& reactor_;
  const MemoryLimit& limit_;
  search::Headroom headroom_;
  TimeShare share_;
  const std::unique_ptr<Cursors> cursors_;
  std::vector<std::pair<Shard*, std::unique_ptr<search::Indexes>>> hosted_;
  size_t next_ = 0;              // the shard, by its place, that works first
  size_t first_ = 0;             // the shard, by its place, that catches up first
  Duration catch_up_time_ = {};  // what searches have spent on catching up in this turn
};

}  // namespace holdfast
