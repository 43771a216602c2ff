// What the dashboard admits: which visitors, and which commands in its console. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/net/http.h"
#include "base/status.h"
#include "options/options.h"

namespace holdfast {

// The connection over which a request came.
struct Visitor {
  Address peer, local;
  bool encrypted = false;
};

// What decides, beside the options, whom this server admits as a client.
struct ClientDoor {
  std::vector<std::string> hosts;  // at which it listens for TCP, written as in resp.bind
  bool default_has_password = false;
  bool forwards = false;  // commands go to other nodes, over this node's links
};

// The request is from a browser on this machine, and came through no proxy that says so.
bool is_local(const HttpRequest& request, const Visitor& visitor);
// Whether the overview may name keys. False if the request could be from a foreign site that has
// pointed its own name at this server.
bool may_see_key_names(const HttpRequest& request, const Options& options);
// Why a visitor may not see the overview and /metrics if there is no http.password; empty if the
// server would admit a client from there.
std::string why_overview_closed(const Visitor& visitor, const Options& options,
                                const ClientDoor& door);
// Why the request may not log in or run commands; empty if it may.
std::string why_closed(const HttpRequest& request, const Visitor& visitor, const Options& options,
                       const ClientDoor& door);

using ConsoleWords = std::vector<std::string>;

inline constexpr size_t kMaxConsoleCommands = 1000;
inline constexpr int64_t kMaxConsoleBlockMs = 10'000;

// The body of a request is a series of commands as a client sends them, in RESP or inline.
Result<std::vector<ConsoleWords>> parse_console_body(std::string_view body);
// Why these commands cannot run as one request; empty if they can. No state of the connection may
// outlast a request, because the next one may get another connection.
std::string why_not_runnable(const std::vector<ConsoleWords>& commands);

}  // namespace holdfast
