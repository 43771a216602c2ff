// GroupStatus: the members of a group and how far each one is, for `holdfast status`.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "resp/protocol/resp_client.h"

namespace holdfast {

struct GroupStatus {
  struct Row {
    int64_t node = 0;
    std::string role;  // primary, replica, learner or down
    std::string address;
    // Only the primary knows these. Negative: unknown.
    int64_t behind = -1;  // committed entries that are not on the member's disk
    int64_t silent_ms = -1;
  };

  int64_t primary = 0;  // 0: there is none
  std::vector<Row> members;
  std::string primary_info;  // its INFO replication
};

// Asks the primary, or else this member. Empty for a server that is not in a group.
std::optional<GroupStatus> ask_group_status(RespClient& member);
std::string format_group(const GroupStatus& group);
std::string group_json(const GroupStatus& group);

}  // namespace holdfast
