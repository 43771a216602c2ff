// Makes the two files of a new store (disk_store.h) in steps. Each step waits for the device for
// one write of a few megabytes, or for one flush, so a node that is serving can take one in each
// turn.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <string>

#include "base/io/disk.h"
#include "base/random.h"

namespace holdfast::disk {

// The steps run in their order, until one fails. The disk outlives them.
using StoreSteps = std::deque<std::function<Status()>>;

// The first `first_blocks` of the log get their room at once. REQUIRES: the directory exists.
StoreSteps new_store_steps(Disk& disk, const std::string& directory, uint64_t wal_blocks,
                           uint64_t first_blocks, Random& random);

// A log that is filled while it is used (DiskEngineOptions::fills_wal) begins with so much.
inline constexpr uint64_t kFirstFilledBytes = 4 << 20;
// Gives the steps for such a store. The first one fails with kNoSpace if the whole log would not
// fit.
StoreSteps filled_store_steps(Disk& disk, const std::string& directory, uint64_t wal_bytes,
                              Random& random);

}  // namespace holdfast::disk
