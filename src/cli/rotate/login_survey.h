// LoginSurveyor: asks each node and coordinator of a deployment about one user's passwords and
// logins, and through them each gateway (SHARE LOGINS).
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "resp/protocol/resp_client.h"
#include "resp/shared_state.h"

namespace holdfast {

struct LoginSurvey {
  struct Process {
    std::string name;  // such as "gateway 10.0.0.1:6379"
    bool is_node = false;
    bool knows_user = false;
    bool needs_no_password = false;
    std::vector<std::string> hashes = {};  // of the passwords that it accepts, the newest last
  };
  // A connection that has logged in with an old password.
  struct Use {
    std::string address, name, process;
    int64_t ended_ms = 0;  // ago
  };

  SharedState shared;           // the newest that any process has
  bool has_older_node = false;  // 0.3.0 lacks SHARE ACL ROTATE.
  bool keeps_nothing = false;   // Its engine is mem.
  std::vector<Process> processes;
  std::vector<std::string> down;  // the names of those that cannot be reached
  std::vector<Use> open, ended;   // Of the ended ones, the latest comes first.
  size_t more_open = 0;

  // Adds the process, with what it has answered to SHARE LOGINS.
  void take_report(Process process, std::string_view report);
};

class LoginSurveyor {
 public:
  LoginSurveyor(Credentials credentials, std::string user)
      : credentials_(std::move(credentials)), user_(std::move(user)) {}

  void log_in_with(std::string password) { credentials_.password = std::move(password); }
  const std::string& password() const { return credentials_.password; }

  // Learns the processes from one of them.
  Status find(const Address& first);
  std::vector<std::string> hosts() const;
  // Fails if a process that can be reached does not tell, or if no node can.
  Result<LoginSurvey> ask();
  // Sends a SHARE command to the node that decides on it.
  Status change(const std::vector<std::string>& words);
  // Has each process that `holdfast init` has set up write this resp.password into its file.
  // Returns the failures, and one for each other process.
  std::vector<Status> save_in_files(const std::string& password) const;

 private:
  struct Server {
    Address address;
    bool coordinates = false;
    bool is_down = false;  // It is not tried again, because each try may take seconds.

    std::string name() const {
      return (coordinates ? "coordinator " : "node ") + address.to_string();
    }
  };

  Result<std::unique_ptr<RespClient>> connect(const Address& address) const;
  Status ask_one(const Server& server, RespClient& client, LoginSurvey* into) const;

  Credentials credentials_;
  const std::string user_;
  std::vector<Server> servers_;
};

}  // namespace holdfast
