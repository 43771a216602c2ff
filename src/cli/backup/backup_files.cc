// See backup_files.h.
#include "cli/backup/backup_files.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <functional>
#include <optional>
#include <set>
#include <sstream>
#include <utility>

#include "base/codec.h"
#include "base/text/parse_number.h"
#include "cli/backup/moment.h"
#include "options/option_lists.h"
#include "store/effects/entry_text.h"
#include "store/rdb/rdb_value.h"

namespace holdfast {
namespace {

constexpr const char* kShards = "/shards";
constexpr std::string_view kSeal = "# points ";
constexpr uint64_t kPointsChunk = 256 << 10;  // more than the longest line

// Paths of what is there; none, if it is no directory.
std::vector<std::string> list_in(Disk& disk, const std::string& directory) {
  const Result<std::vector<std::string>> names = disk.list(directory);
  std::vector<std::string> paths;
  for (const std::string& name : names.ok() ? names.value() : std::vector<std::string>()) {
    paths.push_back((std::filesystem::path(directory) / name).string());
  }
  return paths;
}

// Continues a CRC64 with the bytes of a file from `begin` to `end`.
Status sum(File& file, uint64_t begin, uint64_t end, uint64_t* crc) {
  constexpr uint64_t kChunk = 1 << 20;
  for (std::string chunk; begin < end; begin += chunk.size()) {
    chunk.resize(std::min(kChunk, end - begin));
    if (const Status read = file.read_at(begin, chunk); !read.ok()) return read;
    *crc = crc64(chunk, *crc);
  }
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
  Status read = sum(*file.value(), 0, end, &found);
  if (read.ok()) read = file.value()->read_at(end, told);
  if (!read.ok()) return read;
  return found == load_fixed<uint64_t>(told.data()) ? Status()
                                                    : Status::corrupt(path + " is damaged");
}

// Whether a part without a manifest is whole all the same. The first point is written only when the
// copy and the log are on the device, but a directory may have been copied while the backup ran.
Result<bool> lacks_only_manifest(Disk& disk, const BackupPart& part) {
  for (const std::string& file : {part.points_file(), part.copy(), part.log()}) {
    if (!disk.exists(file)) return false;
  }
  std::optional<uint64_t> needed;  // bytes of the log
  const Result<uint64_t> visited = visit_points(disk, part, [&](const BackupPoint& first) {
    needed = first.bytes;
    return false;
  });
  if (!visited.ok()) return visited.status();
  if (!needed) return false;
  const Result<std::unique_ptr<File>> log = disk.open(part.log(), {.read_only = true});
  const Result<uint64_t> size = log.ok() ? log.value()->size() : log.status();
  if (!size.ok()) return size.status();
  if (size.value() < *needed) return false;
  const Status copy = verify_copy(disk, part.copy());
  if (!copy.ok() && copy.code() != Code::kCorrupt) return copy;
  return copy.ok();
}

// All manifests name the same files, so one that is missing takes only its seal with it.
Result<std::string> manifest_of(Disk& disk, const BackupPart& part) {
  if (!disk.exists(part.manifest())) return std::string(kPartManifest);
  return disk.read_file(part.manifest());
}

// A restore goes by it when it may have deleted already what it replaces.
Status verify_manifest(Disk& disk, const BackupPart& part) {
  const Result<std::string> text = manifest_of(disk, part);
  if (!text.ok()) return text.status();
  Result<std::vector<std::string>> files = read_manifest(text.value());
  if (!files.ok()) return Status::corrupt(part.manifest() + " is damaged");
  for (std::string& file : files.value()) file.insert(0, part.directory + "/");
  return files.value() == std::vector{part.copy(), part.log()}
             ? Status()
             : Status::corrupt(part.manifest() + " does not name the files of a backup");
}

// Gives the number of bytes of the file of points that the manifest vouches for. kCorrupt: those
// are not what they were.
Result<uint64_t> check_seal(std::string_view manifest, File& points) {
  if (!manifest.starts_with(kSeal)) return uint64_t{0};
  const std::string_view rest = manifest.substr(kSeal.size());
  const Result<uint64_t> size = points.size();
  if (!size.ok()) return size;
  uint64_t bytes = 0;
  if (parse_number(rest.substr(0, rest.find(' ')), &bytes) == std::errc() &&
      bytes <= size.value()) {
    const Result<std::string> sealed = sealed_manifest(points, bytes);
    if (!sealed.ok()) return sealed.status();
    if (sealed.value() == manifest) return bytes;
  }
  return Status::corrupt("the seal is broken");
}

// Whether the line at that offset is unreadable, and no power cut explains it. One can tear only
// the last line, and leaves zeros or nothing in place of what it takes.
Result<bool> has_bad_line(File& points, uint64_t offset) {
  const Result<uint64_t> size = points.size();
  if (!size.ok()) return size.status();
  std::string rest(std::min(kPointsChunk, size.value() - std::min(size.value(), offset)), '\0');
  if (const Status read = points.read_at(offset, rest); !read.ok()) return read;
  const size_t end = rest.find('\n');
  if (end == rest.npos || !read_points(rest).empty()) return false;
  return end + 1 < rest.size() || rest.find('\0') == rest.npos;
}

// Gives the part the points that its log reaches, and returns its flaw, which may be empty.
Result<BackupFlaw> read_reached_points(Disk& disk, File& log, BackupPart* part) {
  const Result<std::string> manifest = manifest_of(disk, *part);
  if (!manifest.ok()) return manifest.status();
  const auto points = disk.open(part->points_file(), {.read_only = true});
  if (!points.ok()) return points.status();
  const Result<uint64_t> sealed = check_seal(manifest.value(), *points.value());
  if (!sealed.ok() && sealed.status().code() != Code::kCorrupt) return sealed.status();
  Result<uint64_t> size = uint64_t{0};
  uint64_t named = 0;  // bytes of the log, by the last point
  bool ascends = true;
  const Result<uint64_t> visited = visit_points(disk, *part, [&](const BackupPoint& point) {
    ascends = named <= point.bytes;
    // The log may be growing, and does so before its points do.
    if (named <= size.value() && point.bytes > size.value()) size = log.size();
    if (!size.ok() || !ascends) return false;
    named = point.bytes;
    if (named <= size.value()) part->add(point);
    return true;
  });
  if (!visited.ok() || !size.ok()) return visited.ok() ? size.status() : visited.status();
  const Result<bool> is_bad = has_bad_line(*points.value(), visited.value());
  if (!is_bad.ok()) return is_bad.status();
  if (!sealed.ok() || !ascends || is_bad.value() || named == 0) {
    return BackupFlaw{part->shard, part->points_file() + " is damaged"};
  }
  if (named <= size.value()) return BackupFlaw();
  if (sealed.value() == visited.value() || part->points.empty()) {
    return BackupFlaw{part->shard, part->log() + " ends too early"};
  }
  return BackupFlaw{part->shard,
                    part->log() +
                        " lacks the newest moments that its points name. That is damage, unless "
                        "the directory was copied while the backup ran",
                    false};
}

// Adds the part in that directory to `found` if it has any moment, and its flaw if it has one.
Status read_part(Disk& disk, ShardId shard, const std::string& directory, FoundBackup* found) {
  BackupPart part{.shard = shard, .directory = directory};
  std::string missing;
  // The manifest is the first file to be removed, and the last to be written.
  const bool was_whole = disk.exists(part.manifest());
  for (const std::string& file : {part.points_file(), part.copy(), part.log()}) {
    if (!disk.exists(file)) missing = file;
  }
  if (!was_whole || !disk.exists(part.manifest())) {
    if (!missing.empty()) return {};
    const Result<bool> is_whole = lacks_only_manifest(disk, part);
    if (!is_whole.ok()) return is_whole.status();
    if (!is_whole.value()) {
      found->flaws.push_back({shard, directory + " is not complete, so it is not used", false});
      return {};
    }
    found->flaws.push_back(
        {shard, part.manifest() + " is missing. The next backup writes it again", false});
  }
  if (!missing.empty()) {
    found->flaws.push_back({shard, missing + " is missing"});
    found->ruins.push_back(std::move(part));
    return {};
  }
  const Result<std::unique_ptr<File>> log = disk.open(part.log(), {.read_only = true});
  if (!log.ok()) return log.status();
  const Result<BackupFlaw> flaw = read_reached_points(disk, *log.value(), &part);
  if (!flaw.ok()) return flaw.status();
  for (BackupFlaw& earlier : found->flaws) {
    if (earlier.shard == shard && !part.points.empty()) earlier.is_at_end = false;
  }
  if (!flaw.value().what.empty()) found->flaws.push_back(flaw.value());
  if (part.points.empty()) {
    found->ruins.push_back(std::move(part));
    return {};
  }
  constexpr uint64_t kMaxSlotNotesBytes = 11 * kSlotCount;  // 20 for every other slot
  std::string head(std::min(part.points.front().bytes, kMaxSlotNotesBytes), '\0');
  if (const Status read = log.value()->read_at(0, head); !read.ok()) return read;
  part.slots = read_slots(head);
  found->parts.push_back(std::move(part));
  return {};
}

}  // namespace

std::optional<BackupHolding> parse_holding(std::string_view text) {
  BackupHolding holding;
  for (const std::string_view word : kinds::split_words(text)) {
    const size_t arrow = word.find('>');
    const std::optional<SlotRange> range = parse_slots(word.substr(0, arrow));
    if (!range) return std::nullopt;
    (arrow == word.npos ? holding.served : holding.given).push_back(*range);
    if (arrow != word.npos && parse_number(word.substr(arrow + 1), &holding.to) != std::errc()) {
      return std::nullopt;
    }
  }
  return holding;
}

void BackupPart::add(const BackupPoint& point) {
  if (points.size() > 1 && !points.back().holds) points.pop_back();
  points.push_back(point);
  if (point.holds && (changes.empty() || changes.back().holds != point.holds)) {
    changes.push_back(point);
  }
}

std::string points_text(std::span<const BackupPoint> points) {
  std::string text;
  for (const BackupPoint& point : points) {
    text += fmt::format("{} {:016x} {} {}", point.bytes, point.crc, position_text(point.at),
                        point.clock_ms);
    if (point.holds) {
      text += " holds";
      for (const SlotRange& range : point.holds->given) {
        text += fmt::format(" {}>{}", slots_text({range}), point.holds->to);
      }
      for (const SlotRange& range : point.holds->served) text += " " + slots_text({range});
    }
    text += '\n';
  }
  return text;
}

std::vector<BackupPoint> read_points(std::string_view text) {
  constexpr int kHex = 16;
  std::vector<BackupPoint> points;
  while (text.find('\n') != std::string_view::npos) {
    std::istringstream words{std::string(text.substr(0, text.find('\n')))};
    std::string bytes, crc, at, clock, more, holding;
    words >> bytes >> crc >> at >> clock >> more;
    std::getline(words, holding);
    BackupPoint point;
    if (more == "holds") point.holds = parse_holding(holding);
    const bool whole = parse_number(std::string_view(bytes), &point.bytes) == std::errc() &&
                       parse_number(std::string_view(crc), &point.crc, kHex) == std::errc() &&
                       parse_position(at, &point.at) &&
                       parse_number(std::string_view(clock), &point.clock_ms) == std::errc();
    if (!whole || (!more.empty() && !point.holds)) break;
    points.push_back(std::move(point));
    text.remove_prefix(text.find('\n') + 1);
  }
  return points;
}

Result<uint64_t> visit_points(Disk& disk, const BackupPart& part,
                              const std::function<bool(const BackupPoint&)>& take) {
  const Result<std::unique_ptr<File>> file = disk.open(part.points_file(), {.read_only = true});
  const Result<uint64_t> size = file.ok() ? file.value()->size() : file.status();
  if (!size.ok()) return size;
  for (uint64_t done = 0;;) {
    std::string chunk(std::min(kPointsChunk, size.value() - done), '\0');
    if (const Status read = file.value()->read_at(done, chunk); !read.ok()) return read;
    std::string_view lines = std::string_view(chunk).substr(0, chunk.rfind('\n') + 1);
    if (lines.empty()) return done;
    if (done == 0 && lines.starts_with(kPointsWithHoldings)) {
      lines.remove_prefix(done = kPointsWithHoldings.size());
    } else if (done == 0 && lines.starts_with("version ")) {
      return Status::corrupt(part.points_file() + " was written by a newer holdfast: use that one");
    }
    for (const BackupPoint& point : read_points(lines)) {
      if (!take(point)) return done;
      const size_t line = lines.find('\n') + 1;
      lines.remove_prefix(line);
      done += line;
    }
    if (!lines.empty()) return done;
  }
}

Result<std::string> sealed_manifest(File& points, uint64_t bytes) {
  uint64_t crc = 0;
  if (const Status read = sum(points, 0, bytes, &crc); !read.ok()) return read;
  return fmt::format("{}{} {:016x}\n{}", kSeal, bytes, crc, kPartManifest);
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

std::set<ShardId> all_shards(const std::vector<BackupShards>& lines) {
  std::set<ShardId> all;
  for (const BackupShards& line : lines) all.insert(line.shards.begin(), line.shards.end());
  return all;
}

Result<FoundBackup> read_backup(Disk& disk, const std::string& directory) {
  FoundBackup found;
  if (disk.exists(directory + kShards)) {
    const Result<std::string> text = disk.read_file(directory + kShards);
    if (!text.ok()) return text.status();
    found.shards = read_shards(text.value());
  }
  for (const ShardId shard : all_shards(found.shards)) {
    const std::string folder = shard_directory(directory, shard);
    if (!disk.exists(folder)) continue;
    // A folder that cannot be listed must not pass for an empty one.
    const Result<std::vector<std::string>> names = disk.list(folder);
    if (!names.ok()) return names.status();
    for (const std::string& name : names.value()) {
      const std::string path = (std::filesystem::path(folder) / name).string();
      if (const Status read = read_part(disk, shard, path, &found); !read.ok()) return read;
    }
  }
  for (BackupFlaw& flaw : found.flaws) {
    if (std::ranges::count(found.shards.back().shards, flaw.shard) == 0) flaw.is_at_end = false;
  }
  return found;
}

Result<FoundBackup> find_backup(Disk& disk, const std::string& directory) {
  Result<FoundBackup> found = read_backup(disk, directory);
  return found.ok() ? if_restorable(std::move(found.value()), directory) : found;
}

Result<FoundBackup> if_restorable(FoundBackup found, const std::string& place) {
  if (found.shards.empty()) return Status::invalid("there is no backup in " + place);
  if (newest_moment(found) == 0) {
    return Status::invalid("the backup in " + place + " is not complete yet");
  }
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
      if (disk.exists(part.manifest())) continue;
      const Result<bool> is_whole = lacks_only_manifest(disk, part);
      if (!is_whole.ok()) continue;  // A part that cannot be read now may be whole.
      if (is_whole.value()) {
        (void)disk.replace_file(part.manifest(), kPartManifest);
      } else {
        remove_part(disk, part);
      }
    }
  }
}

