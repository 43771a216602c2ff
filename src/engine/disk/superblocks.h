// Superblocks: the newest superblock of an open store and the one before it, and the format that
// they name. Recovery mends them, Checkpointer writes the next one, and Scrub reads them again.
//
// Invariant: the second copy of a superblock is written when the first is on stable media, and the
// superblock of a checkpoint counts only when both were read back.
#pragma once

#include "engine/disk/store_files.h"

namespace holdfast::disk {

class Superblocks {
 public:
  Superblocks(StoreFiles& files, const DiskStore& found);

  const Superblock& newest() const { return newest_; }
  const std::optional<Superblock>& older() const { return older_; }
  // Where the older superblock's checkpoint begins to replay.
  WalPosition older_wal() const;

  StoreFormat format() const { return format_; }
  // As Engine::set_format.
  Status set_format(StoreFormat format);

  // Writes the next superblock, which is the newest when `done` says ok. REQUIRES: all that it
  // names is on stable media, and no other one is being written.
  void write(const CheckpointPointer& pointer, uint64_t wal_blocks, uint64_t durable_block,
             const Done& done);
  // Compares all copies with what the device has.
  void check(const Done& done);

  // --- for recovery; these wait for the device ---
  // Writes a copy of the newest superblock again if it is missing.
  Status complete();
  // The log was cut at `block`.
  Status lower_durable(uint64_t block);
  // Replaces both superblocks by ones without a checkpoint, whose log begins there.
  Status reset(const WalPosition& begin);

 private:
  Status write_format(Superblock& superblock, StoreFormat format);
  void write_copies(const Superblock& superblock, int first, const Done& done);
  void compare_copies(const Superblock& superblock, int first, const Done& done);
  Status write_through(int copy);
  Status write_next();

  StoreFiles& files_;
  Superblock newest_;
  std::optional<Superblock> older_;
  StoreFormat format_;  // the highest that any superblock has
};

}  // namespace holdfast::disk
