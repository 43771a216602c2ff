// See tracking.h.
#include "resp/pubsub/tracking.h"
#include "replica/shard.h"

#include <algorithm>

namespace holdfast {
namespace {

constexpr std::string_view kChannel = "__redis__:invalidate";  // to RESP2 clients
constexpr size_t kTrimmedAtOnce = 10'000;

// The head of an invalidation; what is invalid follows.
std::string invalidation(int protocol) {
  std::string bytes;
  append_push_header(protocol, protocol == 3 ? 2 : 3, &bytes);
  if (protocol == 3) {
    append_bulk("invalidate", &bytes);
  } else {
    append_bulk("message", &bytes);
    append_bulk(kChannel, &bytes);
  }
  return bytes;
}

std::string invalidation_of_key(int protocol, std::string_view key) {
  std::string bytes = invalidation(protocol);
  append_array_header(1, &bytes);
  append_bulk(key, &bytes);
  return bytes;
}

}  // namespace

bool ClientIds::insert(uint64_t id) {
  if (many_ != nullptr) return many_->insert(id).second;
  if (std::find(few_.begin(), few_.end(), id) != few_.end()) return false;
  few_.push_back(id);
  if (few_.size() > kFew) {
    many_ = std::make_unique<std::unordered_set<uint64_t>>(few_.begin(), few_.end());
    std::vector<uint64_t>().swap(few_);
  }
  return true;
}

Tracking::Tracking(Reactor& reactor, const Clients& all, Deliveries& deliveries, uint64_t hash_seed)
    : reactor_(reactor), all_(all), deliveries_(deliveries), places_(0, NameHash{hash_seed}) {}

// --- on and off ---

void Tracking::enable(FrontClient& client, const ClientTracking& options) {
  if (client.tracking == nullptr) {
    if (++clients_ == 1 && on_use) on_use(true);
    client.tracking = std::make_unique<ClientTracking>();
  }
  std::set<std::string, std::less<>> prefixes = std::move(client.tracking->prefixes);
  prefixes.insert(options.prefixes.begin(), options.prefixes.end());
  *client.tracking = options;
  client.tracking->prefixes = std::move(prefixes);
  const NameHash hash = places_.hash_function();
  for (const std::string& prefix : client.tracking->prefixes) {
    Broadcasts& of_length = broadcasts_.try_emplace(prefix.size(), 0, hash).first->second;
    const auto [entry, is_new] = of_length.try_emplace(prefix);
    if (is_new) entry->second.prefix = entry->first;
    entry->second.clients[client.id()] = &client;
  }
}

void Tracking::disable(FrontClient& client) {
  if (client.tracking == nullptr) return;
  leave_broadcasts(client);
  client.tracking = nullptr;
  if (--clients_ > 0) return;
  if (on_use) on_use(false);
  places_.clear();
  keys_.clear();
  items_ = name_bytes_ = 0;
}

void Tracking::leave_broadcasts(FrontClient& client) {
  for (const std::string& prefix : client.tracking->prefixes) {
    const auto of_length = broadcasts_.find(prefix.size());
    const auto found = of_length->second.find(prefix);
    Broadcast& broadcast = found->second;
    broadcast.clients.erase(client.id());
    if (!broadcast.clients.empty()) continue;
    std::erase(to_send_, &broadcast);
    of_length->second.erase(found);
    if (of_length->second.empty()) broadcasts_.erase(of_length);
  }
}

uint64_t Tracking::prefix_count() const {
  uint64_t count = 0;
  for (const auto& [length, of_length] : broadcasts_) count += of_length.size();
  return count;
}

// --- what clients read ---

// Returns the keys of the command that the client may now cache, unless it hears of them anyway.
std::span<const FoundKey> Tracking::cached_keys(const FrontClient& client, const Command& command,
                                                std::span<const std::string_view> args) {
  const ClientTracking& tracking = *client.tracking;
  if (tracking.broadcast || !command.has(kReadonly)) return {};
  if (tracking.opt_in ? !tracking.caching : tracking.opt_out && tracking.caching) return {};
  found_.clear();
  if (!find_keys(command.spec, args, &found_)) return {};
  return found_;
}

void Tracking::forget_keys_of_caller(const FrontClient& client, const Command& command,
                                     std::span<const std::string_view> args) {
  std::span<const FoundKey> keys = cached_keys(client, command, args);
  if (command.has(kWrite) && !client.tracking->no_loop) {
    found_.clear();
    if (find_keys(command.spec, args, &found_)) keys = found_;
  }
  for (const FoundKey& found : keys) for_caller_.emplace_back(std::string(args[found.index]));
}

void Tracking::remember(FrontClient& client, const Command& command,
                        std::span<const std::string_view> args) {
  const std::span<const FoundKey> keys = cached_keys(client, command, args);
  if (keys.empty()) return;
  for (const FoundKey& found : keys) {
    const std::string_view name = args[found.index];
    auto place = places_.find(name);
    if (place == places_.end()) {
      keys_.push_back({std::string(name), {}});
      name_bytes_ += name.size();
      place = places_.emplace(keys_.back().name, std::prev(keys_.end())).first;
    }
    if (place->second->clients.insert(client.id())) ++items_;
  }
  trim();
}

uint64_t Tracking::memory() const {
  constexpr uint64_t kBytesOfKey = 144, kBytesOfItem = 16;
  return keys_.size() * kBytesOfKey + items_ * kBytesOfItem + name_bytes_;
}

uint64_t Tracking::share() const {
  const uint64_t limit = all_.options().memory_limit_or_default();
  return limit == 0 ? UINT64_MAX : std::max<uint64_t>(limit / 16, 4 << 20);
}

void Tracking::trim() {
  const uint64_t limit = all_.options().tracking_table_max_keys;
  if (limit == 0) return;
  for (size_t left = kTrimmedAtOnce; keys_.size() > limit || memory() > share(); --left) {
    if (left == 0) return reactor_.post([] {});  // broadcast() goes on in the next turn
    invalidate(keys_.begin(), 0);
  }
}

// --- what changes ---

// Keys of slots that are on their way from another shard are not shown to anybody yet.
void Tracking::prepare(Shard& shard, const Effect& effect) {
  if (!has_key(effect.type) || shard.moves_slots()) return;
  const std::string_view key = effect.key.bytes;
  const uint64_t by = std::exchange(writer_, 0);
  if (!broadcasts_.empty()) note_broadcast(key, by);
  if (keys_.empty()) return;
  const auto place = places_.find(key);
  if (place != places_.end()) invalidate(place->second, by);
}

void Tracking::invalidate(std::list<Key>::iterator key, uint64_t by) {
  const ClientConn* caller = deliveries_.caller();
  Push message([&key](int protocol) { return invalidation_of_key(protocol, key->name); });
  key->clients.visit([&](uint64_t id) {
    FrontClient* client = find(id);
    if (client == nullptr || client->tracking == nullptr || client->tracking->broadcast) return;
    if (client->tracking->no_loop && id == by) return;
    if (client == caller) {
      for_caller_.emplace_back(key->name);
    } else {
      send(*client, message);
    }
  });
  items_ -= key->clients.size();
  name_bytes_ -= key->name.size();
  places_.erase(places_.find(key->name));
  keys_.erase(key);
}

void Tracking::flushed() {
  if (clients_ == 0) return;
  for (FrontClient& client : all_.all_as<FrontClient>()) {
    if (client.tracking == nullptr) continue;
    if (&client == deliveries_.caller()) {
      for_caller_.emplace_back(std::nullopt);
    } else {
      send_null(client);
    }
  }
  places_.clear();
  keys_.clear();
  items_ = name_bytes_ = 0;
}

void Tracking::tell_caller(FrontClient& client) {
  for (const std::optional<std::string>& key : std::exchange(for_caller_, {})) {
    if (client.tracking == nullptr) continue;  // it has turned it off meanwhile
    if (!key) {
      send_null(client);
      continue;
    }
    Push message([&key](int protocol) { return invalidation_of_key(protocol, *key); });
    send(client, message);
  }
}

void Tracking::send(FrontClient& client, Push& message) {
  if (client.tracking->pushes) {
    Push as_resp3([&message](int) { return std::string(*message.bytes(3)); });
    deliveries_.push(client, as_resp3);
    return;
  }
  FrontClient* to = &client;
  if (client.tracking->redirect != 0) {
    to = find(client.tracking->redirect);
    if (to == nullptr || to->closing()) {
      client.tracking->redirect_broken = true;
      if (!client.reply.resp3()) return;
      Push broken([&client](int protocol) {
        std::string bytes;
        append_push_header(protocol, 2, &bytes);
        append_bulk("tracking-redir-broken", &bytes);
        return bytes + ":" + std::to_string(client.tracking->redirect) + "\r\n";
      });
      deliveries_.push(client, broken);
      return;
    }
  }
  // RESP2 has no pushes: there the other connection must listen for messages.
  const bool can_be_told = to->reply.resp3() || (to != &client && to->subscribed());
  if (can_be_told) deliveries_.push(*to, message);
}

// The null is that of the client's own protocol, also where it redirects to another, as in Redis.
void Tracking::send_null(FrontClient& client) {
  const bool resp3 = client.reply.resp3() || client.tracking->pushes;
  Push message(
      [resp3](int protocol) { return invalidation(protocol) + (resp3 ? "_\r\n" : "$-1\r\n"); });
  send(client, message);
}

// --- broadcasts ---

void Tracking::note_broadcast(std::string_view key, uint64_t by) {
  for (auto& [length, of_length] : broadcasts_) {
    if (length > key.size()) return;
    const auto found = of_length.find(key.substr(0, length));
    if (found == of_length.end()) continue;
    Broadcast& broadcast = found->second;
    if (broadcast.keys.empty()) to_send_.push_back(&broadcast);
    const auto place = broadcast.keys.try_emplace(std::string(key)).first;
    place->second = by;
  }
}

void Tracking::broadcast() {
  trim();
  if (to_send_.empty()) return;
  std::ranges::sort(to_send_, {}, &Broadcast::prefix);  // Redis's order
  for (Broadcast* broadcast : std::exchange(to_send_, {})) send_broadcast(*broadcast);
}

void Tracking::send_broadcast(Broadcast& broadcast) {
  // `but_by` leaves out the keys that this client changed itself.
  const auto encode = [&broadcast](int protocol, uint64_t but_by) {
    uint64_t count = 0;
    std::string keys;
    for (const auto& [key, by] : broadcast.keys) {
      if (but_by != 0 && by == but_by) continue;
      append_bulk(key, &keys);
      ++count;
    }
    std::string bytes = invalidation(protocol);
    append_array_header(count, &bytes);
    return bytes + keys;
  };
  Push to_all([&encode](int protocol) { return encode(protocol, 0); });
  for (const auto& [id, client] : broadcast.clients) {
    if (client->tracking->no_loop) {
      const auto by_other = [own = id](const auto& entry) { return entry.second != own; };
      if (std::ranges::none_of(broadcast.keys, by_other)) continue;
      Push others([&encode, own = id](int protocol) { return encode(protocol, own); });
      send(*client, others);
    } else {
      send(*client, to_all);
    }
  }
  broadcast.keys.clear();
}

}  // namespace holdfast
