// See backup_writer.h.
#include "cli/backup/backup_writer.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/codec.h"
#include "cli/backup/file_visitors.h"
#include "store/effects/entry_text.h"
#include "store/rdb/rdb_value.h"

namespace holdfast {
namespace {

Status unreadable_note(std::string_view note) {
  return Status::corrupt("the backup's log has an annotation that cannot be read: " +
                         std::string(note));
}

bool is_place(std::string_view note) {
  return note.starts_with("#AT:") || note.starts_with("#UPTO:");
}

}  // namespace

Status BackupWriter::go_on(const BackupPart& part) {
  const BackupPoint& last = part.points.back();
  logged_ = noted_ = last.bytes;
  crc_ = last.crc;
  written_ = ended_ = next_ = {.at = last.at, .clock_ms = last.clock_ms, .whole = true};
  return sink_->go_on(part);
}

Status BackupWriter::begin_empty(const std::string& directory, int64_t clock_ms) {
  std::string copy = fmt::format("REDIS{:04}\xff", kRdbVersionWritten);
  put_fixed(copy, crc64(copy));
  Status status = begin(directory);
  if (status.ok()) status = add_copy(copy);
  if (status.ok()) {
    status = add_log(fmt::format("#WHOLE\r\n#UPTO:{}:{}\r\n", position_text({}), clock_ms));
  }
  return status.ok() ? sync() : status;
}

Status BackupWriter::add_copy(std::string_view bytes) {
  return sink_->write_copy(std::exchange(copied_, copied_ + bytes.size()), bytes);
}

Status BackupWriter::add_log(std::string_view bytes) {
  if (end_ && written_.clock_ms == end_->clock_ms) return {};
  pending_.append(bytes);
  const Status taken = take_pending();
  if (!taken.ok() && taken.code() != Code::kCorrupt && taken.code() != Code::kStale) return taken;
  const Status written = write_entries();  // Those before a malformed one or a load are good.
  return written.ok() ? taken : written;
}

Status BackupWriter::take_pending() {
  constexpr ParserLimits kNone{.max_bulk_bytes = UINT32_MAX};
  std::vector<std::string_view> words;
  while (looked_ < pending_.size()) {
    const std::string_view input = std::string_view(pending_).substr(looked_);
    if (input[0] == '#') {
      const size_t end = input.find('\n');
      if (end == std::string_view::npos) break;
      const bool ends_change = next_.holds && next_.whole && next_.clock_ms > 0 && is_place(input);
      const Status taken =
          ends_change ? end_change_of_slots() : take_note(input.substr(0, end), end + 1);
      if (!taken.ok()) return taken;
      continue;
    }
    size_t end = 0;
    words.clear();
    const auto outcome = parser_.parse(input, &end, &words, kNone);
    if (outcome == RequestParser::Outcome::kError) return Status::corrupt(parser_.error());
    if (outcome == RequestParser::Outcome::kIncomplete) break;
    looked_ += end;
  }
  return {};
}

// An entry that changes the shard's slots gets a point of its own, so that the points alone tell
// which slots a part has at any moment.
Status BackupWriter::end_change_of_slots() {
  ended_ = next_;
  ended_size_ = looked_;
  if (const Status written = write_entries(); !written.ok()) return written;
  add_point();
  written_.holds = ended_.holds = next_.holds = std::nullopt;
  return {};
}

Status BackupWriter::take_holding(std::string_view word) {
  holding_.append(word).append(" ");
  if (!word.empty()) return {};
  const std::string words = std::exchange(holding_, {});
  next_.holds = parse_holding(words);
  return next_.holds ? Status() : unreadable_note(words);
}

// `size`: of the line with its end, behind what was looked at.
Status BackupWriter::take_note(std::string_view line, size_t size) {
  constexpr std::string_view kHolds = "#HOLDS:";
  line.remove_suffix(line.ends_with('\r') ? 1 : 0);
  if (line == "#LOAD") return Status::stale("the server has begun to load a copy of its source");
  if (!is_place(line)) {
    looked_ += size;
    if (line.starts_with("#WHOLE")) next_.whole = true;
    return line.starts_with(kHolds) ? take_holding(line.substr(kHolds.size())) : Status();
  }
  bool ends = line.starts_with("#UPTO:");
  const std::optional<LogPlace> place = place_in(line);
  if (!place) return unreadable_note(line);
  Place noted{place->position, place->clock_ms, next_.whole, ends, next_.holds};
  if (convert_ms_) noted.clock_ms = convert_ms_(noted.clock_ms);
  // The server's clock may have been set back.
  noted.clock_ms = std::max(noted.clock_ms, next_.clock_ms);
  std::string note;
  if (end_ && (ends ? noted.at.seq >= end_->seq : noted.at.seq > end_->seq)) {
    if (noted.at.seq > end_->seq) noted.at = next_.at;
    noted.clock_ms = end_->clock_ms;
    ends = true;
    note = fmt::format("#QUIET:{}\r\n", noted.clock_ms);
    pending_.resize(looked_ + size);
  } else if (end_) {
    noted.clock_ms = std::min(noted.clock_ms, end_->clock_ms - 1);
  }
  note +=
      fmt::format("#{}:{}:{}\r\n", ends ? "UPTO" : "AT", position_text(noted.at), noted.clock_ms);
  pending_.replace(looked_, size, note);
  size = note.size();
  ended_ = ends ? noted : next_;
  ended_size_ = looked_ + (ends ? size : 0);
  next_ = noted;
  looked_ += size;
  return {};
}

Status BackupWriter::write_entries() {
  constexpr size_t kKept = 4 << 20;  // of the room that a large value took
  if (ended_size_ == 0) return {};
  const std::string_view entries = std::string_view(pending_).substr(0, ended_size_);
  if (const Status written = sink_->write_log(logged_, entries); !written.ok()) {
    return written;
  }
  crc_ = crc64(entries, crc_);
  logged_ += ended_size_;
  looked_ -= ended_size_;
  pending_.erase(0, std::exchange(ended_size_, 0));
  if (pending_.capacity() > kKept && pending_.size() < kKept) pending_.shrink_to_fit();
  written_ = ended_;
  return {};
}

void BackupWriter::add_point() {
  points_.push_back({logged_, crc_, written_.at, written_.clock_ms, written_.holds});
}

Status BackupWriter::sync() {
  if (!whole() || (!has_news() && points_.empty())) return {};
  if (points_.empty() || points_.back().bytes != logged_) add_point();
  noted_ = logged_;
  return sink_->add_points(std::exchange(points_, {}));
}

Status BackupWriter::finish() {
  const Status synced = sync();
  return synced.ok() ? sink_->finish() : synced;
}

void BackupWriter::begin_anew() {
  pending_.clear();
  holding_.clear();
  looked_ = ended_size_ = 0;
  parser_.reset();
  ended_ = next_ = written_;
}

}  // namespace holdfast
