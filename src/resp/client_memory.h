// ClientMemory: what the clients of a server or gateway take together, and what is done when that
// is too much. Keys are never evicted for it.
//
// If memory.clients is set, the largest clients are closed as soon as all exceed it, as in Redis.
//
// Otherwise they have a share of memory.limit, which the largest client does not count against.
// When the others exceed it, memory is *crowded*:
//   - each client's requests run only a little ahead of its reading (ClientConn);
//   - clients that send their whole pipeline before they read take turns;
//   - clients that have stopped reading are closed, the largest first.
//
// A client is *flooded* if most of its backlog is messages that it did not ask for one by one. To
// stop its requests does not help. So when such clients have twice the share, publishers are
// slowed, and the more they have, the sooner one counts as having stopped. That gets a subscriber
// over a burst. One that stays far behind is closed, or it would set the pace for all others.
//
// No client is closed and no publisher is slowed while the whole process is below memory.limit.
// A client whose class has an output limit of the operator's choice is held to that limit instead,
// and takes nothing from the share of the others.
//
// Threads: the reactor's only.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "base/held_memory.h"
#include "base/lifetime.h"
#include "base/reactor/reactor.h"
#include "options/options.h"
#include "resp/unread_replies.h"

namespace holdfast {

class ClientMemory {
 public:
  // A client with fewer unsent bytes is not behind.
  static constexpr uint64_t kBehindBytes = 64 << 10;

  struct Amount {
    uint64_t all = 0;
    uint64_t shared = 0;  // of those: large values and messages, which others may hold too
    uint64_t flood = 0;   // if the client is flooded: all that is not shared
    uint64_t apart = 0;   // the same, if its class has its own limit
    uint64_t unread = 0;  // its replies, if it is behind with them and could read them
  };
  class Client {
   public:
    virtual void count_memory() = 0;  // calls count()
    virtual uint64_t counted_memory() const = 0;
    virtual bool flooded() const = 0;
    virtual ClientClass client_class() const = 0;
    // The client is a source, whose requests are those of many clients.
    virtual bool carries_others() const { return false; }
    // For how long the client has not read any of the replies that wait for it.
    virtual int64_t silent_ms(int64_t now_ms) = 0;
    virtual bool may_be_evicted() const = 0;
    virtual void evict(std::string_view reason) = 0;
    // Ends a wait for readers.
    virtual void end_wait() = 0;

   protected:
    ~Client() = default;
  };

  // All references outlive the object.
  ClientMemory(Reactor& reactor, const Options& options) : reactor_(reactor), options_(options) {}

  // `used` tells the memory of the whole process. Without it, the process counts as full. `usable`
  // is the memory of the machine or container, or 0 if that is not known.
  void measure_with(std::function<uint64_t()> used, uint64_t usable = 0) {
    used_ = std::move(used);
    usable_ = usable;
  }
  // Whether the process can take so many more bytes without being killed. This is slow to find out.
  bool has_free(uint64_t bytes) const;
  bool has_own_limit(ClientClass of) const;

  void add(uint64_t id, Client& client) { clients_.emplace(id, &client); }
  void remove(uint64_t id, Amount counted) {
    count(&counted, {});
    clients_.erase(id);
  }
  // A client that had `*counted` has `now`.
  void count(Amount* counted, const Amount& now) {
    sum_.all += now.all - counted->all;
    sum_.shared += now.shared - counted->shared;
    sum_.flood += now.flood - counted->flood;
    sum_.apart += now.apart - counted->apart;
    largest_ = std::max(largest_, now.all - now.shared - now.flood - now.apart);
    if (now.unread != counted->unread) unread_->change(counted->unread, now.unread);
    *counted = now;
  }
  void count_all();
  // What only the clients hold, each with its connection.
  uint64_t own_bytes() const;

  bool crowded() const {
    return sum_.all - sum_.shared - sum_.apart + messages() > limit() + largest_;
  }
  // Whether the replies of a client that does not read may pile up further. `sends_on`: it cannot
  // begin to read before the server has taken more of its requests.
  bool may_grow(uint64_t client, bool sends_on, int64_t now_ms);

  // A node and its gateway count their unread replies together. REQUIRES: there is no client yet.
  void share_replies_with(const ClientMemory& other) { unread_ = other.unread_; }
  const UnreadReplies& unread() const { return *unread_; }
  // Replies may share their bytes with the data, so the whole process has to be over its share too.
  bool lacks_room_for_replies() const {
    return unread_->is_full() && !strict() && used_ &&
           used_() > options_.memory_limit_or_default() + limit();
  }
  // To be called once a turn. `awaited`: a request waits for that room.
  void look_at_replies(bool awaited) {
    const bool held_up = awaited && lacks_room_for_replies();
    unread_->look(limit(), held_up, held_up ? reactor_.clock().mono().time_since_epoch() / 1ms : 0);
  }

  // A flooded subscriber was sent more.
  void subscriber_lags() { slows_publishers_ = slows_publishers_ || floods(2); }
  bool slows_publishers() const { return slows_publishers_; }
  // Has the client's end_wait() called when the flood has ebbed, or after a short while.
  void wake_later(uint64_t client) { waiting_.push_back(client); }

  // Behind the writes of each turn.
  void turn_end() {
    if (sum_.all > limit() || slows_publishers_ || slowed_ms_ > 0 || !waiting_.empty()) relieve();
  }

 private:
  static constexpr uint64_t kShareOfLimit = 16, kLeastBytes = 8 << 20;

  bool strict() const { return options_.memory_clients.of(options_.memory_limit) > 0; }
  uint64_t limit() const {
    if (strict()) return options_.memory_clients.of(options_.memory_limit);
    const uint64_t limit = options_.memory_limit_or_default();
    return limit == 0 ? INT64_MAX : std::max(limit / kShareOfLimit, kLeastBytes);
  }
  uint64_t messages() const {
    const uint64_t bytes = HeldMemory::total(HeldMemory::kMessage);
    return bytes == 0 || has_own_limit(ClientClass::kPubSub) ? 0 : bytes;
  }
  uint64_t flood() const { return sum_.flood + messages(); }
  bool floods(uint64_t shares) const { return !has_unused_ && flood() / shares > limit(); }
  int64_t patience_ms(const Client& client) const;
  void relieve();
  std::vector<Client*> largest_first() const;
  void close_largest(const std::vector<Client*>& large);
  void close_silent(const std::vector<Client*>& large);
  void close_slowest(const std::vector<Client*>& large);

  Reactor& reactor_;
  const Options& options_;
  std::function<uint64_t()> used_;
  uint64_t usable_ = 0;
  std::map<uint64_t, Client*> clients_;
  Amount sum_;
  std::shared_ptr<UnreadReplies> unread_ = std::make_shared<UnreadReplies>();
  uint64_t largest_ = 0;   // since count_all()
  uint64_t sender_ = 0;    // whose turn it is to send its whole pipeline
  int64_t sent_ms_ = 0;    // when it last used that turn
  int64_t slowed_ms_ = 0;  // how long publishers have waited since the flood was below one share
  uint64_t unchecked_flood_ = 0;  // what is left of a flood that grew while memory was unused
  bool slows_publishers_ = false;
  bool rests_ = false;       // between two looks at all clients
  bool has_unused_ = false;  // At the last look, the process was below memory.limit.
  std::vector<uint64_t> waiting_;
  Lifetime lifetime_;
};

}  // namespace holdfast
