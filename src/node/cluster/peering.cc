// See peering.h.
#include "node/cluster/peering.h"

#include <algorithm>

#include "base/mutant.h"

namespace holdfast {

LinkIdentity Peering::link_identity(const Options& options, const Member& self) const {
  return {.cluster = options.cluster_id,
          .self = self,
          .secret = options.cluster_secret,
          .cluster_identity = identity(),
          .previous_secret = options.cluster_previous_secret,
          .requires_secret = options.cluster_require_secret};
}

void Peering::set_identity(Identity identity) {
  identity_ = identity;
  if (peers_ != nullptr) peers_->set_cluster_identity(identity);
}

// Without a copy of its label, a node cannot tell which of two deployments is its own. Only the
// nodes that its settings or its map name have a say.
bool Peering::may_join(Identity other) const {
  if (other == 0) return true;
  if (expected != 0) return continues(expected, other);
  return std::ranges::none_of(peers_->nodes(), [&](NodeId node) {
    const PeerLink& link = *peers_->link(node);
    return link.up() && link.dial() != Dial::kThey &&
           are_strangers(link.cluster_identity(), other) &&
           !continues(link.cluster_identity(), other);
  });
}

bool Peering::may_begin_with(Identity data) const {
  return expected == 0 || continues(expected, data) || is_founding_ordered();
}

bool Peering::any_peer(bool StoreIs::* says) const {
  return std::ranges::any_of(peers_->nodes(), [&](NodeId node) {
    return peers_->link(node)->up() && peers_->link(node)->store().*says;
  });
}

bool Peering::may_found() const {
  return is_founding_ordered() || mutant(Mutant::kFoundAgain) ||
         (!awaits_founding && !any_peer(&StoreIs::awaits_founding));
}

bool Peering::begin_founding() {
  if (!may_found()) return false;
  note_beginning();
  return true;
}

void Peering::note_beginning() {
  if (!is_founding_ordered()) return;
  expected = 0;
  has_obeyed = true;
}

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
  send_rank(node);
  on_connected(node);
}

void Peering::send_rank(NodeId to) {
  PeerNet& peers = *net();
  if (!peers.link(to)->up()) return;
  peers.send({0, 0, peers.self(), {to, 0}, ranks.told(peers.self().node)});
}

}  // namespace holdfast
