// FrontClient: a client as the Front (front.h) knows it: who it is, and what it wants to be told.
#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <string>

#include "front/client_conn.h"
#include "front/pubsub.h"

namespace holdfast {

class AclUser;

// CLIENT TRACKING's options of one session.
struct ClientTracking {
  uint64_t redirect = 0;  // the client that gets the invalidations; 0: this one
  bool broadcast = false;
  bool opt_in = false;
  bool opt_out = false;
  bool no_loop = false;
  bool caching = false;                         // CLIENT CACHING was given for the next command
  bool redirect_broken = false;                 // the other client is gone
  std::set<std::string, std::less<>> prefixes;  // of a broadcast
};

class FrontClient : public ClientConn {
 public:
  using ClientConn::ClientConn;

  AclUser* user = nullptr;  // set by Access, before the first command
  bool authenticated = false;
  bool monitor = false;
  std::unique_ptr<Subscriptions> subscriptions;  // null: none. Changed by PubSub only
  std::unique_ptr<ClientTracking> tracking;      // null: off. Made and ended by Tracking only

  bool subscribed() const { return subscriptions != nullptr; }
  size_t subscription_count(SubscriptionKind kind) const {
    return subscribed() ? subscriptions->count(kind) : 0;
  }
};

}  // namespace holdfast
