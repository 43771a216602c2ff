// NbdDisk: the volume of one client of an NBD server, wherever it is: kept by this server
// (local_volumes.cc) or by a cluster (cluster_volumes.cc).
//
// Any number of clients may read a volume; one writes to it. A client takes it over with its first
// change: what the writer before it has sent, and was not answered, may not be done any more, and
// all that it asks for later is refused. Its connection stays open, because clients come back by
// themselves when theirs breaks, and two of them would take the volume from each other for ever.
//
// Threads: the reactor's.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "node/nbd/nbd_session.h"
#include "replica/devices/volume.h"

namespace holdfast {

class Gateway;

class NbdDisk {
 public:
  virtual ~NbdDisk() = default;

  // The answer is appended to the output that it was opened with, now or in a later turn. False: it
  // is to be asked again at a turn's end. REQUIRES: !waits(), !ended(); the range is the volume's.
  virtual bool carry_out(const NbdRequest& request) = 0;
  // Answers what was done meanwhile.
  virtual void turn_end() = 0;
  virtual uint64_t bytes() const = 0;
  virtual bool waits() const = 0;     // it takes no more for a moment
  virtual bool idle() const = 0;      // all is answered
  virtual bool ended() const = 0;     // the volume is gone
  virtual bool writes() const = 0;    // it has changed the volume; and
  virtual bool replaced() const = 0;  // another client has done so since

 protected:
  // A disk waits() while its unanswered requests hold more memory than this. Each counts
  // kRequestBytes beside its data, so that their number is bounded too.
  static constexpr uint64_t kMostWaiting = 64 << 20;
  static constexpr uint64_t kRequestBytes = 4 << 10;
};

// What there is.
class NbdVolumes {
 public:
  virtual ~NbdVolumes() = default;
  virtual std::vector<std::string> names() const = 0;
  virtual std::optional<uint64_t> bytes(std::string_view name) const = 0;  // nothing: there is none
  // REQUIRES: there is one of that name. `output` outlives it.
  virtual std::unique_ptr<NbdDisk> open(const std::string& name, std::string* output) = 0;
  virtual void turn_end() {}
};

// The arguments outlive the result, and the gateway ends its turns first.
std::unique_ptr<NbdVolumes> local_volumes(Reactor& reactor, Random& random, Volumes& volumes);
std::unique_ptr<NbdVolumes> cluster_volumes(Gateway& gateway);

}  // namespace holdfast
