// A connection whose two ends are in one thread. It behaves like a pair of sockets, but costs no
// system call. An end hears of what the other did in a later turn.
#pragma once

#include <memory>
#include <utility>

#include "base/net/net.h"
#include "base/reactor/reactor.h"

namespace holdfast {

// The first end is the one that dialled: its handler gets one on_writable(), as after
// Net::connect(). Both have `name` as their address. The reactor outlives them.
std::pair<std::unique_ptr<Conn>, std::unique_ptr<Conn>> connect_in_memory(Reactor& reactor,
                                                                          const Address& name);

}  // namespace holdfast
