// The files of an append-only log of Redis, in their order: the directory's manifest says so, or it
// is one file.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace holdfast {

// Every part of a backup (backup_files.h) has this manifest.
inline constexpr std::string_view kPartManifest =
    "file appendonly.aof.1.base.rdb seq 1 type b\n"
    "file appendonly.aof.1.incr.aof seq 1 type i\n";

// The names in a manifest; those of older parts are left out, which Redis is about to delete.
Result<std::vector<std::string>> read_manifest(std::string_view text);

// `path`: a dump or append-only file, a directory with a manifest, or Redis's dir with that in it.
// A dump is refused if an append-only log beside it is newer.
Result<std::vector<std::string>> files_of_redis(const std::string& path);

}  // namespace holdfast
