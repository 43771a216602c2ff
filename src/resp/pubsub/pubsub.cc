// See pubsub.h.
#include "resp/pubsub/pubsub.h"

#include <algorithm>

#include "base/codec.h"
#include "base/recycle.h"
#include "resp/client_conn.h"
#include "store/glob.h"
#include "store/object.h"

namespace holdfast {

size_t Subscriptions::memory() const {
  size_t bytes = sizeof(*this);
  for (const Table& table : tables_) {
    bytes += table.size() * (sizeof(Table::value_type) + sizeof(void*)) +
             table.bucket_count() * sizeof(void*);
  }
  return bytes;
}

PubSub::PubSub(uint64_t hash_seed, Deliveries& deliveries)
    : seed_(hash_seed),
      deliveries_(deliveries),
      tables_{Table(0, NameHash{hash_seed}), Table(0, NameHash{hash_seed}),
              Table(0, NameHash{hash_seed})} {}

bool PubSub::subscribe(ClientConn& client, Own& own, SubscriptionKind kind, std::string_view name) {
  if (own == nullptr) own = std::make_unique<Subscriptions>(client, seed_);
  Subscriptions::Table& places = own->of(kind);
  if (places.contains(name)) return false;
  const auto [entry, is_new] = table(kind).try_emplace(std::string(name));
  Channel& channel = entry->second;
  if (is_new) channel.name = entry->first;
  places.emplace(channel.name, Subscriptions::Place{&channel, channel.subscribers.size()});
  channel.subscribers.push_back(own.get());
  return true;
}

// The last subscriber takes the free place.
void PubSub::remove(SubscriptionKind kind, const Subscriptions::Place& place) {
  Channel& channel = *place.channel;
  Subscriptions* last = channel.subscribers.back();
  channel.subscribers[place.index] = last;
  last->of(kind).find(channel.name)->second.index = place.index;
  channel.subscribers.pop_back();
}

bool PubSub::unsubscribe(Own& own, SubscriptionKind kind, std::string_view name) {
  if (own == nullptr) return false;
  Subscriptions::Table& places = own->of(kind);
  const auto found = places.find(name);
  if (found == places.end()) return false;
  Channel& channel = *found->second.channel;
  remove(kind, found->second);
  places.erase(found);
  if (channel.subscribers.empty()) table(kind).erase(table(kind).find(channel.name));
  if (own->empty()) own = nullptr;
  return true;
}

void PubSub::leave(Own& own) {
  for (size_t i = 0; i < kSubscriptionKinds; ++i) {
    const auto kind = static_cast<SubscriptionKind>(i);
    while (own != nullptr && own->count(kind) > 0) {
      unsubscribe(own, kind, own->of(kind).begin()->first);
    }
  }
}

uint64_t PubSub::send(std::string_view word, const Channel& to, std::string_view message,
                      bool relayed) {
  Push push([&](int protocol) {
    std::string bytes;
    bytes.reserve(word.size() + to.name.size() + message.size() + 64);
    append_push_header(protocol, 3, &bytes);
    append_bulk(word, &bytes);
    append_bulk(to.name, &bytes);
    append_bulk(message, &bytes);
    return bytes;
  });
  return deliver(to, push, relayed);
}

uint64_t PubSub::deliver(const Channel& to, Push& push, bool relayed) {
  uint64_t sent = 0;
  for (const Subscriptions* one : to.subscribers) {
    if (relayed && one->client.listens_everywhere) continue;
    if (holds_ ? !one->client.closing() : deliveries_.push(one->client, push)) ++sent;
  }
  return sent;
}

void PubSub::hold_back(SubscriptionKind kind, std::string_view channel, std::string_view message) {
  held_.reserve(held_.size() + 1 + 2 * kMaxVarintBytes + channel.size() + message.size());
  put_fixed(held_, kind);
  put_bytes(held_, channel);
  put_bytes(held_, message);
}

void PubSub::release() { publish_held(take_held()); }

std::string PubSub::take_held() {
  holds_ = false;
  return std::exchange(held_, {});
}

void PubSub::publish_held(std::string_view held) {
  for (Reader in(held); !in.at_end();) {
    const auto kind = in.fixed<SubscriptionKind>();
    const std::string_view channel = in.sized_bytes(), message = in.sized_bytes();
    if (kind == SubscriptionKind::kShard) {
      publish_to_shard_channel(channel, message);
    } else {
      publish(channel, message);
    }
  }
}

uint64_t PubSub::publish(std::string_view channel, std::string_view message, bool relayed) {
  uint64_t sent = 0;
  const Table& channels = table(SubscriptionKind::kChannel);
  const auto found = channels.find(channel);
  if (found != channels.end()) sent += send("message", found->second, message, relayed);
  for (const auto& [pattern, subscribed] : table(SubscriptionKind::kPattern)) {
    if (!glob_match(pattern, channel)) continue;
    Push push([&, &pattern = pattern](int protocol) {
      std::string bytes;
      bytes.reserve(pattern.size() + channel.size() + message.size() + 80);
      append_push_header(protocol, 4, &bytes);
      append_bulk("pmessage", &bytes);
      append_bulk(pattern, &bytes);
      append_bulk(channel, &bytes);
      append_bulk(message, &bytes);
      return bytes;
    });
    sent += deliver(subscribed, push, relayed);
  }
  if (holds_ && sent > 0) hold_back(SubscriptionKind::kChannel, channel, message);
  return sent;
}

bool PubSub::reaches_flooded(std::string_view channel, bool of_shard) const {
  const auto has_flooded = [](const Channel& to) {
    return std::ranges::any_of(to.subscribers,
                               [](const Subscriptions* one) { return one->client.flooded(); });
  };
  const Table& named = channels(of_shard ? SubscriptionKind::kShard : SubscriptionKind::kChannel);
  const auto found = named.find(channel);
  if (found != named.end() && has_flooded(found->second)) return true;
  return !of_shard &&
         std::ranges::any_of(channels(SubscriptionKind::kPattern), [&](const auto& each) {
           return glob_match(each.first, channel) && has_flooded(each.second);
         });
}

uint64_t PubSub::publish_to_shard_channel(std::string_view channel, std::string_view message) {
  const Table& channels = table(SubscriptionKind::kShard);
  const auto found = channels.find(channel);
  if (found == channels.end()) return 0;
  if (holds_) hold_back(SubscriptionKind::kShard, channel, message);
  return send("smessage", found->second, message, false);
}

void PubSub::publish_event(NotifyMask classes, int logical_db, std::string_view event,
                           std::string_view key) {
  if (table(SubscriptionKind::kChannel).empty() && table(SubscriptionKind::kPattern).empty()) {
    return;
  }
  char number[24];
  const std::string_view db = format_int64(logical_db, number);
  if ((classes & mask_of(NotifyClass::kKeyspace)) != 0) {
    event_channel_.assign("__keyspace@").append(db).append("__:").append(key);
    publish(event_channel_, event);
    recycle(event_channel_);
  }
  if ((classes & mask_of(NotifyClass::kKeyevent)) != 0) {
    event_channel_.assign("__keyevent@").append(db).append("__:").append(event);
    publish(event_channel_, key);
  }
}

size_t PubSub::subscribers(SubscriptionKind kind, std::string_view name, bool all) const {
  const auto found = channels(kind).find(name);
  if (found == channels(kind).end()) return 0;
  const auto counts = [all](const auto* one) { return all || !one->client.listens_everywhere; };
  return static_cast<size_t>(std::ranges::count_if(found->second.subscribers, counts));
}

}  // namespace holdfast
