// StoreFiles: the two files of an open store, which all of its parts read and write.
//
// Invariant: the first failed write ends everything: all later calls complete with an error (D4).
#pragma once

#include "base/mutant.h"
#include "base/reactor/reactor.h"
#include "engine/disk/disk_store.h"

namespace holdfast::disk {

using Done = Engine::Done;

struct StoreFiles {
  // Copy 0 of a superblock lies in the file of the log, copy 1 in the data file.
  File& file(int copy) const { return copy == 0 ? *wal : *data; }
  BlockWriter& writer(int copy) const { return copy == 0 ? *wal_writer : *data_writer; }
  // Opens that file for recovery, which waits for each of its writes.
  Result<std::unique_ptr<File>> open_write_through(int copy) const {
    return disk.open(store_path(directory, copy), {.direct = true, .write_through = true});
  }

  // Takes the result of a write, and keeps the first failure.
  void note(const Status& status) {
    if (!status.ok() && failure.ok()) failure = status;
  }
  // After a failure, completes `done` with kPoisoned.
  bool refused(const Done& done) {
    if (mutant(Mutant::kRetryFailedFlush)) failure = {};
    if (failure.ok()) return false;
    reactor.post([done, reason = failure.message()] {
      done({Code::kPoisoned, "an earlier write failed: " + reason});
    });
    return true;
  }
  Status with_place(Status status) const {
    if (status.ok()) return status;
    return {status.code(), "store " + directory + ": " + status.message()};
  }

  Reactor& reactor;
  Disk& disk;
  const std::string directory;
  const StoreUuid uuid;
  std::unique_ptr<File> wal, data;
  BootTime last_write_at = {};
  std::unique_ptr<BlockWriter> wal_writer = {}, data_writer = {};  // null during recovery
  Status failure = {};
};

inline StoreFiles take_files(Reactor& reactor, Disk& disk, DiskStore& store) {
  return {reactor,
          disk,
          store.directory,
          store.superblock.uuid,
          std::move(store.wal),
          std::move(store.data)};
}

}  // namespace holdfast::disk
