// See console_rules.h.
#include "node/dashboard/console_rules.h"

#include <arpa/inet.h>
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/text/plain_text.h"
#include "gateway/session/waits.h"
#include "resp/command_table.h"
#include "resp/protocol/parser.h"
#include "server/all_commands.h"

namespace holdfast {
namespace {

constexpr std::string_view kNeedHttps = "need TLS on this server: open the page with https://";

// The name in a Host header, without its port and brackets.
std::string name_in_host(std::string_view host) {
  const Result<Address> with_port = Address::parse(host);
  return lower_case(with_port.ok() ? with_port.value().host : without_brackets(host));
}

bool names_loopback(const std::string& name) {
  return name == "localhost" || Address::tcp(name, 0).is_loopback();
}

// Nobody can make such a name lead to another server, as they can with a name in the DNS.
bool is_fixed_name(const std::string& name) {
  in_addr v4{};
  return name == "localhost" || is_ipv6(name) || inet_pton(AF_INET, name.c_str(), &v4) == 1;
}

bool is_own_host(const HttpRequest& request, const Options& options) {
  const std::string name = name_in_host(request.host);
  const auto is_name = [&name](const std::string& one) { return equals_ignoring_case(one, name); };
  return is_fixed_name(name) || std::ranges::any_of(options.http_hosts, is_name);
}

// A proxy often passes the host on without its port, as nginx's $host does.
bool is_own_origin(const HttpRequest& request) {
  std::string_view origin = request.origin;
  if (!origin.starts_with("http://") && !origin.starts_with("https://")) return false;
  origin.remove_prefix(origin.find('/') + 2);
  if (origin == request.host) return true;
  const bool lacks_port = request.forwarded && !Address::parse(request.host).ok();
  return lacks_port && name_in_host(origin) == name_in_host(request.host);
}

// Whether a client could connect from where the visitor is. A tunnel to this machine hides that
// place, so then any address beyond loopback will do.
bool listens_for(std::string host, const Visitor& visitor, bool local) {
  if (host.starts_with('-')) host.erase(0, 1);
  if (local) return listens_everywhere(host) || names_loopback(host);
  if (visitor.local.is_loopback()) return !names_loopback(host);
  if (listens_everywhere(host)) return host.starts_with(':') == is_ipv6(visitor.local.host);
  return host == visitor.local.host;
}

// Why the server would refuse a client in the visitor's place, as the rest of a sentence; empty if
// it would not. A client that `is_here` can connect to each address of this machine, though it does
// not count as local at all of them.
std::string_view why_no_client(const Visitor& visitor, bool local, bool is_here,
                               const Options& options, const ClientDoor& door) {
  const bool listens = std::ranges::any_of(
      door.hosts, [&](const std::string& one) { return listens_for(one, visitor, local); });
  if (is_here ? door.hosts.empty() : !listens) {
    return "are closed at this address, because resp.bind admits no clients there";
  }
  if (options.resp_protected_mode && !door.default_has_password && !(local && listens)) {
    return "are closed by protected mode: set resp.password";
  }
  return options.resp_plain || visitor.encrypted ? std::string_view() : kNeedHttps;
}

constexpr std::string_view kStreams = "it sends messages without end; use holdfast cli";
constexpr std::string_view kChangesUser = "log out, and log in as the other user";
constexpr std::string_view kSetsState =
    "it changes the connection, which the console does not keep; use holdfast cli";

// Whole containers, or commands by their full names.
constexpr std::pair<std::string_view, std::string_view> kNotInConsole[] = {
    {"monitor", kStreams},
    {"sync", kStreams},
    {"psync", kStreams},
    {"auth", kChangesUser},
    {"reset", kChangesUser},
    {"quit", "log out instead"},
    {"select", "choose the database above the console"},
    {"discard", "a transaction is sent whole, so leave it unsent instead"},
    {"hello", kSetsState},
    {"watch", kSetsState},
    {"readonly", kSetsState},
    {"asking", kSetsState},
    {"replconf", kSetsState},
    {"gateway", kSetsState},
    {"tag", kSetsState},
    {"before", kSetsState},
    {"within", kSetsState},
    {"client|reply", kSetsState},
    {"client|tracking", kSetsState},
    {"client|caching", kSetsState},
    {"client|setname", kSetsState},
    {"client|setinfo", kSetsState},
    {"client|capa", kSetsState},
    {"client|no-evict", kSetsState},
    {"client|no-touch", kSetsState}};

std::string_view why_not_in_console(const Command& named, const Command& command,
                                    CommandArgs args) {
  if (command.answers_with_pushes()) return kStreams;
  for (const auto& [name, why] : kNotInConsole) {
    if (name == named.full_name || name == command.full_name) return why;
  }
  // The last argument of VIEW WATCH and of AWAIT is not always a time; kMaxRunTime ends their wait.
  const bool has_time = command.has(kBlocking) && command.arity_ok(args.size()) &&
                        named.full_name != "view" && named.full_name != "await";
  const int64_t wait_ms = has_time ? timeout_of(command, args).value_or(1) : 1;
  if (wait_ms == 0 || wait_ms > kMaxConsoleBlockMs) return "give it a timeout of at most 10 s";
  return {};
}

}  // namespace

bool is_local(const HttpRequest& request, const Visitor& visitor) {
  return visitor.peer.is_loopback() && !request.forwarded &&
         names_loopback(name_in_host(request.host));
}

// A browser always sends a Host. A foreign page can claim to be a proxy, so that counts for
// nothing.
bool may_see_key_names(const HttpRequest& request, const Options& options) {
  return !options.http_password.empty() || request.host.empty() || is_own_host(request, options);
}

std::string why_overview_closed(const Visitor& visitor, const Options& options,
                                const ClientDoor& door) {
  const bool local = visitor.peer.is_loopback();
  const std::string_view why = why_no_client(visitor, local, local, options, door);
  if (why.empty()) return {};
  return fmt::format("the dashboard and /metrics {}. To open them alone, set http.password", why);
}

std::string why_closed(const HttpRequest& request, const Visitor& visitor, const Options& options,
                       const ClientDoor& door) {
  if (options.http_console == ConsoleAccess::kNo) {
    return "keys and console are turned off: http.console is no";
  }
  if (!is_own_origin(request)) {
    return "keys and console answer only their own page: Origin does not match Host";
  }
  if (!is_own_host(request, options)) {
    return "keys and console do not answer to this host name: use an IP address, or add the name "
           "to http.hosts";
  }
  const bool local = is_local(request, visitor);
  if (!local && options.http_console != ConsoleAccess::kRemote) {
    return "keys and console are open only to browsers on the server's machine: use an SSH "
           "tunnel, or set http.console to remote";
  }
  // A proxy that runs on this machine is a client on this machine.
  const bool is_here = local || (request.forwarded && visitor.peer.is_loopback());
  std::string_view why = why_no_client(visitor, local, is_here, options, door);
  // Over encrypted links, nodes see this node's certificate and not the visitor's.
  if (why.empty() && door.forwards && options.tls.links != Demand::kNo && !visitor.encrypted) {
    why = kNeedHttps;
  }
  return why.empty() ? std::string() : fmt::format("keys and console {}", why);
}

Result<std::vector<ConsoleWords>> parse_console_body(std::string_view body) {
  RequestParser parser;
  std::vector<ConsoleWords> commands;
  for (size_t at = 0;;) {
    std::vector<std::string_view> args;
    const RequestParser::Outcome outcome = parser.parse(body, &at, &args, {});
    if (outcome == RequestParser::Outcome::kError) return Status::invalid(parser.error());
    if (outcome == RequestParser::Outcome::kIncomplete) {
      if (at == body.size()) return commands;
      return Status::invalid("the last command of the request is incomplete");
    }
    if (commands.size() > kMaxConsoleCommands) {  // the first line is no command
      return Status::invalid("a request takes at most 1,000 commands");
    }
    commands.emplace_back(args.begin(), args.end());
  }
}

std::string why_not_runnable(const std::vector<ConsoleWords>& commands) {
  bool in_multi = false;
  for (const ConsoleWords& words : commands) {
    const std::vector<std::string_view> all(words.begin(), words.end());
    CommandArgs args = all;
    const Command* named = all_commands().find(args[0]);
    if (named != nullptr && named->has(kTraces) && named->traces_another(args)) {
      args = args.subspan(1);
      named = all_commands().find(args[0]);
    } else if (named != nullptr && (named->full_name == "multi" || named->has(kRunsQueue))) {
      in_multi = !named->has(kRunsQueue);
    }
    const Command* command = named == nullptr ? nullptr : named->called(args);
    if (command == nullptr) continue;  // the server says what is wrong with it
    const std::string_view why = why_not_in_console(*named, *command, args);
    if (!why.empty()) {
      return fmt::format("'{}' cannot run in the console: {}", command->full_name, why);
    }
  }
  return in_multi ? "MULTI has no EXEC: send the whole transaction at once, one command to a line"
                  : "";
}

}  // namespace holdfast
