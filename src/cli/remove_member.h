// `holdfast remove` for a group: takes a node out of its members without a pause for clients.
#pragma once

#include "base/status.h"
#include "resp/protocol/resp_client.h"

namespace holdfast {

// Whether that server is a member of a group that has no coordinators.
bool is_in_group(const ServerChoice& server);

// Returns when the removal is committed. A primary hands over first. kInvalid: the node is not a
// member, or the others could not serve without it.
Status remove_member(const ServerChoice& server, int64_t node);

}  // namespace holdfast
