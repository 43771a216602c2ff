// See archive_format.h.
#include "cli/backup/archive_format.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <tuple>
#include <utility>

#include "base/codec.h"
#include "base/crc32c.h"
#include "base/text/parse_number.h"

namespace holdfast {
namespace {

using RecordType = ArchiveRecord::Type;

constexpr std::string_view kArchiveMagic = "HFBA";
constexpr uint32_t kArchiveVersion = 1;
constexpr size_t kObjectHeadBytes = 20, kObjectCrcAt = 4, kObjectCheckedFrom = 8;

uint32_t crc_of_object(std::string_view name, std::string_view object) {
  object.remove_prefix(kObjectCheckedFrom);
  return crc32c(object.data(), object.size(), crc32c(name.data(), name.size()));
}

// A reader creates these paths on its own disk, so none may lead out of its directory.
bool is_inner_path(std::string_view path) {
  const auto is_plain = [](unsigned char c) {
    return std::isalnum(c) != 0 || c == '.' || c == '-' || c == '/';
  };
  return !path.empty() && path.find("..") == path.npos && std::ranges::all_of(path, is_plain);
}

bool parse_shard_of_part(std::string_view path, ShardId* shard) {
  constexpr std::string_view kShard = "shard-";
  return path.starts_with(kShard) &&
         parse_number(path.substr(0, path.find('/')).substr(kShard.size()), shard) == std::errc();
}

}  // namespace

std::string ObjectName::in(std::string_view folder) const {
  return fmt::format("{}/{:06}-{:016x}-{:010}", folder, writer.generation, writer.random, number);
}

std::vector<ObjectName> objects_in(std::string_view folder, const std::vector<std::string>& names) {
  constexpr int kHex = 16;
  std::vector<ObjectName> found;
  for (const std::string_view name : names) {
    const std::string_view rest = name.substr(name.find('/') + 1);
    const size_t first = rest.find('-'), last = rest.rfind('-');
    ObjectName object;
    if (first != last &&
        parse_number(rest.substr(0, first), &object.writer.generation) == std::errc() &&
        parse_number(rest.substr(first + 1, last - first - 1), &object.writer.random, kHex) ==
            std::errc() &&
        parse_number(rest.substr(last + 1), &object.number) == std::errc() &&
        object.in(folder) == name) {
      found.push_back(object);
    }
  }
  std::ranges::sort(found);
  return found;
}

void ArchiveRecord::append_to(std::string* records) const {
  put_fixed(*records, type);
  put_bytes(*records, path);
  put_varint(*records, number);
  put_bytes(*records, bytes);
}

std::string seal_object(std::string_view name, std::string_view records) {
  std::string object(kArchiveMagic);
  put_fixed(object, uint32_t{0});
  put_fixed(object, kArchiveVersion);
  put_fixed(object, uint64_t{records.size()});
  HF_ASSERT(object.size() == kObjectHeadBytes);
  object += records;
  store_fixed(&object[kObjectCrcAt], crc_of_object(name, object));
  return object;
}

Result<std::vector<ArchiveRecord>> open_object(std::string_view name, std::string_view object) {
  Reader in(object);
  const std::string_view magic = in.bytes(kArchiveMagic.size());
  const auto crc = in.fixed<uint32_t>(), version = in.fixed<uint32_t>();
  const auto size = in.fixed<uint64_t>();
  if (!in.ok()) return Status::not_found("is cut short");
  if (crc != crc_of_object(name, object)) {
    // The size itself may be what is damaged.
    std::string mended(object);
    store_fixed(&mended[kObjectHeadBytes - sizeof size], uint64_t{in.left()});
    const bool is_short = size > in.left() && crc != crc_of_object(name, mended);
    return is_short ? Status::not_found("is cut short") : Status::corrupt("is damaged");
  }
  if (version > kArchiveVersion)
    return Status::invalid("was written by a newer holdfast: use that one");
  std::vector<ArchiveRecord> records;
  while (in.ok() && !in.at_end()) {
    records.push_back({in.fixed<RecordType>(), in.sized_bytes(), in.varint(), in.sized_bytes()});
  }
  if (!in.ok() || magic != kArchiveMagic) return Status::corrupt("is damaged");
  return records;
}

bool ArchiveOutline::apply(const std::vector<ArchiveRecord>& records) {
  return std::ranges::all_of(records, [this](const ArchiveRecord& each) { return apply(each); });
}

bool ArchiveOutline::apply(const ArchiveRecord& record) {
  const std::string path(record.path);
  const auto found = parts.find(path);
  const std::optional<int64_t> shared_ms = SharedHistory::time_of(path);
  switch (record.type) {
    case RecordType::kFile:
      if (!is_inner_path(path)) return false;
      if (shared_ms) return shared.add(*shared_ms, record.bytes);
      files[path] = record.bytes;
      return true;
    case RecordType::kOlder:
      return shared.add_older(static_cast<int64_t>(record.number), record.bytes);
    case RecordType::kRemove:
      if (shared_ms) shared.remove_upto(*shared_ms);
      files.erase(path);
      parts.erase(path);
      return true;
    case RecordType::kBegin: {
      ShardId shard = 0;
      if (!is_inner_path(path) || !parse_shard_of_part(path, &shard)) return false;
      parts[path] = {{.shard = shard, .directory = path}, record.number, record.number};
      return true;
    }
    case RecordType::kCopy:
    case RecordType::kLog:
      if (found != parts.end() && record.type == RecordType::kLog && record.number == 0) {
        found->second.part.slots = read_slots(record.bytes);
      }
      return true;
    case RecordType::kPoints:
      if (found == parts.end()) return true;  // The part was pruned before its writer ended.
      if (record.number < found->second.last_pack) return false;
      found->second.last_pack = record.number;
      for (const BackupPoint& point : read_points(record.bytes)) found->second.part.add(point);
      return true;
    case RecordType::kWriter: {
      Reader in(record.bytes);
      writers[record.number] = {in.varint(), in.varint()};
      closed = false;
      return in.ok();
    }
    case RecordType::kClosed:
      closed = true;
      return true;
  }
  return false;
}

std::string ArchiveOutline::encode() const {
  std::string records;
  for (const auto& [first_pack, writer] : writers) {
    std::string id;
    put_varint(id, writer.generation);
    put_varint(id, writer.random);
    ArchiveRecord{RecordType::kWriter, {}, first_pack, id}.append_to(&records);
  }
  for (const auto& [path, bytes] : files) {
    ArchiveRecord{RecordType::kFile, path, 0, bytes}.append_to(&records);
  }
  for (auto each = shared.states.rbegin(); each != shared.states.rend(); ++each) {
    const auto& [since_ms, bytes] = *each;
    if (since_ms == shared.newest_ms()) {
      ArchiveRecord{RecordType::kFile, SharedHistory::path_of(since_ms), 0, bytes}.append_to(
          &records);
    } else {
      ArchiveRecord{RecordType::kOlder, {}, static_cast<uint64_t>(since_ms), bytes}.append_to(
          &records);
    }
  }
  for (const auto& [path, each] : parts) {
    ArchiveRecord{RecordType::kBegin, path, each.first_pack}.append_to(&records);
    if (const std::optional<SlotSet>& slots = each.part.slots) {
      const std::string note = "#SLOTS:" + slots_text(ranges_of(*slots)) + "\r\n";
      ArchiveRecord{RecordType::kLog, path, 0, note}.append_to(&records);
    }
    const std::string lines = points_text(each.part.points);
    ArchiveRecord{RecordType::kPoints, path, each.last_pack, lines}.append_to(&records);
  }
  if (closed) ArchiveRecord{RecordType::kClosed}.append_to(&records);
  return records;
}

ObjectName ArchiveOutline::pack(uint64_t number) const {
  const auto later = writers.upper_bound(number);
  return {later == writers.begin() ? ArchiveWriterId() : std::prev(later)->second, number};
}

Result<FoundBackup> ArchiveOutline::backup(const std::string& place) const {
  FoundBackup found;
  if (const auto shards = files.find("shards"); shards != files.end()) {
    found.shards = read_shards(shards->second);
  }
  for (const auto& [path, each] : parts) {
    if (each.part.points.empty()) continue;
    found.parts.push_back(each.part);
    found.parts.back().directory = fmt::format("{}/{}", place, path);
  }
  std::ranges::sort(found.parts, {},
                    [](const BackupPart& part) { return std::tie(part.shard, part.directory); });
  return if_restorable(std::move(found), place);
}

}  // namespace holdfast
