// See new_store.h.
#include "engine/disk/new_store.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "engine/disk/disk_store.h"

namespace holdfast::disk {
namespace {

constexpr uint64_t kZeroBytes = 4 << 20;

// What the steps share.
struct NewStore {
  Disk& disk;
  const std::string directory;
  const Superblock superblock;
  const uint64_t first_bytes;  // of the WAL file
  const AlignedBuffer zeros{kZeroBytes};
  std::unique_ptr<File> file = {};  // that is being made

  std::string path(int copy) const { return store_path(directory, copy); }
  std::string new_path(int copy) const { return path(copy) + ".new"; }
  Status begin_file(int copy, uint64_t written);
  Status end_file(int copy, uint64_t written, uint64_t size);
  Status clean_up_after(const Status& status);
};

Status NewStore::begin_file(int copy, uint64_t written) {
  HF_ASSERT(file == nullptr);
  const std::string name = new_path(copy);
  if (disk.exists(name)) (void)disk.remove(name);  // of an attempt that a crash ended
  Result<std::unique_ptr<File>> opened =
      disk.open(name, {.create = true, .direct = true, .exclusive = true});
  if (!opened.ok()) return opened.status();
  file = std::move(opened.value());
  return file->reserve(written);  // a device that is too small says so at once
}

Status NewStore::end_file(int copy, uint64_t written, uint64_t size) {
  HF_ASSERT(file != nullptr);
  const std::unique_ptr<File> ended = std::move(file);
  AlignedBuffer block(kBlock);
  encode_superblock(superblock, copy, block.span());
  Status status = size > written ? ended->truncate(size) : Status();
  if (status.ok()) status = ended->write_at(superblock_offset(superblock.slot()), block.span());
  return status.ok() ? ended->sync() : status;
}

// After an error, what was written goes, and the option that helps is named.
Status NewStore::clean_up_after(const Status& status) {
  if (status.ok()) return status;
  file = nullptr;
  for (const int copy : {0, 1}) {
    if (disk.exists(new_path(copy))) (void)disk.remove(new_path(copy));
  }
  if (status.code() != Code::kNoSpace) return status;
  return {Code::kNoSpace, "no room for a new store in " + directory + ": its log begins with " +
                              std::to_string(first_bytes >> 20) +
                              " MB. Give it a larger device, or set engine.wal_bytes lower (" +
                              status.message() + ")"};
}

// Zeros are written, not left out: the first write to a hole would make the file system change its
// own metadata while a reply waits.
void add_file_steps(const std::shared_ptr<NewStore>& store, int copy, uint64_t written,
                    uint64_t size, StoreSteps* steps) {
  const auto add = [&](const auto& step) {
    steps->emplace_back([store, step] { return store->clean_up_after(step()); });
  };
  add([=] { return store->begin_file(copy, written); });
  for (uint64_t at = 0; at < written; at += kZeroBytes) {
    const uint64_t bytes = std::min(written - at, kZeroBytes);
    add([=] { return store->file->write_at(at, store->zeros.span().first(bytes)); });
  }
  add([=] { return store->end_file(copy, written, size); });
}

}  // namespace

StoreSteps new_store_steps(Disk& disk, const std::string& directory, uint64_t wal_blocks,
                           uint64_t first_blocks, Random& random) {
  log_info("making a new store", {{"directory", directory}, {"wal_mb", wal_blocks * kBlock >> 20}});
  Superblock superblock;
  superblock.uuid = {random.next(), random.next()};
  superblock.sequence = 1;
  superblock.wal_blocks = wal_blocks;
  superblock.checkpoint.wal.chain = superblock.uuid.low;
  const uint64_t written = kRegionOffset + std::min(first_blocks, wal_blocks) * kBlock;
  const std::shared_ptr<NewStore> store(new NewStore{disk, directory, superblock, written});
  StoreSteps steps;
  add_file_steps(store, 0, written, kRegionOffset + wal_blocks * kBlock, &steps);
  add_file_steps(store, 1, kRegionOffset, kRegionOffset, &steps);
  const auto sync_names = [store] { return store->disk.sync_directory(store->directory); };
  steps.emplace_back(sync_names);
  for (const int copy : {1, 0}) {
    steps.emplace_back([=] {
      const Status renamed = store->disk.rename(store->new_path(copy), store->path(copy));
      return renamed.ok() ? sync_names() : renamed;
    });
  }
  return steps;
}

StoreSteps filled_store_steps(Disk& disk, const std::string& directory, uint64_t wal_bytes,
                              Random& random) {
  StoreSteps steps =
      new_store_steps(disk, directory, wal_bytes / kBlock, kFirstFilledBytes / kBlock, random);
  steps.emplace_front([&disk, directory, wal_bytes]() -> Status {
    const DiskRoom room = disk.room(directory);
    if (room.bytes == 0 || room.free_bytes >= wal_bytes) return {};
    return {Code::kNoSpace, "its log takes " + std::to_string(wal_bytes >> 20) + " MB, and " +
                                std::to_string(room.free_bytes >> 20) + " MB are free"};
  });
  return steps;
}

}  // namespace holdfast::disk
