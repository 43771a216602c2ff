// OwnLinks: a client's own connections to the nodes, and what a server would keep for that client:
// its user, its watch, its tracking and MONITOR.
//
// G6 A client sends its commands over connections that have this state. Each of them sets it up in
//    its greeting, so that it survives a failover. What cannot survive is made known: the watch
//    counts as spoiled, and the client is told to forget its cache.
//
// A connection without such state is closed when it has long been idle, and made again on demand.
//
// Threads: the reactor's only.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/lifetime.h"
#include "gateway/nodes/nodes.h"
#include "resp/front_client.h"

namespace holdfast {

struct Watch {
  int slot = -1;  // of the first key; -1: nothing is watched
  std::vector<std::string> keys;
  int database = 0;
  bool several_slots = false;
  bool lost = false;  // The nodes may have forgotten it.

  bool is_on() const { return slot >= 0; }
};

class OwnLinks {
 public:
  class Owner {
   public:
    // A line of MONITOR, or an invalidation in RESP3, has come for the client. It belongs behind
    // the replies up to the call with that sequence.
    virtual void on_push(std::string_view frame, uint64_t behind) = 0;
    virtual void on_link_settled() = 0;  // One has connected, or has failed to.

   protected:
    ~Owner() = default;
  };
  static constexpr std::string_view kForgetAll = ">2\r\n$10\r\ninvalidate\r\n_\r\n";

  // All outlive the links.
  OwnLinks(FrontClient& client, Nodes& nodes, Owner& owner)
      : client_(client), nodes_(nodes), owner_(owner) {}
  ~OwnLinks();
  OwnLinks(const OwnLinks&) = delete;
  OwnLinks& operator=(const OwnLinks&) = delete;

  Watch watch;
  // While this is set, a connection that comes up does not tell the client to forget its cache.
  bool confirming = false;

  // The connections have state that only the nodes can check or keep.
  bool have_state() const {
    return watch.is_on() || client_.tracking != nullptr || (has_user() && has_nodes_user());
  }
  Backend& to(GatewayNode& node, LinkUse use = LinkUse::kCommands);
  // For a connection as the client's user.
  BackendOptions options(int protocol) const;
  void drop_all();
  void drop(LinkUse use);
  void drop_other_databases();
  void drop_idle(MonoTime now);
  // Backend::want_read() for all that there are.
  void want_read(bool on);
  bool are_settled() const;

  // The client's user; empty if it is the gateway's own.
  const std::string& user() const { return user_; }
  const std::string& password() const { return password_; }
  bool has_user() const { return !user_.empty(); }
  // The user is not shared, so only the nodes know what it may do.
  bool has_nodes_user() const;
  void set_user(std::string_view user, std::string_view password);

  void enter_database(int database);
  void protocol_changed();
  void name_changed();
  // EXEC ends a watch only at its own node. The others are told by unwatch_if_due().
  void unwatch_later() { unwatches_ = true; }
  // REQUIRES: all of the client's commands are answered.
  void unwatch_if_due() {
    if (unwatches_) unwatch_everywhere();
  }

  // The command that makes a new connection track as this client has asked; empty if it does not.
  std::string tracking_command() const;
  // Broadcasts and the lines of MONITOR come without a command, so each primary needs a connection.
  void listen_everywhere();
  // Nobody has told the client what changed meanwhile.
  void forget_caches();

 private:
  struct Link {
    GatewayNode* node;
    LinkUse use;
    std::unique_ptr<Backend> backend;
  };

  Backend& add(GatewayNode& node, LinkUse use);
  void drop_if(const std::function<bool(const Link&)>& which);
  void unwatch_everywhere();

  FrontClient& client_;
  Nodes& nodes_;
  Owner& owner_;
  std::string user_, password_;
  std::vector<Link> links_;
  std::vector<std::unique_ptr<Backend>> dropped_;  // They may be in the middle of a callback.
  bool unwatches_ = false;
  bool reads_ = true;
  Lifetime lifetime_;
};

}  // namespace holdfast
