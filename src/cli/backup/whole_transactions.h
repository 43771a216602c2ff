// How a restore keeps transactions over several shards whole, although each shard logs its half at
// another time (docs/internals/ONDISK.md, "The log of a backup").
//
// A transaction is restored if its decision is. Shards that have only pledged it by then get the
// commands of their pledges. Where inexact clocks put a step before its cause, a log ends earlier.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "base/io/disk.h"
#include "base/status.h"
#include "cli/backup/backup_files.h"

namespace holdfast {

// A moment that follows the start of a part more closely cannot be restored amid transactions.
inline constexpr int64_t kYoungPartMs = 100;

// What is restored of one part's log.
struct LogCut {
  Seq last = 0;         // entry
  std::string pledged;  // commands that follow it
};

// Gives a cut for each part. kNotFound: there are none near that moment.
// REQUIRES: the parts are those of parts_at(), and verified up to their last points.
Result<std::vector<LogCut>> cut_logs(Disk& disk, std::span<const BackupPart> parts,
                                     int64_t moment_ms);

}  // namespace holdfast
