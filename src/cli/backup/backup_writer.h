// BackupWriter: makes one part of a backup (backup_files.h) out of what a server sends.
//
// Threads: an object is used by one at a time.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "cli/backup/part_sink.h"
#include "resp/protocol/parser.h"

namespace holdfast {

// The last entry that a part is to have, and the time that the part then ends with. All that was
// written before is older than that time, and no transaction over several shards is half done.
struct BackupEnd {
  Seq seq = 0;
  int64_t clock_ms = 0;
};

class BackupWriter {
 public:
  // `convert_ms`, if given, converts the times of the server's notes to those of the backup.
  explicit BackupWriter(std::unique_ptr<PartSink> sink,
                        std::function<int64_t(int64_t)> convert_ms = {})
      : sink_(std::move(sink)), convert_ms_(std::move(convert_ms)) {}

  Status begin(const std::string& directory) { return sink_->begin(directory); }
  // Goes on behind the last point of a part that is there.
  Status go_on(const BackupPart& part);
  // Begins the part of a shard that did not exist yet at that time, and so needs no copy.
  Status begin_empty(const std::string& directory, int64_t clock_ms);

  Status add_copy(std::string_view bytes);
  // Takes commands and notes, and writes what is whole entries. kStale: the part ends here, because
  // the server loads a full copy, and the states on the way are no moments of its data.
  Status add_log(std::string_view bytes);
  // Whatever comes after that entry is dropped. REQUIRES: no later entry was added yet.
  void end_at(const BackupEnd& end) { end_ = end; }
  // On stable media, with a point; so there is a part, once all of the copy's moment has come.
  Status sync();
  // Does what sync() does, and tells the sink that nothing follows for now.
  Status finish();
  // The connection broke: what comes next follows the newest whole entry.
  void begin_anew();

  bool whole() const { return written_.whole && written_.clock_ms > 0; }
  const LogPosition& at() const { return written_.at; }  // the newest whole entry
  int64_t clock_ms() const { return written_.clock_ms; }
  // Up to at() is all that the shard had.
  bool caught_up() const { return written_.newest; }
  // Entries were written behind the last point.
  bool has_news() const { return logged_ != noted_; }

 private:
  // What there is at some place of the log.
  struct Place {
    LogPosition at;
    int64_t clock_ms = 0;                     // 0: not known yet
    bool whole = false;                       // the copy and the log up to there are of one moment
    bool newest = false;                      // the shard had no more then
    std::optional<BackupHolding> holds = {};  // if no point says so yet
  };

  Status take_pending();
  Status take_holding(std::string_view word);
  Status end_change_of_slots();
  void add_point();
  Status take_note(std::string_view line, size_t size);
  Status write_entries();

  const std::unique_ptr<PartSink> sink_;
  const std::function<int64_t(int64_t)> convert_ms_;
  std::optional<BackupEnd> end_;
  uint64_t copied_ = 0, logged_ = 0, crc_ = 0;
  std::string pending_;    // what came behind the last whole entry
  size_t looked_ = 0;      // at so many bytes of it
  size_t ended_size_ = 0;  // so many are whole entries
  RequestParser parser_;   // of the command behind what was looked at
  Place written_, ended_, next_;
  std::string holding_;              // the words of notes that have not ended yet
  std::vector<BackupPoint> points_;  // that the sink has not had
  uint64_t noted_ = 0;               // bytes of the log at the last point that it has had
};

}  // namespace holdfast
