// Finds the users and settings of a Redis that its applications would miss at another server.
// Replication carries neither.
#pragma once

#include <string>
#include <vector>

#include "base/status.h"
#include "resp/protocol/resp_client.h"

namespace holdfast {

// Each gives the commands that make `ours` behave as `theirs` does, or fails if a server refuses
// to tell.
Result<std::vector<std::string>> missing_users(RespClient& theirs, RespClient& ours);
Result<std::vector<std::string>> missing_settings(RespClient& theirs, RespClient& ours);

}  // namespace holdfast
