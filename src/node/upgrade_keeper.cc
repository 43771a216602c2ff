// See upgrade_keeper.h.
#include "node/upgrade_keeper.h"

#include <algorithm>

#include "replica/replica.h"
#include "replica/required_format.h"

namespace holdfast {

void UpgradeKeeper::look() {
  if (!engine_.info().allows(kNewestFormat)) require_format(engine_, wanted());
}

// The map and the shared users are no entries of this node's log, but an older release would
// misread the first and ignore the second.
StoreFormat UpgradeKeeper::wanted() const {
  const Coordinator* coordinator = role_.coordinator();
  const ClusterMap* map = coordinator != nullptr ? &coordinator->core().map() : role_.map();
  const StoreFormat decided = map != nullptr ? map->format : format_of_voters();
  const bool has_more = shared_.state().revision != 0 || (map != nullptr && map->transactions);
  return has_more ? std::max(decided, StoreFormat::kLastOf01) : decided;
}

StoreFormat UpgradeKeeper::format_of_voters() const {
  const PeerNet* net = role_.peering().net();
  if (net == nullptr) return StoreFormat::kAnyRelease;
  StoreFormat format = StoreFormat::kAnyRelease;
  for (const Member& voter : role_.shards().first()->replica()->core().members()) {
    const PeerLink* link = net->link(voter.node);
    if (link == nullptr || !link->up() || link->peer() != voter) continue;
    // The formats before that of 0.2.0 follow from what a store holds, and are nobody's decision.
    if (link->store().format >= StoreFormat::kOf02) format = std::max(format, link->store().format);
  }
  return std::min(format, kNewestFormat);
}

}  // namespace holdfast
