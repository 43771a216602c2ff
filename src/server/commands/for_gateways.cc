// Commands that only gateways send: GATEWAY, by which they reach each other, and AWAIT.
#include <algorithm>
#include <string>
#include <vector>

#include "server/commands/config.h"
#include "server/commands/families.h"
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

constexpr CommandSpec kGatewaySubcommands[] = {
    kClusterRows.row("join", 4, kBetweenGateways, {}, gateway_join, "0.5.0", "O(1)",
                     "Makes this connection the one by which a gateway hears of the others.",
                     "number proof"),
    kClusterRows.row("send", 4, kBetweenGateways, {}, gateway_send, "0.5.0", "O(1)",
                     "Passes a message to another gateway. It has no reply.", "number message"),
    kClusterRows.help("0.5.0"),
};

constexpr CommandSpec kCommandsForGateways[] = {
    kClusterRows.container("gateway", kGatewaySubcommands, "0.5.0",
                           "A container for commands that gateways send."),
    kClusterRows.row(
        "await", -4, kReadonly | kBlocking | kOnAllShards | kNoScript | kNoMulti | kSkipMonitor,
        {KeySpec::range(kKeyRO, 2, -1, 2)}, await_keys, "0.5.0",
        "O(N) where N is the number of keys",
        "Returns which keys have something to take. For gateways. WAIT waits for one, or for the "
        "next command. A condition is *, >ID or @GROUP.",
        "<LOOK | WAIT> key condition [key condition ...]"),
};

}  // namespace

std::span<const CommandSpec> commands_for_gateways() { return kCommandsForGateways; }

}  // namespace holdfast
