// The shared users and settings in a backup's directory. Each time that they changed has a file:
//
//   shared/MS    CRC32C, and the SharedState without its key
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/io/disk.h"
#include "base/status.h"
#include "resp/shared_state.h"

namespace holdfast {

// Writes the state down as of that time, unless the newest file has it.
Status note_shared(Disk& disk, const std::string& directory, const SharedState& state,
                   int64_t now_ms);
// The newest state that is not later than that moment, or else the first. Nothing: there is none.
// The state lacks the passwords that were revoked later; see without_revoked().
Result<std::optional<SharedState>> shared_at(Disk& disk, const std::string& directory,
                                             int64_t moment_ms);
Status verify_shared(Disk& disk, const std::string& directory);
// Removes the files that only moments before `oldest_ms` need.
void prune_shared(Disk& disk, const std::string& directory, int64_t oldest_ms);

}  // namespace holdfast
