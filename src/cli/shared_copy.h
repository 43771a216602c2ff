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

// The state without its key, and without remarks other than those on passwords. kNotFound: the
// server is too old to share anything. kInvalid: the user may not ask.
Result<SharedState> ask_shared(RespClient& server);
size_t count_settings(const SharedState& state);  // Remarks do not count.
// Returns `state` with the revocations of `later`. A user that loses a password by them gets those
// that it has in `later`.
SharedState without_revoked(SharedState state, const SharedState& later);
// A line for each user whose logins put_shared() would change. It changes nothing.
Result<std::vector<std::string>> login_changes(const SharedState& state, RespClient& server);
// Sets each user and setting at the one of `primaries` that decides on them. Other users and
// settings stay. The password of these connections stays valid, and none that is revoked here or
// there comes back. Returns a line for each change that was refused for good.
Result<std::vector<std::string>> put_shared(const SharedState& state,
                                            std::span<const std::unique_ptr<RespClient>> primaries);

}  // namespace holdfast
