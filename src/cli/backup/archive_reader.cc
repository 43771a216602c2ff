// See archive_reader.h.
#include "cli/backup/archive_reader.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <memory>
#include <set>

#include "cli/backup/part_sink.h"
#include "cli/tool_output.h"
#include "cli/wait.h"

namespace holdfast {
namespace {

// What ArchiveReader::visit() says of an object that is missing, cut short or damaged.
bool is_about_object(const Status& status) {
  return status.code() == Code::kCorrupt || status.code() == Code::kStale;
}

// A part that is being unpacked.
struct Unpacked {
  BackupPart* part;
  uint64_t first_pack;
  std::unique_ptr<PartFiles> files;
  bool complete = false;
  std::vector<BackupPoint> points = {};  // that have yet to be written

  Status write_points() { return files->add_points(std::exchange(points, {})); }

  Status take(const ArchiveRecord& record, const std::function<bool(const BackupPoint&)>& enough) {
    using enum ArchiveRecord::Type;
    if (record.type == kBegin) return files->begin(part->directory);
    if (record.type == kCopy) return files->write_copy(record.number, record.bytes);
    if (record.type == kLog) return files->write_log(record.number, record.bytes);
    for (const BackupPoint& point : read_points(record.bytes)) {
      if (complete) break;
      points.push_back(point);
      part->points = {part->points.empty() ? point : part->points.front(), point};
      complete = enough(point);
    }
    constexpr size_t kPointsAtOnce = 10'000;  // Each write of them is flushed.
    return complete || points.size() >= kPointsAtOnce ? write_points() : Status();
  }
};

}  // namespace

bool is_archive(Disk& disk, const std::string& place) {
  if (names_object_store(place)) return true;
  const auto has = [&](std::string_view name) {
    return disk.exists(fmt::format("{}/{}", place, name));
  };
  if (!has(kPacks) || has("shards")) return false;
  if (has(kManifests)) return true;
  Result<std::vector<std::string>> names = disk.list(fmt::format("{}/{}", place, kPacks));
  if (!names.ok()) return false;
  for (std::string& name : names.value()) name = fmt::format("{}/{}", kPacks, name);
  return !objects_in(kPacks, names.value()).empty();
}

// kCorrupt: the object is damaged. kStale: it is missing or cut short.
Status ArchiveReader::visit(std::string_view folder, std::span<const ObjectName> objects,
                            const std::function<bool(const ObjectName&, const Records&)>& take) {
  std::vector<std::string> names;
  for (const ObjectName& object : objects) names.push_back(object.in(folder));
  Status problem;
  Wait wait("the store", {.seconds = kStorePatienceS});
  ProgressLine progress;
  size_t done = 0;
  const auto take_next = [&](size_t, std::optional<std::string_view> bytes) {
    const size_t i = done++;
    HF_ASSERT(i < names.size());
    (void)wait.note({});
    if (progress.due())
      ProgressLine::show(fmt::format("read {} of {} {}", done, names.size(), folder));
    const Result<Records> records =
        bytes ? open_object(names[i], *bytes) : Status::not_found("is missing");
    if (records.ok()) return take(objects[i], records.value());
    const Status why = records.status();
    problem = Status(why.code() == Code::kNotFound ? Code::kStale : why.code(),
                     fmt::format("{}/{} {}", place_, names[i], why.message()));
    return false;
  };
  const auto read_rest = [&] { return store_.read(std::span(names).subspan(done), take_next); };
  // A batch may be at work for minutes before one of its objects fails. That is no waiting.
  Status read = read_rest();
  while (!read.ok() && retries_ == Retries::kHere) {
    if (read = wait.pause_after(read); !read.ok()) break;
    read = read_rest();
  }
  ProgressLine::clear();
  return read.ok() ? problem : read;
}

ArchiveWriterId ArchiveReader::newest_writer() const {
  return manifests_.empty() ? ArchiveWriterId() : manifests_.back().writer;
}

// kUnavailable: the store has failed, or has left out the newest writer (A4).
Status ArchiveReader::list() {
  lacks_newest_ = false;
  const Result<std::vector<std::string>> names = store_.list("");
  if (!names.ok()) return names.status();
  manifests_ = objects_in(kManifests, names.value());
  packs_ = objects_in(kPacks, names.value());
  marks_ = objects_in(kMarks, names.value());
  if (manifests_.empty() && std::ranges::binary_search(names.value(), "shards")) {
    return Status::invalid(place_ +
                           " has the files of a backup that was made in a plain directory: copy "
                           "them to this machine if need be, and name that directory");
  }
  if (manifests_.empty() && !packs_.empty()) return {};  // open() says what is missing.
  const std::string mark = replaced_mark(newest_writer());
  const Result<bool> is_replaced = store_.has(mark);
  if (!is_replaced.ok() || !is_replaced.value()) return is_replaced.status();
  lacks_newest_ = true;
  return Status::unavailable(
      fmt::format("the store does not list the newest manifests of {0}; if they are lost for good, "
                  "delete {0}/{1}",
                  place_, mark));
}

Status ArchiveReader::open() {
  constexpr int kFirstAnswerS = 10;  // The address may be mistyped, and no work is lost yet.
  if (retries_ == Retries::kByCaller) {
    if (const Status listed = list(); !listed.ok()) return listed;
  } else if (const Status listed =
                 Wait("the store", {.seconds = kFirstAnswerS}).until([this] { return list(); });
             !listed.ok()) {
    // The moments of the writers that are listed can still be restored, but only by their times.
    if (!lacks_newest_ || manifests_.empty()) return listed;
    damage_ = listed.message();
  }
  if (const Status read = read_manifest(); !read.ok()) return read;
  if (outline_.writers.empty()) {
    if (packs_.empty()) return {};
    return Status::corrupt(damage_.empty()
                               ? place_ +
                                     " has packs, but its manifests are missing. If it is a copy, "
                                     "copy the folder manifests too"
                               : damage_);
  }
  const ArchiveWriterId writer = outline_.writers.rbegin()->second;
  if (const Status read = read_newer_packs(writer); !read.ok()) return read;
  if (damage_.empty() && !packs_.empty() && packs_.back().writer.generation > writer.generation) {
    damage_ = fmt::format("the manifest of {}/{} is missing", place_, packs_.back().in(kPacks));
  }
  return {};
}

// A manifest that is cut short was still being written or copied. An older one will do (A2).
Status ArchiveReader::read_manifest() {
  for (auto name = manifests_.rbegin(); name != manifests_.rend(); ++name) {
    Status status;
    const Status read = visit(kManifests, {&*name, 1}, [&](const auto&, const Records& records) {
      if (!outline_.apply(records) || outline_.writers.empty()) {
        status = Status::corrupt(fmt::format("{}/{} is damaged", place_, name->in(kManifests)));
      }
      return true;
    });
    if (status.ok()) status = read;
    if (status.ok()) last_pack_ = name->number;
    if (!is_about_object(status)) return status;
    outline_ = {};
    if (status.code() == Code::kCorrupt && damage_.empty()) damage_ = status.message();
  }
  return {};
}

// Likewise, the very last pack may be cut short, unless a manifest shows that it once was whole.
// The packs are followed by their names until one is missing, whatever the listing says (A4).
Status ArchiveReader::read_newer_packs(const ArchiveWriterId& writer) {
  constexpr uint64_t kMaxUnlisted = 512;
  const auto last_among = [&](const std::vector<ObjectName>& objects) {
    const auto later = std::ranges::upper_bound(objects, writer, {}, &ObjectName::writer);
    return later != objects.begin() && (later - 1)->writer == writer ? (later - 1)->number : 0;
  };
  const uint64_t promised = last_among(manifests_), last = std::max(promised, last_among(packs_));
  bool applied = true;
  const auto apply = [&](const ObjectName& name, const Records& records) {
    applied = outline_.apply(records);
    if (applied) last_pack_ = name.number;
    return applied;
  };
  Status read;
  for (uint64_t unlisted = 1; read.ok() && applied && (last_pack_ < last || !outline_.closed);
       unlisted = std::min(8 * unlisted, kMaxUnlisted)) {
    const uint64_t listed = std::min<uint64_t>(last - std::min(last, last_pack_), packs_.size());
    std::vector<ObjectName> newer;
    for (uint64_t i = 1; i <= listed + unlisted; ++i) newer.push_back({writer, last_pack_ + i});
    read = visit(kPacks, newer, apply);
  }
  if (!applied) {
    return Status::corrupt(
        fmt::format("{}/{} is damaged", place_, outline_.pack(last_pack_ + 1).in(kPacks)));
  }
  if (!is_about_object(read)) return read;
  const bool is_end =
      read.code() == Code::kStale && last_pack_ + 1 >= last && last_pack_ >= promised;
  if (!is_end) damage_ = read.message();
  return {};
}

int64_t ArchiveReader::newest_ms() const {
  const Result<FoundBackup> found = outline_.backup(place_);
  return found.ok() ? newest_moment(found.value()) : 0;
}

const ArchiveOutline::Part& ArchiveReader::outline_of(const BackupPart& part) const {
  return outline_.parts.at(part.directory.substr(place_.size() + 1));
}

Status ArchiveReader::unpack_files(Disk& disk, const std::string& directory, Shared shared) const {
  Status status;
  const auto write = [&](std::string_view name, std::string_view bytes) {
    const std::string path = fmt::format("{}/{}", directory, name);
    status = disk.make_directory(path.substr(0, path.rfind('/')));
    if (status.ok()) status = disk.replace_file(path, bytes);
    return status.ok();
  };
  for (const auto& [name, bytes] : outline_.files) {
    if (!write(name, bytes)) return status;
  }
  const Status visited = outline_.shared.visit([&](int64_t since_ms, std::string_view bytes) {
    return write(SharedHistory::path_of(since_ms), bytes) && shared == Shared::kAll;
  });
  return status.ok() ? visited : status;
}

Status ArchiveReader::unpack_parts(Disk& disk, const std::string& directory,
                                   std::vector<BackupPart>& parts,
                                   const std::function<bool(const BackupPoint&)>& enough) {
  std::map<std::string_view, Unpacked> wanted;
  std::set<ObjectName> needed;
  for (BackupPart& part : parts) {
    const ArchiveOutline::Part& known = outline_of(part);
    for (uint64_t n = known.first_pack; n <= known.last_pack; ++n) needed.insert(outline_.pack(n));
    part.directory = directory + "/" + known.part.directory;
    part.points.clear();
    const auto each = wanted.emplace(
        known.part.directory, Unpacked{&part, known.first_pack, std::make_unique<PartFiles>(disk)});
    if (Status begun = each.first->second.files->begin(part.directory); !begun.ok()) return begun;
  }
  Status written;
  const auto all_complete = [&wanted] {
    return std::ranges::all_of(wanted, [](const auto& each) { return each.second.complete; });
  };
  const std::vector names(needed.begin(), needed.end());
  const Status read = visit(kPacks, names, [&](const ObjectName& name, const Records& records) {
    for (const ArchiveRecord& record : records) {
      const auto found = wanted.find(record.path);
      if (found == wanted.end() || name.number < found->second.first_pack) continue;
      if (written.ok() && !found->second.complete) written = found->second.take(record, enough);
    }
    return written.ok() && !all_complete();
  });
  if (!written.ok()) return written;
  if (read.ok() && !all_complete()) return Status::corrupt(place_ + " lacks the end of a log");
  if (!is_about_object(read)) return read;
  int64_t begin_ms = 0, end_ms = INT64_MAX;
  for (const BackupPart& part : parts) {
    if (part.points.empty()) return Status::corrupt(read.message());
    begin_ms = std::max(begin_ms, part.points.front().clock_ms);
    end_ms = std::min(end_ms, part.points.back().clock_ms);
  }
  return damaged_after(begin_ms <= end_ms ? end_ms : 0, read.message());
}

Status ArchiveReader::verify(const BackupPart& part) {
  const ArchiveOutline::Part& known = outline_of(part);
  std::vector<ObjectName> names;
  for (uint64_t number = known.first_pack; number <= known.last_pack; ++number) {
    if (!verified_.contains(number)) names.push_back(outline_.pack(number));
  }
  const Status read = visit(kPacks, names, [this](const ObjectName& name, const Records&) {
    verified_.insert(name.number);
    return true;
  });
  return is_about_object(read) ? Status::corrupt(read.message()) : read;
}

}  // namespace holdfast
