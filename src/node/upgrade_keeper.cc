// See upgrade_keeper.h.
#include "node/upgrade_keeper.h"

#include <algorithm>

#include "replica/replica.h"
#include "replica/required_format.h"

namespace holdfast {

void UpgradeKeeper::look() {
  if (announced_ == kNewestFormat && untold_.empty()) return;
  require_format(engine_, wanted());
  const EngineInfo info = engine_.info();
  const bool changed = std::exchange(announced_, info.format) != info.format;
  PeerNet* net = role_.peering().net();
  if (net == nullptr) return;
  if (changed) {
    for (const NodeId node : net->nodes()) untold_.insert(node);
  }
  std::erase_if(untold_, [&](NodeId node) {
    const PeerLink* link = net->link(node);
    if (link == nullptr || !link->has(kFeature02) || link->peer().store == 0) return true;
    const Message message{0, 0, net->self(), {node, 0}, StoreIs{info.format, info.parts}};
    return net->send(message) != SendResult::kFull;
  });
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
  for (const Member& voter : role_.shards().first()->replica()->core().members()) {
    const PeerLink* link = net->link(voter.node);
    if (link == nullptr || !link->up() || link->peer() != voter) continue;
    if (link->store().format >= kNewestFormat) return kNewestFormat;
  }
  return StoreFormat::kAnyRelease;
}

}  // namespace holdfast
