// Refusals: the errors by which a node says that a command has not run.
//
// A script can return any error, so the text alone proves nothing. If a command has run and its
// error could be taken for a refusal, the node puts kRan in front of it. A gateway removes that
// mark, and never sends the command again (G5). A released gateway passes it on as a plain error.
//
// The functions take the text of an error without its "-".
#pragma once

#include <algorithm>
#include <initializer_list>
#include <optional>
#include <string_view>

#include "base/net/net.h"
#include "base/types.h"
#include "resp/protocol/errors.h"

namespace holdfast {

inline constexpr std::string_view kRan = "RAN ";

inline bool has_error_code(std::string_view error, std::initializer_list<std::string_view> codes) {
  return std::ranges::find(codes, error.substr(0, error.find_first_of(" \r"))) != codes.end();
}

// MOVED, or with `asks` ASK. The address has no port if the node does not know where to go.
struct Redirect {
  bool asks = false;
  SlotId slot = 0;
  Address address = {};
};
std::optional<Redirect> parse_redirect(std::string_view error);

// A cluster is changing, or a server is starting, so the error passes without anybody's help.
inline bool is_passing(std::string_view error) {
  return has_error_code(error, {"TRYAGAIN", "CLUSTERDOWN", "LOADING"});
}

// Gateways and cluster clients send a command again after such an error.
inline bool invites_retry(std::string_view error) {
  return is_passing(error) || error.starts_with("UNBLOCKED force") ||
         has_error_code(error, {"MOVED", "ASK", "NOREPLICAS", "READONLY", "MASTERDOWN"});
}

// A node gives these errors before it looks up a write's number. So they do not show whether an
// earlier copy of the write has run.
inline bool refused_this_time(std::string_view error) {
  return has_error_code(error, {"OOM", "MISCONF", "NOPERM", "NOAUTH", "BUSY", "EXECABORT"}) &&
         !error.starts_with(errors::kUndone);
}

// A server that lacks a prefix such as TAG answers it with this error, followed by its name.
inline constexpr std::string_view kUnknownPrefix = "ERR unknown command ";

// A gateway acts on such an error instead of passing it on, unless it is marked with kRan.
inline bool addresses_gateway(std::string_view error) {
  return invites_retry(error) || has_error_code(error, {"RAN", "UNKNOWN", "EXECABORT"}) ||
         error.starts_with(kUnknownPrefix);
}

// A gateway's command had to wait for keys, and its client has left.
inline constexpr std::string_view kWithdrawn = "UNBLOCKED the gateway has withdrawn the command";

inline constexpr std::string_view kReadLost =
    "ERR the reply to this read was lost with a node, and it cannot be repeated, because a later "
    "write of its pipeline may have run: put both into one MULTI";

}  // namespace holdfast
