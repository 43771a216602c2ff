// ArchiveWriter: adds to an archive (archive_format.h). The sinks fill the next pack in memory
// while the main thread sends the one before, so a backup needs no room on this machine's disk.
//
// Stores have no locks. A writer therefore makes sure that the one before it has stopped, and stops
// itself when it sees a newer one. That only spares the operator a surprise: a restore is right
// without it (A3).
#pragma once

#include <cstdint>
#include <future>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "cli/backup/archive_format.h"
#include "cli/backup/backup_destination.h"
#include "cli/backup/object_store.h"
#include "node/temporary_directory.h"

namespace holdfast {

class ArchiveReader;

class ArchiveWriter final : public BackupDestination {
 public:
  ArchiveWriter(Disk& disk, std::unique_ptr<ObjectStore> store, std::string place)
      : disk_(disk), store_(std::move(store)), place_(std::move(place)) {}

  Status open(const AskOrigin& ask_origin) override;
  const std::string& directory() const override { return small_files_.path(); }
  Result<FoundBackup> find() override { return outline_.backup(place_); }
  bool has_gaps(const std::string& part) const override { return with_gaps_.contains(part); }
  std::unique_ptr<PartSink> new_sink() override;
  void remove(const BackupPart& part) override;
  void prune_shared(int64_t oldest_ms) override;
  Status work() override;
  Status problem() const override;
  bool is_full() const override;
  Status flush() override;
  Status close() override;

 private:
  class Sink;
  using Type = ArchiveRecord::Type;

  Status wait_for_silence(const ArchiveReader& reader);
  Status claim(const ArchiveReader& reader);
  Status check_alone(const ArchiveReader& reader);
  void note_gaps(const std::vector<ObjectName>& packs, uint64_t last_pack);
  void look_for_losses();
  Status check_still_newest();
  Status another_writer() const;
  // `directory`: that of a part, or empty. kBegin and kPoints get their numbers here.
  void add(Type type, std::string_view directory, uint64_t number = 0, std::string_view bytes = {});
  Status add_small_files();
  Status send();
  Status send_pack();
  Status send_manifest(const ArchiveWriterId& writer);
  void begin_removal();

  Disk& disk_;
  const std::unique_ptr<ObjectStore> store_;
  const std::string place_;
  RealClock clock_;
  TemporaryDirectory small_files_;
  std::set<std::string> with_gaps_;  // directories of parts

  ArchiveWriterId id_;        // of generation 0 unless this is the archive's writer
  ArchiveWriterId tried_;     // in the last attempt to become that
  ArchiveOutline outline_;    // of what the store has
  uint64_t last_pack_ = 0;    // that it has
  std::string sealed_;        // the next one, which keeps its bytes through all attempts (A1)
  uint64_t manifest_at_ = 0;  // the pack that the newest manifest ends with
  uint64_t bytes_since_manifest_ = 0;
  uint64_t removed_in_ = 0;  // the pack that removes a part whose objects are still there; 0: none
  bool needs_manifest_ = false;  // The store has lost the newest one, or a pack that readers need.
  uint64_t listed_upto_ = 0;     // the last pack that `listing_` must show
  MonoTime sent_at_, checked_at_, listed_at_;
  MonoTime failing_since_;  // 0: the last attempt succeeded

  mutable std::mutex mutex_;  // guards what follows
  std::string records_;       // of the pack that is being filled
  uint64_t filling_ = 0;      // its number
  Status problem_;

  // `listing_` and `removal_` come last, because their threads use the store.
  std::future<Result<std::vector<std::string>>> listing_;  // of the packs
  std::jthread removal_;                                   // of pruned objects
};

}  // namespace holdfast
