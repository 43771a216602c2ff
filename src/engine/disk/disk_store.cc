// See disk_store.h.
#include "engine/disk/disk_store.h"

#include <algorithm>

#include "base/mutant.h"
#include "engine/disk/new_store.h"

namespace holdfast::disk {
namespace {

// A format that was interrupted between its two renames is finished: the store never was in use.
// Whether that is so, the new WAL file tells: it has the data file's identity.
Status prepare(Disk& disk, const std::string& directory, uint64_t wal_blocks, uint64_t first_blocks,
               Random& random) {
  const std::string wal = store_path(directory, 0), data = store_path(directory, 1);
  const bool has_wal = disk.exists(wal), has_data = disk.exists(data);
  if (has_wal && has_data) return {};
  if (has_data && disk.exists(wal + ".new")) {
    const Status renamed = disk.rename(wal + ".new", wal);
    return renamed.ok() ? disk.sync_directory(directory) : renamed;
  }
  if (has_wal || has_data) {
    return Status::corrupt((has_wal ? wal : data) + " is there, but " + (has_wal ? data : wal) +
                           " is not: bring it back. A store is never formatted over another");
  }
  for (const auto& step : new_store_steps(disk, directory, wal_blocks, first_blocks, random)) {
    if (Status status = step(); !status.ok()) return status;
  }
  return {};
}

// Reads one copy; nothing when it is not a valid superblock. An unreadable block counts as that.
Result<std::optional<Superblock>> read_copy(File& file, int slot, int copy, bool* written) {
  AlignedBuffer block(kBlock);
  *written = true;
  if (!file.read_at(superblock_offset(slot), block.span()).ok()) {
    return std::optional<Superblock>();
  }
  *written = std::any_of(block.span().begin(), block.span().end(), [](char c) { return c != 0; });
  return decode_superblock(block.span(), slot, copy);
}

Status read_superblocks(DiskStore& store) {
  std::optional<Superblock> slots[2];
  std::optional<StoreUuid> uuid;
  uint32_t format = 0;
  for (int slot = 0; slot < 2; ++slot) {
    for (int copy = 0; copy < 2; ++copy) {
      File& file = copy == 0 ? *store.wal : *store.data;
      bool written = false;
      Result<std::optional<Superblock>> read = read_copy(file, slot, copy, &written);
      if (!read.ok())
        return {read.status().code(), store.directory + ": " + read.status().message()};
      const std::optional<Superblock>& found = read.value();
      if (!found && written) {
        store.damaged.push_back(store_path(store.directory, copy) + " at " +
                                std::to_string(superblock_offset(slot)));
      }
      if (!found) continue;
      if (uuid.value_or(found->uuid) != found->uuid) {
        return Status::corrupt(store.directory +
                               ": its wal and data files belong to different stores");
      }
      uuid = found->uuid;
      format = std::max(format, found->format);
      std::optional<Superblock>& best = slots[slot];
      if (!best || best->sequence < found->sequence) best = found;
    }
  }
  if (mutant(Mutant::kFormatDamaged) && !slots[0] && !slots[1]) return {};
  if (!slots[0] && !slots[1]) {
    return Status::corrupt(store.directory + ": no superblock is whole: not a store, or destroyed");
  }
  const bool first = slots[0] && (!slots[1] || slots[0]->sequence > slots[1]->sequence);
  store.superblock = *slots[first ? 0 : 1];
  store.superblock.format = format;  // set_format() may have reached only some copies.
  const std::optional<Superblock>& other = slots[first ? 1 : 0];
  if (other && other->sequence + 1 == store.superblock.sequence) store.older = other;
  return {};
}

// The newest valid state. Its two copies were written before anything rested on it.
Status read_hard_states(DiskStore& store) {
  AlignedBuffer blocks(kHardStateSlots * kBlock);
  for (uint64_t slot = 0; slot < kHardStateSlots; ++slot) {
    const auto block = blocks.span().subspan(slot * kBlock, kBlock);
    if (!store.wal->read_at(kHardStateOffset + slot * kBlock, block).ok()) continue;
    const auto found = decode_hard_states(block, store.superblock.uuid, slot);
    if (found && found->sequence > store.hard_states.sequence) store.hard_states = *found;
  }
  const bool used = store.superblock.checkpoint.wal.generation > 0;
  if (used && store.hard_states.generation < store.superblock.checkpoint.wal.generation) {
    return Status::corrupt(store.directory + ": the record of this store's votes is damaged");
  }
  return {};
}

Result<DiskStore> read_all(Disk& disk, const std::string& directory, OpenMode mode) {
  DiskStore store;
  store.directory = directory;
  for (const int copy : {0, 1}) {
    Result<std::unique_ptr<File>> file = disk.open(store_path(directory, copy), mode);
    if (!file.ok()) return file.status();
    (copy == 0 ? store.wal : store.data) = std::move(file.value());
  }
  Status status = read_superblocks(store);
  if (status.ok()) status = read_hard_states(store);
  if (!status.ok()) return status;
  return store;
}

}  // namespace

Result<DiskStore> open_disk_store(Disk& disk, const std::string& directory, uint64_t wal_blocks,
                                  Random& random, uint64_t first_blocks) {
  Status status = disk.make_directory(directory);
  if (status.ok()) status = prepare(disk, directory, wal_blocks, first_blocks, random);
  if (!status.ok()) return status;
  return read_all(disk, directory, {.direct = true, .exclusive = true});
}

Result<DiskStore> inspect_disk_store(Disk& disk, const std::string& directory) {
  return read_all(disk, directory, {.read_only = true, .direct = true, .exclusive = true});
}

}  // namespace holdfast::disk
