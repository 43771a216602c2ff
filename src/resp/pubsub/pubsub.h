// PubSub: who listens to which channels and patterns, and the way of a message to them.
//
// Three name spaces, one table each: channels, patterns of channels, and shard channels. A message
// to a channel costs one look into the table of channels and one match for each pattern; a change
// of a subscription costs the same whatever the number of subscribers.
//
// Threads: the reactor's only. A client must leave() before it is freed.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "base/types.h"
#include "options/notify_class.h"
#include "resp/pubsub/deliveries.h"
#include "store/key.h"

namespace holdfast {

class ClientConn;

enum class SubscriptionKind : uint8_t { kChannel, kPattern, kShard };
inline constexpr size_t kSubscriptionKinds = 3;

// `command`: SUBSCRIBE, UNSUBSCRIBE or one of their kin, in lower case.
inline SubscriptionKind subscription_kind(std::string_view command) {
  if (command.starts_with('p')) return SubscriptionKind::kPattern;
  const bool of_shard = command.starts_with("ss") || command.starts_with("sun");
  return of_shard ? SubscriptionKind::kShard : SubscriptionKind::kChannel;
}

// Hashes names under a seed of this process, so that nobody outside can choose names that collide.
struct NameHash {
  using is_transparent = void;
  uint64_t seed;
  size_t operator()(std::string_view name) const noexcept { return hash_of(name, seed); }
};
template <typename Name, typename Value>
using NameTable = std::unordered_map<Name, Value, NameHash, std::equal_to<>>;

// A channel or pattern with at least one subscriber. Its address is fixed.
class Subscriptions;
struct Channel {
  std::string_view name;  // the table's
  std::vector<Subscriptions*> subscribers;
};

// What one client listens to: the channel, and the client's place among its subscribers.
class Subscriptions {
 public:
  struct Place {
    Channel* channel;
    size_t index;
  };
  using Table = NameTable<std::string_view, Place>;  // names are the channel's

  Subscriptions(ClientConn& whose, uint64_t seed)
      : client(whose),
        tables_{Table(0, NameHash{seed}), Table(0, NameHash{seed}), Table(0, NameHash{seed})} {}

  ClientConn& client;
  Table& of(SubscriptionKind kind) { return tables_[static_cast<size_t>(kind)]; }
  const Table& of(SubscriptionKind kind) const { return tables_[static_cast<size_t>(kind)]; }
  size_t count(SubscriptionKind kind) const { return of(kind).size(); }
  bool empty() const { return tables_[0].empty() && tables_[1].empty() && tables_[2].empty(); }
  size_t memory() const;  // rough bytes

 private:
  std::array<Table, kSubscriptionKinds> tables_;
};

class PubSub {
 public:
  using Table = NameTable<std::string, Channel>;

  PubSub(uint64_t hash_seed, Deliveries& deliveries);
  PubSub(const PubSub&) = delete;
  PubSub& operator=(const PubSub&) = delete;

  // `own`: what the client listens to; null: nothing. False when nothing changed.
  using Own = std::unique_ptr<Subscriptions>;
  bool subscribe(ClientConn& client, Own& own, SubscriptionKind kind, std::string_view name);
  bool unsubscribe(Own& own, SubscriptionKind kind, std::string_view name);
  // Ends all of them.
  void leave(Own& own);

  // Sends the message to all who listen to the channel; gives how many deliveries that were.
  // A message that another node has `relayed` skips those who listen everywhere.
  uint64_t publish(std::string_view channel, std::string_view message, bool relayed = false);
  uint64_t publish_to_shard_channel(std::string_view channel, std::string_view message);
  // Publishes a keyspace event on the channels that `classes` ask for.
  void publish_event(NotifyMask classes, int logical_db, std::string_view event,
                     std::string_view key);

  // From hold() on, messages are counted as usual but wait here, until they are released, or
  // taken away to be dropped or published later.
  void hold() { holds_ = true; }
  void release();
  std::string take_held();
  void publish_held(std::string_view held);
  size_t held_bytes() const { return held_.size(); }

  const Table& channels(SubscriptionKind kind) const { return tables_[static_cast<size_t>(kind)]; }
  // `all`: with those who listen everywhere.
  size_t subscribers(SubscriptionKind kind, std::string_view name, bool all = true) const;
  // Whether a message on that channel would go to a subscriber that is flooded.
  bool reaches_flooded(std::string_view channel, bool of_shard) const;

 private:
  Table& table(SubscriptionKind kind) { return tables_[static_cast<size_t>(kind)]; }
  uint64_t send(std::string_view word, const Channel& to, std::string_view message, bool relayed);
  uint64_t deliver(const Channel& to, Push& push, bool relayed);
  void hold_back(SubscriptionKind kind, std::string_view channel, std::string_view message);
  void remove(SubscriptionKind kind, const Subscriptions::Place& place);

  const uint64_t seed_;
  Deliveries& deliveries_;
  std::array<Table, kSubscriptionKinds> tables_;
  std::string event_channel_;  // kept, so that an event allocates nothing
  bool holds_ = false;
  std::string held_;  // (kind, channel, message)...
};

}  // namespace holdfast
