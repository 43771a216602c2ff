// LibeventConn: one non-blocking stream socket with one read event and one write event, both
// persistent and added only while that readiness is wanted.
//
// States: connecting (ends in one of the others), open, failed (no events; reads and writes say
// kClosed).
// Who connects tries the addresses one after the other, and the next one already when those before
// it have been silent for a moment; the first that accepts is it (RFC 8305).
// Invariant: after a callback into the handler nothing of this object is touched, because the
// handler may have destroyed it.
#pragma once

#include <memory>
#include <vector>

#include "base/clock.h"
#include "base/lifetime.h"
#include "base/net/names.h"
#include "base/net/net.h"
#include "base/net/socket_address.h"
#include "base/reactor/libevent_reactor.h"
#include "base/status.h"

namespace holdfast {

class LibeventConn final : public Conn {
 public:
  // Takes over an accepted socket.
  LibeventConn(LibeventReactor& reactor, int fd, Address peer, Address local);
  // Connects: start() must follow, or the call of when_found().
  LibeventConn(LibeventReactor& reactor, Address peer);
  ~LibeventConn() override;

  // To the first of them that accepts. Not ok when none can even be tried.
  Status start(std::vector<SocketAddress> candidates);
  // For Names::find(). It may be called when the connection is gone.
  Names::Done when_found();

  void set_handler(ConnHandler* handler) override { handler_ = handler; }
  IoResult read(char* out, size_t capacity) override;
  IoResult writev(std::span<const iovec> parts) override;
  void want_read(bool on) override;
  void want_write(bool on) override;
  void set_keepalive(int seconds) override;
  void limit_unsent(int bytes) override;
  bool peer_closed() const override;
  size_t undelivered() const override;
  bool peer_vanished() const override;
  bool move_to(Reactor& reactor) override;
  const Address& peer() const override { return peer_; }
  const Address& local() const override { return local_; }
  int fd() const override { return fd_; }

 private:
  enum class State : uint8_t { kConnecting, kOpen, kFailed };

  class Attempt;
  static constexpr Duration kNextAddressTime = 250ms;

  void make_events();
  void close_socket();
  void set_options();
  Status try_next();
  Status try_candidate(const SocketAddress& to);
  void fail(const std::string& why);
  int connect_error(int fd);
  void ended(Attempt& attempt);
  void watch_delivery();
  void on_read_event();
  void on_write_event();

  LibeventReactor* reactor_;
  int fd_ = -1;
  event* read_event_ = nullptr;
  event* write_event_ = nullptr;
  ConnHandler* handler_ = nullptr;
  State state_;
  bool want_read_ = true;
  bool want_write_ = false;
  int keepalive_s_ = 0;
  int unsent_limit_ = 0;  // 0: the kernel's
  Address peer_;
  Address local_;
  std::vector<SocketAddress> candidates_;  // those not tried yet, the next one last
  std::vector<std::unique_ptr<Attempt>> attempts_;
  TimerId next_ = 0;   // tries the next one
  TimerId watch_ = 0;  // of watch_delivery(); 0 unless keepalive was set while it connected
  Lifetime lifetime_;
};

}  // namespace holdfast
