// See cluster_watch.h.
#include "coord/cluster_watch.h"

#include <algorithm>

#include "base/mutant.h"
#include "coord/names.h"

namespace holdfast {
namespace {

constexpr Duration kLookInterval = 200ms;
// A doubt is a problem after so many looks. A gateway reports even a single failure for a second.
constexpr int kLastingLooks = 7;
// A gateway that keeps trying to connect reports nothing for up to so many looks between attempts.
constexpr int kGapLooks = 2;
// A copy lags if it lacks what was committed so many looks ago.
constexpr size_t kLagLooks = 6;

std::vector<Problem> gateway_doubts(const ClusterMap& map, const NodeReports& nodes, BootTime now) {
  std::vector<Problem> found;
  for (const auto& [id, heard] : nodes.all()) {
    for (const NodeId other : heard.report.suspects) {
      const NodeRecord* node = map.node(other);
      if (node == nullptr || nodes.is_stale(heard, now)) continue;
      if (nodes.is_down(other, now)) continue;
      const std::string link =
          "the gateway of " + of_node(id) + " gets no answer from " + of_node(other);
      found.push_back({link, link + " (" + node->resp_address + "): check the network"});
    }
  }
  return found;
}

}  // namespace

// A copy stops hearing its primary even if the link is cut in the other direction, because the
// primary then closes the connection.
std::string ClusterWatch::fault_of(const NodeReports& nodes, const ClusterShard& shard,
                                   const Member& member) const {
  const View& view = shard.record.active;
  const ReplicaReport* replica = nodes.replica(member, shard.id);
  if (replica == nullptr) return "is not reported";
  if (replica->stalled) return "cannot be written: its device is full, or does not answer";
  if (replica->epoch == view.epoch && mutant(Mutant::kCountCutReplica)) return {};
  if (replica->epoch != view.epoch || !replica->hears_leader ||
      nodes.is_cut(member.node, view.primary.node)) {
    return "is cut off from its primary, " + of_node(view.primary.node);
  }
  const auto before = committed_.find(shard.id);
  if (before != committed_.end() && replica->committed < before->second.front()) {
    return "is still catching up: it lacks " +
           std::to_string(std::ranges::max(before->second) - replica->committed) + " entries";
  }
  return replica->damaged ? "is damaged, and has not been repaired from the others yet" : "";
}

// If the node leads the shard, any of the others may be the next primary, and must reach the rest.
uint32_t ClusterWatch::copies_without(const NodeReports& nodes, const ClusterShard& shard,
                                      NodeId node, BootTime now) const {
  const View& view = shard.record.active;
  std::vector<NodeId> good;
  for (const Member& member : view.members) {
    if (member.node != node && !nodes.is_suspect(member.node, now) &&
        fault_of(nodes, shard, member).empty()) {
      good.push_back(member.node);
    }
  }
  size_t copies = good.size();
  if (view.primary.node != node) return static_cast<uint32_t>(copies);
  for (const NodeId next : good) {
    const auto cut =
        std::ranges::count_if(good, [&](NodeId each) { return nodes.is_cut(next, each); });
    copies = std::min(copies, good.size() - static_cast<size_t>(cut));
  }
  return static_cast<uint32_t>(copies);
}

// Doubts of nodes that are down have no text, as that is told already. They still grow older, so a
// node that comes back remains a problem until its copies have caught up.
std::vector<Problem> ClusterWatch::doubts(const ClusterMap& map, const NodeReports& nodes,
                                          BootTime now) const {
  const auto up = [&](NodeId node) { return !nodes.is_down(node, now); };
  std::vector<Problem> found;
  for (const ClusterShard& shard : map.shards) {
    const View& view = shard.record.active;
    for (const Member& member : view.members) {
      const std::string fault = fault_of(nodes, shard, member);
      if (fault.empty() && up(member.node)) continue;
      const std::string copy = of_shard(shard.id) + ": the copy on " + of_node(member.node);
      const bool shown = up(member.node) && view.epoch != 0 && up(view.primary.node);
      found.push_back({copy, shown ? (copy + " ").append(fault) : ""});
    }
  }
  for (const auto& [id, heard] : nodes.all()) {
    for (const NodeId other : heard.report.unheard) {
      if (!up(id) || !up(other) || !nodes.is_cut(id, other)) continue;
      const std::string link = of_node(id) + " does not hear " + of_node(other);
      found.push_back({link, link + ": check the network between them"});
    }
  }
  return found;
}

// Looks are counted instead of time, so that nothing has lasted just because this process slept.
void ClusterWatch::tick(const ClusterMap& map, const NodeReports& nodes, BootTime now) {
  if (now - looked_at_ < kLookInterval) return;
  looked_at_ = now;
  std::erase_if(committed_, [&map](const auto& each) { return map.shard(each.first) == nullptr; });
  for (const ClusterShard& shard : map.shards) {
    Seq newest = 0;
    for (const Member& member : shard.record.active.members) {
      const ReplicaReport* replica = nodes.replica(member, shard.id);
      if (replica != nullptr) newest = std::max(newest, replica->committed);
    }
    std::deque<Seq>& seen = committed_[shard.id];
    seen.push_back(newest);
    if (seen.size() > kLagLooks) seen.pop_front();
  }
  for (const Problem& doubt : doubts(map, nodes, now)) doubts_[doubt.name].spare_looks = 1;
  for (Problem& doubt : gateway_doubts(map, nodes, now)) {
    Doubt& known = doubts_[doubt.name];
    known.spare_looks = 1 + kGapLooks;
    known.gateway_text = std::move(doubt.text);
  }
  std::erase_if(doubts_, [](const auto& each) { return each.second.spare_looks == 0; });
  for (auto& [name, doubt] : doubts_) {
    if (doubt.gateway_text.empty() || doubt.spare_looks > kGapLooks) ++doubt.looks;
    --doubt.spare_looks;
  }
}

void ClusterWatch::add_lasting_doubts(const ClusterMap& map, const NodeReports& nodes, BootTime now,
                                      std::vector<Problem>* found) const {
  for (Problem& doubt : doubts(map, nodes, now)) {
    const auto known = doubts_.find(doubt.name);
    if (doubt.text.empty() || known == doubts_.end() || known->second.looks < kLastingLooks)
      continue;
    if (std::ranges::count(*found, doubt.name, &Problem::name) == 0) {
      found->push_back(std::move(doubt));
    }
  }
  for (const auto& [name, doubt] : doubts_) {
    if (doubt.gateway_text.empty() || doubt.looks < kLastingLooks) continue;
    found->push_back({name, doubt.gateway_text});
  }
}

}  // namespace holdfast
