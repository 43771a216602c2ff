// ClusterCore: how a new cluster gets its first shards. See cluster_core.h.
#include <algorithm>

#include "coord/cluster_core.h"

namespace holdfast {

bool ClusterCore::keeps_data_already() const {
  return std::ranges::any_of(nodes_.all(), [](const auto& each) {
    return std::ranges::any_of(each.second.report.replicas, [](const ReplicaReport& replica) {
      return replica.last > 0 || replica.epoch > 0;
    });
  });
}

// A cluster can begin with the data of a single server, whose store has entries and has promised
// nobody else anything. That is its first shard, with one copy. False: there is none.
bool ClusterCore::take_in_single() {
  std::vector<Member> singles;
  Epoch promised = 1;  // which a single server leads
  for (const NodeRecord& node : wished_.nodes) {
    const Member member{node.id, node.store};
    const ReplicaReport* replica = nodes_.replica(member, 1);
    if (replica == nullptr || replica->last == 0) continue;
    if ((replica->epoch != 0 && !replica->single) || !fresh(member)) continue;
    singles.push_back(member);
    promised = std::max(promised, replica->epoch);
  }
  if (singles.empty()) return false;
  if (singles.size() > 1) {
    waits(of_node(singles[0].node) + " and " + of_node(singles[1].node) +
          " each have the data of a single server: a cluster begins with one of them; start the "
          "other with an empty data.dir");
    return true;
  }
  const uint64_t identity = nodes_.find(singles[0].node)->identity;
  if (!options_.begins_with(identity)) {
    waits(of_node(singles[0].node) + ": " + std::string(kAwaitsFoundingWithData));
    return true;
  }
  ClusterShard all;
  all.id = 1;
  all.slots = {{0, kSlotCount - 1}};
  all.record.active = {0, ViewPhase::kActive, {}, singles, 1};
  all.record.allocated = promised;
  wished_.shards.push_back(std::move(all));
  wished_.identity = identity;
  wish("shard 1 is what " + of_node(singles[0].node) + " had as a single server");
  return true;
}

// A new cluster has no older version to go back to, unless one of its nodes runs one.
void ClusterCore::bootstrap() {
  if (!wished_.shards.empty()) return;
  place_first_shards();
  if (!wished_.shards.empty() && may_finish_upgrade().ok()) wished_.format = kNewestFormat;
}

// Shards on as many nodes as there are, each node with about as many copies and primaries. Nothing
// is placed over data that is there already: then it is these coordinators that have lost theirs.
void ClusterCore::place_first_shards() {
  if (take_in_single()) return;
  if (keeps_data_already()) {
    return waits(
        "nodes have data of a cluster that these coordinators do not know: start the coordinators "
        "with their data, or see docs/RECOVERY.md, \"A majority\"");
  }
  std::vector<Member> nodes;
  for (const NodeRecord& node : wished_.nodes) {
    if (fresh({node.id, node.store})) nodes.push_back({node.id, node.store});
  }
  const size_t wanted = std::max(first_nodes(), options_.replicas);
  if (nodes.size() < wanted) {
    return waits("a new cluster: " + std::to_string(nodes.size()) + " of " +
                 std::to_string(wanted) + " storage nodes report");
  }
  if (!options_.founds()) return waits(std::string(kAwaitsFounding));
  CopiesPlanner copies(wished_);
  for (uint32_t i = 0; i < options_.shards; ++i) {
    ClusterShard shard;
    shard.id = i + 1;
    const auto from = [&](uint32_t n) { return uint64_t{kSlotCount} * n / options_.shards; };
    shard.slots = {{static_cast<SlotId>(from(i)), static_cast<SlotId>(from(i + 1) - 1)}};
    View& first = shard.record.active;
    first.phase = ViewPhase::kActive;
    while (first.members.size() < options_.replicas) {
      first.members.push_back(copies.place(first.members, nodes));
      copies.count(first.members.back().node);
    }
    std::ranges::rotate(nodes, nodes.begin() + 1);  // who is named first leads
    first.write_quorum = majority(first.members.size());
    wished_.shards.push_back(std::move(shard));
  }
  wish(std::to_string(options_.shards) + " shards placed on " + std::to_string(nodes.size()) +
       " nodes");
}

}  // namespace holdfast
