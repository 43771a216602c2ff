// ConsoleSession: one login at the dashboard. It keeps a connection, but logs in again for each
// request, so that it ends when its password does. Commands go one at a time, so none runs after a
// login, SELECT or MULTI that has failed.
//
// Threads: the reactor's.
#pragma once

#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/lifetime.h"
#include "base/net/http.h"
#include "node/dashboard/console_door.h"

namespace holdfast {

class ConsoleSession {
 public:
  static constexpr size_t kMaxReplyBytes = 1 << 20;  // of all commands of a request
  static constexpr Duration kMaxRunTime = 15s;       // longer than gateway.retry_ms by default

  struct Login {
    std::string user, password;
    Visitor visitor;
    bool local = false;  // otherwise the user must have a password
  };

  // The door outlives it.
  ConsoleSession(ConsoleDoor& door, Login login) : door_(door), login_(std::move(login)) {}

  const Login& login() const { return login_; }
  bool busy() const { return reply_ != nullptr; }
  // The user's name and password do not work, or no longer.
  bool refused() const { return refused_; }
  // Answers with the replies in RESP. There are fewer than commands if one was cut off or lost, or
  // if MULTI failed. `reply` must not destroy the session. REQUIRES: !busy().
  void run(int db, const std::vector<ConsoleWords>& commands, HttpServer::Reply reply);

 private:
  enum class StepKind : uint8_t { kWrongLogin, kLogin, kSelect, kMulti, kCommand };
  struct Step {
    StepKind kind;
    std::string command;
  };

  bool connect();
  void add_step(StepKind kind, const ConsoleWords& words);
  void send_next();
  void take_reply(StepKind kind, const std::string& reply, bool cut);
  void give_up(const std::string& why);
  void refuse_login(std::string_view why);
  void fail(int status, std::string_view why);
  void answer(const HttpAnswer& answer);

  ConsoleDoor& door_;
  const Login login_;
  std::unique_ptr<LocalClient> link_;  // null: there is no connection
  int db_ = 0;                         // of that connection
  bool refused_ = false;

  // The members below describe the request that is running.
  HttpServer::Reply reply_;
  std::deque<Step> steps_;  // the first one is on its way
  std::string replies_;
  bool had_multi_ = false;
  Lifetime run_;
};

}  // namespace holdfast
