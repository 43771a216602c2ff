// See copies_planner.h.
#include "coord/copies_planner.h"

#include <algorithm>
#include <string>
#include <tuple>

namespace holdfast {

CopiesPlanner::CopiesPlanner(const ClusterMap& map) : balances_(map.balances) {
  std::map<std::string_view, size_t> zones;
  size_t next = 0;
  for (const NodeRecord& record : map.nodes) {
    Node& node = nodes_[record.id];
    node.stays = record.state != NodeState::kLeaving;
    node.down = record.state == NodeState::kDown;
    node.zone = record.zone.empty() ? next++ : zones.try_emplace(record.zone, next++).first->second;
  }
  for (const ClusterShard& shard : map.shards) {
    for (const Member& member : shard.record.active.members) ++nodes_[member.node].copies;
    if (shard.primary().valid()) ++nodes_[shard.primary().node].leads;
  }
}

const CopiesPlanner::Node& CopiesPlanner::node(const Member& member) const {
  static constexpr Node kUnknown;
  const auto found = nodes_.find(member.node);
  return found == nodes_.end() ? kUnknown : found->second;
}

size_t CopiesPlanner::zones(const std::vector<Member>& members) const {
  size_t count = 0;
  for (size_t i = 0; i < members.size(); ++i) {
    const size_t zone = node(members[i]).zone;
    bool first = true;
    for (size_t j = 0; j < i; ++j) first = first && node(members[j]).zone != zone;
    count += first ? 1 : 0;
  }
  return count;
}

Member CopiesPlanner::place(const std::vector<Member>& beside,
                            const std::vector<Member>& able) const {
  Member best;
  std::pair<bool, size_t> least;
  for (const Member& candidate : able) {
    const Node& at = node(candidate);
    bool has_one = false, same_zone = false;
    for (const Member& member : beside) {
      has_one = has_one || member.node == candidate.node;
      same_zone = same_zone || node(member).zone == at.zone;
    }
    const std::pair<bool, size_t> cost{same_zone, at.copies};
    if (has_one || (best.valid() && cost >= least)) continue;
    best = candidate;
    least = cost;
  }
  return best;
}

std::vector<Member> CopiesPlanner::keep(const ClusterShard& shard,
                                        std::vector<Member> members) const {
  const View& view = shard.record.active;
  while (members.size() > copies_wanted(shard)) {
    // The one to go: what is behind in this order decides only between equals.
    using Reason = std::tuple<bool, bool, bool, size_t, size_t, bool, bool>;
    std::optional<Reason> most;
    size_t goes = 0;
    for (size_t i = 0; i < members.size(); ++i) {
      std::vector<Member> rest = members;
      rest.erase(rest.begin() + static_cast<ptrdiff_t>(i));
      const Node& at = node(members[i]);
      const bool fresh = !view.has(members[i]);
      const Reason reason{!at.stays,
                          at.down,
                          fresh && !balances_,
                          zones(rest),
                          at.copies + (fresh ? 1 : 0),
                          fresh,
                          members[i] != view.primary};
      if (most && reason <= *most) continue;
      most = reason;
      goes = i;
    }
    members.erase(members.begin() + static_cast<ptrdiff_t>(goes));
  }
  return members;
}

std::optional<Placing> CopiesPlanner::next_copy(const ClusterMap& map,
                                                const std::vector<Member>& able,
                                                const std::set<ShardId>& busy) const {
  const auto waits = [&busy](const ClusterShard& shard) {
    return shard.leaves || busy.contains(shard.id);
  };
  for (const ClusterShard& shard : map.shards) {
    const auto& members = shard.record.active.members;
    const auto stay = static_cast<size_t>(std::ranges::count_if(
        members, [this](const Member& member) { return node(member).stays; }));
    if (waits(shard) || stay >= copies_wanted(shard)) continue;
    const Member on = place(members, able);
    if (on.valid()) return Placing{shard.id, on};
  }
  if (!balances_) return {};
  std::optional<Placing> best;
  std::pair<size_t, size_t> most;  // zones that are won, and by how much the nodes come nearer
  for (const ClusterShard& shard : map.shards) {
    if (waits(shard)) continue;
    const auto& members = shard.record.active.members;
    const size_t before = zones(members);
    size_t fullest = 0;
    for (const Member& member : members) fullest = std::max(fullest, node(member).copies);
    for (const Member& candidate : able) {
      const size_t copies = node(candidate).copies;
      const bool fills = copies + 2 <= fullest, spreads = before < members.size();
      const auto same = [&](const Member& member) { return member.node == candidate.node; };
      if ((!fills && !spreads) || std::ranges::any_of(members, same)) continue;
      std::vector<Member> next = members;
      next.push_back(candidate);
      next = keep(shard, std::move(next));
      if (std::ranges::find(next, candidate) == next.end()) continue;
      size_t gone = 0;  // copies of the node that gives one
      for (const Member& member : members) {
        if (std::ranges::find(next, member) == next.end()) gone = node(member).copies;
      }
      const std::pair<size_t, size_t> gain{zones(next) - before, gone > copies ? gone - copies : 0};
      if (best && gain <= most) continue;
      best = {shard.id, candidate};
      most = gain;
    }
  }
  return best;
}

std::optional<Placing> CopiesPlanner::next_primary(const ClusterMap& map,
                                                   const std::vector<Member>& able,
                                                   const std::set<ShardId>& busy,
                                                   const Ranks& ranks) const {
  if (!balances_) return {};
  std::optional<Placing> best;
  size_t most = 1;  // more would only change places
  for (const ClusterShard& shard : map.shards) {
    if (shard.leaves || busy.contains(shard.id)) continue;
    const size_t from = node(shard.primary()).leads;
    for (const Member& member : shard.record.active.members) {
      if (ranks.of(member.node) > ranks.of(shard.primary().node)) continue;
      const size_t to = node(member).leads;
      if (from <= to + most || std::ranges::find(able, member) == able.end()) continue;
      best = {shard.id, member};
      most = from - to;
    }
  }
  return best;
}

}  // namespace holdfast
