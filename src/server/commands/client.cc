// CLIENT: what a client tells of itself and what it may do to others.
//
// A session killed in this turn is gone for every command behind it, although it is freed at the
// turn's end only.
#include "resp/client_choice.h"
#include "resp/help.h"
#include "server/commands/arguments.h"
#include "server/commands/families.h"
#include "server/commands/tracking.h"
#include "server/context.h"
#include "server/server.h"
#include "server/session.h"
#include "server/sync/source_conn.h"

namespace holdfast {
namespace {

// --- choosing clients ---

void kill_clients(Call& c) {
  ClientChoice choice(c.client.clients(), &c.client, c.now_ms);
  const std::string error = choice.parse_kill(c.args);
  if (!error.empty()) return c.fail(error);
  const int64_t closed = choice.close();
  if (c.argc() > 3) return c.reply.integer(closed);
  if (closed == 0) return c.fail("ERR No such client");
  c.reply.ok();
}

void client_list(Call& c) {
  ClientChoice choice(c.client.clients(), &c.client, c.now_ms);
  const std::string error = choice.parse_list(c.args);
  if (!error.empty()) return c.fail(error);
  c.reply.verbatim("txt", choice.lines());
}

void client_info(Call& c) { c.reply.verbatim("txt", client_line(c.client.facts(), c.now_ms)); }

void id(Call& c) { c.reply.integer(static_cast<int64_t>(c.client.id())); }

// --- what a client says of itself ---

void set_name(Call& c) {
  if (!is_client_text(c.args[2])) return c.fail(kBadClientName);
  c.client.settings.name = c.args[2];
  c.reply.ok();
}

void get_name(Call& c) {
  if (c.client.settings.name.empty()) return c.reply.null();
  c.reply.bulk(c.client.settings.name);
}

void set_info(Call& c) {
  const bool is_name = c.is(2, "lib-name");
  const std::string attribute(c.args[2].substr(0, 128));
  if (!is_name && !c.is(2, "lib-ver")) {
    return c.fail("ERR Unrecognized option '" + attribute + "'");
  }
  if (!is_client_text(c.args[3])) {
    return c.fail("ERR " + attribute + " cannot contain spaces, newlines or special characters.");
  }
  (is_name ? c.client.library_name : c.client.library_version) = c.args[3];
  c.reply.ok();
}

// As in Valkey, a capability that is not known is ignored.
void set_capabilities(Call& c) {
  for (size_t i = 2; i < c.argc(); ++i) c.client.follows_redirects |= c.is(i, "redirect");
  c.reply.ok();
}

void reply_mode(Call& c) {
  ReplyMode& mode = c.client.settings.reply_mode;
  if (c.is(2, "ON")) {
    mode = ReplyMode::kOn;
    c.reply.ok();
  } else if (c.is(2, "OFF")) {
    mode = ReplyMode::kOff;
  } else if (c.is(2, "SKIP")) {
    if (mode != ReplyMode::kOff) mode = ReplyMode::kSkipNext;
  } else {
    c.fail();
  }
}

void set_switch(Call& c, bool* what) {
  if (choice_argument(c, 2, {{"ON", true}, {"OFF", false}}, what)) c.reply.ok();
}

void no_evict(Call& c) { set_switch(c, &c.client.settings.no_evict); }
void no_touch(Call& c) { set_switch(c, &c.client.settings.no_touch); }

// --- holding and releasing clients ---

// As Valkey has it: what this connection sends was carried out elsewhere
// (CommandContext::from_source), and nothing expires before its end.
void import_source(CommandContext& c) {
  if (!c.is(2, "ON") && !c.is(2, "OFF")) return c.fail();
  if (c.server.follows()) return c.fail(errors::kFollows);
  if (c.server.shards().only() == nullptr) {
    return c.fail("ERR CLIENT IMPORT-SOURCE is not allowed in cluster mode");
  }
  c.origin.source = c.is(2, "ON") ? std::make_shared<SourceStream>() : nullptr;
  c.reply.ok();
}

void pause(Call& c) {
  if (c.argc() > 4) return fail_subcommand(c);
  const bool writes_only = c.is(3, "WRITE");
  if (c.argc() == 4 && !writes_only && !c.is(3, "ALL")) {
    return c.fail("ERR CLIENT PAUSE mode must be WRITE or ALL");
  }
  int64_t timeout_ms;
  if (!timeout_argument(c, 2, &timeout_ms)) return;
  c.client.front.begin_pause(c.now_ms, timeout_ms, writes_only);
  c.reply.ok();
}

void unpause(Call& c) {
  c.client.front.end_pause();
  c.reply.ok();
}

void unblock(CommandContext& c) {
  if (c.argc() > 4) return fail_subcommand(c);
  const bool with_error = c.is(3, "ERROR");
  if (c.argc() == 4 && !with_error && !c.is(3, "TIMEOUT")) {
    return c.fail("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
  }
  int64_t client_id;
  if (!c.integer(2, &client_id)) return;
  Session* session = client_id > 0 ? c.server.session(static_cast<uint64_t>(client_id)) : nullptr;
  const bool waits = session != nullptr && session->waits_by_command();
  const std::string_view error = with_error ? errors::kUnblocked : std::string_view();
  c.reply.integer(waits && session->end_block(error) ? 1 : 0);
}

constexpr uint32_t kClientPlain = kNoScript | kLoading | kStale;
constexpr uint32_t kClientPrivileged = kClientPlain | kAdmin;

constexpr std::string_view kAllClients = "O(N) where N is the number of client connections";
constexpr std::string_view kAllPaused = "O(N) Where N is the number of paused clients";
constexpr std::string_view kSomeUnblock = "O(log N) where N is the number of client connections";
// CLIENT LIST takes these filters. CLIENT KILL takes at least one of them, or an address.
constexpr std::string_view kKillSyntax =
    "<ip:port | [ID client-id [client-id ...]] "
    "[TYPE <NORMAL | MASTER | PRIMARY | SLAVE | REPLICA | PUBSUB>] "
    "[USER username] [ADDR ip:port] [LADDR ip:port] [SKIPME <YES | NO>] [MAXAGE maxage] "
    "[NAME name] [IDLE idle:integer] [FLAGS flags] [LIB-NAME libname] [LIB-VER libver] "
    "[DB db] [CAPA capa] [IP ip] [NOT-ID client-id [client-id ...]] "
    "[NOT-TYPE <NORMAL | MASTER | PRIMARY | SLAVE | REPLICA | PUBSUB>] [NOT-USER username] "
    "[NOT-ADDR ip:port] [NOT-LADDR ip:port] [NOT-NAME name] [NOT-FLAGS flags] "
    "[NOT-LIB-NAME libname] [NOT-LIB-VER libver] [NOT-DB db] [NOT-CAPA capa] "
    "[NOT-IP ip]>";
constexpr std::string_view kListSyntax =
    kKillSyntax.substr(kKillSyntax.find('['), kKillSyntax.rfind(']') + 1 - kKillSyntax.find('['));

constexpr CommandSpec kClientSubcommands[] = {
    kConnectionRows.row("caching", 3, kClientPlain, {}, client_caching, "6.0.0", "O(1)",
                        "Instructs the server whether to track the keys in the next request.",
                        "<YES | NO>"),
    kConnectionRows.row("capa", -3, kClientPlain | kAllowBusy, {}, set_capabilities, "8.0.0",
                        "O(1)", "Tells the server what the client can handle, such as REDIRECT.",
                        "capability [capability ...]"),
    kConnectionRows.row("getname", 2, kClientPlain, {}, get_name, "2.6.9", "O(1)",
                        "Returns the name of the connection."),
    kConnectionRows.row(
        "getredir", 2, kClientPlain, {}, client_getredir, "6.0.0", "O(1)",
        "Returns the client ID to which the connection's tracking notifications are redirected."),
    kConnectionRows.help("5.0.0"),
    kConnectionRows.row("id", 2, kClientPlain, {}, id, "5.0.0", "O(1)",
                        "Returns the unique client ID of the connection."),
    kConnectionRows.row("info", 2, kClientPlain, {}, client_info, "6.2.0", "O(1)",
                        "Returns information about the connection."),
    kConnectionRows.row("kill", -3, kClientPrivileged, {}, kill_clients, "2.4.0", kAllClients,
                        "Terminates open connections.", kKillSyntax),
    kConnectionRows.row("import-source", 3, kClientPrivileged, {}, import_source, "8.1.0", "O(1)",
                        "Marks this connection as one that brings data from elsewhere.",
                        "<ON | OFF>"),
    kConnectionRows.row("list", -2, kClientPrivileged, {}, client_list, "2.4.0", kAllClients,
                        "Lists open connections.", kListSyntax),
    kConnectionRows.row("no-evict", 3, kClientPrivileged, {}, no_evict, "7.0.0", "O(1)",
                        "Sets the client eviction mode of the connection.", "<ON | OFF>"),
    kConnectionRows.row(
        "no-touch", 3, kClientPlain, {}, no_touch, "7.2.0", "O(1)",
        "Controls whether commands sent by the client affect the LRU/LFU of accessed keys.",
        "<ON | OFF>"),
    kConnectionRows.row("pause", -3, kClientPrivileged, {}, pause, "2.9.50", "O(1)",
                        "Suspends commands processing.", "timeout [WRITE | ALL]"),
    kConnectionRows.row("reply", 3, kClientPlain, {}, reply_mode, "3.2.0", "O(1)",
                        "Instructs the server whether to reply to commands.", "<ON | OFF | SKIP>"),
    kConnectionRows.row("setinfo", 4, kClientPlain, {}, set_info, "7.2.0", "O(1)",
                        "Sets information specific to the client or connection.",
                        "<LIB-NAME libname | LIB-VER libver>"),
    kConnectionRows.row("setname", 3, kClientPlain, {}, set_name, "2.6.9", "O(1)",
                        "Sets the connection name.", "connection-name"),
    kConnectionRows.row(
        "tracking", -3, kClientPlain, {}, client_tracking, "6.0.0",
        "O(1). Some options may introduce additional complexity.",
        "Controls server-assisted client-side caching for the connection.",
        "<ON | OFF> [REDIRECT client-id] [PREFIX prefix [PREFIX prefix ...]] [BCAST] [OPTIN] "
        "[OPTOUT] [NOLOOP]"),
    kConnectionRows.row(
        "trackinginfo", 2, kClientPlain, {}, client_tracking_info, "6.2.0", "O(1)",
        "Returns information about server-assisted client-side caching for the connection."),
    kConnectionRows.row(
        "unblock", -3, kClientPrivileged, {}, unblock, "5.0.0", kSomeUnblock,
        "Unblocks a client blocked by a blocking command from a different connection.",
        "client-id [TIMEOUT | ERROR]"),
    kConnectionRows.row("unpause", 2, kClientPrivileged, {}, unpause, "6.2.0", kAllPaused,
                        "Resumes processing commands from paused clients."),
};

constexpr CommandSpec kClientCommands[] = {
    kConnectionRows.container("client", kClientSubcommands, "2.4.0",
                              "A container for client connection commands."),
};

}  // namespace

std::span<const CommandSpec> client_commands() { return kClientCommands; }

}  // namespace holdfast
