// NearestCopies: which copy of each shard gets the reads that need no primary.
//
// The nearest copy is that of this gateway's own node, or else one in its zone. Gateways that have
// the choice spread over the copies. A gateway that knows only primaries, or has a zone without a
// copy, reads at the primary.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "base/clock.h"
#include "gateway/nodes/topology.h"
#include "options/options.h"

namespace holdfast {

class NearestCopies {
 public:
  // Both outlive the object. `spread` is a number that differs between gateways.
  NearestCopies(Topology& topology, const Options& options, uint64_t spread)
      : topology_(topology), options_(options), spread_(spread) {}

  // Null: nobody serves the slot.
  GatewayNode* of(SlotId slot) {
    if (by_slot_.empty()) choose();
    return by_slot_[slot] != nullptr ? by_slot_[slot] : topology_.owner(slot);
  }
  // The generation changes whenever a choice may have changed.
  uint64_t generation() const { return generation_; }

  void map_changed();
  // The node cannot be reached, or is silent. It gets no reads for a while.
  void avoid(const GatewayNode& node, MonoTime now);
  void every_100ms(MonoTime now);

 private:
  void choose();
  GatewayNode* choose(const ClusterShard& shard);

  Topology& topology_;
  const Options& options_;
  const uint64_t spread_;
  std::vector<GatewayNode*> by_slot_;  // null: the primary. It is empty until it is needed.
  std::map<NodeId, MonoTime> avoided_until_;
  uint64_t generation_ = 0;
};

}  // namespace holdfast
