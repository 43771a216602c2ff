// See node_reports.h.
#include "coord/node_reports.h"

#include <algorithm>
#include <utility>

#include "base/mutant.h"

namespace holdfast {

const NodeReports::Node& NodeReports::note(Node node) {
  Node& known = nodes_[node.member.node];
  node.reported_at = known.reported_at;
  std::shift_right(node.reported_at.begin(), node.reported_at.end(), 1);
  node.reported_at.front() = node.heard_at;
  return known = std::move(node);
}

void NodeReports::note_busy(const Member& member, BootTime now) {
  const auto found = nodes_.find(member.node);
  if (found != nodes_.end() && found->second.member == member) found->second.heard_at = now;
}

void NodeReports::note_link_lost(NodeId node, BootTime now) {
  const auto found = nodes_.find(node);
  if (found != nodes_.end()) found->second.lost_at = now;
}

void NodeReports::excuse(Duration slept) {
  listens_since_ += slept;
  for (auto& [id, node] : nodes_) {
    node.heard_at += slept;
    if (node.lost_at != BootTime()) node.lost_at += slept;
  }
}

const NodeReports::Node* NodeReports::find(NodeId node) const {
  const auto found = nodes_.find(node);
  return found == nodes_.end() ? nullptr : &found->second;
}

const ReplicaReport* NodeReports::replica(const Member& member, ShardId shard) const {
  const Node* node = find(member.node);
  if (node == nullptr || node->member != member) return nullptr;
  const auto at = std::ranges::find(node->report.replicas, shard, &ReplicaReport::shard);
  return at == node->report.replicas.end() ? nullptr : &*at;
}

uint64_t NodeReports::newest_revision() const {
  uint64_t newest = 0;
  for (const auto& [id, node] : nodes_) newest = std::max(newest, node.report.revision);
  return newest;
}

bool NodeReports::is_cut(NodeId one, NodeId other) const {
  const auto misses = [this](NodeId id, NodeId peer) {
    const Node* node = find(id);
    return node != nullptr && std::ranges::contains(node->report.unheard, peer);
  };
  return (misses(one, other) || misses(other, one)) && !mutant(Mutant::kCountCutReplica);
}

Duration NodeReports::silence(NodeId node, BootTime now) const {
  const Node* found = find(node);
  return now - (found == nullptr ? listens_since_ : std::max(found->heard_at, listens_since_));
}

bool NodeReports::is_gone(NodeId node, BootTime now) const {
  const Node* found = find(node);
  return found != nullptr && found->lost_at != BootTime() &&
         now - found->lost_at >= limits_.lost_after;
}

int64_t NodeReports::missed_by(NodeId node, BootTime now) const {
  return std::ranges::count_if(nodes_, [&](const auto& each) {
    return each.first != node && !is_suspect(each.first, now) &&
           std::ranges::contains(each.second.report.suspects, node);
  });
}

}  // namespace holdfast
