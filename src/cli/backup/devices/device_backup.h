// DeviceBackup: the part of `holdfast backup` that copies WAL devices and volumes. It runs a
// DeviceRecorder for each, and keeps the list of their copies (device_index.h).
//
// Threads: the backup's main one.
#pragma once

#include <cstdint>
#include <future>
#include <list>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/clock.h"
#include "cli/backup/backup_commands.h"
#include "cli/backup/backup_destination.h"
#include "cli/backup/devices/device_recorder.h"

namespace holdfast {

class DeviceBackup {
 public:
  // All references outlive it.
  DeviceBackup(Disk& disk, const BackupCommand& command, BackupDestination& destination,
               ShardFinder& finder, const Credentials& credentials);

  // Takes the devices that the server has now. REQUIRES: the destination is open.
  Status note(const BackupOrigin& origin);
  // Is called several times a second. An error ends the backup.
  Status work();
  // The first moment that all devices have, apart from those that are left out; -1: none yet.
  int64_t first_moment() const;
  uint64_t bytes() const;
  // Removes the copies that only moments before `oldest_ms` need.
  void prune(int64_t oldest_ms);
  // Brings the whole copies up to the present. An error says why a single backup lacks a device.
  Status finish();
  // Deletes the objects that are still to be deleted. REQUIRES: the backup has not failed.
  Status tidy_up();

 private:
  struct Recording {
    std::unique_ptr<DeviceRecorder> recorder;
    DeviceCopy copy;  // as the recorder has last told it
    int64_t begun_ms = 0;
    bool is_announced = false;
  };
  struct Tries {
    int count = 0;
    MonoTime next_at = {};
    std::string told = {};  // why it was left out
  };

  Status load();
  void start_if_needed(const DeviceName& device);
  void start(const DeviceName& device);
  Status collect();
  Status ended(const DeviceName& device, const Status& why);
  void mark_gone(const DeviceName& device);
  bool is_recorded(const DeviceCopy& copy) const;
  Status save();
  Status sweep();

  Disk& disk_;
  const BackupCommand& command_;
  BackupDestination& destination_;
  const std::unique_ptr<ObjectStore> store_;
  const DeviceRecorder::Work work_;
  bool is_loaded_ = false;
  std::vector<DeviceName> devices_;
  std::map<std::string, Tries> tries_;  // by DeviceName::text()
  DeviceCopies copies_;
  std::string saved_;  // what the file has
  uint64_t last_run_ = 0;
  bool has_garbage_ = false;  // The store may have objects of no copy.
  MonoTime sweeps_at_;        // The store is left alone until then.
  Status failure_;
  // The recordings and the sweeper come last, because their threads use the store.
  std::list<Recording> recordings_;  // the oldest first
  std::future<void> sweeper_;
};

}  // namespace holdfast
