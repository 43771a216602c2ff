// Console: the routes behind the dashboard's keys and console, and who is logged in there. The body
// of each request is lines of words, in RESP or inline (console_rules.h):
//
//   /api/login    USER PASSWORD                answers a token
//   /api/run      TOKEN DATABASE, commands     answers their replies (console_session.h)
//   /api/logout   TOKEN
//
// The page keeps the token, and no cookie does: a browser would send a cookie to every port of the
// host, and on behalf of other pages.
//
// Threads: the reactor's.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/lifetime.h"
#include "base/net/http.h"
#include "node/dashboard/console_door.h"
#include "node/dashboard/console_session.h"

namespace holdfast {

class Console {
 public:
  static constexpr size_t kMaxSessions = 32;
  static constexpr Duration kIdleTime = 3600s;

  // Both outlive it.
  Console(const NodeSystem& system, Server& server) : door_(system, server) {}

  // Answers there from now on. The HTTP server is destroyed before the console.
  void open(HttpServer& http);
  Gateway* own_gateway() const { return door_.own_gateway(); }

 private:
  struct Request {
    Visitor visitor;
    bool local = false;
    ConsoleWords head;
    std::vector<ConsoleWords> commands;
    HttpServer::Reply reply;
  };
  struct Entry {
    std::unique_ptr<ConsoleSession> session;
    BootTime used_at = {};  // 0: its login has not succeeded
  };
  using Handler = void (Console::*)(const Request&);

  void admit(const HttpRequest& http, const Conn& conn, HttpServer::Reply reply, Handler handler);
  void log_in(const Request& request);
  void run(const Request& request);
  void log_out(const Request& request);
  Entry* find(const Request& request);
  void sweep();
  void sweep_regularly();
  BootTime now() const { return door_.server().clock().boot(); }

  ConsoleDoor door_;
  std::map<std::string, Entry> sessions_;  // by the hash of the token, which timing cannot betray
  bool sweeps_ = false;
  Lifetime lifetime_;
};

}  // namespace holdfast