// The manifest and the points go first, so that what is left is not taken for a damaged part.
void remove_part(Disk& disk, const BackupPart& part) {
  for (const std::string& file : {part.manifest(), part.points_file(), part.log(), part.copy()}) {
    (void)disk.remove(file);
  }
  (void)disk.remove(part.directory);
}

// A ruin has no times of its own, but the names of a shard's parts are in the order of time.
std::vector<BackupPart> outdated_ruins(const FoundBackup& backup, int64_t oldest_ms) {
  auto since = backup.shards.begin();
  for (auto line = since; line != backup.shards.end(); ++line) {
    if (line->since_ms <= oldest_ms) since = line;
  }
  const std::set<ShardId> needed = all_shards({since, backup.shards.end()});
  std::vector<BackupPart> outdated;
  for (const BackupPart& ruin : backup.ruins) {
    const bool replaced = std::ranges::any_of(backup.parts, [&](const BackupPart& part) {
      return part.shard == ruin.shard && part.directory > ruin.directory &&
             part.points.front().clock_ms <= oldest_ms;
    });
    if (replaced || !needed.contains(ruin.shard)) outdated.push_back(ruin);
  }
  return outdated;
}

Status verify_part(Disk& disk, const BackupPart& part) {
  if (const Status manifest = verify_manifest(disk, part); !manifest.ok()) return manifest;
  if (const Status copy = verify_copy(disk, part.copy()); !copy.ok()) return copy;
  const Result<std::unique_ptr<File>> log = disk.open(part.log(), {.read_only = true});
  if (!log.ok()) return log.status();
  const uint64_t end = part.points.back().bytes;
  BackupPoint good;
  uint64_t crc = 0;
  Status status;
  const Result<uint64_t> visited = visit_points(disk, part, [&](const BackupPoint& point) {
    if (point.bytes > end) return false;
    status = sum(*log.value(), good.bytes, point.bytes, &crc);
    if (status.ok() && crc != point.crc) {
      status = damaged_after(good.clock_ms,
                             part.log() + " is damaged before byte " + std::to_string(point.bytes));
    }
    good = point;
    return status.ok();
  });
  if (!visited.ok() || !status.ok()) return status.ok() ? visited.status() : status;
  return good.bytes == end ? Status() : Status::corrupt(part.points_file() + " is damaged");
}

Status damaged_after(int64_t moment_ms, const std::string& what) {
  if (moment_ms == 0) return Status::corrupt(what);
  return Status::corrupt(what + ": you can restore the data from before the damage with --to \"" +
                         moment_text(moment_ms) + "\"");
}

}  // namespace holdfast
