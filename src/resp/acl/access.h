// Access: who each client is, what it is denied, and the ACL file. The rules are in resp/acl/acl.h.
//
// Threads: the reactor's only.
#pragma once

#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/io/disk.h"
#include "resp/acl/acl.h"
#include "resp/acl/acl_log.h"
#include "resp/acl/logins.h"
#include "resp/front_client.h"
#include "resp/server_stats.h"

namespace holdfast {

class Access {
 public:
  // All outlive the object. `disk`: where the ACL file is; null: there can be none.
  Access(const Clients& clients, ServerStats& stats, Disk* disk);

  Acl& acl() { return acl_; }
  const Acl& acl() const { return acl_; }
  // The user of a gateway that acts for itself, and of clients whose rights only the nodes know.
  AclUser& unrestricted_user() { return unrestricted_; }
  // What was adopted last. Its users are among those of acl(), unless resp.shared_users is off.
  const SharedState& shared() const { return shared_; }
  // `catching_up`: clients whose user has lost a password meanwhile are closed.
  void adopt(const SharedState& state, bool catching_up);
  bool is_in_files(std::string_view user) const { return acl_.was_loaded(user); }
  AclLog& acl_log() { return acl_log_; }
  Logins& logins() { return logins_; }
  // The password with which a gateway logs in as itself, to prove cluster.secret.
  static std::string password_of_gateway(std::string_view secret);
  // Lets these keys stand in for any user's password (SharedKeeper::drawn_keys()). Clients that
  // have logged in with another key are closed.
  void set_keys(std::vector<std::string> keys);
  // What this process can show to a node in place of a password, the most promising first.
  std::vector<std::string> own_passwords() const;
  // Whether the password logs in the user "default", and that user may read the slow log, whose
  // keys the dashboard shows.
  bool opens_dashboard(std::string_view password) const;
  // Reads the ACL file, if one is configured. Before listen().
  Status load_users();
  // Gives a new Acl the users that this process would start with if none were shared.
  Status read_own_users(Acl* into) const;
  // For Options::users, to keep them in the configuration file; none if there are no others than
  // without it, or an ACL file has them.
  std::vector<std::string> configured_users() const;
  // For CONFIG REWRITE. Saves the ACL file if the next start would make other users of it, and
  // then calls `save_options`. Returns the first error, without "ERR ".
  std::string save_with_options(const std::function<std::string()>& save_options);
  // Whether the shared users and settings come back at the next start.
  bool shared_state_lasts() const { return options_.engine_type != EngineType::kMem; }
  // As a client that has just connected: the default user, who may have to authenticate.
  void reset_user(FrontClient& client);
  // The client may run nothing but what is allowed without authentication.
  bool needs_auth(const FrontClient& client) const {
    return !client.authenticated && !acl_.default_is_open();
  }
  // Makes it that user's client; false, logged as `command` asking for it, when the pair is wrong.
  bool authenticate(FrontClient& client, std::string_view user, std::string_view password,
                    std::string_view command);
  // Whether the client's user may run the command. `args` begin with its name. `is_next`: it has
  // just come, and so runs after all that is queued.
  AclDecision check(const FrontClient& client, const Command& command,
                    std::span<const std::string_view> args, bool is_next = false) const {
    if (client.user->unrestricted()) return {};
    return check_restricted(client, command, args, is_next);
  }
  // Counts and logs what check() denied.
  void record_denial(const FrontClient& client, AclDecision denied, AclContext context,
                     const Command& command, std::span<const std::string_view> args);
  // The ACL commands. The text is the error's without "ERR "; empty: done. `caller` gets its reply
  // even if it is to be closed.
  std::string load_acl_file(FrontClient& caller);
  std::string read_acl_file(Acl* into);  // for another Acl than this server's
  std::string save_acl_file();
  std::string set_user(std::string_view name, std::span<const std::string_view> rules,
                       FrontClient& caller);
  bool delete_user(std::string_view name, FrontClient& caller);

 private:
  AclDecision check_restricted(const FrontClient& client, const Command& command,
                               std::span<const std::string_view> args, bool is_next) const;
  AclUser* user_with(std::string_view name, std::string_view password) const;
  bool is_key(std::string_view password) const;
  AclUser* user_of_own_process(std::string_view name, std::string_view password);
  void adopt_users(const SharedState& before, bool catching_up);
  void close_revoked(const SharedState& before);
  void log_out(FrontClient& client, FrontClient* caller);
  void close_clients_of(const AclUser& user, FrontClient* caller);
  void close_logins_of(const AclUser& user, bool default_was_open);
  bool is_kept_as_shared(std::string_view user) const;
  std::string why_not_saved(bool with_password) const;
  std::string write_acl_file();
  std::string read_file(std::string* text);
  // Closes the clients that listen to what their user, changed a moment ago, may not any more.
  void close_if_lost_channels(const AclUser& user, const AclUser& before, FrontClient* caller);

  const Clients& clients_;
  const Options& options_;
  ServerStats& stats_;
  Disk* const disk_;
  Acl acl_;
  AclUser unrestricted_{std::string(kGatewayName), acl_.commands(), true};
  SharedState shared_;
  std::vector<std::string> keys_;
  Logins logins_{clients_, acl_, shared_};
  bool loads_users_ = false;  // A gateway does not, even if its node has users in files.
  bool starts_with_password_ = !options_.resp_password.empty();  // at the next start
  AclLog acl_log_;
};

}  // namespace holdfast
