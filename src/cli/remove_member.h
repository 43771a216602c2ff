// Takes a node out of the members of a group, without a pause for clients.
#pragma once

#include <map>
#include <string>

#include "cli/shard_finder.h"

namespace holdfast {

// Each function is repeated with a new survey for as long as it fails with kUnavailable.
class MemberChanges {
 public:
  // Succeeds when the entry that made these members is committed.
  Status is_committed(const Roster& roster);
  // Gives the order that is due; a primary hands over first. kInvalid: the others could not serve
  // without the node. REQUIRES: the survey has a leader.
  Status remove(const Survey& group, int64_t node);

 private:
  // For each epoch and set of members, the last entry when they were first seen.
  std::map<std::string, int64_t> entries_;
};

// Returns when the removal is committed. kInvalid also means that the node is not a member.
Status remove_member(ShardFinder& finder, int64_t node);

}  // namespace holdfast
