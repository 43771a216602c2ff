// Administrator: a person who makes users, changes their passwords, deletes them and changes a
// setting, each time at any gateway. The users log in at any door, and stay.
//
//   C22 after the faults, all nodes and gateways have the same users and settings: those of the
//       last acknowledged change, or of one whose outcome is unknown. Other passwords are refused.
//       The connections of a deleted user are closed, and the others still work.
//
// A name is not used again after its user was deleted, because a node that misses both changes
// cannot tell them from a new password.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "base/random.h"
#include "tests/sim/asker.h"
#include "tests/sim/campaign.h"
#include "tests/support/sim/sim_reactor.h"

namespace holdfast {

class Administrator {
 public:
  // `doors` are those for data, gateways included. All references outlive it, but for events.
  Administrator(std::vector<std::string> gateways, std::vector<std::string> doors,
                SimReactor& reactor, Random& random, MarkCounts& marks, ConnectTo connect);

  void start();
  void change_nothing() { changes_ = false; }
  // Lets the simulation run while it asks at every door. Returns what breaks C22 now, or nothing.
  // Coordinators take the users but no settings.
  std::string complaint(const std::vector<std::string>& coordinators);

  // The command that leaves `user` with all rights and this password alone.
  static Request set_user(const std::string& user, const std::string& password);

 private:
  // The values of a user are passwords. The empty one stands for a user that is not there.
  struct Entry {
    std::string acknowledged;
    std::set<std::string> unknown, ever;
  };
  struct Login {
    std::unique_ptr<Asker> asker;
    std::string door, user;
    bool accepted = false;
    std::string error;  // of the last read
  };
  using Values = std::map<std::string, std::string>;  // by the name of a user or of the setting

  void think();
  void change();
  void changed(const Reply& reply);
  void use(Login& login);
  void used(Login& login, const Request& asked, const Reply& reply);
  Values values_at(const std::string& door, bool with_setting);
  std::string user() const { return "user" + std::to_string(users_); }

  const std::vector<std::string> gateways_, doors_;
  SimReactor& world_;
  SimNodeReactor reactor_;
  const ConnectTo connect_;
  Random& random_;
  MarkCounts& marks_;
  Asker asker_;
  std::vector<Login> logins_;
  std::map<std::string, Entry> entries_;
  std::string name_, value_;  // of the change that was sent last
  uint64_t users_ = 1, changes_made_ = 0;
  bool changes_ = true;
};

}  // namespace holdfast
