// WatchedKeys: which transactions watch which keys (WATCH), told of every change by the shards.
//
// A transaction whose watched key changes is spoiled and watches nothing more: its EXEC runs
// nothing. Keys are watched under their logical database, as a client sees it: SWAPDB changes a
// watched key when the key is in one of the two databases.
//
// A key that had already expired when it was watched is absent to its watcher, so that its erasure
// changes nothing.
//
// Cost: none while nobody watches (no shard is listened to then), else one lookup per effect.
#pragma once

#include <cstdint>
#include <list>
#include <utility>
#include <vector>

#include "replica/shards.h"
#include "store/effects/effect.h"
#include "store/key_registry.h"

namespace holdfast {

class Transaction;

class WatchedKeys final : public ChangeListener {
 public:
  struct Watch {
    Transaction* by;
    bool expired;  // it was when the watch began
    Epoch epoch;   // of the key's shard then
  };
  using Watchers = std::list<Watch>;
  using Registry = KeyRegistry<Watchers>;

  // The shards outlive this.
  explicit WatchedKeys(Shards& shards) : shards_(shards) {}
  ~WatchedKeys() override { shards_.listen(kWatchedKeys, nullptr); }
  WatchedKeys(const WatchedKeys&) = delete;
  WatchedKeys& operator=(const WatchedKeys&) = delete;

  // Twice is once. Whoever watches unwatches before it is freed.
  void watch(Transaction& by, int db, const KeyRef& key, int64_t now_ms);
  void unwatch_all(Transaction& by);
  // True if one of its keys may have changed without an effect here: the key has expired, or
  // another node may have served it.
  bool any_lapsed(const Transaction& by, int64_t now_ms) const;
  // True if a transaction of that Transaction::watcher has watched the key without a break, and the
  // key has neither changed nor expired.
  bool still_watches(std::string_view watcher, int db, const KeyRef& key, int64_t now_ms) const;
  size_t keys() const { return registry_.size(); }

  void before(Shard& shard, const Effect& effect) override;

 private:
  void key_changes(Shard& shard, const Effect& effect);
  void keys_go(Shard& shard, const Effect& effect);
  void databases_mapped(Shard& shard, const Effect& effect);
  bool has_lapsed(const Watch& watch, int db, const KeyRef& key, int64_t now_ms) const;
  void replaced(Watchers& watchers, const Object* old, const Object* now, int64_t now_ms);
  void spoil_marked(Shard& by);
  void listen_if_needed() { shards_.listen(kWatchedKeys, registry_.empty() ? nullptr : this); }
  // Null: there is none, or its slot is not here.
  const Object* find(int db, const KeyRef& key) const;

  Shards& shards_;
  Registry registry_;
  std::vector<Transaction*> marked_;  // to be spoiled; empty between calls
};

// What one transaction watches: its places in the registry.
using WatchList =
    std::vector<std::pair<WatchedKeys::Registry::value_type*, WatchedKeys::Watchers::iterator>>;

}  // namespace holdfast
