// Where the stores are in data.dir for each value of machine.processes, and how the stores for one
// value replace those for another.
//
//   machine.lock           held by the running server, once several processes were involved
//   wal, data              the store of one process
//   machine-N/             the stores of N processes: coordinator/, node-1/ ... node-N/
//   converting/new/        the stores for a new value, laid out like data.dir; not verified yet
//   converting/verified/   the same after verification. The old stores move to converting/old/
//   converting/placing/    the same after the old stores have moved. These move up to data.dir
//   previous-K/            the old stores at the end. Never read or removed by the server
//
// Invariant: after a crash at any point, finish_conversion() leaves either all of the old stores or
// all of the verified ones in data.dir.
#pragma once

#include <cstdint>
#include <string>

#include "base/io/disk.h"
#include "base/status.h"

namespace holdfast {

inline constexpr const char* kMachineLockFile = "machine.lock";

// The directory with the stores of that many processes.
std::string stores_in(const std::string& data_dir, uint32_t processes);
// For how many processes the stores are. 0: there are none. kInvalid: there are several sets.
Result<uint32_t> processes_of_stores(Disk& disk, const std::string& data_dir);

// Creates the directories of the nodes in machine-N. kCorrupt: one has gone missing.
Status make_node_directories(Disk& disk, const std::string& stores, uint32_t processes);

bool has_conversion(Disk& disk, const std::string& data_dir);
// Creates converting/new and returns its path.
Result<std::string> begin_conversion(Disk& disk, const std::string& data_dir);
// From here on the new stores count. REQUIRES: they are verified, and all processes have stopped.
Status commit_conversion(Disk& disk, const std::string& data_dir);
// Puts the stores of a committed conversion in place. Discards those of any other.
Status finish_conversion(Disk& disk, const std::string& data_dir);

}  // namespace holdfast
