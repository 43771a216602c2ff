// Where the stores are in data.dir for each value of machine.processes, and how the stores for one
// value replace those for another.
//
//   machine.lock           held by the running server, once several processes were involved
//   wal, data              the store of one process, with its shared.state
//   machine-N/             the stores of N processes: coordinator/, node-1/ ... node-N/
//   wal.new/README         beside machine-N. Versions that know only one process cannot make a
//                          new store then, so they do not start empty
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
#include <vector>

#include "base/io/disk.h"
#include "base/status.h"

namespace holdfast {

inline constexpr const char* kMachineLockFile = "machine.lock";

// The directory with the stores of that many processes.
std::string stores_in(const std::string& data_dir, uint32_t processes);
// For how many processes the stores are. 0: there are none. kInvalid: there are several sets.
Result<uint32_t> processes_of_stores(Disk& disk, const std::string& data_dir);
// The number of processes once an interrupted conversion is finished; 0 if it cannot be told.
uint32_t remembered_processes(Disk& disk, const std::string& data_dir);
// The directory of each store for that many processes.
std::vector<std::string> store_directories(const std::string& data_dir, uint32_t processes);
// Creates wal.new/README for several processes, and removes it for one.
Status guard_stores(Disk& disk, const std::string& data_dir, uint32_t processes);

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
