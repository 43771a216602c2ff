// ClusterCore: which copies can be counted on, and which links work. See cluster_core.h.
//
// A *doubt* is something that the newest reports show to be wrong. It keeps a node from being
// stopped at once, but is a problem only when it has lasted, since every change of view and every
// new connection causes some for a moment.
#include <algorithm>

#include "base/mutant.h"
#include "coord/cluster_core.h"

namespace holdfast {
namespace {

constexpr Duration kLookTime = 200ms;
// A doubt is a problem after so many looks. A gateway reports even a single failure for a second.
constexpr int kLastingLooks = 7;
// A gateway that keeps trying to connect reports nothing for up to so many looks between attempts.
constexpr int kGapLooks = 2;
// A copy lags if it lacks what was committed so many looks ago.
constexpr size_t kLagLooks = 6;

}  // namespace

bool ClusterCore::is_cut(NodeId one, NodeId other) const {
  const auto misses = [this](NodeId node, NodeId peer) {
    const NodeReport* report = last_report(node);
    return report != nullptr && std::ranges::count(report->unheard, peer) != 0;
  };
  return (misses(one, other) || misses(other, one)) && !mutant(Mutant::kCountCutReplica);
}

// Of released versions only the copy's own word is known. It stops hearing its primary even if the
// link is cut in the other direction, because the primary then closes the connection.
std::string ClusterCore::fault_of(const ClusterShard& shard, const Member& member) const {
  const View& view = shard.record.active;
  const ReplicaReport* replica = replica_report(member, shard.id);
  if (replica == nullptr) return "is not reported";
  if (replica->stalled) return "cannot be written: its device is full, or does not answer";
  if (replica->epoch == view.epoch && mutant(Mutant::kCountCutReplica)) return {};
  if (replica->epoch != view.epoch || !replica->hears_leader ||
      is_cut(member.node, view.primary.node)) {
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
uint32_t ClusterCore::copies_without(const ClusterShard& shard, NodeId node, BootTime now) const {
  const View& view = shard.record.active;
  std::vector<NodeId> good;
  for (const Member& member : view.members) {
    const bool reports = silence(member.node, now) < options_.suspect_after;
    if (member.node != node && reports && fault_of(shard, member).empty()) {
      good.push_back(member.node);
    }
  }
  size_t copies = good.size();
  if (view.primary.node != node) return static_cast<uint32_t>(copies);
  for (const NodeId next : good) {
    const auto cut = std::ranges::count_if(good, [&](NodeId each) { return is_cut(next, each); });
    copies = std::min(copies, good.size() - static_cast<size_t>(cut));
  }
  return static_cast<uint32_t>(copies);
}

// Doubts of nodes that are down have no text, as that is told already. They still grow older, so a
// node that comes back remains a problem until its copies have caught up.
std::vector<Problem> ClusterCore::doubts(BootTime now) const {
  const auto up = [&](NodeId node) { return silence(node, now) < options_.down_time; };
  std::vector<Problem> found;
  for (const ClusterShard& shard : map_.shards) {
    const View& view = shard.record.active;
    for (const Member& member : view.members) {
      const std::string fault = fault_of(shard, member);
      if (fault.empty() && up(member.node)) continue;
      const std::string copy = of_shard(shard.id) + ": the copy on " + of_node(member.node);
      const bool shown = up(member.node) && view.epoch != 0 && up(view.primary.node);
      found.push_back({copy, shown ? (copy + " ").append(fault) : ""});
    }
  }
  for (const auto& [id, heard] : nodes_) {
    for (const NodeId other : heard.report.unheard) {
      if (!up(id) || !up(other) || !is_cut(id, other)) continue;
      const std::string link = of_node(id) + " does not hear " + of_node(other);
      found.push_back({link, link + ": check the network between them"});
    }
  }
  return found;
}

std::vector<Problem> ClusterCore::gateway_doubts(BootTime now) const {
  std::vector<Problem> found;
  for (const auto& [id, heard] : nodes_) {
    for (const NodeId other : heard.report.suspects) {
      const NodeRecord* node = map_.node(other);
      if (node == nullptr || now - heard.heard_at >= options_.down_time) continue;
      if (silence(other, now) >= options_.down_time) continue;
      const std::string link =
          "the gateway of " + of_node(id) + " gets no answer from " + of_node(other);
      found.push_back({link, link + " (" + node->resp_address + "): check the network"});
    }
  }
  return found;
}

// Looks are counted instead of time, so that nothing has lasted just because this process slept.
void ClusterCore::watch() {
  if (now_ - watched_at_ < kLookTime) return;
  watched_at_ = now_;
  std::erase_if(committed_, [this](const auto& each) { return map_.shard(each.first) == nullptr; });
  for (const ClusterShard& shard : map_.shards) {
    Seq newest = 0;
    for (const Member& member : shard.record.active.members) {
      const ReplicaReport* replica = replica_report(member, shard.id);
      if (replica != nullptr) newest = std::max(newest, replica->committed);
    }
    std::deque<Seq>& seen = committed_[shard.id];
    seen.push_back(newest);
    if (seen.size() > kLagLooks) seen.pop_front();
  }
  for (const Problem& doubt : doubts(now_)) doubts_[doubt.name].spare_looks = 1;
  for (Problem& doubt : gateway_doubts(now_)) {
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

void ClusterCore::add_lasting_doubts(BootTime now, std::vector<Problem>* found) const {
  for (Problem& doubt : doubts(now)) {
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
