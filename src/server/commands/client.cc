// CLIENT: what a client tells of itself and what it may do to others.
//
// A session killed in this turn is gone for every command behind it, although it is freed at the
// turn's end only.
#include <algorithm>
#include <numeric>
#include <vector>

#include "resp/client_choice.h"
#include "resp/front.h"
#include "resp/help.h"
#include "server/commands/arguments.h"
#include "server/commands/families.h"
#include "server/context.h"
#include "server/server.h"
#include "server/session.h"
#include "server/sync/source_conn.h"

namespace holdfast {
namespace {

// --- choosing clients ---

const Clients* clients_of_gateway(const CommandContext& c) {
  const Front* gateway = c.server.hooks().gateway;
  return gateway == nullptr ? nullptr : &gateway->clients();
}

void kill_clients(CommandContext& c) {
  ClientChoice choice(c.client.clients(), &c.client, c.now_ms, clients_of_gateway(c));
  const std::string error = choice.parse_kill(c.args);
  if (!error.empty()) return c.fail(error);
  const int64_t closed = choice.close();
  if (c.argc() > 3) return c.reply.integer(closed);
  if (closed == 0) return c.fail("ERR No such client");
  c.reply.ok();
}

void client_list(CommandContext& c) {
  ClientChoice choice(c.client.clients(), &c.client, c.now_ms, clients_of_gateway(c));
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

// A client of this process's gateway waits on its stream, which has its address. Those of a unix
// socket cannot be told apart by that.
Session* session_with_id(CommandContext& c, uint64_t client_id) {
  if (Session* own = c.server.session(client_id)) return own;
  const Clients* of_gateway = clients_of_gateway(c);
  const ClientConn* client = of_gateway == nullptr ? nullptr : of_gateway->find(client_id);
  if (client == nullptr || client->address().is_unix()) return nullptr;
  const Address& at = client->address();
  for (Session& each : c.server.sessions()) {
    const bool is_its = each.address().port == at.port && each.address().host == at.host;
    if (each.is_stream && is_its && each.waits_by_command()) return &each;
  }
  return nullptr;
}

void unblock(CommandContext& c) {
  if (c.argc() > 4) return fail_subcommand(c);
  const bool with_error = c.is(3, "ERROR");
  if (c.argc() == 4 && !with_error && !c.is(3, "TIMEOUT")) {
    return c.fail("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
  }
  int64_t client_id;
  if (!c.integer(2, &client_id)) return;
  Session* session = client_id > 0 ? session_with_id(c, static_cast<uint64_t>(client_id)) : nullptr;
  const bool waits = session != nullptr && session->waits_by_command();
  const std::string_view error = with_error ? errors::kUnblocked : std::string_view();
  c.reply.integer(waits && session->end_block(error) ? 1 : 0);
}

// --- client-side caching ---
//
// Options are checked in Redis's order before anything is changed.

// One option at *i, which is moved to its last word; false when an error was replied.
bool parse_tracking_option(Call& c, size_t* i, ClientTracking* options,
                           std::vector<std::string_view>* prefixes) {
  const bool has_value = *i + 1 < c.argc();
  if (c.is(*i, "redirect") && has_value) {
    ++*i;
    int64_t id;
    if (options->redirect != 0) {
      return refuse(c, "ERR A client can only redirect to a single other client");
    }
    if (!c.integer(*i, &id)) return false;
    if (id <= 0 || !c.client.can_redirect_to(static_cast<uint64_t>(id))) {
      return refuse(c, "ERR The client ID you want redirect to does not exist");
    }
    options->redirect = static_cast<uint64_t>(id);
  } else if (c.is(*i, "bcast")) {
    options->broadcast = true;
  } else if (c.is(*i, "optin")) {
    options->opt_in = true;
  } else if (c.is(*i, "optout")) {
    options->opt_out = true;
  } else if (c.is(*i, "noloop")) {
    options->no_loop = true;
  } else if (c.is(*i, "push") && c.client.is_gateway()) {
    options->pushes = true;
  } else if (c.is(*i, "prefix") && has_value) {
    prefixes->push_back(c.args[++*i]);
  } else {
    return refuse(c);
  }
  return true;
}

bool overlap(std::string_view a, std::string_view b) {
  return a.starts_with(b) || b.starts_with(a);
}

bool fail_overlap(Call& c, std::string_view prefix, std::string_view kind, std::string_view other) {
  c.fail("ERR Prefix '" + std::string(prefix) + "' overlaps with " + std::string(kind) +
         " prefix '" + std::string(other) + "'. Prefixes for a single client must not overlap.");
  return false;
}

// Whether no prefix begins another, nor one that the client has already. Of those it has none
// begins another, so that only its neighbours in their order can overlap with a new one.
bool check_prefixes(Call& c, const std::vector<std::string_view>& prefixes) {
  const ClientTracking* current = c.client.tracking.get();
  for (const std::string_view prefix : prefixes) {
    if (current == nullptr) break;
    const auto next = current->prefixes.lower_bound(prefix);
    if (next != current->prefixes.begin() && overlap(*std::prev(next), prefix)) {
      return fail_overlap(c, prefix, "an existing", *std::prev(next));
    }
    if (next != current->prefixes.end() && overlap(*next, prefix)) {
      return fail_overlap(c, prefix, "an existing", *next);
    }
  }
  std::vector<size_t> sorted(prefixes.size());
  std::iota(sorted.begin(), sorted.end(), 0);
  std::ranges::stable_sort(sorted, {}, [&](size_t i) { return prefixes[i]; });
  for (size_t i = 1; i < sorted.size(); ++i) {
    const auto [first, second] = std::minmax(sorted[i - 1], sorted[i]);
    if (overlap(prefixes[first], prefixes[second])) {
      return fail_overlap(c, prefixes[first], "another provided", prefixes[second]);
    }
  }
  return true;
}

// Whether the options go together and with what the client has set before.
bool check_tracking_options(Call& c, const ClientTracking& options, bool has_prefixes) {
  const ClientTracking* current = c.client.tracking.get();
  std::string_view error;
  if (has_prefixes && !options.broadcast) {
    error = "ERR PREFIX option requires BCAST mode to be enabled";
  } else if (current != nullptr && current->broadcast != options.broadcast) {
    error =
        "ERR You can't switch BCAST mode on/off before disabling tracking for this client, and "
        "then re-enabling it with a different mode.";
  } else if (options.broadcast && (options.opt_in || options.opt_out)) {
    error = "ERR OPTIN and OPTOUT are not compatible with BCAST";
  } else if (options.opt_in && options.opt_out) {
    error = "ERR You can't specify both OPTIN mode and OPTOUT mode";
  } else if (current != nullptr &&
             ((options.opt_in && current->opt_out) || (options.opt_out && current->opt_in))) {
    error =
        "ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and "
        "then re-enabling it with a different mode.";
  }
  return error.empty() || refuse(c, error);
}

void turn_on(Call& c, ClientTracking& options, const std::vector<std::string_view>& prefixes) {
  if (!check_tracking_options(c, options, !prefixes.empty()) || !check_prefixes(c, prefixes))
    return;
  options.prefixes.insert(prefixes.begin(), prefixes.end());
  if (options.broadcast && prefixes.empty()) options.prefixes.emplace();
  c.client.front.tracking().enable(c.client, options);
  c.reply.ok();
}

void client_tracking(Call& c) {
  ClientTracking options;
  std::vector<std::string_view> prefixes;
  for (size_t i = 3; i < c.argc(); ++i) {
    if (!parse_tracking_option(c, &i, &options, &prefixes)) return;
  }
  if (c.is(2, "on")) return turn_on(c, options, prefixes);
  if (!c.is(2, "off")) return c.fail();
  c.client.front.tracking().disable(c.client);
  c.reply.ok();
}

void client_tracking_info(Call& c) {
  const ClientTracking* tracking = c.client.tracking.get();
  std::vector<std::string_view> flags = {tracking == nullptr ? "off" : "on"};
  if (tracking != nullptr) {
    if (tracking->broadcast) flags.emplace_back("bcast");
    if (tracking->opt_in) flags.emplace_back("optin");
    if (tracking->opt_in && tracking->caching) flags.emplace_back("caching-yes");
    if (tracking->opt_out) flags.emplace_back("optout");
    if (tracking->opt_out && tracking->caching) flags.emplace_back("caching-no");
    if (tracking->no_loop) flags.emplace_back("noloop");
    if (tracking->redirect_broken) flags.emplace_back("broken_redirect");
  }
  c.reply.map(3);
  c.reply.bulk("flags");
  c.reply.set(flags.size());
  for (const std::string_view flag : flags) c.reply.bulk(flag);
  c.reply.bulk("redirect");
  c.reply.integer(tracking == nullptr ? -1 : static_cast<int64_t>(tracking->redirect));
  c.reply.bulk("prefixes");
  c.reply.array(tracking == nullptr ? 0 : tracking->prefixes.size());
  if (tracking == nullptr) return;
  for (const std::string& prefix : tracking->prefixes) c.reply.bulk(prefix);
}

void client_caching(Call& c) {
  ClientTracking* tracking = c.client.tracking.get();
  if (tracking == nullptr) {
    return c.fail(
        "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or "
        "OPTOUT mode enabled");
  }
  const bool yes = c.is(2, "yes");
  if (!yes && !c.is(2, "no")) return c.fail();
  if (yes && !tracking->opt_in) {
    return c.fail("ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.");
  }
  if (!yes && !tracking->opt_out) {
    return c.fail("ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.");
  }
  tracking->caching = true;
  c.reply.ok();
}

void client_getredir(Call& c) {
  const ClientTracking* tracking = c.client.tracking.get();
  c.reply.integer(tracking == nullptr ? -1 : static_cast<int64_t>(tracking->redirect));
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
