// Front: the clients of a server or of a gateway, and all that needs no data: who they are, which
// commands they may send, when their replies may leave, and what they are told without having asked
// (messages, invalidations, MONITOR).
//
// The Front runs no command and knows a shard only as something that replies wait for.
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

#include "resp/acl/access.h"
#include "resp/call.h"
#include "resp/front_client.h"
#include "resp/pubsub/relay.h"
#include "resp/pubsub/tracking.h"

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
  struct Owner {
    std::string_view name;  // "server", as a refused client is told
    const CommandTable& commands;
    std::function<std::unique_ptr<FrontClient>(uint64_t id, std::unique_ptr<Conn>)> make;
    uint64_t hash_seed = 0;
    Disk* disk = nullptr;          // where the ACL file is
    Relay::Send publish = {};      // to other nodes
    bool users_elsewhere = false;  // nodes know all users but "default"
  };

  // All references outlive the front.
  Front(Reactor& reactor, Net& net, const Options& options, Owner owner);

  Clients& clients() { return clients_; }
  const Clients& clients() const { return clients_; }
  Access& access() { return access_; }
  const Access& access() const { return access_; }
  ServerStats& stats() { return stats_; }
  const ServerStats& stats() const { return stats_; }
  void reset_stats();
  // How many clients there are, without the connections of gateways.
  size_t applications() const;
  // Also of a client that left recently; empty if it is not known.
  ClientName client_name(uint64_t id) const;
  void apply_setting(std::string_view name);  // after CONFIG SET

  void every_100ms(int64_t now_ms);

  // --- the checks of a request, in Redis's order ---
  // The command or subcommand that `args` call; `named` is what their first word names. Null: there
  // is none, and the client has been refused or closed.
  static const Command* called(FrontClient& client, const Command* named,
                               std::span<const std::string_view> args) {
    const Command* command = named == nullptr ? nullptr : named->called(args);
    if (command == nullptr) refuse_unknown(client, named, args);
    return command;
  }
  // Why this client may not send the command; empty if it may.
  std::string refusal(FrontClient& client, const Command& command,
                      std::span<const std::string_view> args);
  // Why the client's user may not run it, which is counted and logged; empty if the user may.
  std::string denial(FrontClient& client, const Command& command,
                     std::span<const std::string_view> args);
  // Counts a refusal, spoils or ends the client's transaction, and gives the error to answer with.
  std::string note_refusal(FrontClient& client, const Command* command, std::string_view reason);
  // Replies with an error and returns false when no user here has that name and password.
  bool log_in(Call& call, std::string_view name, std::string_view password);

  // --- CLIENT PAUSE ---
  const Pause& pause() const { return pause_; }
  void begin_pause(int64_t now_ms, int64_t for_ms, bool writes_only);
  bool paused(int64_t now_ms) const { return pause_.until_ms != 0 && now_ms < pause_.until_ms; }
  // True when the command has to wait for the end of the pause; the client is then marked as
  // paused. REQUIRES: paused().
  bool pauses(FrontClient& client, const Command& command, std::span<const std::string_view> args,
              bool writes) const;
  void end_pause();

  // --- replies ---
  // Holds the reply that begins at `start` of the output until everything it shows is committed.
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
  // Publishes the event of a change that the server made by itself: an expiry or an eviction.
  void key_event(NotifyClass what, std::string_view event, int db, std::string_view key);
  void fields_expired(int db, std::string_view key, bool emptied);
  // What was told of such changes waits for the shard's newest entry.
  void settle_pushes_of(const Shard& shard);
  void set_monitor(FrontClient& client, bool on);
  bool monitored() const { return !monitors_.empty(); }
  void show_to_monitors(const Call& call, int db, bool in_script);

 private:
  static constexpr size_t kGoneKept = 1024;

  static void refuse_unknown(FrontClient& client, const Command* container,
                             std::span<const std::string_view> args);
  void note_if_held(ClientConn* client);

  const Options& options_;
  ServerStats stats_;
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
