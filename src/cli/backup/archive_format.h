// An archive is a backup that consists of objects which never change (docs/internals/ONDISK.md,
// "An archive"):
//
//   packs/WRITER-NUMBER       what was added to the backup in a few seconds, as records
//   manifests/WRITER-NUMBER   the outline of the backup behind that pack; written after it
//   replaced/WRITER-0         says that a later writer has begun. That of writer 0 says that any
//   has
//
// Invariants:
//   A1  No name is ever given other bytes.
//   A2  A manifest and the unbroken run of its writer's packs behind it are a whole backup.
//   A3  The newest writer counts. It goes on behind what it has read, so what an older one adds
//       later is part of nothing.
//   A4  Whatever follows an object has a name that can be derived from it: the next pack, or the
//       mark in `replaced`. So a reader need not trust a listing to tell where the archive ends.
#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "cli/backup/backup_files.h"
#include "cli/backup/shared_history.h"

namespace holdfast {

inline constexpr std::string_view kPacks = "packs", kManifests = "manifests", kMarks = "replaced";

// One run of `holdfast backup`.
struct ArchiveWriterId {
  uint64_t generation = 0;  // one more than that of the writer before
  uint64_t random = 0;
  auto operator<=>(const ArchiveWriterId&) const = default;
};

struct ObjectName {
  ArchiveWriterId writer;
  uint64_t number = 0;  // of a pack, counted from 1 over all writers
  auto operator<=>(const ObjectName&) const = default;

  std::string in(std::string_view folder) const;
};
// The name of the object which says that another writer has followed this one.
inline std::string replaced_mark(const ArchiveWriterId& writer) {
  return ObjectName{writer}.in(kMarks);
}
// Of these names, the objects in that folder, in their order. Files of others are left out.
std::vector<ObjectName> objects_in(std::string_view folder, const std::vector<std::string>& names);

struct ArchiveRecord {
  enum class Type : uint8_t {
    kFile = 1,    // The small file `path` has these bytes.
    kRemove = 2,  // The small file or part is gone.
    kBegin = 3,   // The part begins in the pack `number`.
    kCopy = 4,    // The part's copy has these bytes at the offset `number`.
    kLog = 5,     // So has its log.
    kPoints = 6,  // The part has these points, and so reaches up to the pack `number`.
    kWriter = 7,  // The packs from `number` on are those of the writer in these bytes.
    kClosed = 8,  // The last writer has stopped.
    kOlder = 9,   // The shared state of the time `number` differs from the next by these bytes.
  };
  Type type;
  std::string_view path = {};  // within the backup
  uint64_t number = 0;
  std::string_view bytes = {};

  void append_to(std::string* records) const;
};

// Makes an object of records. Its checksum covers the name, so that it is valid under no other.
std::string seal_object(std::string_view name, std::string_view records);
// The records are views of `object`. kNotFound: it is cut short. kCorrupt: it is damaged.
// kInvalid: it has a newer format. A message continues a sentence that begins with the name.
Result<std::vector<ArchiveRecord>> open_object(std::string_view name, std::string_view object);

// All of an archive but the bytes of its copies and logs.
struct ArchiveOutline {
  struct Part {
    BackupPart part;
    uint64_t first_pack = 0, last_pack = 0;
  };

  std::map<std::string, std::string, std::less<>> files;  // except those of `shared`
  SharedHistory shared;
  std::map<std::string, Part, std::less<>> parts;
  std::map<uint64_t, ArchiveWriterId> writers;  // by their first packs
  bool closed = false;

  // Takes the records of a manifest or of the next pack. False: they make no sense.
  bool apply(const std::vector<ArchiveRecord>& records);
  // Gives the records of a manifest.
  std::string encode() const;
  ObjectName pack(uint64_t number) const;
  // The directories of the parts begin with `place`. kInvalid: nothing can be restored.
  Result<FoundBackup> backup(const std::string& place) const;

 private:
  bool apply(const ArchiveRecord& record);
};

}  // namespace holdfast
