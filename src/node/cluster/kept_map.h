// KeptMap: the newest cluster map that a storage node has seen, in its data.dir. The node begins
// with it after a restart, and tells it to coordinators that have lost theirs.
//
// Only the removal of copies that the node has left waits for it, and so does hosting their shards
// again. A write that finds no room is tried again; any other failure is for the node to stop on.
//
// Threads: the reactor's.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "base/bytes.h"
#include "base/io/disk.h"
#include "base/lifetime.h"
#include "base/reactor/reactor.h"
#include "base/types.h"
#include "replica/cluster_map.h"

namespace holdfast {

// A map as the file has it, at the beginning of a place; false: none that is whole, and of that
// cluster.
bool read_kept_map(std::string_view place, uint64_t cluster, uint64_t* revision, std::string* map);

class KeptMap {
 public:
  static constexpr std::string_view kFileName = "cluster.map";  // in data.dir

  // Makes the file if it is not there. What another cluster left in it counts for nothing.
  // `reactor` outlives it.
  static Result<std::unique_ptr<KeptMap>> open(Reactor& reactor, Disk& disk,
                                               const std::string& directory, uint64_t cluster);
  // Returns the map that open() would find, or an empty one. It writes nothing.
  static ClusterMap peek(Reactor& reactor, Disk& disk, const std::string& directory,
                         uint64_t cluster);

  // As it was at open(), encoded; empty: none.
  const std::string& found() const { return found_; }
  uint64_t found_revision() const { return found_revision_; }
  uint64_t found_identity() const { return found_identity_; }
  // `identity`: ClusterMap::identity. It may come later than the map, with the same revision.
  void keep(uint64_t revision, Bytes map, uint64_t identity = 0);
  // A map of this revision, or a newer one, is on the device.
  bool has(uint64_t revision) const { return revision <= kept_revision_; }
  std::function<void(const Status&)> on_failure;  // nothing is kept any more

 private:
  KeptMap(Reactor& reactor, uint64_t cluster, std::unique_ptr<File> file)
      : reactor_(reactor), cluster_(cluster), file_(std::move(file)) {}
  Status read();
  void write();

  Reactor& reactor_;
  const uint64_t cluster_;
  std::unique_ptr<File> file_;
  std::string found_;
  uint64_t found_revision_ = 0;
  uint64_t found_identity_ = 0;
  uint64_t newest_place_ = 0;  // of two, where the newest one lies: the other is written next
  uint64_t revision_ = 0;      // of map_
  uint64_t kept_revision_ = 0;
  uint64_t identity_ = 0;  // likewise
  uint64_t kept_identity_ = 0;
  Bytes map_;
  bool writing_ = false;  // also between two tries, and after a failure
  Lifetime lifetime_;
  std::unique_ptr<BlockWriter> writer_;  // first to go: nothing completes any more
};

}  // namespace holdfast
