// Connection commands: PING, ECHO, QUIT, RESET, SELECT, AUTH, HELLO.
#include <charconv>
#include <string>

#include "front/hello.h"
#include "resp/commands/families.h"
#include "resp/commands/transactions.h"
#include "resp/context.h"
#include "resp/copies.h"
#include "resp/server.h"
#include "resp/session.h"

namespace holdfast {
namespace {

constexpr std::string_view kDefaultUser = "default";
void ping(Caller& c) {
  if (c.argc() > 2) return c.fail("ERR wrong number of arguments for 'ping' command");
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

void echo(Caller& c) { c.reply.bulk(c.args[1]); }

void quit(CommandContext& c) {
  c.reply.ok();
  c.session.close_after_reply();
}

void reset(CommandContext& c) {
  c.server.front().set_monitor(c.session, false);
  discard_transaction(c.server, c.session);
  c.server.front().pubsub().leave(c.session.subscriptions);
  c.server.front().tracking().disable(c.session);
  c.session.state = SessionState{};
  c.session.settings = {};
  c.session.source = nullptr;
  c.server.front().access().reset_user(c.session);
  c.reply.set_protocol(2);
  c.reply.simple("RESET");
}

void select(CommandContext& c) {
  int64_t db;
  if (!c.integer(1, &db)) return;
  if (db != 0 && c.server.shards().in_cluster()) {
    return c.fail("ERR SELECT is not allowed in cluster mode");
  }
  if (db < 0 || db >= kDbCount) return c.fail(errors::kDbIndex);
  c.session.state.db = static_cast<int>(db);
  c.reply.ok();
}

// Replies with an error and returns false when the pair is wrong.
bool authenticate(CommandContext& c, std::string_view user, std::string_view password) {
  if (c.server.front().access().authenticate(c.session, user, password, c.args[0])) return true;
  c.fail(errors::kWrongPass);
  return false;
}

void auth(CommandContext& c) {
  if (c.argc() > 3) return c.fail();
  if (c.argc() == 2 && c.server.front().access().acl().default_user().no_password())
    return c.fail(errors::kNoPassword);
  const bool named = c.argc() == 3;
  if (authenticate(c, named ? c.args[1] : kDefaultUser, c.args[named ? 2 : 1])) c.reply.ok();
}

void hello(CommandContext& c) {
  Hello wanted;
  if (!parse_hello(c, &wanted)) return;
  if (wanted.user && !authenticate(c, *wanted.user, wanted.password)) return;
  if (c.server.front().access().needs_auth(c.session)) return c.fail(errors::kHelloNeedsAuth);
  if (wanted.name) c.session.settings.name = *wanted.name;
  if (wanted.protocol != 0) c.reply.set_protocol(static_cast<int>(wanted.protocol));
  reply_greeting(c, c.server.shards().in_cluster() ? "cluster" : "standalone",
                 master_of(c.server) ? "replica" : "master");
}

// Answers nothing, whatever happens: it goes in front of a command, which is answered.
void tag(CommandContext& c) {
  uint64_t words[4] = {};
  for (size_t i = 0; i < 4; ++i) {
    const std::string_view text = c.args[i + 1];
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), words[i]);
    if (error != std::errc() || end != text.data() + text.size()) {
      return c.session.close_now("a tag that is none");
    }
  }
  const WriteTag tag{words[0], words[1], words[2], words[3]};
  if (!tag.given() || tag.first > tag.number) return c.session.close_now("a tag that is none");
  c.session.tag = tag;
}

// Answers nothing, as TAG. What it says holds for the next command.
void within(CommandContext& c) {
  auto slots = std::make_unique<std::vector<SlotRange>>();
  if (!parse_slots(c.args[1], slots.get())) return c.session.close_now("slots that are none");
  c.session.within = std::move(slots);
}

constexpr uint32_t kAnyTime = kNoScript | kLoading | kStale | kFast | kNoAuth | kAllowBusy;

constexpr CommandSpec kCommands[] = {
    kConnectionRows.row("ping", -1, kFast, {}, ping, "1.0.0", "O(1)",
                        "Returns the server's liveliness response.", "[message]"),
    kConnectionRows.row("echo", 2, kLoading | kStale | kFast, {}, echo, "1.0.0", "O(1)",
                        "Returns the given string.", "message"),
    kConnectionRows.row("quit", -1, kAnyTime, {}, quit, "1.0.0", "O(1)", "Closes the connection."),
    kConnectionRows.row("reset", 1, kAnyTime, {}, reset, "6.2.0", "O(1)", "Resets the connection."),
    kConnectionRows.row("select", 2, kLoading | kStale | kFast, {}, select, "1.0.0", "O(1)",
                        "Changes the selected database.", "index"),
    kConnectionRows.row("auth", -2, kAnyTime, {}, auth, "1.0.0",
                        "O(N) where N is the number of passwords defined for the user",
                        "Authenticates the connection.", "[username] password"),
    kConnectionRows.row(
        "tag", 5, kAnyTime | kSkipMonitor | kSkipSlowlog, {}, tag, "0.4.0", "O(1)",
        "Numbers the next write, which is then done once. For gateways: it has no answer.",
        "gateway session number first"),
    kConnectionRows.row(
        "within", 2, kAnyTime | kSkipMonitor | kSkipSlowlog, {}, within, "0.4.0",
        "O(N) where N is the number of ranges",
        "Says which slots the next DBSIZE, KEYS, FLUSHALL, FLUSHDB, WAIT or WAITAOF is "
        "about. Its answer then begins with those that are not served here. For gateways: "
        "it has no answer.",
        "slots"),
    kConnectionRows.row("hello", -1, kAnyTime, {}, hello, "6.0.0", "O(1)",
                        "Handshakes with the Redis server.",
                        "[protover [AUTH username password] [SETNAME clientname]]"),
};

}  // namespace

std::span<const CommandSpec> connection_commands() { return kCommands; }

}  // namespace holdfast
