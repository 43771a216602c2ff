// See key_copier.h.
#include "cli/import/key_copier.h"

#include <algorithm>
#include <map>
#include <utility>

#include "base/clock.h"
#include "cli/value_comparison.h"
#include "store/types/stream/stream_tag.h"

namespace holdfast {
namespace {

// Only DUMP keeps all that a stream's consumer groups know, and only DUMP can put a busy key in
// step. For those purposes, a value may be larger than a piece.
constexpr uint64_t kWholeValueBytes = 16 << 20;
constexpr uint64_t kDumpsBytes = 4 << 20;  // that are asked for at once
constexpr uint64_t kPieceElements = 8192;
constexpr int64_t kRestFactor = 3;  // A busy large key takes at most a quarter of the time.

// The command that gives a value's length; null for a type that cannot be read in pieces.
const char* length_command(const std::string& type) {
  static const std::map<std::string, const char*> commands = {
      {"string", "STRLEN"}, {"list", "LLEN"}, {"set", "SCARD"},
      {"zset", "ZCARD"},    {"hash", "HLEN"}, {"stream", "XLEN"}};
  const auto found = commands.find(type);
  return found == commands.end() ? nullptr : found->second;
}

}  // namespace

Status KeyCopier::begin() {
  const std::string key(kImportMarker);
  for (const auto& [has, words] :
       {std::pair(&has_sizes_, Words{"MEMORY", "USAGE", key}),
        {&has_times_, {"PEXPIRETIME", key}},
        {&has_field_times_, {"HPEXPIRETIME", key, "FIELDS", "1", "f"}}}) {
    const Result<bool> allowed = source_.allows(words);
    if (!allowed.ok()) return allowed.status();
    *has = allowed.value();
  }
  return {};
}

Result<std::vector<RespValue>> KeyCopier::read(int db, std::span<const Words> reads) {
  Result<std::vector<RespValue>> answers = source_.read(db, reads);
  if (!answers.ok()) return answers;
  uint64_t bytes = 0;
  for (const RespValue& answer : answers.value()) bytes += bytes_of_reply(answer);
  if (const Status told = on_read_(bytes); !told.ok()) return told;
  return answers;
}

Status KeyCopier::copy(int db, std::span<const std::string> keys, bool whole_streams) {
  const Result<std::vector<uint64_t>> sizes = estimate_sizes(db, keys);
  if (!sizes.ok()) return sizes.status();
  Status status;
  for (size_t first = 0, end = 0; status.ok() && first < keys.size(); first = end) {
    for (uint64_t bytes = 0; end < keys.size() && bytes < kDumpsBytes; ++end) {
      if (sizes.value()[end] > kPieceBytes) break;
      bytes += sizes.value()[end];
    }
    if (end > first) {
      status = copy_whole(db, keys.subspan(first, end - first));
    } else {
      status = copy_large({db, keys[end]}, sizes.value()[end], whole_streams);
      ++end;
    }
  }
  return status;
}

Result<std::vector<uint64_t>> KeyCopier::estimate_sizes(int db, std::span<const std::string> keys) {
  constexpr uint64_t kGuessedElementBytes = 1024;
  std::vector<Words> reads;
  for (const std::string& key : keys) {
    reads.push_back(has_sizes_ ? Words{"MEMORY", "USAGE", key} : Words{"TYPE", key});
  }
  Result<std::vector<RespValue>> answers = read(db, reads);
  for (size_t i = 0; answers.ok() && !has_sizes_ && i < keys.size(); ++i) {
    const char* command = length_command(answers.value()[i].text);
    reads[i][0] = command == nullptr ? "EXISTS" : command;
  }
  if (answers.ok() && !has_sizes_) answers = read(db, reads);
  if (!answers.ok()) return answers.status();
  std::vector<uint64_t> sizes;
  for (size_t i = 0; i < keys.size(); ++i) {
    const uint64_t unit = has_sizes_ || reads[i][0] == "STRLEN" ? 1 : kGuessedElementBytes;
    sizes.push_back(unit * std::max<int64_t>(answers.value()[i].number, 0));
  }
  return sizes;
}

KeyCopier::Words KeyCopier::read_expiry(const std::string& key) const {
  return {has_times_ ? "PEXPIRETIME" : "PTTL", key};
}

// The time since the epoch in milliseconds, or 0 for never.
int64_t KeyCopier::expiry_of(const RespValue& answer) const {
  if (answer.number < 0) return 0;
  return has_times_ ? answer.number : RealClock().wall_ms() + answer.number;
}

// The expiry is read first. Read afterwards, it could be missing because the key has just expired.
Status KeyCopier::copy_whole(int db, std::span<const std::string> keys) {
  std::vector<Words> reads;
  for (const std::string& key : keys) {
    reads.push_back(read_expiry(key));
    reads.push_back({"DUMP", key});
  }
  SourceNodes::Offsets offsets;
  const Result<std::vector<RespValue>> answers = source_.read(db, reads, &offsets);
  Status status = answers.status();
  std::vector<std::string_view> words;
  uint64_t bytes = 0;
  // The backlog must learn of these copies before on_read_() adds newer changes to it.
  for (size_t i = 0; status.ok() && i < keys.size(); ++i) {
    const RespValue& dump = answers.value()[2 * i + 1];
    bytes += kBytesOfElement + bytes_of_reply(dump);
    if (dump.error()) continue;
    const DbKey key{db, keys[i]};
    backlog_.forget(key);
    claimed_.erase(key);
    const auto &first = offsets[2 * i], &last = offsets[2 * i + 1];
    if (first && last && dump.text.size() >= Backlog::kMinInStepBytes) {
      backlog_.copied(key, {first->primary, first->first, last->last});
    }
    const std::string expiry = std::to_string(expiry_of(answers.value()[2 * i]));
    words = {"RESTORE", keys[i], expiry, dump.text, "ABSTTL", "REPLACE"};
    if (dump.text.empty()) words = {"UNLINK", keys[i]};
    status = target_.put(db, words);
  }
  for (size_t i = 0; status.ok() && i < keys.size(); ++i) {
    const RespValue& dump = answers.value()[2 * i + 1];
    if (!dump.error()) continue;
    const Result<bool> copied = copy_in_pieces({db, keys[i]});
    if (!copied.ok()) return copied.status();
    if (!copied.value()) target_.note_refusal(keys[i], "the source cannot DUMP it: " + dump.text);
  }
  return status.ok() ? on_read_(bytes) : status;
}

// --- large values ---

Status KeyCopier::copy_large(const DbKey& key, uint64_t bytes, bool whole_stream) {
  RealClock clock;
  const MonoTime begun_at = clock.mono();
  const auto type = read(key.db, std::vector<Words>{{"TYPE", key.name}});
  if (!type.ok()) return type.status();
  const bool goes_whole = type.value().front().text == "stream"
                              ? bytes <= (whole_stream ? kLargestElement / 2 : kWholeValueBytes)
                              : bytes <= kWholeValueBytes && source_.owner_of(key.name).stream;
  const Result<bool> copied = goes_whole ? false : copy_in_pieces(key);
  if (!copied.ok()) return copied.status();
  const Status status = copied.value() ? Status() : copy_whole(key.db, {&key.name, 1});
  backlog_.rest(key, clock.mono() + kRestFactor * (clock.mono() - begun_at));
  return status;
}

// Returns false if the key's type cannot be read in pieces. The key ends up in step only if no
// command has changed it during the copy.
Result<bool> KeyCopier::copy_in_pieces(const DbKey& key) {
  backlog_.forget(key);
  Large large{.key = key, .type = {}};
  const Result<RespValue> type = read_part(large, {"TYPE", key.name});
  if (!type.ok()) return type.status();
  large.type = type.value().text;
  if (length_command(large.type) == nullptr) return false;
  const Result<bool> cleared = target_.clear(key);
  Status status = cleared.status();
  large.failed = cleared.ok() && !cleared.value();
  while (status.ok() && !large.ended && !large.failed) status = copy_piece(large);
  if (status.ok() && large.type == "stream") status = copy_groups(large);
  SourceNodes::Offsets offsets;
  const Words last_read = read_expiry(key.name);
  const auto expiry = status.ok() ? source_.read(key.db, {&last_read, 1}, &offsets) : status;
  if (!expiry.ok()) return expiry.status();
  const int64_t at_ms = expiry_of(expiry.value().front());
  if (at_ms != 0) status = put(large, {{"PEXPIREAT", key.name, std::to_string(at_ms)}});
  if (!status.ok()) return status;
  if (const auto& end = offsets.front(); end && !large.failed) {
    backlog_.copied(key, {end->primary, 0, end->last});
  }
  return true;
}

Result<RespValue> KeyCopier::read_part(Large& large, const Words& words) {
  Result<std::vector<RespValue>> answers = read(large.key.db, {&words, 1});
  if (!answers.ok()) return answers.status();
  large.failed = large.failed || answers.value().front().error();
  return std::move(answers.value().front());
}

Status KeyCopier::put(Large& large, const Piece& piece) {
  if (large.failed) return {};
  const Result<bool> taken = target_.run(large.key, piece);
  large.failed = taken.ok() && !taken.value();
  return taken.status();
}

Status KeyCopier::copy_piece(Large& large) {
  const std::string &key = large.key.name, &type = large.type;
  const bool is_range = type == "string" || type == "list";
  if (type == "string") large.count = kPieceBytes;
  const std::string count = std::to_string(large.count);
  const uint64_t next = is_range ? std::stoull(large.cursor) + large.count : 0;
  Result<RespValue> part =
      read_part(large, is_range ? Words{type == "list" ? "LRANGE" : "GETRANGE", key, large.cursor,
                                        std::to_string(next - 1)}
                       : type == "stream" ? Words{"XRANGE", key, large.cursor, "+", "COUNT", count}
                       : type == "set"    ? Words{"SSCAN", key, large.cursor, "COUNT", count}
                       : type == "zset"   ? Words{"ZSCAN", key, large.cursor, "COUNT", count}
                                          : Words{"HSCAN", key, large.cursor, "COUNT", count});
  if (!part.ok() || large.failed) return part.status();
  const uint64_t bytes = bytes_of_reply(part.value());
  std::vector<RespValue> elements = std::move(part.value().elements);
  if (is_range || type == "stream") {
    large.ended = std::max(elements.size(), part.value().text.size()) < large.count;
    large.cursor = std::to_string(next);
  } else {
    if (elements.size() != 2)
      return Status::unavailable("a scan of a " + type + " gives no cursor");
    large.cursor = elements[0].text;
    large.ended = large.cursor == "0";
    elements = std::exchange(elements[1].elements, {});
  }
  large.count = next_part_size(large.count, bytes, kPieceBytes, kPieceElements);

  Piece piece;
  if (type == "string") {
    if (!part.value().text.empty()) piece.push_back({"APPEND", key, std::move(part.value().text)});
  } else if (type == "stream") {
    for (RespValue& entry : elements) {
      large.cursor = next_stream_id(entry.elements.at(0).text);
      Words& words = piece.emplace_back(Words{"XADD", key, entry.elements[0].text});
      for (RespValue& word : entry.elements.at(1).elements) words.push_back(std::move(word.text));
    }
  } else if (!elements.empty()) {
    if (type == "zset") std::ranges::reverse(elements);  // ZADD takes each score before its member.
    Words& words = piece.emplace_back(Words{type == "list"   ? "RPUSH"
                                            : type == "set"  ? "SADD"
                                            : type == "zset" ? "ZADD"
                                                             : "HSET",
                                            key});
    for (RespValue& element : elements) words.push_back(std::move(element.text));
    if (type == "hash" && has_field_times_) {
      if (const Status added = add_field_expiries(large, &piece); !added.ok()) return added;
    }
  }
  return put(large, piece);
}

// REQUIRES: the piece is one HSET.
Status KeyCopier::add_field_expiries(Large& large, Piece* piece) {
  constexpr size_t kFirstField = 4;
  const Words& set = piece->front();
  Words words = {"HPEXPIRETIME", large.key.name, "FIELDS", std::to_string(set.size() / 2 - 1)};
  for (size_t i = 2; i < set.size(); i += 2) words.push_back(set[i]);
  const Result<RespValue> times = read_part(large, words);
  if (!times.ok()) return times.status();
  for (size_t i = 0; i < times.value().elements.size(); ++i) {
    const int64_t at_ms = times.value().elements[i].number;
    if (at_ms < 0) continue;
    piece->push_back({"HPEXPIREAT", large.key.name, std::to_string(at_ms), "FIELDS", "1",
                      words.at(kFirstField + i)});
  }
  return {};
}

Status KeyCopier::copy_groups(Large& large) {
  const std::string& key = large.key.name;
  const Result<RespValue> about = read_part(large, {"XINFO", "STREAM", key});
  const Result<RespValue> groups = about.ok() ? read_part(large, {"XINFO", "GROUPS", key}) : about;
  if (!groups.ok()) return groups.status();
  Words ids = {"XSETID", key, about.value().field("last-generated-id").text};
  if (const RespValue& added = about.value().field("entries-added"); added.type == ':') {
    ids.insert(ids.end(), {"ENTRIESADDED", std::to_string(added.number), "MAXDELETEDID",
                           about.value().field("max-deleted-entry-id").text});
  }
  Status status = put(large, {ids});
  for (const RespValue& group : groups.value().elements) {
    const std::string& name = group.field("name").text;
    Piece piece = {{"XGROUP", "CREATE", key, name, group.field("last-delivered-id").text}};
    if (const RespValue& seen = group.field("entries-read"); seen.type == ':') {
      piece[0].insert(piece[0].end(), {"ENTRIESREAD", std::to_string(seen.number)});
    }
    const Result<RespValue> consumers =
        status.ok() ? read_part(large, {"XINFO", "CONSUMERS", key, name}) : status;
    if (!consumers.ok()) return consumers.status();
    for (const RespValue& consumer : consumers.value().elements) {
      piece.push_back({"XGROUP", "CREATECONSUMER", key, name, consumer.field("name").text});
    }
    status = put(large, piece);
    if (status.ok()) status = copy_pending(large, name);
  }
  return status;
}

// XPENDING gives each entry's ID, consumer, idle time and number of deliveries.
Status KeyCopier::copy_pending(Large& large, const std::string& group) {
  const std::string& key = large.key.name;
  for (std::string from = "-"; !large.failed;) {
    const Result<RespValue> pending =
        read_part(large, {"XPENDING", key, group, from, "+", std::to_string(kPieceElements)});
    if (!pending.ok() || pending.value().elements.empty()) return pending.status();
    Piece piece;
    for (const RespValue& entry : pending.value().elements) {
      const std::string &id = entry.elements.at(0).text, &owner = entry.elements.at(1).text;
      const int64_t idle_ms = entry.elements.at(2).number;
      const bool released = owner.empty() && idle_ms < 0;  // XPENDING does not tell their order.
      piece.push_back({"XCLAIM", key, group, released ? std::string(kStreamNobody) : owner, "0", id,
                       released ? "TIME" : "IDLE", std::to_string(std::max<int64_t>(idle_ms, 0)),
                       "RETRYCOUNT", std::to_string(entry.elements.at(3).number), "FORCE",
                       "JUSTID"});
      from = next_stream_id(id);
    }
    if (const Status claimed = put(large, piece); !claimed.ok()) return claimed;
  }
  return {};
}

}  // namespace holdfast
