// Turns a part that follows moves into one that can be replayed as it is.
//
// Such a part has keys that the shard was still receiving, keys that it has given away, and notes
// "#EMPTY" where slots were emptied (docs/internals/ONDISK.md, "The log of a backup"). No command
// deletes a slot, so the commands on those keys are left out instead.
#pragma once

#include <cstdint>

#include "base/io/disk.h"
#include "base/status.h"
#include "cli/backup/backup_files.h"

namespace holdfast {

// Writes the files of `filtered`, which give the keys of part.slots and no others. They end with
// the entry `last`, or at that time. REQUIRES: the part is verified up to its last point.
Status filter_part(Disk& disk, const BackupPart& part, Seq last, int64_t last_ms,
                   const BackupPart& filtered);

}  // namespace holdfast
