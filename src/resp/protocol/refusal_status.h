// Gives a server's error reply a type. Tools decide by that type whether to try again, so this is
// the only place that knows which words mean what.
#pragma once

#include <algorithm>
#include <string>
#include <string_view>

#include "base/status.h"
#include "resp/protocol/refusals.h"

namespace holdfast {

// Takes the error without its "-". The code is kDenied if a login or a right is missing,
// kUnavailable if the same request may work later or at another node, and otherwise kInvalid.
inline Status refusal_status(std::string_view error) {
  // Redis and our own releases send these errors without a code of their own.
  constexpr std::string_view kDenials[] = {"ERR AUTH ", "ERR Client sent AUTH",
                                           "ERR invalid password", "ERR Only TLS"};
  constexpr std::string_view kPassing[] = {"ERR max number of clients", "ERR another decision",
                                           "ERR this server does not host"};
  const auto begins = [error](std::string_view words) { return error.starts_with(words); };
  Code code = Code::kInvalid;
  if (has_error_code(error, {"WRONGPASS", "NOAUTH", "NOPERM", "DENIED"}) ||
      std::ranges::any_of(kDenials, begins)) {
    code = Code::kDenied;
  } else if (invites_retry(error) || std::ranges::any_of(kPassing, begins) ||
             has_error_code(error, {"NOMASTERLINK", "BUSY", "MISCONF", "IOERR", "UNKNOWN"})) {
    code = Code::kUnavailable;
  }
  return {code, std::string(error)};
}

}  // namespace holdfast
