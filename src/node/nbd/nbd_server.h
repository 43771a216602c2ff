// NbdServer: volumes (replica/devices/volume.h) for clients that speak NBD: kernels, qemu, nbdcopy.
//
// A write is answered when it is on stable media, and so nothing is left to do for a flush.
//
// Bounds: kMostConnections. When there are as many, a new one takes the place of the one that was
// silent for longest, first of those that have no use for a volume. Clients that write stay.
//
// Threads: the reactor's. It is destroyed outside of its own answers.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/lifetime.h"
#include "base/net/listening.h"
#include "base/net/net.h"
#include "base/reactor/reactor.h"
#include "base/status.h"
#include "node/nbd/nbd_disk.h"
#include "node/node_system.h"
#include "options/options.h"

namespace holdfast {

class NbdServer {
 public:
  static constexpr size_t kMostConnections = 128;

  // The references outlive it.
  NbdServer(Reactor& reactor, Net& net, std::unique_ptr<NbdVolumes> volumes);
  ~NbdServer();

  Status listen(const std::vector<std::string>& hosts, uint16_t port);  // see Listening::add()
  std::vector<Address> addresses() const { return listening_.addresses(); }

 private:
  class Connection;

  void accept(std::unique_ptr<Conn> conn);
  bool make_room();
  void turn_end();

  Reactor& reactor_;
  Net& net_;
  const std::unique_ptr<NbdVolumes> volumes_;
  Listening listening_;
  std::vector<std::unique_ptr<Connection>> connections_;  // those that ended go at a turn's end
  Lifetime lifetime_;
};

// At nbd.port; null: there is none. `volumes` null: this server keeps none.
Result<std::unique_ptr<NbdServer>> open_nbd(const NodeSystem& system, const Options& options,
                                            std::unique_ptr<NbdVolumes> volumes);

}  // namespace holdfast
