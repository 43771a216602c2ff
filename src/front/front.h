// Front: the clients of a server, and all that needs no data: who they are, when their replies may
// leave, and what they are told without having asked (messages, invalidations, MONITOR).
//
// It runs no command and knows a shard only as something that replies wait for.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "front/access.h"
#include "front/caller.h"
#include "front/front_client.h"
#include "front/relay.h"
#include "front/tracking.h"

namespace holdfast {

// CLIENT PAUSE.
struct Pause {
  int64_t until_ms = 0;  // wall clock; 0: not paused
  bool writes_only = false;
};

// Who a client is or was.
struct ClientName {
  std::string address;
  std::string name;
};

class Front {
 public:
  using MakeClient =
      std::function<std::unique_ptr<FrontClient>(uint64_t id, std::unique_ptr<Conn>)>;

  // All references outlive the front. `disk`: where the ACL file is. `publish`: to other nodes.
  Front(Reactor& reactor, Net& net, const Options& options, const CommandTable& commands,
        ServerStats& stats, Disk* disk, Relay::Send publish, uint64_t hash_seed, MakeClient make);

  Clients& clients() { return clients_; }
  const Clients& clients() const { return clients_; }
  Access& access() { return access_; }
  Pause& pause() { return pause_; }
  bool paused(int64_t now_ms) const { return pause_.until_ms != 0 && now_ms < pause_.until_ms; }
  // Also of a client that left recently; empty if it is not known.
  ClientName client_name(uint64_t id) const;
  void apply_setting(std::string_view name);  // after CONFIG SET

  // --- replies; `start` is where one begins in the client's output ---
  // Holds the reply until everything it shows is committed, or drops it if the client wants none.
  // `ran`: null if the command was refused.
  void finish_reply(ClientConn& client, const Command* ran, uint64_t start,
                    const Dependency& depends_on);
  // The two halves of finish_reply(), for a reply that is written later.
  static bool wants_reply(ClientConn& client, const Command* ran);
  void send_reply(ClientConn& client, uint64_t start, const Dependency& depends_on);
  // Replies that wait for the shard may leave, or will never be known to be true.
  void committed(const Shard& shard);
  void close_waiting_for(const Shard& shard, std::string_view reason);
  // At the end of a turn, in this order.
  void flush();
  void free_closed();
  // True when no reply waits for a commit or for its reader.
  bool drained() const;

  // --- what clients are told without asking ---
  Deliveries& deliveries() { return deliveries_; }
  PubSub& pubsub() { return pubsub_; }
  Relay& relay() { return relay_; }
  Tracking& tracking() { return tracking_; }
  // PUBLISH: to the subscribers here, whose number it returns, and through the relay to other
  // nodes.
  uint64_t publish(std::string_view channel, std::string_view message);
  void published_elsewhere(const Published& message);
  // Tells of a change that the server made by itself: an expiry or an eviction.
  void key_event(NotifyClass what, std::string_view event, int db, std::string_view key);
  void fields_expired(int db, std::string_view key, bool emptied);
  // What was told of such changes waits for the shard's newest entry.
  void settle_pushes_of(const Shard& shard);
  void set_monitor(FrontClient& client, bool on);
  void show_to_monitors(const Caller& call, int db, bool in_script);

 private:
  static constexpr size_t kGoneKept = 1024;

  void note_if_held(ClientConn* client);

  const Options& options_;
  ServerStats& stats_;
  Clients clients_;
  Access access_;
  Deliveries deliveries_;
  PubSub pubsub_;
  Relay relay_;
  Tracking tracking_;
  Pause pause_;
  std::vector<ClientConn*> held_;  // with replies that wait for a commit
  std::vector<uint64_t> monitors_;
  std::deque<std::pair<uint64_t, ClientName>> gone_;  // the last kGoneKept clients
};

}  // namespace holdfast
