// FEED: changes of keys, told in a stream that any client reads (server/feed/feed_writer.h).
#include <algorithm>
#include <string>
#include <vector>

#include "replica/cluster_map.h"
#include "replica/replica.h"
#include "resp/facts.h"
#include "server/commands/arguments.h"
#include "server/commands/families.h"
#include "server/commands/within.h"
#include "server/context.h"
#include "server/server.h"
#include "store/feed.h"
#include "store/types/stream/stream_effects.h"

namespace holdfast {
namespace {

// The shards here whose changes are told. One without slots takes the feeds of whom it gets some
// from.
std::vector<Shard*> shards_with_keys(CommandContext& c, std::vector<Shard*> shards) {
  if (!c.server.shards().in_cluster()) return shards;
  std::erase_if(shards, [&c](Shard* shard) { return c.server.shards().slots_of(*shard).none(); });
  return shards;
}

// A shard that gets its first slots takes the feeds with them, as they are. False: there is an
// error.
bool may_change_feeds(CommandContext& c) {
  if (!c.server.hooks().cluster_map) return true;
  const ClusterMap& map = *c.server.hooks().cluster_map();
  for (const Move& move : map.moves) {
    const ClusterShard* to = map.shard(move.to);
    if (to == nullptr || !to->slots.empty()) continue;
    return refuse(c, "TRYAGAIN shard " + std::to_string(move.to) +
                         " gets its first slots: feeds can be changed when it has them");
  }
  return true;
}

void set_feeds(CommandContext& c, const Feeds& feeds) {
  c.emit(Effect::set_feeds(encode_feeds(feeds)));
}

std::string stream_in(CommandContext& c, std::string_view name) {
  if (!c.server.shards().in_cluster()) return std::string(name);
  return new_stream(name, c.server.shards().slots_of(c.shard()));
}

// With an empty stream, so that groups can be made.
void add_feed(CommandContext& c, const Feed& feed) {
  const KeyRef key = c.keyspace().key(feed.stream);
  if (c.find_write(key) == nullptr) {
    std::string operands;
    put_bytes(operands, "none");
    c.edit(EffectType::kStreamGroupCreate, key, operands + std::string(3, '\0'));
    c.edit(EffectType::kStreamGroupDrop, key, operands);
  }
  Feeds feeds = c.keyspace().catalog().feeds();
  feeds.insert(std::ranges::lower_bound(feeds, feed.name, {}, &Feed::name), feed);
  set_feeds(c, feeds);
}

// FEED CREATE name MATCH pattern [MAXLEN count] [VALUES bytes]
void feed_create(CommandContext& c) {
  constexpr uint64_t kLength = 1'000'000, kValueBytes = 1 << 20, kMostValueBytes = 16 << 20;
  constexpr size_t kMostFeeds = 64;
  Feed feed{std::string(c.args[2]), {}, c.db(), std::string(c.args[4]), kLength, kValueBytes};
  if (!c.is(3, "MATCH") || c.argc() % 2 == 0) return c.fail();
  for (size_t i = 5; i < c.argc(); i += 2) {
    const bool length = c.is(i, "MAXLEN");
    if (!length && !c.is(i, "VALUES")) return c.fail();
    uint64_t& value = length ? feed.max_length : feed.value_bytes;
    if (!c.number_from(i + 1, length ? 1 : 0, errors::kNotPositive, &value)) return;
  }
  if (feed.value_bytes > kMostValueBytes) return c.fail("ERR VALUES is up to 16 MB");
  if (c.server.shards().in_cluster()) {
    if (feed.name.find('{') != std::string::npos) {
      return c.fail("ERR in a cluster the name of a feed has no '{': each shard adds its own tag");
    }
    if (c.db() != 0) {
      return c.fail("ERR in a cluster the streams of feeds are in database 0: SELECT 0 first");
    }
  }
  if (!may_change_feeds(c)) return;
  const std::optional<Within> within = begin_within(c);
  if (!within) return;
  std::vector<Shard*> lack;  // the feed
  for (Shard* shard : shards_with_keys(c, within->shards)) {
    c.bind_all(*shard);
    const Feeds& feeds = c.keyspace().catalog().feeds();
    const auto same = std::ranges::find(feeds, feed.name, &Feed::name);
    feed.stream = same == feeds.end() ? stream_in(c, feed.name) : same->stream;
    if (same != feeds.end() && *same != feed) return c.fail("ERR there is a feed of that name");
    if (same == feeds.end() && feeds.size() >= kMostFeeds) return c.fail("ERR too many feeds");
    c.observe(c.keyspace().catalog().feeds_at());
    if (!c.expect_type(c.find_write(c.keyspace().key(feed.stream)), ObjectType::kStream)) return;
    if (same == feeds.end()) lack.push_back(shard);
  }
  for (Shard* shard : lack) {
    c.bind_all(*shard);
    feed.stream = stream_in(c, feed.name);
    add_feed(c, feed);
  }
  c.reply.ok();
}

void feed_drop(CommandContext& c) {
  if (!may_change_feeds(c)) return;
  const std::optional<Within> within = begin_within(c);
  if (!within) return;
  int64_t ended = 0;
  for (Shard* shard : within->shards) {
    c.bind_all(*shard);
    c.observe(c.keyspace().catalog().feeds_at());
    Feeds feeds = c.keyspace().catalog().feeds();
    const auto named = [&c](const Feed& feed) { return feed.name == c.args[2]; };
    if (std::erase_if(feeds, named) == 0) continue;
    set_feeds(c, feeds);
    ++ended;
  }
  c.reply.integer(ended);
}

void feed_list(CommandContext& c) {
  struct Row {
    const Feed* feed;
    std::string stream;
  };
  const std::optional<Within> within = begin_within(c);
  if (!within) return;
  std::vector<Row> rows;
  for (Shard* shard : shards_with_keys(c, within->shards)) {
    c.observe(*shard, shard->keyspace().catalog().feeds_at());
    for (const Feed& feed : shard->keyspace().catalog().feeds())
      c.observe_database(*shard, feed.db);
    const SlotSet slots = c.server.shards().slots_of(*shard);
    for (const Feed& feed : shard->keyspace().catalog().feeds()) {
      rows.push_back({&feed, feed.stream});
      visit_streams(shard->keyspace(), feed, slots, [&](const std::string& key, const Object&) {
        if (key != feed.stream) rows.push_back({&feed, key});
      });
    }
  }
  const Facts facts{c.reply};
  c.reply.array(rows.size());
  for (const auto& [feed, stream] : rows) {
    c.reply.map(7);
    facts.text("name", feed->name);
    facts.text("stream", stream);
    facts.number("written", stream == feed->stream ? 1U : 0U);
    facts.number("db", static_cast<uint64_t>(c.server.shards().logical(feed->db)));
    facts.text("match", feed->pattern);
    facts.number("maxlen", feed->max_length);
    facts.number("values", feed->value_bytes);
  }
}

constexpr std::string_view kFeedSince = "0.1.0";  // of Holdfast: Redis has none of this

constexpr CommandSpec kFeed[] = {
    kStreamRows.in(0).row("create", -5, kWrite | kDenyOom | kAdmin | kNoScript | kOnAllShards,
                          {KeySpec::range(kKeyRW | kKeyUpdate, 2, 2)}, feed_create, kFeedSince,
                          "O(1)",
                          "Starts a feed, which adds a message to the stream whenever a matching "
                          "key changes. In a cluster, each shard has a stream of its own.",
                          "stream MATCH pattern [MAXLEN count] [VALUES bytes]"),
    kStreamRows.in(0).row("drop", 3, kWrite | kAdmin | kNoScript | kOnAllShards,
                          {KeySpec::range(kKeyRW | kKeyUpdate, 2, 2)}, feed_drop, kFeedSince,
                          "O(1)", "Ends a feed. Its stream stays.", "stream"),
    kStreamRows.in(0).row("list", 2, kReadonly | kAdmin | kNoScript, {}, feed_list, kFeedSince,
                          "O(N) where N is the number of feeds",
                          "Returns all feeds and their streams."),
    kStreamRows.in(0).help(kFeedSince),
};

constexpr CommandSpec kFeedCommands[] = {
    kStreamRows.container("feed", kFeed, kFeedSince,
                          "A container for commands on feeds of changes."),
};

}  // namespace

std::span<const CommandSpec> feed_commands() { return kFeedCommands; }

}  // namespace holdfast
