// Tracking: client-side caching. It remembers which client has read which keys, or wants to hear
// of all keys with a prefix (broadcast), and tells them when a key changes.
//
//   T1  A key that a client may have cached is in the table with the client's id, until the client
//       was told that it changed. Ids of clients that are gone stay until then: ids are not reused.
//   T2  An invalidation leaves when the change is committed (Deliveries), behind the replies of
//       the client that made the change.
//   T3  The table holds at most tracking.table_max_keys keys: beyond, the keys remembered longest
//       are invalidated though they did not change.
//
// Keys are known by name, whatever database they are in, as in Redis. Broadcasts are gathered
// during a turn and sent at its end: one message for each client and prefix.
//
// Threads: the reactor's only.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_set>
#include <vector>

#include "replica/change_listener.h"
#include "resp/command.h"
#include "resp/front_client.h"
#include "resp/pubsub/deliveries.h"
#include "resp/pubsub/pubsub.h"

namespace holdfast {

// Ids of clients, of which there are few as a rule and many at times.
class ClientIds {
 public:
  bool insert(uint64_t id);  // false: was there
  size_t size() const { return many_ == nullptr ? few_.size() : many_->size(); }
  template <typename Visit>
  void visit(Visit visit) const {
    if (many_ == nullptr) {
      for (const uint64_t id : few_) visit(id);
    } else {
      for (const uint64_t id : *many_) visit(id);
    }
  }

 private:
  static constexpr size_t kFew = 16;  // looked through one by one
  std::vector<uint64_t> few_;
  std::unique_ptr<std::unordered_set<uint64_t>> many_;
};

class Tracking final : public ChangeListener {
 public:
  Tracking(Reactor& reactor, const Clients& all, Deliveries& deliveries, uint64_t hash_seed);
  Tracking(const Tracking&) = delete;
  Tracking& operator=(const Tracking&) = delete;

  // --- CLIENT TRACKING ---
  // Turns it on, or changes its options; prefixes are added to those that there are.
  void enable(FrontClient& client, const ClientTracking& options);
  void disable(FrontClient& client);
  // Told when the first client turns it on, and the last one off: only then need it hear of
  // changes.
  std::function<void(bool used)> on_use;

  // --- called for every command ---
  // A command of the client has run: its keys are remembered if it read them.
  void remember(FrontClient& client, const Command& command,
                std::span<const std::string_view> args);
  // Its reply is written: tells the client itself of what it changed.
  void after_reply(FrontClient& client) {
    writer_ = 0;  // in case the change was refused
    if (!for_caller_.empty()) tell_caller(client);
  }

  // --- changes ---
  // False when nobody would be told of any change.
  bool watches() const { return !keys_.empty() || !broadcasts_.empty(); }
  // The next change is one that this client has asked for, and not an expiry or a feed's message.
  void next_change_is_by(const FrontClient& client) { writer_ = client.id(); }
  void prepare(Shard& shard, const Effect& effect) override;
  // A whole database went away, or came: every client forgets all it has.
  void flushed();
  // The client whose command runs forgets all it has, and is told so behind its reply.
  void forget_all_of_caller() { for_caller_.emplace_back(std::nullopt); }
  // The client forgets the keys of its command over shards. A read cannot be remembered here, and
  // other shards tell of a write only after its reply.
  void forget_keys_of_caller(const FrontClient& client, const Command& command,
                             std::span<const std::string_view> args);
  // Sends what was gathered. At the end of each turn.
  void broadcast();
  // Forgets keys until the table is within its limit. If it was lowered by much, that takes some
  // turns.
  void trim();

  uint64_t clients() const { return clients_; }
  uint64_t key_count() const { return keys_.size(); }
  uint64_t item_count() const { return items_; }  // pairs of key and client
  uint64_t prefix_count() const;
  // Of the table, as far as that is within its share of memory.limit. The rest counts as data.
  uint64_t work_memory() const { return std::min(memory(), share()); }

 private:
  struct Key {
    std::string name;
    ClientIds clients;
  };
  struct Broadcast {
    std::string_view prefix;                   // the table's
    std::map<uint64_t, FrontClient*> clients;  // by id, for an order that can be repeated
    // Changed in this turn, each with the id of the client that changed it last.
    std::map<std::string, uint64_t, std::less<>> keys;
  };
  using Broadcasts = NameTable<std::string, Broadcast>;

  std::span<const FoundKey> cached_keys(const FrontClient& client, const Command& command,
                                        std::span<const std::string_view> args);
  uint64_t memory() const;
  uint64_t share() const;
  void leave_broadcasts(FrontClient& client);
  void note_broadcast(std::string_view key, uint64_t by);
  void send_broadcast(Broadcast& broadcast);
  // `by`: the client that changes the key, or 0.
  void invalidate(std::list<Key>::iterator key, uint64_t by);
  // To the client or to the one it redirects to, if that can be told.
  void send(FrontClient& client, Push& message);
  void send_null(FrontClient& client);
  void tell_caller(FrontClient& client);

  FrontClient* find(uint64_t id) const { return static_cast<FrontClient*>(all_.find(id)); }

  Reactor& reactor_;
  const Clients& all_;
  Deliveries& deliveries_;
  uint64_t clients_ = 0;
  uint64_t items_ = 0;
  uint64_t name_bytes_ = 0;
  uint64_t writer_ = 0;  // see next_change_is_by()
  std::list<Key> keys_;  // in the order in which they were first remembered
  NameTable<std::string_view, std::list<Key>::iterator> places_;
  std::map<size_t, Broadcasts> broadcasts_;  // by the length of the prefix
  std::vector<Broadcast*> to_send_;          // those with keys
  // What the client whose command runs is told of behind its reply; nothing: of everything.
  std::vector<std::optional<std::string>> for_caller_;
  std::vector<FoundKey> found_;  // kept, so that remembering allocates little
};

}  // namespace holdfast
