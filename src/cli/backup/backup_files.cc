// See backup_files.h.
#include "cli/backup/backup_files.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <sstream>
#include <utility>

#include "base/codec.h"
#include "base/text/parse_number.h"
#include "cli/backup/aof_files.h"
#include "cli/backup/moment.h"
#include "store/effects/entry_text.h"
#include "store/rdb/rdb_value.h"

namespace holdfast {
namespace {

constexpr std::string_view kManifestText =
    "file appendonly.aof.1.base.rdb seq 1 type b\n"
    "file appendonly.aof.1.incr.aof seq 1 type i\n";
constexpr const char* kShards = "/shards";

std::string point_line(const BackupPoint& point) {
  return fmt::format("{} {:016x} {} {}\n", point.bytes, point.crc, position_text(point.at),
                     point.clock_ms);
}

// The last line may be torn; what follows a damaged one is of no use.
std::vector<BackupPoint> read_points(std::string_view text) {
  constexpr int kHex = 16;
  std::vector<BackupPoint> points;
  while (text.find('\n') != std::string_view::npos) {
    std::istringstream words{std::string(text.substr(0, text.find('\n')))};
    std::string bytes, crc, at, clock, more;
    words >> bytes >> crc >> at >> clock;
    BackupPoint point;
    const bool whole = parse_number(std::string_view(bytes), &point.bytes) == std::errc() &&
                       parse_number(std::string_view(crc), &point.crc, kHex) == std::errc() &&
                       parse_position(at, &point.at) &&
                       parse_number(std::string_view(clock), &point.clock_ms) == std::errc();
    if (!whole || words >> more) break;
    points.push_back(point);
    text.remove_prefix(text.find('\n') + 1);
  }
  return points;
}

// Paths of what is there; none, if it is no directory.
std::vector<std::string> list_in(Disk& disk, const std::string& directory) {
  const Result<std::vector<std::string>> names = disk.list(directory);
  std::vector<std::string> paths;
  for (const std::string& name : names.ok() ? names.value() : std::vector<std::string>()) {
    paths.push_back((std::filesystem::path(directory) / name).string());
  }
  return paths;
}

std::vector<BackupShards> read_shards(std::string_view text) {
  std::vector<BackupShards> found;
  while (text.find('\n') != std::string_view::npos) {
    std::istringstream words{std::string(text.substr(0, text.find('\n')))};
    text.remove_prefix(text.find('\n') + 1);
    BackupShards line;
    if (!(words >> line.since_ms)) return {};
    for (ShardId shard = 0; words >> shard;) line.shards.push_back(shard);
    if (line.shards.empty() || !words.eof()) return {};
    found.push_back(std::move(line));
  }
  return found;
}

std::set<ShardId> all_shards(const std::vector<BackupShards>& lines) {
  std::set<ShardId> all;
  for (const BackupShards& line : lines) all.insert(line.shards.begin(), line.shards.end());
  return all;
}

// CRC64 of so many bytes of a file, told at each place that is asked for.
template <typename At>
Status sum(File& file, uint64_t size, const At& at) {
  constexpr uint64_t kChunk = 1 << 20;
  std::string chunk;
  uint64_t crc = 0;
  for (uint64_t done = 0; done < size;) {
    const uint64_t next = std::min(at(done, crc), std::min(size, done + kChunk));
    if (next == done) return {};
    chunk.resize(next - done);
    if (const Status read = file.read_at(done, chunk); !read.ok()) return read;
    crc = crc64(chunk, crc);
    done = next;
  }
  at(size, crc);
  return {};
}

Status verify_copy(Disk& disk, const std::string& path) {
  const Result<std::unique_ptr<File>> file = disk.open(path, {.read_only = true});
  if (!file.ok()) return file.status();
  const Result<uint64_t> size = file.value()->size();
  if (!size.ok()) return size.status();
  std::array<char, sizeof(uint64_t)> told{};
  if (size.value() < told.size()) return Status::corrupt(path + " is too short");
  const uint64_t end = size.value() - told.size();
  uint64_t found = 0;
  Status read = sum(*file.value(), end, [&](uint64_t, uint64_t crc) {
    found = crc;
    return end;
  });
  if (read.ok()) read = file.value()->read_at(end, told);
  if (!read.ok()) return read;
  return found == load_fixed<uint64_t>(told.data()) ? Status()
                                                    : Status::corrupt(path + " is damaged");
}

// A restore goes by it when it may have deleted already what it replaces.
Status verify_manifest(Disk& disk, const BackupPart& part) {
  const Result<std::string> text = disk.read_file(part.manifest());
  if (!text.ok()) return text.status();
  Result<std::vector<std::string>> files = read_manifest(text.value());
  if (!files.ok()) return Status::corrupt(part.manifest() + " is damaged");
  for (std::string& file : files.value()) file.insert(0, part.directory + "/");
  return files.value() == std::vector{part.copy(), part.log()}
             ? Status()
             : Status::corrupt(part.manifest() + " does not name the files of a backup");
}

// Reads the notes with which a log begins. If they are damaged, verify_part() says so.
std::optional<SlotSet> read_slots(std::string_view log) {
  constexpr std::string_view kName = "#SLOTS:";
  if (!log.starts_with(kName)) return std::nullopt;
  std::vector<SlotRange> ranges;
  while (log.starts_with(kName)) {
    log.remove_prefix(kName.size());
    const size_t end = log.find("\r\n");
    if (end == log.npos || !parse_slots(log.substr(0, end), &ranges)) return std::nullopt;
    log.remove_prefix(end + 2);
  }
  return slot_set(ranges);
}

Status not_covered(const std::string& what) {
  return Status::not_found("the backup" + what + " does not cover that time");
}

Status shard_not_covered(ShardId shard) {
  return not_covered(shard == 0 ? "" : " of shard " + std::to_string(shard));
}

Status check_each_slot_once(const std::vector<BackupPart>& parts) {
  SlotSet seen, twice;
  for (const BackupPart& part : parts) {
    twice |= seen & *part.slots;
    seen |= *part.slots;
  }
  const SlotSet wrong = ~seen | twice;
  return wrong.none() ? Status() : not_covered(" of slots " + slots_text(ranges_of(wrong)));
}

// The part in that directory. None: it is not whole, or is being removed.
Result<std::optional<BackupPart>> read_part(Disk& disk, ShardId shard,
                                            const std::string& directory) {
  BackupPart part{.shard = shard, .directory = directory};
  const std::string points = part.points_file();
  for (const std::string& file : {part.manifest(), points, part.copy(), part.log()}) {
    if (!disk.exists(file)) return std::optional<BackupPart>();
  }
  const Result<std::string> text = disk.read_file(points);
  if (!text.ok()) return text.status();
  part.points = read_points(text.value());
  if (part.points.empty()) return Status::corrupt(points + " is damaged");
  // Of a directory that was copied while a backup ran, the log may be older than the points.
  const Result<std::unique_ptr<File>> log = disk.open(part.log(), {.read_only = true});
  if (!log.ok()) return log.status();
  const Result<uint64_t> size = log.value()->size();
  if (!size.ok()) return size.status();
  std::erase_if(part.points, [&](const BackupPoint& point) { return point.bytes > size.value(); });
  if (part.points.empty()) return Status::corrupt(part.log() + " ends too early");
  constexpr uint64_t kMaxSlotNotesBytes = 11 * kSlotCount;  // 20 for every other slot
  std::string head(std::min(part.points.front().bytes, kMaxSlotNotesBytes), '\0');
  if (const Status read = log.value()->read_at(0, head); !read.ok()) return read;
  part.slots = read_slots(head);
  return std::optional(std::move(part));
}

}  // namespace

// --- reading ---

Result<FoundBackup> find_backup(Disk& disk, const std::string& directory) {
  FoundBackup found;
  if (disk.exists(directory + kShards)) {
    const Result<std::string> text = disk.read_file(directory + kShards);
    if (!text.ok()) return text.status();
    found.shards = read_shards(text.value());
  }
  if (found.shards.empty()) return Status::invalid("there is no backup in " + directory);
  for (const ShardId shard : all_shards(found.shards)) {
    for (const std::string& each : list_in(disk, shard_directory(directory, shard))) {
      Result<std::optional<BackupPart>> part = read_part(disk, shard, each);
      if (!part.ok()) return part.status();
      if (part.value()) found.parts.push_back(std::move(*part.value()));
    }
  }
  if (newest_moment(found) == 0)
    return Status::invalid("the backup in " + directory + " is not complete yet");
  return found;
}

std::string shard_directory(const std::string& directory, ShardId shard) {
  return directory + "/shard-" + std::to_string(shard);
}

Status save_shards(Disk& disk, const std::string& directory,
                   const std::vector<BackupShards>& shards) {
  std::string text;
  for (const BackupShards& line : shards) {
    text += fmt::format("{} {}\n", line.since_ms, fmt::join(line.shards, " "));
  }
  return disk.replace_file(directory + kShards, text);
}

void remove_unfinished(Disk& disk, const std::string& directory) {
  const std::string of_a_shard = directory + "/shard-";
  for (const std::string& shard : list_in(disk, directory)) {
    if (!shard.starts_with(of_a_shard)) continue;
    for (const std::string& each : list_in(disk, shard)) {
      const BackupPart part{.directory = each};
      if (!disk.exists(part.manifest())) remove_part(disk, part);
    }
  }
}

// The manifest first: what is left is no part any more.
void remove_part(Disk& disk, const BackupPart& part) {
  for (const std::string& file : {part.manifest(), part.points_file(), part.log(), part.copy()}) {
    (void)disk.remove(file);
  }
  (void)disk.remove(part.directory);
}

int64_t newest_moment(const FoundBackup& backup) {
  std::vector<int64_t> ends;
  for (const BackupPart& part : backup.parts) ends.push_back(part.points.back().clock_ms);
  // Or right before other shards came, which are not whole yet.
  for (const BackupShards& line : backup.shards) ends.push_back(line.since_ms - 1);
  std::ranges::sort(ends, std::greater());
  const auto newest =
      std::ranges::find_if(ends, [&](int64_t end) { return parts_at(backup, end).ok(); });
  return newest == ends.end() ? 0 : *newest;
}

// The list of shards is only accurate to some seconds, so the slots of the parts decide. If those
// are not known, a moment soon after the end of a shard is refused: its keys may be on their way.
Result<std::vector<BackupPart>> parts_at(const FoundBackup& backup, int64_t moment_ms) {
  const BackupShards* shards = &backup.shards.front();
  for (const BackupShards& line : backup.shards) {
    if (line.since_ms <= moment_ms) shards = &line;
  }
  constexpr int64_t kHandOverMs = 10'000;
  std::map<ShardId, const BackupPart*> chosen;
  std::map<ShardId, int64_t> ended_ms;
  for (const BackupPart& part : backup.parts) {
    if (part.points.back().clock_ms < moment_ms) {
      ended_ms[part.shard] = part.points.back().clock_ms;
    } else if (part.points.front().clock_ms <= moment_ms) {
      chosen[part.shard] = &part;
    }
  }
  std::vector<BackupPart> found;
  for (const auto& [shard, part] : chosen) found.push_back(*part);
  const auto has_slots = [](const BackupPart& part) { return part.slots.has_value(); };
  const bool by_slots = !found.empty() && std::ranges::all_of(found, has_slots);
  for (const ShardId shard : shards->shards) {
    const bool comes_later = by_slots && !ended_ms.contains(shard);
    if (!chosen.contains(shard) && !comes_later) return shard_not_covered(shard);
  }
  if (by_slots) {
    if (const Status whole = check_each_slot_once(found); !whole.ok()) return whole;
  } else if (!chosen.contains(0)) {
    for (const auto& [shard, end_ms] : ended_ms) {
      const bool has_gone = shard != 0 && !chosen.contains(shard);
      if (has_gone && moment_ms - kHandOverMs < end_ms) return shard_not_covered(shard);
    }
  }
  return found;
}

Result<BackupPart> part_with_entry(const FoundBackup& backup, Seq entry) {
  std::vector<const BackupPart*> found;
  for (const BackupPart& part : backup.parts) {
    if (part.points.front().at.seq <= entry && entry <= part.points.back().at.seq) {
      found.push_back(&part);
    }
  }
  if (found.empty()) {
    return Status::not_found(fmt::format("--entry: the backup does not include entry {}", entry));
  }
  const BackupPart& part = *found.back();
  const bool has_all =
      part.slots ? part.slots->all() : part.shard == 0 || all_shards(backup.shards).size() == 1;
  if (has_all && found.front()->shard == part.shard) return part;
  return Status::invalid(
      "--entry: the backup has several shards, which number their entries separately; use --to");
}

Status verify_part(Disk& disk, const BackupPart& part) {
  if (const Status manifest = verify_manifest(disk, part); !manifest.ok()) return manifest;
  if (const Status copy = verify_copy(disk, part.copy()); !copy.ok()) return copy;
  const Result<std::unique_ptr<File>> log = disk.open(part.log(), {.read_only = true});
  if (!log.ok()) return log.status();
  auto next = part.points.begin();
  const BackupPoint* wrong = nullptr;
  const auto compare = [&](uint64_t done, uint64_t crc) {
    while (wrong == nullptr && next != part.points.end() && next->bytes == done) {
      if (next->crc != crc) wrong = &*next;
      ++next;
    }
    return wrong != nullptr || next == part.points.end() ? done : next->bytes;
  };
  const Status read = sum(*log.value(), part.points.back().bytes, compare);
  if (wrong == nullptr) return read;
  const std::string lost = part.log() + " is damaged before byte " + std::to_string(wrong->bytes);
  if (wrong == part.points.data()) return Status::corrupt(lost);
  return Status::corrupt(lost + ": you can restore the data from before the damage with --to \"" +
                         moment_text((wrong - 1)->clock_ms) + "\"");
}

// --- writing ---

Status BackupWriter::open(const std::string& directory) {
  names_.directory = directory;
  if (const Status made = disk_.make_directory(directory); !made.ok()) return made;
  for (auto& [path, file] : {std::pair{names_.copy(), &copy_}, std::pair{names_.log(), &log_},
                             std::pair{names_.points_file(), &points_}}) {
    auto opened = disk_.open(path, {.create = true});
    if (!opened.ok()) return opened.status();
    *file = std::move(opened.value());
  }
  return {};
}

Status BackupWriter::begin(const std::string& directory) {
  Status status = open(directory);
  for (File* file : {copy_.get(), log_.get(), points_.get()}) {
    if (status.ok()) status = file->truncate(0);
  }
  return status;
}

Status BackupWriter::go_on(const BackupPart& part) {
  if (const Status opened = open(part.directory); !opened.ok()) return opened;
  const BackupPoint& last = part.points.back();
  logged_ = noted_ = last.bytes;
  crc_ = last.crc;
  written_ = ended_ = next_ = {.at = last.at, .clock_ms = last.clock_ms, .whole = true};
  has_manifest_ = true;
  for (const BackupPoint& point : part.points) points_end_ += point_line(point).size();
  // Else what was there may be back after a power cut, behind what is written from now on.
  for (const auto& [file, size] : {std::pair{log_.get(), logged_}, {points_.get(), points_end_}}) {
    Status cut = file->truncate(size);
    if (cut.ok()) cut = file->sync();
    if (!cut.ok()) return cut;
  }
  return {};
}

Status write_and_pace(File& file, uint64_t offset, std::string_view bytes) {
  constexpr uint64_t kFlushBytes = 8 << 20;
  const Status written = file.write_at(offset, bytes);
  const bool due = (offset + bytes.size()) / kFlushBytes != offset / kFlushBytes;
  return written.ok() && due ? file.sync() : written;
}

Status BackupWriter::add_copy(std::string_view bytes) {
  const Status written = write_and_pace(*copy_, copied_, bytes);
  copied_ += bytes.size();
  return written;
}

Status BackupWriter::add_log(std::string_view bytes) {
  constexpr ParserLimits kNone{.max_bulk_bytes = UINT32_MAX};
  if (end_ && written_.clock_ms == end_->clock_ms) return {};
  pending_.append(bytes);
  std::vector<std::string_view> words;
  while (looked_ < pending_.size()) {
    const std::string_view input = std::string_view(pending_).substr(looked_);
    if (input[0] == '#') {
      const size_t end = input.find('\n');
      if (end == std::string_view::npos) break;
      if (const Status taken = take_note(input.substr(0, end), end + 1); !taken.ok()) return taken;
      continue;
    }
    size_t end = 0;
    words.clear();
    const auto outcome = parser_.parse(input, &end, &words, kNone);
    if (outcome == RequestParser::Outcome::kError) return Status::corrupt(parser_.error());
    if (outcome == RequestParser::Outcome::kIncomplete) break;
    looked_ += end;
  }
  return write_entries();
}

// `size`: of the line with its end, behind what was looked at.
Status BackupWriter::take_note(std::string_view line, size_t size) {
  bool ends = line.starts_with("#UPTO:");
  if (!ends && !line.starts_with("#AT:")) {
    looked_ += size;
    if (line.starts_with("#WHOLE")) next_.whole = true;
    return {};
  }
  line.remove_suffix(line.ends_with('\r') ? 1 : 0);
  const size_t clock = line.rfind(':');
  Place noted{.at = {}, .clock_ms = 0, .whole = next_.whole, .newest = ends};
  if (!parse_position(line.substr(line.find(':') + 1, clock - line.find(':') - 1), &noted.at) ||
      parse_number(line.substr(clock + 1), &noted.clock_ms) != std::errc()) {
    return Status::corrupt("the backup's log has an annotation that cannot be read: " +
                           std::string(line));
  }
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
  if (const Status written = log_->write_at(logged_, entries); !written.ok()) {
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

Status BackupWriter::sync() {
  if (!whole() || (has_manifest_ && !has_news())) return {};
  Status synced = log_->sync();
  const std::string line = point_line({logged_, crc_, written_.at, written_.clock_ms});
  if (synced.ok()) synced = points_->write_at(points_end_, line);
  points_end_ += line.size();
  noted_ = logged_;
  if (!synced.ok() || has_manifest_) return synced;
  has_manifest_ = true;
  synced = copy_->sync();
  if (synced.ok()) synced = points_->sync();
  if (!synced.ok()) return synced;
  return disk_.replace_file(names_.manifest(), kManifestText);
}

Status BackupWriter::finish() {
  const Status synced = sync();
  return synced.ok() && has_manifest_ ? points_->sync() : synced;
}

void BackupWriter::begin_anew() {
  pending_.clear();
  looked_ = ended_size_ = 0;
  parser_.reset();
  ended_ = next_ = written_;
}

}  // namespace holdfast
