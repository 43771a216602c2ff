// See machine_layout.h.
#include "node/machine/machine_layout.h"

#include <fmt/format.h>

#include <filesystem>
#include <set>

#include "base/log.h"
#include "base/text/parse_number.h"
#include "node/belonging/kept_commits.h"
#include "node/belonging/label.h"
#include "server/gateways/shared_keeper.h"

namespace holdfast {
namespace {

constexpr std::string_view kMachinePrefix = "machine-";

std::string conversion_in(const std::string& data_dir) { return data_dir + "/converting"; }

// For how many processes this entry of data.dir is; 0: it is not part of a store.
uint32_t processes_of_entry(std::string_view name) {
  if (name == "wal" || name == "data" || name == "CURRENT") return 1;  // CURRENT: engine rocks
  uint32_t processes = 0;
  const bool is_machine =
      name.starts_with(kMachinePrefix) &&
      parse_number(name.substr(kMachinePrefix.size()), &processes) == std::errc();
  return is_machine ? processes : 0;
}

Status move_durably(Disk& disk, const std::filesystem::path& from,
                    const std::filesystem::path& to) {
  Status status = disk.rename(from, to);
  if (status.ok()) status = disk.sync_directory(to.parent_path());
  return status.ok() ? disk.sync_directory(from.parent_path()) : status;
}

Status move_stores(Disk& disk, const std::filesystem::path& from, const std::filesystem::path& to) {
  const Result<std::vector<std::string>> names = disk.list(from);
  if (!names.ok()) return names.status();
  Status status = disk.make_directory(to);
  for (const std::string& name : names.value()) {
    if (status.ok() && (processes_of_entry(name) != 0 || name == SharedKeeper::kFileName ||
                        name == SharedKeeper::kUpdatesName || name == Label::kFileName ||
                        name == KeptCommits::kFileName)) {
      status = move_durably(disk, from / name, to / name);
    }
  }
  return status;
}

Status keep_previous(Disk& disk, const std::string& data_dir, const std::string& old) {
  for (int number = 1;; ++number) {
    const std::string path = fmt::format("{}/previous-{}", data_dir, number);
    if (disk.exists(path)) continue;
    log_warning("the old stores are no longer used, and can be removed", {{"directory", path}});
    return move_durably(disk, old, path);
  }
}

}  // namespace

std::string stores_in(const std::string& data_dir, uint32_t processes) {
  return processes == 1 ? data_dir : fmt::format("{}/{}{}", data_dir, kMachinePrefix, processes);
}

Result<uint32_t> processes_of_stores(Disk& disk, const std::string& data_dir) {
  if (!disk.exists(data_dir)) return 0U;
  const Result<std::vector<std::string>> names = disk.list(data_dir);
  if (!names.ok()) return names.status();
  std::set<uint32_t> found;
  for (const std::string& name : names.value()) found.insert(processes_of_entry(name));
  found.erase(0);
  if (found.size() <= 1) return found.empty() ? 0 : *found.begin();
  return Status::invalid(
      fmt::format("data.dir {} has stores for {} processes; move all but one set elsewhere (the "
                  "files wal and data are one, and each directory machine-N is one)",
                  data_dir, fmt::join(found, " and ")));
}

uint32_t remembered_processes(Disk& disk, const std::string& data_dir) {
  const std::string work = conversion_in(data_dir);
  for (const std::string& place : {work + "/verified", work + "/placing", data_dir}) {
    const Result<uint32_t> found = processes_of_stores(disk, place);
    if (found.ok() && found.value() != 0) return found.value();
  }
  return 0;
}

std::vector<std::string> store_directories(const std::string& data_dir, uint32_t processes) {
  if (processes <= 1) return {data_dir};
  const std::string stores = stores_in(data_dir, processes);
  std::vector<std::string> all = {stores + "/coordinator"};
  for (uint32_t node = 1; node <= processes; ++node) {
    all.push_back(fmt::format("{}/node-{}", stores, node));
  }
  return all;
}

// Every version makes a new store as the file wal.new, and removes only an empty directory of that
// name. A directory named wal would stop the versions that do know several processes, too.
Status guard_stores(Disk& disk, const std::string& data_dir, uint32_t processes) {
  constexpr std::string_view kText =
      "The data here is for machine.processes above 1. This directory keeps versions of Holdfast\n"
      "without that option from starting empty. Before a downgrade, start once with\n"
      "machine.processes: 1.\n";
  const std::string guard = data_dir + "/wal.new", readme = guard + "/README";
  std::error_code error;
  if (processes == 1) {
    if (std::filesystem::is_directory(guard, error)) std::filesystem::remove_all(guard, error);
    return {};  // the engine reports what is still in its way
  }
  if (disk.exists(readme)) return {};
  (void)disk.remove(guard);  // a file that a crash has left
  const Status made = disk.make_directory(guard);
  return made.ok() ? disk.replace_file(readme, kText) : made;
}

// The coordinator creates its directory afterwards, so that one marks the set as complete.
Status make_node_directories(Disk& disk, const std::string& stores, uint32_t processes) {
  const bool complete = disk.exists(stores + "/coordinator");
  for (uint32_t node = 1; node <= processes; ++node) {
    const std::string path = fmt::format("{}/node-{}", stores, node);
    if (complete && !disk.exists(path)) {
      return Status::corrupt(path +
                             " is missing; put it back, or restore a backup into a new data.dir");
    }
    if (const Status made = disk.make_directory(path); !made.ok()) return made;
  }
  return {};
}

bool has_conversion(Disk& disk, const std::string& data_dir) {
  return disk.exists(conversion_in(data_dir));
}

Result<std::string> begin_conversion(Disk& disk, const std::string& data_dir) {
  const std::string path = conversion_in(data_dir) + "/new";
  if (const Status made = disk.make_directory(path); !made.ok()) return made;
  return path;
}

Status commit_conversion(Disk& disk, const std::string& data_dir) {
  const std::string work = conversion_in(data_dir);
  return move_durably(disk, work + "/new", work + "/verified");
}

Status finish_conversion(Disk& disk, const std::string& data_dir) {
  const std::string work = conversion_in(data_dir);
  const std::string verified = work + "/verified", placing = work + "/placing", old = work + "/old";
  Status status;
  if (disk.exists(verified)) {
    status = move_stores(disk, data_dir, old);
    if (status.ok()) status = move_durably(disk, verified, placing);
  }
  if (status.ok() && disk.exists(placing)) status = move_stores(disk, placing, data_dir);
  if (status.ok() && disk.exists(old)) status = keep_previous(disk, data_dir, old);
  if (!status.ok()) return status;
  std::error_code error;
  std::filesystem::remove_all(work, error);
  return error ? Status::from_errno("remove " + work, error.value()) : Status();
}

}  // namespace holdfast
