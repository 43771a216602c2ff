// ClusterWatch: which copies can be counted on, and which links work.
//
// A *doubt* is something that the newest reports show to be wrong. It keeps a node from being
// stopped at once, but is a problem only when it has lasted, since every change of view and every
// new connection causes some for a moment.
//
// Pure: no I/O, no clock.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/problem.h"
#include "coord/node_reports.h"
#include "replica/cluster_map.h"

namespace holdfast {

class ClusterWatch {
 public:
  void tick(const ClusterMap& map, const NodeReports& nodes, BootTime now);

  // Why that copy could not help to commit a write now; empty: it could.
  std::string fault_of(const NodeReports& nodes, const ClusterShard& shard,
                       const Member& member) const;
  // How many copies could commit a write if the node stopped now.
  uint32_t copies_without(const NodeReports& nodes, const ClusterShard& shard, NodeId node,
                          BootTime now) const;
  void add_lasting_doubts(const ClusterMap& map, const NodeReports& nodes, BootTime now,
                          std::vector<Problem>* found) const;

 private:
  struct Doubt {
    int looks = 0;             // that found it
    int spare_looks = 0;       // it is forgotten when more than these have not found it
    std::string gateway_text;  // a gateway's doubt is shown even between its reports of it
  };

  std::vector<Problem> doubts(const ClusterMap& map, const NodeReports& nodes, BootTime now) const;

  BootTime looked_at_;
  std::map<ShardId, std::deque<Seq>> committed_;  // at the last few looks, the oldest first
  std::map<std::string, Doubt> doubts_;           // by the names of their problems
};

}  // namespace holdfast
