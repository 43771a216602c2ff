// See upgrade_keeper.h.
#include "node/upgrade_keeper.h"

#include <algorithm>

#include "replica/replica.h"
#include "replica/required_format.h"

namespace holdfast {

// An old store is migrated first, by its Peering.
void UpgradeKeeper::look() {
  const EngineInfo info = engine_.info();
  if (info.is_old() || info.allows(kNewestFormat)) return;
  if (is_finished()) require_format(engine_, kNewestFormat);
}

bool UpgradeKeeper::is_finished() const {
  const Coordinator* coordinator = role_.coordinator();
  const ClusterMap* map = coordinator != nullptr ? &coordinator->core().map() : role_.map();
  if (map != nullptr) return map->allows(kNewestFormat);
  const PeerNet* net = role_.peering().net();
  if (net == nullptr) return false;
  const auto is_ahead = [net](const Member& voter) {
    const PeerLink* link = net->link(voter.node);
    return link != nullptr && link->up() && link->peer() == voter &&
           link->store().format >= kNewestFormat;
  };
  return std::ranges::any_of(role_.shards().first()->replica()->core().members(), is_ahead);
}

}  // namespace holdfast
