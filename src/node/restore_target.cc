// See restore_target.h.
#include "node/restore_target.h"

#include <deque>
#include <string_view>

#include "base/parse_number.h"
#include "base/plain_text.h"
#include "front/parser.h"
#include "node/info_reply.h"
#include "node/shard_finder.h"

namespace holdfast {
namespace {

constexpr int kLongestStepS = 60;  // a server may have to wait for its device

}  // namespace

Status RestoreTarget::open(const ServerChoice& server) {
  const Result<Credentials> credentials = server.credentials();
  if (!credentials.ok()) return credentials.status();
  const auto shards = ShardFinder(server, credentials.value()).find();
  if (!shards.ok()) return shards.status();
  std::set<std::string> known;
  for (const ShardFinder::Found& shard : shards.value()) {
    if (!known.insert(shard.primary.to_string()).second) continue;
    auto client = std::make_unique<RespClient>(credentials.value());
    const Status connected = client->connect(shard.primary.host, shard.primary.port);
    if (!connected.ok()) return connected;
    client->wait_up_to(kLongestStepS);
    const Result<RespValue> feeds = client->ask({"FEED", "LIST"});
    if (!feeds.ok()) return feeds.status();
    for (const RespValue& feed : feeds.value().elements) {
      streams_.emplace(static_cast<uint64_t>(feed.field("db").number), feed.field("stream").text);
    }
    primaries_.push_back(std::move(client));
  }
  const Result<RespValue> taken = primaries_.front()->ask({"CLIENT", "IMPORT-SOURCE", "ON"});
  if (!taken.ok()) return taken.status();
  takes_logs_ = !taken.value().error();
  return primaries_.front()->ask({"CLIENT", "IMPORT-SOURCE", "OFF"}).status();
}

Result<uint64_t> RestoreTarget::count_keys() {
  uint64_t all = 0;
  for (const auto& primary : primaries_) {
    const Result<RespValue> info = primary->ask_ok({"INFO", "keyspace"});
    if (!info.ok()) return info.status();
    for (std::string_view line : lines_of(info.value().text)) {
      constexpr std::string_view kKeys = ":keys=";
      const size_t at = line.find(kKeys);
      if (at == line.npos) continue;
      line.remove_prefix(at + kKeys.size());
      uint64_t keys = 0;
      if (parse_number(line.substr(0, line.find(',')), &keys) == std::errc()) all += keys;
    }
  }
  return all;
}

Status RestoreTarget::flush() {
  for (const auto& primary : primaries_) {
    const Result<RespValue> flushed = primary->ask_ok({"FLUSHALL"});
    if (!flushed.ok()) return flushed.status();
  }
  return {};
}

// "feed DB NAME PATTERN MAXLEN VALUES"
Status RestoreTarget::make(const std::string& line) {
  constexpr size_t kWords = 6;
  std::vector<std::string_view> words;
  std::deque<std::string> storage;
  if (!split_inline(line, &words, &storage) || words.size() != kWords || words[0] != "feed") {
    return Status::not_found("backups do not hold it");
  }
  const std::vector<std::string> given(words.begin(), words.end());
  for (const auto& primary : primaries_) {
    Result<RespValue> done = RespValue();
    if (given[1] != "0") done = primary->ask_ok({"SELECT", given[1]});
    if (done.ok()) {
      done = primary->ask_ok(
          {"FEED", "CREATE", given[2], "MATCH", given[3], "MAXLEN", given[4], "VALUES", given[5]});
    }
    if (done.ok() && given[1] != "0") done = primary->ask_ok({"SELECT", "0"});
    if (!done.ok()) return done.status();
  }
  return {};
}

}  // namespace holdfast
