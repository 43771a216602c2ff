// Subscriber: carries the subscriptions of one client to the nodes, on connections of its own, one
// to each node that matters.
//
// Messages come from one node, Topology::hub(), to which PUBLISH goes as well. So each arrives once
// and in order, although nodes pass every message on to each other. Keyspace events are not passed
// on, so their channels, and patterns, are listened to at every primary. A shard channel is
// listened to at the node of its slot.
//
// When the hub of a cluster changes, both hubs are listened to for a while, so that no message is
// missed (message_splice.h). When a connection breaks or the slot of a shard channel moves,
// subscriptions are made anew, and what was published meanwhile is missed. Threads: the reactor's.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/lifetime.h"
#include "gateway/backend.h"
#include "gateway/message_splice.h"
#include "gateway/topology.h"
#include "resp/pubsub/pubsub.h"

namespace holdfast {

class Gateway;
class GatewaySession;

class Subscriber {
 public:
  using Kind = SubscriptionKind;

  Subscriber(Gateway& gateway, GatewaySession& session) : gateway_(gateway), session_(session) {}

  // True when every node that matters has confirmed these subscriptions. Otherwise the command has
  // been answered with an error, or is going to run again.
  bool listens(Kind kind, CommandArgs names);
  // Listens where it should, as the subscriptions and the slots are now.
  void place_all();

 private:
  static constexpr int64_t kAgainMs = 50;
  static constexpr int64_t kSpliceMs = 500;  // both hubs are listened to
  using Name = std::pair<Kind, std::string>;

  struct Link {
    GatewayNode* node = nullptr;
    std::unique_ptr<Backend> backend;
    std::map<Name, bool> placed;  // true: confirmed
  };
  struct Pending {
    Kind kind = Kind::kChannel;
    std::set<std::string> names;  // empty: nothing is pending
    int64_t since_ns = 0;
  };

  std::vector<GatewayNode*> nodes_for(Kind kind, const std::string& name) const;
  Link& link(GatewayNode& node);
  void place(Kind kind, const std::string& name);
  bool ready(Kind kind, const std::string& name) const;
  void on_push(Link& link, std::string_view frame);
  void on_message(const Link& link, std::string_view frame);
  void deliver(std::string_view frame);
  void follow_hub();
  void close_splice();
  void link_broke(Link& link);
  void place_later();
  void look_at_pending();
  void drop_unused();
  bool subscribed(Kind kind, std::string_view name) const;
  bool pending_is_ready() const;
  bool pending_is_late() const;

  Gateway& gateway_;
  GatewaySession& session_;
  std::map<std::string, std::unique_ptr<Link>> links_;  // by address
  std::vector<std::unique_ptr<Link>> old_links_;
  GatewayNode* hub_ = nullptr;
  GatewayNode* old_hub_ = nullptr;  // while the splice is open
  MessageSplice splice_;
  uint64_t hub_changes_ = 0;
  Pending pending_;
  bool place_posted_ = false;
  Lifetime lifetime_;
};

}  // namespace holdfast
