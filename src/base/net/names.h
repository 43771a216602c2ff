// Names: looks up host names beside the reactor, because the system's resolver waits for as long as
// a name server is silent.
//
// A name's last addresses are remembered, so a caller can connect to them at once. They may be out
// of date, as when a pod has moved, and an old address often stays silent instead of refusing. So
// the name is looked up again and again for as long as a caller is still trying to connect.
//
// Threads: the reactor's. Each lookup has a thread of its own, and one name has one lookup at a
// time.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "base/net/net.h"
#include "base/net/socket_address.h"
#include "base/reactor/reactor.h"

namespace holdfast {

class Names {
 public:
  using Found = Result<std::vector<SocketAddress>>;
  using LookUp = std::function<Found(const Address&)>;  // blocks
  // Gets the result of a lookup: an empty list if the addresses it was given before still stand.
  // Returns true to get the next result too.
  using Done = std::function<bool(const Found&)>;

  explicit Names(
      Reactor& reactor, LookUp look_up = [](const Address& name) { return resolve(name, false); });
  // Lookups that still run end by themselves, and nobody is told.
  ~Names();
  Names(const Names&) = delete;
  Names& operator=(const Names&) = delete;

  // Returns the name's last known addresses, if any, and calls `done` in a later turn.
  std::vector<SocketAddress> find(const Address& name, Done done);

 private:
  static constexpr int64_t kAgainMs = 250;

  struct Name {
    std::vector<SocketAddress> last;
    bool looked_up = false;  // just now
    TimerId again = 0;
    std::vector<Done> waiting;
  };
  struct Shared {
    std::mutex mutex;
    Names* names;  // null: gone
  };

  void look_up(const Address& address);
  void found(const Address& address, const Found& found);

  Reactor& reactor_;
  const LookUp look_up_;
  std::map<std::string, Name> names_;
  std::shared_ptr<Shared> shared_;
};

}  // namespace holdfast
