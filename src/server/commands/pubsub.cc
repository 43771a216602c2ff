// SUBSCRIBE, PUBLISH, PUBSUB and their kin.
//
// A subscription is answered with one push for each channel, which tells how many subscriptions
// the client has then: channels and patterns together, shard channels for themselves.
#include <optional>
#include <string>
#include <vector>

#include "resp/help.h"
#include "server/commands/families.h"
#include "server/context.h"
#include "server/server.h"
#include "store/glob.h"

namespace holdfast {
namespace {

constexpr auto kChannel = SubscriptionKind::kChannel;
constexpr auto kPattern = SubscriptionKind::kPattern;
constexpr auto kShardChannel = SubscriptionKind::kShard;

void confirm(Call& c, SubscriptionKind kind, std::optional<std::string_view> name) {
  const auto count = [&c](SubscriptionKind of) { return c.client.subscription_count(of); };
  c.reply.push(3);
  c.reply.bulk(c.command.full_name);
  if (name) {
    c.reply.bulk(*name);
  } else {
    c.reply.null();
  }
  c.reply.integer(static_cast<int64_t>(kind == kShardChannel ? count(kShardChannel)
                                                             : count(kChannel) + count(kPattern)));
}

void subscribe_command(Call& c) {
  const SubscriptionKind kind = subscription_kind(c.command.full_name);
  if (kind == kShardChannel && c.client.in_multi) {
    return c.fail("ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client");
  }
  for (const std::string_view name : c.args.subspan(1)) {
    c.client.front.pubsub().subscribe(c.client, c.client.subscriptions, kind, name);
    confirm(c, kind, name);
  }
}

void unsubscribe_command(Call& c) {
  const SubscriptionKind kind = subscription_kind(c.command.full_name);
  std::vector<std::string> names(c.args.begin() + 1, c.args.end());
  if (names.empty() && c.client.subscribed()) {
    for (const auto& [name, place] : c.client.subscriptions->of(kind)) names.emplace_back(name);
  }
  if (names.empty()) confirm(c, kind, std::nullopt);
  for (const std::string& name : names) {
    c.client.front.pubsub().unsubscribe(c.client.subscriptions, kind, name);
    confirm(c, kind, name);
  }
}

void publish_command(CommandContext& c) {
  c.server.subscriber_links().before_message(c.client);
  c.reply.integer(static_cast<int64_t>(c.server.front().publish(c.args[1], c.args[2])));
}

void spublish_command(CommandContext& c) {
  c.reply.integer(static_cast<int64_t>(
      c.server.front().pubsub().publish_to_shard_channel(c.args[1], c.args[2])));
}

// --- PUBSUB ---

void reply_channels(CommandContext& c, SubscriptionKind kind) {
  if (c.argc() > 3) return fail_subcommand(c);
  std::vector<std::string_view> names;
  for (const auto& [name, channel] : c.server.front().pubsub().channels(kind)) {
    if (c.argc() == 2 || glob_match(c.args[2], name)) names.push_back(name);
  }
  c.reply.bulks(names);
}

// A gateway adds up what the primaries say, so only one of them counts who listens at all.
void reply_subscribers(CommandContext& c, SubscriptionKind kind) {
  const Shards& shards = c.server.shards();
  const bool all = !shards.in_cluster() || shards.serving(0) != nullptr;
  c.reply.array((c.argc() - 2) * 2);
  for (size_t i = 2; i < c.argc(); ++i) {
    c.reply.bulk(c.args[i]);
    c.reply.integer(
        static_cast<int64_t>(c.server.front().pubsub().subscribers(kind, c.args[i], all)));
  }
}

void channels_subcommand(CommandContext& c) { reply_channels(c, kChannel); }
void shardchannels_subcommand(CommandContext& c) { reply_channels(c, kShardChannel); }
void numsub_subcommand(CommandContext& c) { reply_subscribers(c, kChannel); }
void shardnumsub_subcommand(CommandContext& c) { reply_subscribers(c, kShardChannel); }

void numpat_subcommand(CommandContext& c) {
  c.reply.integer(static_cast<int64_t>(c.server.front().pubsub().channels(kPattern).size()));
}

constexpr uint32_t kListen = kPubSub | kNoScript | kLoading | kStale | kWhileSubscribed;
constexpr uint32_t kSend = kPubSub | kLoading | kStale | kFast | kMayReplicate;
constexpr uint32_t kAsk = kPubSub | kLoading | kStale;

constexpr CommandSpec kPubsubSubcommands[] = {
    kPubSubRows.row(
        "channels", -2, kAsk, {}, channels_subcommand, "2.8.0",
        "O(N) where N is the number of active channels, and assuming constant time pattern "
        "matching (relatively short channels and patterns)",
        "List active channels", "[pattern:pattern]"),
    kPubSubRows.row("help", 2, kLoading | kStale, {}, subcommand_help, "6.2.0", "O(1)",
                    "Show helpful text about the different subcommands"),
    kPubSubRows.row("numpat", 2, kAsk, {}, numpat_subcommand, "2.8.0", "O(1)",
                    "Get the count of unique patterns pattern subscriptions"),
    kPubSubRows.row("numsub", -2, kAsk, {}, numsub_subcommand, "2.8.0",
                    "O(N) for the NUMSUB subcommand, where N is the number of requested channels",
                    "Get the count of subscribers for channels", "[channel [channel ...]]"),
    kPubSubRows.row(
        "shardchannels", -2, kAsk, {}, shardchannels_subcommand, "7.0.0",
        "O(N) where N is the number of active shard channels, and assuming constant time pattern "
        "matching (relatively short shard channels).",
        "List active shard channels", "[pattern:pattern]"),
    kPubSubRows.row(
        "shardnumsub", -2, kAsk, {}, shardnumsub_subcommand, "7.0.0",
        "O(N) for the SHARDNUMSUB subcommand, where N is the number of requested shard channels",
        "Get the count of subscribers for shard channels", "[shardchannel [shardchannel ...]]"),
};

constexpr KeySpec kShardChannels = KeySpec::range(kKeyNotKey, 1, -1);

constexpr CommandSpec kPubsubCommands[] = {
    kPubSubRows.row("subscribe", -2, kListen, {}, subscribe_command, "2.0.0",
                    "O(N) where N is the number of channels to subscribe to.",
                    "Listen for messages published to the given channels", "channel [channel ...]"),
    kPubSubRows.row("unsubscribe", -1, kListen, {}, unsubscribe_command, "2.0.0",
                    "O(N) where N is the number of clients already subscribed to a channel.",
                    "Stop listening for messages posted to the given channels",
                    "[channel [channel ...]]"),
    kPubSubRows.row("psubscribe", -2, kListen, {}, subscribe_command, "2.0.0",
                    "O(N) where N is the number of patterns the client is already subscribed to.",
                    "Listen for messages published to channels matching the given patterns",
                    "pattern:pattern [pattern ...]"),
    kPubSubRows.row(
        "punsubscribe", -1, kListen, {}, unsubscribe_command, "2.0.0",
        "O(N+M) where N is the number of patterns the client is already subscribed and M is the "
        "number of total patterns subscribed in the system (by any client).",
        "Stop listening for messages posted to channels matching the given patterns",
        "[pattern:pattern [pattern ...]]"),
    kPubSubRows.row("ssubscribe", -2, kListen, {kShardChannels}, subscribe_command, "7.0.0",
                    "O(N) where N is the number of shard channels to subscribe to.",
                    "Listen for messages published to the given shard channels",
                    "shardchannel [shardchannel ...]"),
    kPubSubRows.row("sunsubscribe", -1, kListen, {kShardChannels}, unsubscribe_command, "7.0.0",
                    "O(N) where N is the number of clients already subscribed to a shard channel.",
                    "Stop listening for messages posted to the given shard channels",
                    "[shardchannel [shardchannel ...]]"),
    kPubSubRows.row(
        "publish", 3, kSend, {}, publish_command, "2.0.0",
        "O(N+M) where N is the number of clients subscribed to the receiving channel and M is the "
        "total number of subscribed patterns (by any client).",
        "Post a message to a channel", "channel message"),
    kPubSubRows.row(
        "spublish", 3, kSend, {KeySpec::range(kKeyNotKey, 1, 1)}, spublish_command, "7.0.0",
        "O(N) where N is the number of clients subscribed to the receiving shard channel.",
        "Post a message to a shard channel", "shardchannel message"),
    kPubSubRows.container("pubsub", kPubsubSubcommands, "2.8.0",
                          "A container for Pub/Sub commands"),
};

}  // namespace

std::span<const CommandSpec> pubsub_commands() { return kPubsubCommands; }

}  // namespace holdfast
