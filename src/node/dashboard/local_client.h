// LocalClient: a client of a server or gateway in this process, whose connection has no socket.
// Everything else is as for any client: its login, its rights, and when its replies may leave.
//
// Threads: the reactor's.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/lifetime.h"
#include "base/net/net.h"
#include "base/reactor/reactor.h"
#include "resp/clients.h"
#include "resp/protocol/reply_framer.h"
#include "resp/protocol/resp_conn.h"

namespace holdfast {

class LocalClient {
 public:
  // `reply` is empty if the connection has ended. `cut`: only its beginning was kept.
  using Done = std::function<void(const std::string& reply, bool cut)>;

  // The reactor outlives it. The addresses are those that CLIENT LIST and ACL LOG show.
  LocalClient(Reactor& reactor, Clients& clients, const Address& peer, const Address& local);
  ~LocalClient();
  LocalClient(const LocalClient&) = delete;
  LocalClient& operator=(const LocalClient&) = delete;

  // The server's end of the connection; null once that is closing.
  ClientConn* client() const;
  // Sends one command. `done` is called from a task of its own, and may destroy this object.
  // REQUIRES: client() is there, the command before is done, and max_bytes > 0.
  void ask(std::string command, size_t max_bytes, Done done);

 private:
  void take_input();
  void take(std::string_view bytes);
  void finish();

  Reactor& reactor_;
  std::unique_ptr<RespConn> conn_;
  ClientConn* client_ = nullptr;  // It lives as long as the other end of conn_.
  Done done_;
  ReplyFramer framer_;
  std::string reply_;
  size_t max_bytes_ = 0;
  bool cut_ = false;
  Lifetime lifetime_;
};

}  // namespace holdfast
