// See peering.h.
#include "node/cluster/peering.h"

namespace holdfast {

void Peering::announce_rank(const Options& options, bool full) {
  RankIs own{options.cluster_priority, full};
  const std::string& zone = options.balance.primary_zone;
  if (!zone.empty() && zone != options.cluster_zone) own.rank += RankIs::kOtherZone;
  if (options.cluster_priority == 0) own.rank += RankIs::kLastResort;
  if (own == ranks.told(options.cluster_node)) return;
  ranks.set(options.cluster_node, own);
  for (const NodeId node : net()->nodes()) send_rank(node);
}

void Peering::connected(NodeId node) {
  if (!net()->link(node)->has(kFeatureBalance)) ranks.set(node, {});
  send_rank(node);
  on_connected(node);
}

void Peering::send_rank(NodeId to) {
  PeerNet& peers = *net();
  if (!peers.link(to)->has(kFeatureBalance)) return;
  peers.send({0, 0, peers.self(), {to, 0}, ranks.told(peers.self().node)});
}

}  // namespace holdfast
