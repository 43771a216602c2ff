// ConsoleDoor: where the dashboard's visitors become clients. At a single server that is the server
// itself. In a group or cluster it is the gateway of this process; if there is none, the first
// login makes one that listens nowhere.
//
// Threads: the reactor's.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "base/lifetime.h"
#include "gateway/gateway.h"
#include "node/dashboard/console_rules.h"
#include "node/dashboard/local_client.h"
#include "node/node_system.h"

namespace holdfast {

class ConsoleDoor {
 public:
  // Both outlive it.
  ConsoleDoor(const NodeSystem& system, Server& server) : system_(system), server_(server) {}

  Server& server() const { return server_; }
  ClientDoor facts() const;
  // The user, if this process has the same one as the nodes that run the commands; otherwise null.
  const AclUser* known_user(std::string_view name) const;
  // Whether connect() would lead to the same place now. A single server can become a group.
  bool is_current(const LocalClient& link);
  // The client has not logged in yet, and has to be destroyed before the door.
  Result<std::unique_ptr<LocalClient>> connect(const Visitor& visitor);
  // Null if it has made none.
  Gateway* own_gateway() const { return own_.get(); }

 private:
  bool forwards() const;
  Clients& clients();
  void make_gateway();
  void follow_nodes();

  const NodeSystem& system_;
  Server& server_;
  std::unique_ptr<Gateway> own_;
  std::string primary_;  // of a group, as own_ was told
  Lifetime lifetime_;
};

}  // namespace holdfast
