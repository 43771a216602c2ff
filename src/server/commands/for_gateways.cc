// Commands that only gateways send, GATEWAY and AWAIT, and the one that only they answer, SENTINEL.
#include <algorithm>
#include <string>
#include <vector>

#include "replica/replica.h"
#include "server/commands/config.h"
#include "server/commands/families.h"
#include "server/gateways/gateway_link.h"
#include "server/gateways/introduction.h"
#include "server/metrics/health.h"
#include "server/server.h"

namespace holdfast {
namespace {

// A gateway that has joined sees all users, and can close the clients of the others.
void gateway_join(CommandContext& c) {
  int64_t number;
  if (!c.integer_between(2, 1, INT64_MAX, &number) || !may_run(c, {"ACL", "LIST"}) ||
      !may_run(c, {"CLIENT", "KILL", "ID", "1"})) {
    return;
  }
  if (!c.reply.resp3()) return c.fail("ERR GATEWAY JOIN is for gateways, and needs RESP3");
  c.server.hub().join(c.client, static_cast<uint64_t>(number), c.args[3]);
  c.reply.ok();
}

void gateway_send(CommandContext& c) {
  int64_t to;
  if (!c.integer_between(2, 1, INT64_MAX, &to)) return;
  if (!c.server.hub().send(c.client, static_cast<uint64_t>(to), c.args[3])) {
    c.fail("ERR GATEWAY SEND is for gateways that have joined");
  }
}

bool lacks_login(CommandContext& c) {
  const bool lacks = c.client.front.access().needs_auth(c.client);
  if (lacks) c.fail(errors::kNoAuth);
  return lacks;
}

void gateway_features(CommandContext& c) {
  if (lacks_login(c)) return;
  GatewayLink::of(session_of(c), c.server);
  c.reply.integer(1);
}

void gateway_reads(CommandContext& c) {
  if (lacks_login(c)) return;
  GatewayLink::of(session_of(c), c.server).reads_replicas = true;
  c.reply.ok();
}

// It needs no login, because some of a gateway's connections log in only later.
void gateway_meet(CommandContext& c) {
  const Belonging own = c.server.hooks().belonging();
  Introduction node =
      Introduction::of(c.options(), own.waits ? 0 : own.identity, own.labelled, c.args);
  // A gateway closes its own clients when their password is revoked, so its connections may stay.
  c.client.has_secret |= !node.proof.empty();
  if (c.client.has_secret) c.server.front().access().logins().forget(c.client);
  // A gateway needs this right just when no node can be asked for it.
  const std::string_view words[] = {"GATEWAY", "ACCEPT", "0"};
  const AclUser& user = c.server.front().access().acl().default_user();
  const Command& command = *c.server.commands().find(words[0])->called(words);
  node.default_may_accept = user.check(command, words).allowed();
  c.reply.simple(node.encode());
}

void gateway_accept(CommandContext& c) {
  c.fail("ERR GATEWAY ACCEPT is for a gateway that runs alone");
}

// It needs no login, because each stream logs in for itself. The link is made when the turn ends,
// so not during a long script.
void gateway_link(CommandContext& c) {
  if (c.args[2] != Multiplexer::kVersion)
    return c.fail("ERR this node has no link of that version");
  if (c.client.is_stream) return c.fail("ERR a stream cannot be a link");
  c.client.become_link();
}

// It has no reply. The address goes into logs, so it is believed only from this machine or with the
// secret.
void gateway_for(CommandContext& c) {
  if (!c.client.is_stream) return;  // A socket may carry the commands of many clients.
  if (c.argc() != 4 || !is_client_text(c.args[2]) || c.client.in_multi) {
    return c.client.close_now("a client that is none");
  }
  const Address& link = c.client.conn().peer();
  const Result<Address> told = Address::parse(c.args[3]);
  const bool believes = c.client.has_secret || link.is_loopback();
  c.client.settings.name = c.args[2];
  Address origin = believes && told.ok() && is_client_text(c.args[3]) ? told.value() : link;
  if (origin.host.starts_with('/')) origin = Address::unix_socket(origin.host);
  c.client.origin = std::make_unique<Address>(std::move(origin));
}

void gateway_show(CommandContext& c) {
  if (lacks_login(c)) return;
  const auto args = c.args.subspan(2);
  const Command* shown = c.server.commands().find(args[0]);
  if (shown != nullptr) shown = shown->called(args);
  if (c.client.origin == nullptr || shown == nullptr || !is_of_front(*shown)) {
    return c.fail("ERR GATEWAY SHOW is not allowed for this connection or command");
  }
  const Call call(c.client, *shown, args, c.reply, c.now_ms);
  c.client.front.show_to_monitors(call, c.client.settings.db, false);
  c.reply.ok();
}

void gateway_listen(CommandContext& c) {
  if (lacks_login(c)) return;
  if (!c.reply.resp3()) return c.fail("ERR GATEWAY LISTEN is for gateways, and needs RESP3");
  c.server.subscriber_links().add(c.client);
  c.reply.ok();
}

// It makes work for all subscribers, so it needs the right to PUBLISH, on whatever channel.
void gateway_fence(CommandContext& c) {
  int64_t time_us = 0;
  if (lacks_login(c) || !c.integer_between(2, 1, INT64_MAX, &time_us)) return;
  const std::string_view publish[] = {"publish"};
  if (!c.client.user->check(*c.server.commands().find(publish[0]), publish).allowed()) {
    return c.fail("NOPERM GATEWAY FENCE needs the right to PUBLISH");
  }
  c.server.subscriber_links().fence(time_us);
  c.reply.ok();
}

void gateway_ready(CommandContext& c) {
  const auto commits = [](const Shard& shard) { return shard.serves() && shard.accepts_writes(); };
  if (lacks_login(c)) return;
  if (!c.server.shards().any(commits)) return c.fail(errors::kNotServed);
  c.reply.ok();
}

// GATEWAY LASTED epoch seq. A primary serves only when its own first entry is committed, and that
// settles which entries of earlier epochs last.
void gateway_lasted(CommandContext& c) {
  int64_t epoch = 0, seq = 0;
  if (lacks_login(c) || !c.integer_between(2, 1, INT64_MAX, &epoch) ||
      !c.integer_between(3, 1, INT64_MAX, &seq)) {
    return;
  }
  Shard* shard = c.server.shards().only();
  if (shard == nullptr || shard->replica()->core().alone()) {
    return c.fail("ERR GATEWAY LASTED is for groups");
  }
  if (!shard->serves()) return c.fail(c.server.router().moved({.shard = shard}, c.command, c.args));
  if (std::cmp_greater_equal(epoch, shard->epoch())) {
    const bool is_settled =
        std::cmp_equal(epoch, shard->epoch()) && std::cmp_less_equal(seq, shard->commit_seq());
    return is_settled ? c.reply.integer(seq) : c.fail(errors::kNotServed);
  }
  const std::vector<EpochEnd>& ended = shard->replica()->core().tail().summary().ended;
  const auto end = std::ranges::find(ended, static_cast<Epoch>(epoch), &EpochEnd::epoch);
  if (end == ended.end()) return c.fail("ERR the log does not remember that epoch");
  c.reply.integer(std::min(seq, static_cast<int64_t>(end->last)));
}

void gateway_health(CommandContext& c) { c.reply.simple(readiness(why_not_ready(c.server))); }

void gateway_gathered(CommandContext& c) {
  if (lacks_login(c)) return;
  if (c.args.size() > 3 || (c.args.size() == 3 && !equals_ignoring_case(c.args[2], "joint"))) {
    return c.fail(errors::kSyntax);
  }
  c.reply.ok();
}

void ask_a_gateway(CommandContext& c) {
  c.fail("ERR SENTINEL is answered by gateways: connect to a gateway.port, or to a lone gateway");
}

// AWAIT <LOOK | WAIT> key condition [key condition ...]
void await_keys(CommandContext& c) {
  const bool waits = c.is(1, "wait");
  if (c.argc() % 2 != 0 || !(waits || c.is(1, "look"))) return c.fail();
  if (c.client.settings.db != 0) return c.fail("ERR AWAIT is for database 0");
  Awaiters& awaiters = c.server.awaiters();
  std::vector<AwaitedKey> keys;
  for (size_t i = 2; i < c.argc(); i += 2) {
    keys.push_back({std::string(c.args[i]), std::string(c.args[i + 1])});
    const KeyRef key = c.key(i);
    Shard* shard = c.server.shards().serving(key.slot);
    if (shard == nullptr) continue;
    c.bind_all(*shard);
    c.find_write(key);  // erases it if it has expired, and holds the reply as any read does
  }
  const auto answer = [&awaiters, keys](ReplyWriter& reply) {
    reply.array(keys.size());
    for (const AwaitedKey& key : keys) reply.integer(awaiters.is_ready(key) ? 1 : 0);
  };
  const auto is_ready = [&awaiters](const AwaitedKey& key) { return awaiters.is_ready(key); };
  if (!waits || std::ranges::any_of(keys, is_ready)) return answer(c.reply);
  session_of(c).block(BlockReason::kAwait, 0, answer);
  awaiters.add(c.client.id(), keys);
}

constexpr uint32_t kBetweenGateways =
    kAdmin | kNoScript | kNoMulti | kStale | kAllowBusy | kSkipMonitor | kSkipSlowlog;
// A gateway sends these under any user's login, so they need no right.
constexpr uint32_t kOfLink = (kBetweenGateways & ~kAdmin) | kNoAuth | kLoading | kFast;

constexpr CommandSpec kGatewaySubcommands[] = {
    kClusterRows.row("features", 2, kOfLink, {}, gateway_features, "0.2.0", "O(1)",
                     "Says that the node knows the subcommands for a gateway's connections."),
    kClusterRows.row("reads", 2, kOfLink, {}, gateway_reads, "0.3.0", "O(1)",
                     "Lets replicas answer this connection's reads, once they are up to date."),
    kClusterRows.row("meet", 5, kOfLink, {}, gateway_meet, "0.3.0", "O(1)",
                     "Tells a gateway whose data this node has, and proves cluster.secret to it.",
                     "nonce proof previous-proof"),
    kClusterRows.row("accept", 3, kAdmin | kNoScript | kNoMulti | kStale | kLoading, {},
                     gateway_accept, "0.3.0", "O(N) where N is the number of clients",
                     "Makes a gateway serve another deployment, and disconnects all its clients.",
                     "identity"),
    kClusterRows.row("link", 3, kOfLink & ~uint32_t{kAllowBusy}, {}, gateway_link, "0.4.0", "O(1)",
                     "Makes this connection the link that carries a gateway's streams.", "version"),
    kClusterRows.row("for", -3, kOfLink, {}, gateway_for, "0.2.0", "O(1)",
                     "Says whose commands follow on a stream. It has no reply.", "name address"),
    kClusterRows.row("show", -3, kOfLink, {}, gateway_show, "0.4.0",
                     "O(N) where N is the number of monitors",
                     "Shows to MONITOR a command that the gateway has answered itself.",
                     "command [arg [arg ...]]"),
    kClusterRows.row("listen", 2, kOfLink, {}, gateway_listen, "0.2.0", "O(1)",
                     "Makes this connection hear only the messages that are published here."),
    kClusterRows.row("fence", 3, kOfLink, {}, gateway_fence, "0.2.0", "O(1)",
                     "Tells those who listen that a publisher has come over from another node.",
                     "microseconds"),
    kClusterRows.row("ready", 2, kOfLink, {}, gateway_ready, "0.2.0", "O(1)",
                     "Says whether the node leads a shard that can commit."),
    kClusterRows.row("lasted", 4, kOfLink & ~uint32_t{kLoading}, {}, gateway_lasted, "0.4.0",
                     "O(1)", "Says how many of a former primary's entries have been committed.",
                     "epoch seq"),
    kClusterRows.row("health", 2, kOfLink, {}, gateway_health, "0.4.0", "O(1)",
                     "Says whether this node or gateway is ready, as /ready does."),
    kClusterRows.row("gathered", -2, kOfLink & ~uint32_t{kNoMulti}, {}, gateway_gathered, "0.2.0",
                     "O(1)", "Says that this transaction stands for several requests.", "[JOINT]"),
    kClusterRows.row("join", 4, kBetweenGateways, {}, gateway_join, "0.1.0", "O(1)",
                     "Makes this connection the one by which a gateway hears of the others.",
                     "number proof"),
    kClusterRows.row("send", 4, kBetweenGateways, {}, gateway_send, "0.1.0", "O(1)",
                     "Passes a message to another gateway. It has no reply.", "number message"),
    kClusterRows.help("0.1.0"),
};

constexpr CommandRows kSentinelRows{"sentinel", kCatConnection};
constexpr uint32_t kDiscovers = kNoScript | kNoMulti | kLoading | kStale | kFast;

constexpr CommandSpec sentinel_row(std::string_view name, bool of_master, std::string_view summary,
                                   std::string_view since = "0.2.0") {
  return kSentinelRows.row(name, of_master ? 3 : 2, kDiscovers, {}, ask_a_gateway, since,
                           "O(N) where N is the number of gateways", summary,
                           of_master ? "master-name" : "");
}

constexpr CommandSpec kSentinelSubcommands[] = {
    sentinel_row("get-master-addr-by-name", true, "Returns the address of a healthy gateway."),
    sentinel_row("master", true, "Describes that gateway."),
    sentinel_row("masters", false, "Describes that gateway, in a list of one."),
    sentinel_row("sentinels", true, "Lists the other gateways."),
    sentinel_row("replicas", true, "Lists the read ports of the gateways."),
    sentinel_row("slaves", true, "Lists the read ports of the gateways."),
    sentinel_row("get-primary-addr-by-name", true, "Returns the address of a healthy gateway.",
                 "0.3.0"),
    sentinel_row("primary", true, "Describes that gateway.", "0.3.0"),
    sentinel_row("primaries", false, "Describes that gateway, in a list of one.", "0.3.0"),
    kSentinelRows.row("reset", 3, kDiscovers | kAdmin, {}, ask_a_gateway, "0.3.0", "O(1)",
                      "Forgets the gateways that are gone.", "pattern"),
    sentinel_row("ckquorum", true, "Fails unless this gateway reaches a majority."),
    sentinel_row("myid", false, "Returns the ID of this gateway."),
    kSentinelRows.help("0.2.0"),
};

constexpr CommandSpec kCommandsForGateways[] = {
    kSentinelRows.container("sentinel", kSentinelSubcommands, "0.2.0",
                            "A container for the commands by which clients find a gateway."),
    kClusterRows.container("gateway", kGatewaySubcommands, "0.1.0",
                           "A container for commands that gateways send."),
    kClusterRows.row(
        "await", -4, kReadonly | kBlocking | kOnAllShards | kNoScript | kNoMulti | kSkipMonitor,
        {KeySpec::range(kKeyRO, 2, -1, 2)}, await_keys, "0.1.0",
        "O(N) where N is the number of keys",
        "Returns which keys have something to take. For gateways. WAIT waits for one, or for the "
        "next command. A condition is *, >ID or @GROUP.",
        "<LOOK | WAIT> key condition [key condition ...]"),
};

}  // namespace

std::span<const CommandSpec> commands_for_gateways() { return kCommandsForGateways; }

}  // namespace holdfast
