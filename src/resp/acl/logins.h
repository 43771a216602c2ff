// Logins: which password each client has logged in with. A password is *old* if it is not the one
// that its user was given last. `holdfast rotate` shows who uses one, by SHARE LOGINS.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "resp/acl/acl.h"
#include "resp/client_conn.h"
#include "resp/clients.h"

namespace holdfast {

class Logins {
 public:
  struct Login {
    std::string user, hash;
    bool operator==(const Login&) const = default;
  };

  // All outlive the object.
  Logins(const Clients& clients, const Acl& acl, const SharedState& shared)
      : clients_(clients), acl_(acl), shared_(shared) {}

  void begin(const ClientConn& client, std::string_view user, std::string_view password);
  // The client has left or logged out. If its password is old, that is remembered.
  void end(const ClientConn& client);
  // The client no longer depends on its password.
  void forget(const ClientConn& client) { open_.erase(client.id()); }
  const Login* find(const ClientConn& client) const;  // null: it has given no password

  // Returns these lines about the user:
  //
  //   accepts HASH...          its valid passwords, the newest last, or "any"; missing if there is
  //                            no such user here
  //   open ADDRESS NAME        a connection that has logged in with an old password
  //   more COUNT               how many of those are left out
  //   closed MS ADDRESS NAME   the last such connection of a host and name, and how long ago it
  //   ended
  std::string report(std::string_view user) const;

 private:
  struct Ended {
    Login login;
    Address peer;
    std::string name;
    MonoTime at = {};
  };

  bool is_old(const Login& login) const;
  std::string accepted_line(const AclUser& user) const;

  const Clients& clients_;
  const Acl& acl_;
  const SharedState& shared_;
  std::map<uint64_t, Login> open_;  // by the client's id
  std::deque<Ended> ended_;         // the latest first
};

}  // namespace holdfast
