// A connection whose two ends are in one thread. It behaves like a pair of sockets, but costs no
// system call. An end hears of what the other did in a later turn.
#pragma once

#include <memory>
#include <utility>

#include "base/net/net.h"
#include "base/reactor/reactor.h"

namespace holdfast {

// The first end is the one that dialled: its handler gets one on_writable(), as after
// Net::connect(). The addresses are those of the second end. The reactor outlives both.
std::pair<std::unique_ptr<Conn>, std::unique_ptr<Conn>> connect_in_memory(Reactor& reactor,
                                                                          const Address& peer,
                                                                          const Address& local);
inline auto connect_in_memory(Reactor& reactor, const Address& of_both) {
  return connect_in_memory(reactor, of_both, of_both);
}

}  // namespace holdfast
