// ClusterCore: coordinators or shards that have lost their data. See cluster_core.h.
//
// The newest map that a node kept may be older than the last one: it was lost with the coordinators
// before any node wrote it. So a shard's newest view known is not taken for its last one, unless
// the promises of its copies say so. If it may not be the last, every copy that there is testifies,
// but for as many as a write may do without: these are then sure to have all that was acknowledged.
#include <algorithm>
#include <functional>

#include "coord/cluster_core.h"

namespace holdfast {
namespace {

constexpr Duration kAskInterval = 1s;
// More revisions, or epochs of a shard, than anybody can have given out without a node's knowledge.
constexpr uint64_t kUnseen = 1 << 20;

}  // namespace

bool ClusterCore::reports(NodeId node) const {
  return nodes_.find(node) != nullptr && !nodes_.is_suspect(node, now_);
}

// Whatever is decided then could take the place of what the nodes know.
bool ClusterCore::has_lost_its_map() const {
  return map_.shards.empty() && nodes_.newest_revision() > map_.revision;
}

void ClusterCore::learn(NodeId from, const MapIs& told) {
  if (told.map == nullptr || told.revision <= std::max(told_.revision, map_.revision)) return;
  Result<ClusterMap> map = decode_cluster_map(*told.map);
  if (!map.ok() || map.value().revision != told.revision) return;
  told_ = std::move(map.value());
  if (const Node* node = nodes_.find(from); node != nullptr) told_.identity = node->identity;
}

void ClusterCore::ask_for_maps(Actions* actions) {
  const uint64_t newest = nodes_.newest_revision();
  if (newest <= map_.revision) return;
  const auto knows = std::ranges::find_if(
      nodes_.all(), [newest](const auto& each) { return each.second.report.revision == newest; });
  waits(of_node(knows->first) + " knows revision " + std::to_string(newest) +
        " of the cluster's map, these coordinators only " + std::to_string(map_.revision) +
        (map_.shards.empty() ? ": they have lost their data. See docs/RECOVERY.md, "
                               "\"Coordinators that are lost\""
                             : ": the node is of another cluster, and must be stopped; or the "
                               "coordinators were started with an old copy of their data. See "
                               "docs/RECOVERY.md, \"Coordinators that are lost\""));
  if (told_.revision >= newest || now_ - asked_at_ < kAskInterval) return;
  asked_at_ = now_;
  const MapIs question{0, std::make_shared<const std::string>()};
  actions->emplace_back(Send{{0, 0, kCoordinatorMember, {knows->first, 0}, question}});
}

Status ClusterCore::recover(const std::vector<NodeId>& gone, BootTime now, Actions* actions) {
  passed(now);
  if (!map_.shards.empty()) {
    return Status::invalid(
        "these coordinators have a cluster, which this would replace: only coordinators that were "
        "started with empty data.dirs recover");
  }
  forget_strangers();
  if (nodes_.newest_revision() <= map_.revision) {  // who knows one may report later
    return Status::unavailable(
        "no node that reports knows a cluster: start all storage nodes, and try again");
  }
  if (told_.revision < nodes_.newest_revision()) {
    return Status::unavailable("the nodes have not told what they know yet: try again");
  }
  if (proposing_) return may_propose();
  const Result<uint64_t> identity = identity_of_nodes();
  if (!identity.ok()) return identity.status();
  for (const NodeRecord& node : told_.nodes) {
    const bool named = std::ranges::find(gone, node.id) != gone.end();
    if (named == !reports(node.id)) continue;
    if (named) return Status::invalid(of_node(node.id) + " reports: it is not gone");
    return Status::unavailable(of_node(node.id) + " (" + node.address +
                               ") does not report: start it, or name it if it is gone for good");
  }
  ClusterMap map = told_;
  for (ClusterShard& shard : map.shards) {
    Result<ShardRecord> record = recovered(shard);
    if (!record.ok()) return record.status();
    shard.record = std::move(record.value());
  }
  map.identity = identity.value();
  map.format = std::max(map.format, StoreFormat::kOf03);
  map.revision += kUnseen;
  map.last_number += kUnseen;
  // These coordinators may be others. A list that was ever changed must stay in the map, because
  // nodes that have run since then still have the list from before in their options.
  if (!map.coordinators.empty()) map.coordinators = options_.coordinators;
  for (const auto& [id, node] : nodes_.all()) {
    for (const ReplicaReport& replica : node.report.replicas) {
      map.last_shard = std::max(map.last_shard, replica.shard);
    }
  }
  wished_ = std::move(map);
  recovering_ = true;
  wish("recovered from revision " + std::to_string(told_.revision) + ", which the nodes knew");
  propose(actions);
  return {};
}

// The record from which the shard's next view can be made.
Result<ShardRecord> ClusterCore::recovered(const ClusterShard& shard) const {
  ShardRecord record = shard.record;
  View& view = record.active;
  record.allocated = std::max({record.allocated, view.epoch, record.forming.epoch});
  record.forming = {};
  std::vector<Member> copies;
  for (const auto& [id, node] : nodes_.all()) {
    const ReplicaReport* replica = nodes_.replica(node.member, shard.id);
    if (replica == nullptr || !reports(id)) continue;
    record.allocated = std::max(record.allocated, replica->epoch);
    copies.push_back(node.member);
  }
  const auto is_there = [&](const Member& member) { return std::ranges::contains(copies, member); };
  const auto members = static_cast<uint32_t>(view.members.size());
  const auto lost = members - static_cast<uint32_t>(std::ranges::count_if(view.members, is_there));
  // Recovered once, and not finished: its members are all copies that there were.
  const bool unfinished = view.write_quorum != majority(members);
  const uint32_t quorum = unfinished ? majority(copies_of(shard)) : view.write_quorum;
  const bool is_last = record.allocated == view.epoch && lost < view.fence_quorum() && !unfinished;
  uint32_t lost_elsewhere = 0;
  if (!is_last) {
    for (const NodeRecord& node : told_.nodes) {
      const Node* heard = nodes_.find(node.id);
      const bool same = reports(node.id) && heard->member.store == node.store;
      if (!same && std::ranges::find(view.members, node.id, &Member::node) == view.members.end()) {
        ++lost_elsewhere;
      }
    }
  }
  if (view.epoch != 0 && lost + lost_elsewhere >= quorum) {
    return Status::unavailable(of_shard(shard.id) + ": " + std::to_string(lost + lost_elsewhere) +
                               " of its copies may be lost, and with them acknowledged writes");
  }
  if (!is_last && view.epoch != 0) {
    for (const Member& copy : copies) {
      if (!view.has(copy)) view.members.push_back(copy);
    }
    view.write_quorum = quorum - lost_elsewhere;
  }
  record.allocated += kUnseen;
  return record;
}

// A member is missing if its node is down, or has come back with another store or without its copy.
void ClusterCore::tell_of_lost_shards(BootTime now, std::vector<Problem>* found) const {
  for (const ClusterShard& shard : map_.shards) {
    const View& view = shard.record.active;
    std::string missing, running;
    size_t left = view.members.size();
    for (const Member& member : view.members) {
      const NodeRecord* node = map_.node(member.node);
      const bool same = node != nullptr && node->store == member.store;
      const ReplicaReport* copy = nodes_.replica(member, shard.id);
      const bool emptied = copy != nullptr && copy->damaged && copy->last == 0;
      if (same && !emptied && !nodes_.is_down(member.node, now)) continue;
      missing += " " + std::to_string(member.node);
      if (emptied) running += " " + std::to_string(member.node);
      --left;
    }
    if (view.epoch == 0 || left >= std::max(view.fence_quorum(), view.write_quorum)) continue;
    std::string text = of_shard(shard.id) + " has " + std::to_string(left) + " of its " +
                       std::to_string(view.members.size()) +
                       " copies, and cannot go on. Bring the others back. Only if their disks are "
                       "gone for good, SHARD ";
    text += (left == 0 ? "LEAVE " : "RESCUE ") + std::to_string(shard.id) + " LOST" + missing;
    text += left == 0 ? " gives up its data" : " goes on without them, and may lose recent writes";
    if (!running.empty()) text += ". First stop the nodes that have lost their copy:" + running;
    found->push_back({of_shard(shard.id) + ": lost", std::move(text)});
  }
}

// Such a copy has missed a SHARD RESCUE. Its node sets it aside as soon as it has the map, and must
// not be asked to continue its log before that.
bool ClusterCore::has_copy_of_past_era(NodeId node) const {
  const Node* heard = nodes_.find(node);
  if (heard == nullptr) return false;
  return std::ranges::any_of(heard->report.replicas, [this](const ReplicaReport& replica) {
    const ClusterShard* shard = map_.shard(replica.shard);
    return shard != nullptr && replica.last != 0 &&
           era_of(replica.epoch) < era_of(shard->record.allocated);
  });
}

// Members of the next view. A view that was recovered, or whose primary was none of those wished
// for, has more than it is to have: the ones with the shortest logs go.
std::vector<Member> ClusterCore::next_members(const ClusterShard& shard) const {
  std::vector<Member> members = shard.record.active.members;
  if (!has_too_many(shard.record.active)) return members;
  const auto last = [&](const Member& member) {
    const ReplicaReport* replica = fresh(member) ? nodes_.replica(member, shard.id) : nullptr;
    return replica == nullptr ? 0 : 1 + replica->last;
  };
  std::ranges::stable_sort(members, std::greater(), last);
  members.resize(std::min(members.size(), copies_of(shard)));
  return members;
}

}  // namespace holdfast
