// SilentPort: a port on this machine that lets everybody wait who connects to it.
#pragma once

#include <doctest/doctest.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/net/socket_address.h"

namespace holdfast {

// Those who wait to be accepted are as many as there may be.
class SilentPort {
 public:
  SilentPort() : listener_(::socket(AF_INET, SOCK_STREAM, 0)) {
    address_ = resolve(Address::tcp("127.0.0.1", 0), false).value().front();
    REQUIRE(::bind(listener_, address_.raw(), address_.size) == 0);
    REQUIRE(::listen(listener_, 0) == 0);
    REQUIRE(::getsockname(listener_, address_.raw(), &address_.size) == 0);
    for (int& waits : waiting_) {
      waits = ::socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
      (void)::connect(waits, address_.raw(), address_.size);
    }
  }
  ~SilentPort() {
    for (const int waits : waiting_) ::close(waits);
    ::close(listener_);
  }
  SilentPort(const SilentPort&) = delete;
  SilentPort& operator=(const SilentPort&) = delete;

  const SocketAddress& address() const { return address_; }

 private:
  int listener_;
  int waiting_[3] = {};
  SocketAddress address_;
};

}  // namespace holdfast
