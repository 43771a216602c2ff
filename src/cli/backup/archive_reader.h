// ArchiveReader: finds out what an archive (archive_format.h) has, and unpacks parts of it.
#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/io/disk.h"
#include "cli/backup/archive_format.h"
#include "cli/backup/object_store.h"

namespace holdfast {

// Whether a backup at that place is an archive. A copy of one in a plain directory is one too.
bool is_archive(Disk& disk, const std::string& place);

class ArchiveReader {
 public:
  // The store outlives the reader. `place` is its name for people. The reader waits out the store's
  // failures, unless its caller does.
  enum class Retries : uint8_t { kHere, kByCaller };
  ArchiveReader(ObjectStore& store, std::string place, Retries retries)
      : store_(store), place_(std::move(place)), retries_(retries) {}

  // Reads the newest outline that is whole. An empty store has an empty one.
  Status open();
  const ArchiveOutline& outline() const { return outline_; }
  uint64_t last_pack() const { return last_pack_; }
  // These are what the store has listed.
  const std::vector<ObjectName>& manifests() const { return manifests_; }
  const std::vector<ObjectName>& packs() const { return packs_; }
  const std::vector<ObjectName>& marks() const { return marks_; }
  // The writer of the newest manifest; writer 0 if there is none.
  ArchiveWriterId newest_writer() const;
  // Not ok: the archive once had newer moments than the outline, or may have had.
  Status damage() const { return damage_.empty() ? Status() : damaged_after(newest_ms(), damage_); }

  // Writes the small files into a directory, which then reads like that of a plain backup.
  enum class Shared : uint8_t { kAll, kNewest };
  Status unpack_files(Disk& disk, const std::string& directory, Shared shared) const;
  // Does so for these parts of outline().backup(), each up to its first point that is `enough`.
  // The parts get their new directories.
  Status unpack_parts(Disk& disk, const std::string& directory, std::vector<BackupPart>& parts,
                      const std::function<bool(const BackupPoint&)>& enough);
  // Reads every pack that the part needs. Packs that an earlier call has checked are passed over.
  Status verify(const BackupPart& part);

 private:
  using Records = std::vector<ArchiveRecord>;
  // Stops at the first object that cannot be used, and when `take` returns false.
  Status visit(std::string_view folder, std::span<const ObjectName> objects,
               const std::function<bool(const ObjectName&, const Records&)>& take);
  Status list();
  Status read_manifest();
  Status read_newer_packs(const ArchiveWriterId& writer);
  const ArchiveOutline::Part& outline_of(const BackupPart& part) const;
  int64_t newest_ms() const;

  ObjectStore& store_;
  const std::string place_;
  const Retries retries_;
  std::vector<ObjectName> manifests_, packs_, marks_;
  bool lacks_newest_ = false;  // The last listing has left out the newest writer.
  ArchiveOutline outline_;
  uint64_t last_pack_ = 0;
  std::string damage_;
  std::set<uint64_t> verified_;  // numbers of packs
};

}  // namespace holdfast
