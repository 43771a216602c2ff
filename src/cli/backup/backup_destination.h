// BackupDestination: where `holdfast backup` writes. It is a plain directory (backup_files.h), or
// an archive (archive_writer.h).
//
// Threads: the main one calls everything but new_sink(), problem() and is_full(), which are for
// any.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "base/io/disk.h"
#include "base/status.h"
#include "cli/backup/backup_files.h"
#include "cli/backup/backup_origin.h"
#include "cli/backup/backup_shared.h"
#include "cli/backup/part_sink.h"

namespace holdfast {

class BackupDestination {
 public:
  virtual ~BackupDestination() = default;

  // Becomes its only writer, and removes unfinished parts. kUnavailable: that may work later.
  // A destination that this would change for good first asks whose backup it is to take.
  using AskOrigin = std::function<Result<BackupOrigin>()>;
  virtual Status open(const AskOrigin& ask_origin) = 0;
  // The directory for the small files: the list of shards, the origin, and the shared state.
  virtual const std::string& directory() const = 0;
  // What can be restored from it now. kInvalid: nothing.
  virtual Result<FoundBackup> find() = 0;
  // Whether find() names the part in that directory although some of its files are missing.
  virtual bool has_gaps(const std::string& /*part*/) const { return false; }
  virtual std::unique_ptr<PartSink> new_sink() = 0;
  virtual void remove(const BackupPart& part) = 0;
  // Removes the shared states that only moments before `oldest_ms` need.
  virtual void prune_shared(int64_t oldest_ms) = 0;

  // Is called several times a second. An error ends the backup.
  virtual Status work() { return {}; }
  // Says why it has taken nothing for a while. Then nothing is to be read from the server either,
  // whose alerts would otherwise take the backup for up to date.
  virtual Status problem() const { return {}; }
  // Whether the sinks have to wait.
  virtual bool is_full() const { return false; }
  // Afterwards, find() shows all that the sinks were given. kUnavailable: that may work later.
  virtual Status flush() { return {}; }
  // Flushes for the last time.
  virtual Status close() { return {}; }
};

class BackupDirectory final : public BackupDestination {
 public:
  BackupDirectory(Disk& disk, std::string path) : disk_(disk), path_(std::move(path)) {}

  Status open(const AskOrigin&) override {
    if (const Status made = disk_.make_directory(path_); !made.ok()) return made;
    auto lock = disk_.open(path_ + "/lock", {.create = true, .exclusive = true});
    if (!lock.ok()) return Status::io(lock.status().message());
    lock_ = std::move(lock.value());
    remove_unfinished(disk_, path_);
    return {};
  }
  const std::string& directory() const override { return path_; }
  Result<FoundBackup> find() override { return find_backup(disk_, path_); }
  std::unique_ptr<PartSink> new_sink() override { return std::make_unique<PartFiles>(disk_); }
  void remove(const BackupPart& part) override { remove_part(disk_, part); }
  void prune_shared(int64_t oldest_ms) override { holdfast::prune_shared(disk_, path_, oldest_ms); }

 private:
  Disk& disk_;
  const std::string path_;
  std::unique_ptr<File> lock_;
};

}  // namespace holdfast
