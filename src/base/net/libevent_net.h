// LibeventNet: TCP and unix sockets on a LibeventReactor.
//
// IPv4, IPv6 and host names, which are looked up by other threads (names.h) but for listen(). A
// name that stands for several addresses is tried in the resolver's order until one accepts, and
// a listener takes all of its addresses that this machine has. TCP
// connections send without delay (TCP_NODELAY): a turn's replies are already gathered into one
// write.
//
// When the process is out of descriptors, accepting pauses for 100 ms and clients wait in the
// backlog; the first such pause is logged, and the next one after accepting has worked again.
//
// Threads: the reactor's. Outlives nothing: Conns and Listeners need the reactor, not this object.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "base/net/names.h"
#include "base/net/net.h"
#include "base/reactor/libevent_reactor.h"

namespace holdfast {

class LibeventNet final : public Net {
 public:
  explicit LibeventNet(LibeventReactor& reactor) : reactor_(reactor), names_(reactor) {}

  Result<std::unique_ptr<Listener>> listen(const Address& address, const ListenOptions& options,
                                           OnAccept on_accept) override;
  Result<std::unique_ptr<Conn>> connect(const Address& wanted) override;

  // Lets other processes of this user listen on that TCP port, too (SO_REUSEPORT). The kernel
  // spreads new connections over them. 0 is ignored.
  void share_port(uint16_t port) {
    if (port != 0) shared_ports_.insert(port);
  }
  // Connections to `address`, "HOST:PORT", go to the unix socket at `path` while that is there.
  void add_shortcut(const std::string& address, const std::string& path) {
    shortcuts_[address] = path;
  }

 private:
  using Listeners = std::vector<std::unique_ptr<Listener>>;

  Result<std::unique_ptr<Listener>> listen_at(const Address& address, const SocketAddress& to,
                                              const ListenOptions& options,
                                              const OnAccept& on_accept);
  void give_up_further(const Address& wanted);

  LibeventReactor& reactor_;
  std::set<uint16_t> shared_ports_;
  std::map<std::string, std::string> shortcuts_;
  // The sockets of each listening name beyond its first.
  std::vector<std::weak_ptr<Listeners>> further_;
  Names names_;
};

}  // namespace holdfast
