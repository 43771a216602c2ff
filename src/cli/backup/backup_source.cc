// See backup_source.h.
#include "cli/backup/backup_source.h"

#include <optional>

namespace holdfast {

Result<FoundBackup> BackupSource::find() {
  Result<FoundBackup> found = is_archive(disk_, place_) ? find_in_archive() : find_in_directory();
  return found.ok() || damage_.ok() ? found : damage_;
}

Result<FoundBackup> BackupSource::find_in_directory() {
  Result<FoundBackup> found = read_backup(disk_, place_);
  if (!found.ok()) return found;
  if (const std::string list = place_ + "/shards";
      found.value().shards.empty() && disk_.exists(list)) {
    return Status::corrupt(list + " is damaged: take that file from a copy of the backup");
  }
  for (const BackupFlaw& flaw : found.value().flaws) {
    if (flaw.is_damage && flaw.is_at_end) {
      damage_ = damaged_after(newest_moment(found.value()), flaw.what);
    }
  }
  return if_restorable(std::move(found.value()), place_);
}

Result<FoundBackup> BackupSource::find_in_archive() {
  store_ = open_object_store(disk_, place_);
  ArchiveReader& archive = archive_.emplace(*store_, place_, ArchiveReader::Retries::kHere);
  Status status = archive.open();
  if (status.ok()) status = unpacked_.create();
  if (status.ok())
    status = archive.unpack_files(disk_, unpacked_.path(), ArchiveReader::Shared::kAll);
  if (!status.ok()) return status;
  damage_ = archive.damage();
  return archive.outline().backup(place_);
}

Status BackupSource::fetch(std::vector<BackupPart>& parts,
                           const std::function<bool(const BackupPoint&)>& enough) {
  if (archive_) {
    const Status unpacked = archive_->unpack_parts(disk_, unpacked_.path(), parts, enough);
    if (!unpacked.ok()) return unpacked;
  }
  for (BackupPart& part : parts) {
    std::optional<BackupPoint> last;
    const Result<uint64_t> visited = visit_points(disk_, part, [&](const BackupPoint& point) {
      if (enough(point)) last = point;
      return !last;
    });
    if (!visited.ok()) return visited.status();
    if (!last) return Status::corrupt(part.points_file() + " is damaged");
    part.points = {part.points.front(), *last};
    if (const Status whole = verify_part(disk_, part); !whole.ok()) return whole;
  }
  return {};
}

Status BackupSource::verify(const BackupPart& part) {
  return archive_ ? archive_->verify(part) : verify_part(disk_, part);
}

}  // namespace holdfast
