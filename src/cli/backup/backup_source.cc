// See backup_source.h.
#include "cli/backup/backup_source.h"

#include <algorithm>

namespace holdfast {

Result<FoundBackup> BackupSource::find() {
  if (!is_archive(disk_, place_)) return find_backup(disk_, place_);
  store_ = open_object_store(disk_, place_);
  ArchiveReader& archive = archive_.emplace(*store_, place_);
  Status status = archive.open();
  if (status.ok()) status = unpacked_.create();
  if (status.ok()) status = archive.unpack_files(disk_, unpacked_.path());
  if (!status.ok()) return status;
  Result<FoundBackup> found = archive.outline().backup(place_);
  return found.ok() || damage().ok() ? found : damage();
}

Status BackupSource::fetch(std::vector<BackupPart>& parts,
                           const std::function<bool(const BackupPoint&)>& enough) {
  if (archive_) {
    const Status unpacked = archive_->unpack_parts(disk_, unpacked_.path(), parts, enough);
    if (!unpacked.ok()) return unpacked;
  }
  for (BackupPart& part : parts) {
    const auto last = std::ranges::find_if(part.points, enough);
    HF_ASSERT(last != part.points.end());
    part.points.erase(last + 1, part.points.end());
    if (const Status whole = verify_part(disk_, part); !whole.ok()) return whole;
  }
  return {};
}

Status BackupSource::verify(const BackupPart& part) {
  return archive_ ? archive_->verify(part) : verify_part(disk_, part);
}

}  // namespace holdfast
