// See backup_origin.h.
#include "cli/backup/backup_origin.h"

#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <set>
#include <string_view>

#include "base/crc32c.h"
#include "base/text/parse_number.h"
#include "base/text/plain_text.h"
#include "base/text/quoted.h"
#include "cli/backup/file_visitors.h"
#include "node/info_reply.h"
#include "options/option_lists.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/parser.h"
#include "server/sync/follower.h"
#include "store/effects/entry_text.h"
#include "store/feed.h"

namespace holdfast {
namespace {

constexpr std::string_view kServerFile = "/server", kBesidesFile = "/besides";
constexpr std::string_view kHasBesides = "besides\n", kIdentityWord = "identity=";

Result<std::string> read_if_there(Disk& disk, const std::string& path) {
  return disk.exists(path) ? disk.read_file(path) : std::string();
}

std::string feed_line(const Feed& feed) {
  return fmt::format(
      "feed {} {} {} {} {}", int{feed.db}, quoted(std::string_view(feed.name), SIZE_MAX),
      quoted(std::string_view(feed.pattern), SIZE_MAX), feed.max_length, feed.value_bytes);
}

// A backup that could not ask what there is would look complete without being so.
Result<RespValue> ask_with_right(RespClient& client, const std::vector<std::string>& words) {
  Result<RespValue> answer = client.ask(words);
  const bool is_forbidden = answer.ok() && answer.value().text.starts_with("NOPERM");
  return is_forbidden ? lacks_backup_rights(answer.value().text) : answer;
}

// Adds the feeds and devices of one primary.
Status ask_besides(RespClient& client, std::set<std::string>* lines, BackupOrigin* origin) {
  const Result<RespValue> feeds = ask_with_right(client, {"FEED", "LIST"});
  const Result<RespValue> logs = feeds.ok() ? ask_with_right(client, {"WAL", "LIST"}) : feeds;
  const Result<RespValue> volumes = logs.ok() ? ask_with_right(client, {"VOLUME", "LIST"}) : logs;
  if (!volumes.ok()) return volumes.status();
  for (const RespValue& feed : feeds.value().elements) {
    lines->insert(feed_line({.name = feed.field("name").text,
                             .stream = {},
                             .db = static_cast<DbId>(feed.field("db").number),
                             .pattern = feed.field("match").text,
                             .max_length = static_cast<uint64_t>(feed.field("maxlen").number),
                             .value_bytes = static_cast<uint64_t>(feed.field("values").number)}));
  }
  const auto add = [&](DeviceName device) {
    if (lines->insert(device.text()).second) origin->devices.push_back(std::move(device));
  };
  for (const RespValue& log : logs.value().elements) add({false, log.text});
  for (const RespValue& volume : volumes.value().elements) add({true, volume.field("name").text});
  return {};
}

Status ask_identity(RespClient& client, Identity* identity) {
  constexpr int kHex = 16;
  const Result<RespValue> info = client.ask({"INFO", "persistence"});
  if (info.ok() && *identity == 0) {
    (void)parse_number(info_field(info.value().text, "identity"), identity, kHex);
  }
  return info.status();
}

std::string sum_line(std::string_view before) {
  return fmt::format("sum {:08x}\n", crc32c(before.data(), before.size()));
}

// The lines of the newest time that is not later; else those of the first.
struct BesidesLines {
  std::vector<std::string> lines;
  int64_t since_ms = -1;
};
BesidesLines newest_lines(std::string_view text, int64_t moment_ms) {
  std::vector<std::string> found;
  int64_t of_ms = -1;
  for (const std::string_view line : lines_of(text)) {
    const size_t end = std::min(line.find(' '), line.size());
    int64_t since_ms = 0;
    if (parse_number(line.substr(0, end), &since_ms) != std::errc()) continue;
    if (since_ms != of_ms && of_ms >= 0 && since_ms > moment_ms) break;
    if (std::exchange(of_ms, since_ms) != since_ms) found.clear();
    if (end < line.size()) found.emplace_back(line.substr(end + 1));
  }
  return {std::move(found), of_ms};
}

// Gives the address, the stores and the identity that the text of the file `server` has.
BackupOrigin noted_origin(std::string_view text) {
  constexpr int kHex = 16;
  BackupOrigin noted;
  for (const std::string_view word : kinds::split_words(text.substr(0, text.find('\n')))) {
    if (noted.address.empty()) {
      noted.address = word;
    } else if (word.starts_with(kIdentityWord)) {
      (void)parse_number(word.substr(kIdentityWord.size()), &noted.identity, kHex);
    } else {
      noted.stores.emplace_back(word);
    }
  }
  return noted;
}

// What the server has not told stays as it was noted.
Status note_server(Disk& disk, const std::string& directory, const BackupOrigin& origin) {
  const std::string path = directory + std::string(kServerFile);
  const Result<std::string> text = read_if_there(disk, path);
  if (!text.ok()) return text.status();
  const BackupOrigin noted = noted_origin(text.value());
  std::vector<std::string> words = origin.stores.empty() ? noted.stores : origin.stores;
  const Identity identity = origin.identity != 0 ? origin.identity : noted.identity;
  if (identity != 0) words.push_back(std::string(kIdentityWord) + hex16(identity));
  if (words.empty()) return {};
  std::string lines = fmt::format("{} {}\n", origin.address, fmt::join(words, " "));
  if (disk.exists(directory + std::string(kBesidesFile))) lines += kHasBesides;
  return lines == text.value() ? Status() : disk.replace_file(path, lines);
}

Status note_besides(Disk& disk, const std::string& directory, const BackupOrigin& origin,
                    int64_t now_ms) {
  const std::string path = directory + std::string(kBesidesFile);
  const Result<std::string> text = read_if_there(disk, path);
  if (!text.ok()) return text.status();
  const bool noted = !text.value().empty();
  if (noted && newest_lines(text.value(), INT64_MAX).lines == origin.besides) return {};
  std::string lines = text.value();
  if (origin.besides.empty()) lines += std::to_string(now_ms) + "\n";
  for (const std::string& each : origin.besides) lines += fmt::format("{} {}\n", now_ms, each);
  return disk.replace_file(path, lines + sum_line(lines));
}

// Connects to the shard's primary, and tells it the entry with which the backup of that shard ends.
// kNotFound: the backup lacks the shard.
Status greet_as_backup(RespClient& client, const ShardFinder::Found& found,
                       const FoundBackup& backup) {
  const auto newest = std::ranges::find_last(backup.parts, found.shard, &BackupPart::shard);
  if (newest.empty()) return Status::not_found("the backup lacks a shard");
  std::vector<std::string> words = {"REPLCONF", "capa", "notes", "behind",
                                    position_text(newest.front().points.back().at)};
  if (found.shard != 0) words.insert(words.end(), {"shard", std::to_string(found.shard)});
  const Status connected = client.connect(found.primary);
  return connected.ok() ? client.ask_ok(words).status() : connected;
}

}  // namespace

Status as_passing(const Status& status) {
  return status.ok() || status.code() == Code::kDenied ? status
                                                       : Status::unavailable(status.message());
}

Status lacks_backup_rights(std::string_view refusal) {
  return Status::denied(
      fmt::format("{}; to miss nothing, a backup needs +shard|info +feed|list +wal|list "
                  "+volume|list +share|list +acl|list",
                  refusal));
}

Status primary_lost(const Address& primary, const Status& why) {
  HF_ASSERT(!why.ok());
  if (why.code() == Code::kDenied) return why;
  return Status::unavailable(
      fmt::format("there is no primary at {}: {}", primary.to_string(), why.message()));
}

Result<BackupOrigin> ask_origin(const std::vector<ShardFinder::Found>& shards,
                                const Credentials& credentials) {
  BackupOrigin origin;
  origin.shards = shards;
  origin.credentials = credentials;
  std::set<std::string> stores, besides;
  for (const ShardFinder::Found& shard : shards) {
    const std::string address = shard.primary.to_string();
    if (origin.address.empty()) origin.address = address;
    RespClient client(credentials);
    const Status connected = client.connect(shard.primary);
    if (!connected.ok()) return primary_lost(shard.primary, connected);
    std::vector<std::string> words = {"SHARD", "INFO"};
    if (shard.shard != 0) words.push_back(std::to_string(shard.shard));
    const Result<RespValue> info = ask_with_right(client, words);
    if (!info.ok()) return primary_lost(shard.primary, info.status());
    if (info.value().error()) return primary_lost(shard.primary, info.value().status());
    // A node that has just started may list no members yet, not even itself.
    const std::string& own = info.value().field("store").text;
    if (!own.empty() && own != hex16(0)) stores.insert(own);
    for (const RespValue& member : info.value().field("members").elements) {
      const std::string& store = member.field("store").text;
      stores.insert(store == hex16(0) ? address : store);
    }
    Status asked = ask_identity(client, &origin.identity);
    if (asked.ok()) asked = ask_besides(client, &besides, &origin);
    if (!asked.ok()) return primary_lost(shard.primary, asked);
  }
  origin.stores.assign(stores.begin(), stores.end());
  origin.besides.assign(besides.begin(), besides.end());
  return origin;
}

// A clone has the stores of its original, and only its identity tells it apart. The identity alone
// is not enough either: a cluster keeps it even if all its storage nodes lose their disks.
Status check_origin(Disk& disk, const std::string& directory, const BackupOrigin& origin,
                    const std::string& place) {
  const std::string path = directory + std::string(kServerFile);
  const Result<std::string> text = read_if_there(disk, path);
  if (!text.ok()) return text.status();
  const BackupOrigin noted = noted_origin(text.value());
  const bool shares_a_store =
      origin.stores.empty() || noted.stores.empty() ||
      std::ranges::find_first_of(origin.stores, noted.stores) != origin.stores.end();
  if (shares_a_store && !are_strangers(origin.identity, noted.identity)) return {};
  const std::string advice = place == directory
                                 ? "directory, and keep this one, which may have writes that the "
                                   "new server lacks. To overwrite it instead, remove " +
                                       path
                                 : "path";
  return Status::invalid(
      fmt::format("{} has the backup of {}, and {} is another server: name another {}", place,
                  noted.address, origin.address, advice));
}

bool has_origin(Disk& disk, const std::string& directory) {
  return disk.exists(directory + std::string(kServerFile));
}

Status check_logs(const BackupOrigin& origin, const FoundBackup& backup, const std::string& place) {
  for (const ShardFinder::Found& found : origin.shards) {
    RespClient client(origin.credentials);
    const Status status = greet_as_backup(client, found, backup);
    if (tells_of_fork(status)) return refusal_of_fork(place);
    if (status.ok() || status.code() == Code::kInvalid || status.code() == Code::kNotFound)
      continue;
    return primary_lost(found.primary, status);
  }
  return {};
}

// The backup comes back as a follower that wants no more, and confirms its file, as a Redis would.
Status tell_stored(ShardFinder& finder, const Credentials& credentials, const FoundBackup& backup) {
  const Result<std::vector<ShardFinder::Found>> shards = finder.find();
  if (!shards.ok()) return shards.status();
  std::string request;
  append_command(&request, {"PSYNC", "?", "-1"});
  append_command(&request, {"REPLCONF", "ACK", "1", "FACK", "1"});
  for (const ShardFinder::Found& found : shards.value()) {
    RespClient client(credentials);
    SyncReader sync;
    Status status = greet_as_backup(client, found, backup);
    if (status.code() == Code::kNotFound) continue;
    if (status.ok()) status = client.ask_ok({"REPLCONF", "rdb-only", "1"}).status();
    if (status.ok()) status = client.send(request);
    if (status.ok()) status = client.receive_line(sync);
    if (!status.ok()) return status;
  }
  return {};
}

bool tells_of_fork(const Status& status) { return status.message().contains(kLogHasForked); }

Status refusal_of_fork(const std::string& place) {
  return Status::invalid(
      place +
      " has writes that this server has never had, so the server is a clone or has lost "
      "data: keep that backup, and name another place");
}

Status note_origin(Disk& disk, const std::string& directory, const BackupOrigin& origin,
                   int64_t now_ms) {
  Status status = check_origin(disk, directory, origin, directory);
  if (status.ok()) status = note_besides(disk, directory, origin, now_ms);
  return status.ok() ? note_server(disk, directory, origin) : status;
}

Status verify_besides(Disk& disk, const std::string& directory) {
  const std::string path = directory + std::string(kBesidesFile);
  if (!disk.exists(path)) {
    const Result<std::string> server = read_if_there(disk, directory + std::string(kServerFile));
    if (!server.ok()) return server.status();
    return server.value().ends_with(kHasBesides) ? Status::corrupt(path + " is missing") : Status();
  }
  const Result<std::string> read = disk.read_file(path);
  if (!read.ok()) return read.status();
  const std::string_view text = read.value();
  const size_t found = text.rfind("\nsum ");
  if (found == text.npos) return {};
  const bool matches = text.substr(found + 1).starts_with(sum_line(text.substr(0, found + 1)));
  return matches ? Status() : Status::corrupt(path + " is damaged");
}

void prune_besides(Disk& disk, const std::string& directory, int64_t oldest_ms) {
  const std::string path = directory + std::string(kBesidesFile);
  const Result<std::string> text = read_if_there(disk, path);
  if (!text.ok() || !verify_besides(disk, directory).ok()) return;
  const std::string needed = std::to_string(newest_lines(text.value(), oldest_ms).since_ms);
  std::string kept;
  bool drops = false;
  for (const std::string_view line : lines_of(text.value())) {
    const std::string_view first_word = line.substr(0, line.find(' '));
    if (first_word == "sum" || line.empty()) continue;
    if (kept.empty() && first_word != needed) {
      drops = true;
    } else {
      kept.append(line).append("\n");
    }
  }
  if (drops && !kept.empty()) (void)disk.replace_file(path, kept + sum_line(kept));
}

Status add_logged_feeds(Disk& disk, const BackupPart& part, Seq last, int64_t last_ms,
                        LoggedFeeds* feeds) {
  constexpr std::string_view kName = "#FEEDS:";
  const Result<std::unique_ptr<File>> log = disk.open(part.log(), {.read_only = true});
  if (!log.ok()) return log.status();
  Feeds newest;
  std::string bytes;  // of notes that have not ended yet
  int64_t clock_ms = part.points.front().clock_ms;
  bool is_readable = true;
  const Status visited =
      visit_log(*log.value(), part.points.back().bytes, [&](const LogItem& item) {
        if (item.note.starts_with("#AT:")) {
          const LogPlace place = place_in(item.note).value_or(LogPlace());
          clock_ms = std::max(clock_ms, place.clock_ms);
          return place.position.seq <= last && place.clock_ms <= last_ms;
        }
        if (item.note == kName) {
          is_readable = decode_feeds(std::exchange(bytes, {}), &newest);
          feeds->since_ms = std::max(feeds->since_ms, clock_ms);
        } else if (item.note.starts_with(kName)) {
          std::vector<std::string_view> words;
          std::deque<std::string> storage;
          is_readable =
              split_inline(item.note.substr(kName.size()), &words, &storage) && words.size() == 1;
          if (is_readable) bytes += words[0];
        }
        return is_readable;
      });
  if (!is_readable) return Status::corrupt(part.log() + " names feeds that cannot be read");
  for (const Feed& feed : newest) feeds->lines.insert(feed_line(feed));
  return visited;
}

std::vector<std::string> besides_at(Disk& disk, const std::string& directory, int64_t moment_ms,
                                    const LoggedFeeds& logged) {
  const Result<std::string> text = read_if_there(disk, directory + std::string(kBesidesFile));
  auto [lines, since_ms] = text.ok() ? newest_lines(text.value(), moment_ms) : BesidesLines();
  if (logged.since_ms == 0 || (logged.since_ms < since_ms && since_ms <= moment_ms)) return lines;
  std::erase_if(lines, [](const std::string& line) { return line.starts_with("feed "); });
  lines.insert(lines.begin(), logged.lines.begin(), logged.lines.end());
  return lines;
}

}  // namespace holdfast
