// How the tools carry shared users and settings (resp/shared_state.h) from one server to another.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "base/io/disk.h"
#include "base/status.h"
#include "resp/protocol/resp_client.h"
#include "resp/shared_state.h"

namespace holdfast {

// --- between data directories ---

// The newest state in these stores; of revision 0 if they have none.
Result<SharedState> newest_shared(Disk& disk, std::span<const std::string> stores);
// Gives that state to the stores `to`. REQUIRES: no server runs on them.
Status copy_shared(Disk& disk, std::span<const std::string> from, std::span<const std::string> to);

// --- between running servers ---

// The state without its key. kNotFound: the server is too old to share anything. kInvalid: the user
// may not ask.
Result<SharedState> ask_shared(RespClient& server);
// Sets each user and setting at the one of `primaries` that decides on them. Other users and
// settings stay. Returns a line for each that was refused.
Result<std::vector<std::string>> put_shared(const SharedState& state,
                                            std::span<const std::unique_ptr<RespClient>> primaries);

}  // namespace holdfast
