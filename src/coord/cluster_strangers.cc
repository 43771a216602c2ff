// ClusterCore: which nodes belong to this cluster. See cluster_core.h.
//
// A node of another cluster, a *stranger*, is kept out of the map and is not sent it, or it would
// delete its copies. The handshake refuses a node that knows its cluster by another identity. What
// is left for here is a node that knows none, because it last ran an older version. A node on
// the store of another node is kept out in the same way, in case it has no map to tell it so.
#include <algorithm>

#include "base/identity.h"
#include "coord/cluster_core.h"
#include "coord/store_owner.h"

namespace holdfast {

// The data of a single server is nobody's copy yet.
bool ClusterCore::has_copies(const NodeReport& report) {
  return std::ranges::any_of(report.replicas, [](const ReplicaReport& replica) {
    return replica.last != 0 && replica.epoch != 0 && !replica.single;
  });
}

// Coordinators without shards may have lost their data, so they listen to every node.
bool ClusterCore::is_stranger(const Node& node) const {
  const ClusterMap& map = leading_ ? wished_ : map_;
  if (map.shards.empty()) return false;
  if (are_strangers(node.identity, map.identity)) return true;
  const NodeRecord* known = map.node(node.member.node);
  if (known != nullptr && known->store == node.member.store) return false;
  if (!has_copies(node.report)) return false;
  if (other_owner(map, node.member) != 0) return true;
  return (node.identity == 0 || map.identity == 0) && !map.knows_store(node.member.store);
}

bool ClusterCore::admits(const Member& member) const {
  const Node* found = nodes_.find(member.node);
  return found != nullptr && found->member == member && !is_stranger(*found);
}

// Coordinators without shards may have heard nodes of two clusters. Once those of one have stopped,
// what they told must not be taken for the other's.
void ClusterCore::forget_strangers() {
  nodes_.forget_if([this](const Node& node) { return is_stranger(node); });
  if (!wished_.shards.empty()) return;
  const Result<uint64_t> left = identity_of_nodes();
  if (!left.ok()) return;
  nodes_.forget_if([&](const Node& node) { return are_strangers(node.identity, left.value()); });
  if (are_strangers(told_.identity, left.value())) told_ = {};
}

// A new cluster gets its identity together with its shards, and an old one with its migration.
void ClusterCore::keep_identity() {
  if (wished_.shards.empty() || wished_.identity != 0 || options_.new_identity == 0) return;
  wished_.identity = options_.new_identity;
  wish("the cluster has drawn its identity");
}

// The identity by which the nodes know their cluster; 0 if they know none.
Result<uint64_t> ClusterCore::identity_of_nodes() const {
  const Node* first = nullptr;
  for (const auto& [id, node] : nodes_.all()) {
    if (node.identity == 0 || !reports(id)) continue;
    if (first == nullptr) first = &node;
    if (first->identity == node.identity) continue;
    return Status::invalid(of_node(first->member.node) + " and " + of_node(id) +
                           " belong to different clusters: stop the nodes of one of them");
  }
  return first == nullptr ? uint64_t{0} : first->identity;
}

void ClusterCore::tell_of_strangers(BootTime now, std::vector<Problem>* found) const {
  for (const auto& [id, node] : strangers_) {
    if (now - node.heard_at >= options_.down_after) continue;
    const NodeId owner = other_owner(map_, node.member);
    const std::string advice = owner == 0 ? "Check its data.dir and its cluster.coordinators"
                                          : "They are those of " + of_node(owner) +
                                                ": correct its data.dir or cluster.node";
    found->push_back(
        {"stranger " + of_node(id),
         of_node(id) + " (" + node.report.resp_address +
             ") is refused, because it has copies that this cluster did not give it. " + advice});
  }
  for (const auto& [id, node] : nodes_.all()) {
    const std::string& address = node.report.resp_address;
    if (now - node.heard_at >= options_.down_after || map_.node(id) != nullptr) continue;
    if (!options_.is_retired(id, address)) continue;
    found->push_back({"retired " + of_node(id),
                      of_node(id) + " (" + address + ") has been replaced, but is running again"});
  }
}

}  // namespace holdfast
