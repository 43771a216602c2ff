// Awaiters: the sessions that wait in AWAIT until one of their keys has something to take. They
// take nothing: a gateway sends AWAIT to several nodes for one BLPOP, and then pops at one of them.
//
// A key wakes as many sessions as it has elements, the longest waiting first. Their gateways may
// pop elsewhere, so it wakes more after kAgainMs if the elements are still there.
//
// Threads: the reactor's only.
#pragma once

#include <functional>
#include <list>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/lifetime.h"
#include "base/reactor/reactor.h"
#include "replica/shards.h"
#include "store/key_registry.h"

namespace holdfast {

// A key of database 0, and what it must have: "*" anything, ">ID" an entry after that one, and
// "@GROUP" an entry that the group was not given yet.
struct AwaitedKey {
  std::string key, condition;
};

class Awaiters final : public ChangeListener {
 public:
  // `wake` ends the wait of the session with that id, which then calls remove().
  Awaiters(Reactor& reactor, Shards& shards, std::function<void(uint64_t)> wake)
      : reactor_(reactor), shards_(shards), wake_(std::move(wake)) {}
  ~Awaiters() override { shards_.listen(kAwaiters, nullptr); }

  // Also true if a command on the key would fail, or would be sent to another node.
  bool is_ready(const AwaitedKey& awaited) const;
  void add(uint64_t session, const std::vector<AwaitedKey>& keys);
  void remove(uint64_t session);
  // Looks at all keys at the end of the turn, because slots or primaries have changed.
  void look_at_all();
  // Wakes sessions. Called at the end of a turn.
  void serve();

  void after(Shard& shard, const Effect& effect, bool emptied) override;

 private:
  static constexpr int64_t kAgainMs = 10;

  struct Waiter {
    uint64_t session;
    std::string condition;
  };
  using Registry = KeyRegistry<std::list<Waiter>>;
  using Place = std::pair<Registry::value_type*, std::list<Waiter>::iterator>;

  bool serve(const std::string& key);

  Reactor& reactor_;
  Shards& shards_;
  const std::function<void(uint64_t)> wake_;
  Registry registry_;
  std::map<uint64_t, std::vector<Place>> places_;
  std::set<std::string> changed_;  // keys, in this turn
  std::set<std::string> later_;    // keys to be looked at after kAgainMs
  Lifetime lifetime_;
};

}  // namespace holdfast
