// Recovery: makes an OpenStore of what is in a directory, for DiskEngine. The order: what was
// promised, what the checkpoint holds, what the log adds; then a new generation of the log, on
// stable media before anything is served, so that what this recovery cut can never come back (D11).
// What cannot be proven whole is refused with what and where, never guessed.
#pragma once

#include "engine/disk/open_store.h"

namespace holdfast::disk {

// Gives the store that is ready for writes. `random` gives a new one its identity. With a shard in
// `salvaged`, the store gives up what `how` says, as in Engine::salvage.
Result<std::unique_ptr<OpenStore>> recover_store(Reactor& reactor, Disk& disk, Random& random,
                                                 const std::string& directory,
                                                 const DiskEngineOptions& options,
                                                 std::optional<ShardId> salvaged, Salvage how);
// Drops the entries that the checkpoints cover, and gives the shards as Engine::open does.
std::vector<RecoveredShard> recovered_shards(OpenStore& store);

}  // namespace holdfast::disk
