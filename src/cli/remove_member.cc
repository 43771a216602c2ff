// See remove_member.h.
#include "cli/remove_member.h"

#include <algorithm>
#include <vector>

#include "cli/wait.h"

namespace holdfast {

// That entry is in the primary's log, at `last` or before.
Status MemberChanges::is_committed(const Roster& roster) {
  if (!roster.is_from_primary) return Status::unavailable("an election is under way");
  std::string state = std::to_string(roster.epoch);
  for (const Roster::Member& member : roster.members)
    state += member.store + (member.votes ? "+" : "-");
  if (roster.commit >= entries_.try_emplace(state, roster.last).first->second) return {};
  return Status::unavailable("the change of members is not committed");
}

Status MemberChanges::remove(const Survey& group, int64_t node) {
  HF_ASSERT(group.leader != nullptr);
  const std::vector<Roster::Member>& members = group.roster.members;
  const auto member = std::ranges::find(members, node, &Roster::Member::node);
  if (member == members.end()) return is_committed(group.roster);
  size_t others = 0;
  std::vector<int64_t> running;
  for (const Roster::Member& other : members) {
    if (other.node == node || !other.votes) continue;
    ++others;
    if (other.is_connected) running.push_back(other.node);
  }
  const std::string number = std::to_string(node);
  if (running.size() <= others / 2) {
    return Status::invalid("without node " + number +
                           ", no majority of the members would be running; start them first");
  }
  const Result<RespValue> answer =
      group.roster.told_by == node
          ? group.leader->ask_ok({"SHARD", "HANDOVER", std::to_string(running.front())})
          : group.leader->ask_ok({"SHARD", "REMOVEMEMBER", number, member->store});
  if (answer.status().code() == Code::kDenied) return answer.status();
  // While its members or its primary change, a group refuses orders with a plain ERR.
  return Status::unavailable(answer.ok() ? "node " + number + " is still a member"
                                         : answer.status().message());
}

Status remove_member(ShardFinder& finder, int64_t node) {
  MemberChanges changes;
  bool was_member = false;
  return Wait("the member to be removed", {.min_pause_ms = 100}).until([&] {
    const Result<Survey> group = finder.ask_leader(Survey::Shape::kGroup);
    if (!group.ok()) return group.status();
    was_member = was_member || group.value().roster.has(node);
    if (was_member) return changes.remove(group.value(), node);
    return Status::invalid("node " + std::to_string(node) + " is not a member of this group");
  });
}

}  // namespace holdfast
