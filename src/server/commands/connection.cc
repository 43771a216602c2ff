// Connection commands: PING, ECHO, QUIT, RESET, SELECT, AUTH, HELLO.
#include <optional>
#include <string>

#include "base/version.h"
#include "resp/facts.h"
#include "resp/front.h"
#include "server/commands/families.h"
#include "server/commands/within.h"
#include "server/context.h"
#include "server/server.h"

namespace holdfast {
namespace {

void ping(Call& c) {
  if (c.argc() > 2) return c.fail(errors::wrong_arity("ping"));
  if (c.client.client_class() == ClientClass::kPubSub && !c.reply.resp3()) {
    c.reply.array(2);
    c.reply.bulk("pong");
    c.reply.bulk(c.argc() == 2 ? c.args[1] : std::string_view());
    return;
  }
  if (c.argc() == 2) {
    c.reply.bulk(c.args[1]);
  } else {
    c.reply.simple("PONG");
  }
}

void echo(Call& c) { c.reply.bulk(c.args[1]); }

void quit(Call& c) {
  c.reply.ok();
  c.client.close_after_reply();
}

void reset(Call& c) {
  FrontClient& client = c.client;
  client.front.set_monitor(client, false);
  client.front.pubsub().leave(client.subscriptions);
  client.front.tracking().disable(client);
  client.front.access().reset_user(client);
  client.settings = {};
  client.reply.set_protocol(2);
  client.reset();
  // Last, or a gateway would send UNWATCH over a connection that it is about to drop.
  client.discard_transaction();
  c.reply.simple("RESET");
}

void select(CommandContext& c) {
  int64_t db;
  if (!c.integer(1, &db)) return;
  // A cluster client would look for a key at the wrong node.
  if (db != 0 && c.server.shards().spreads(0) && !c.client.is_gateway()) {
    return c.fail("ERR SELECT is not allowed in cluster mode");
  }
  if (db < 0 || db >= kDbCount) return c.fail(errors::kDbIndex);
  c.client.settings.db = static_cast<int>(db);
  c.reply.ok();
}

void auth(Call& c) {
  if (c.argc() > 3) return c.fail();
  const bool named = c.argc() == 3;
  if (!named && c.client.front.access().acl().default_user().no_password()) {
    return c.fail(errors::kNoPassword);
  }
  if (c.client.log_in(c, named ? c.args[1] : "default", c.args.back())) c.reply.ok();
}

// Nothing is changed before all of the command is known to be well-formed.
void hello(Call& c) {
  int64_t protocol = c.reply.protocol();
  if (c.argc() > 1 &&
      !c.integer(1, &protocol, "ERR Protocol version is not an integer or out of range"))
    return;
  if (protocol < 2 || protocol > 3) return c.fail(errors::kNoProto);
  std::span<const std::string_view> login;
  std::optional<std::string_view> name;
  for (size_t i = 2; i < c.argc(); ++i) {
    const size_t more = c.argc() - 1 - i;
    if (c.is(i, "AUTH") && more >= 2) {
      login = c.args.subspan(i + 1, 2);
      i += 2;
    } else if (c.is(i, "SETNAME") && more >= 1) {
      name = c.args[++i];
      if (!is_client_text(*name)) return c.fail(kBadClientName);
    } else {
      return c.fail("ERR Syntax error in HELLO option '" + std::string(c.args[i].substr(0, 128)) +
                    "'");
    }
  }
  if (!login.empty() && !c.client.log_in(c, login[0], login[1])) return;
  if (c.client.front.access().needs_auth(c.client) && !c.client.greets_strangers()) {
    return c.fail(errors::kHelloNeedsAuth);
  }
  if (name) c.client.settings.name = *name;
  c.reply.set_protocol(static_cast<int>(protocol));
  const auto [mode, role] = c.client.greeting();
  const Facts facts{c.reply};
  const std::string& zone = c.client.clients().options().cluster_zone;
  c.reply.map(6U + (role.empty() ? 0 : 1) + (zone.empty() ? 0 : 1));
  facts.text("server", "redis");
  facts.text("version", kRedisVersion);
  facts.number("proto", static_cast<uint64_t>(protocol));
  facts.number("id", c.client.id());
  facts.text("mode", mode);
  if (!role.empty()) facts.text("role", role);
  c.reply.bulk("modules");
  c.reply.array(0);
  if (!zone.empty()) facts.text("availability_zone", zone);
}

// Answers nothing, whatever happens: it goes in front of a command, which is answered.
void tag(CommandContext& c) { session_of(c).take_tag(c.args); }

// Answers nothing, as TAG. What it says holds for the next command.
void within(CommandContext& c) { take_slots(session_of(c), c.args[1]); }

constexpr uint32_t kConnectionAnyTime =
    kNoScript | kLoading | kStale | kFast | kNoAuth | kAllowBusy;
constexpr uint32_t kEnds = kConnectionAnyTime | kNotQueued | kWhileSubscribed;

constexpr CommandSpec kConnectionCommands[] = {
    kConnectionRows.row("ping", -1, kFast | kWhileSubscribed, {}, ping, "1.0.0", "O(1)",
                        "Returns the server's liveliness response.", "[message]"),
    kConnectionRows.row("echo", 2, kLoading | kStale | kFast, {}, echo, "1.0.0", "O(1)",
                        "Returns the given string.", "message"),
    kConnectionRows.row("quit", -1, kEnds, {}, quit, "1.0.0", "O(1)", "Closes the connection."),
    kConnectionRows.row("reset", 1, kEnds, {}, reset, "6.2.0", "O(1)", "Resets the connection."),
    kConnectionRows.row("select", 2, kLoading | kStale | kFast, {}, select, "1.0.0", "O(1)",
                        "Changes the selected database.", "index"),
    kConnectionRows.row("auth", -2, kConnectionAnyTime, {}, auth, "1.0.0",
                        "O(N) where N is the number of passwords defined for the user",
                        "Authenticates the connection.", "[username] password"),
    kConnectionRows.row(
        "tag", 5, kConnectionAnyTime | kSkipMonitor | kSkipSlowlog, {}, tag, "0.1.0", "O(1)",
        "Numbers the next write, so that it runs only once. For gateways. It has no reply.",
        "gateway session number first"),
    kConnectionRows.row(
        "before", 5, kConnectionAnyTime | kSkipMonitor | kSkipSlowlog, {}, tag, "0.2.0", "O(1)",
        "Makes the next read fail if a numbered write has run. For gateways. It has no reply.",
        "gateway session number first"),
    kConnectionRows.row("within", 2, kConnectionAnyTime | kSkipMonitor | kSkipSlowlog, {}, within,
                        "0.1.0", "O(N) where N is the number of ranges",
                        "Names the slots for the next command on all shards, such as DBSIZE, "
                        "FLUSHALL, FUNCTION LOAD or WAIT. Its reply then begins with those that "
                        "are not served here. For gateways. It has no reply.",
                        "slots"),
    kConnectionRows.row("hello", -1, kConnectionAnyTime, {}, hello, "6.0.0", "O(1)",
                        "Handshakes with the Redis server.",
                        "[protover [AUTH username password] [SETNAME clientname]]"),
};

}  // namespace

std::span<const CommandSpec> connection_commands() { return kConnectionCommands; }

}  // namespace holdfast
