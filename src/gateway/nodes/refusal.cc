// See refusal.h.
#include "gateway/nodes/refusal.h"

#include <algorithm>

#include "resp/protocol/errors.h"

namespace holdfast {

NodeRefusal classify_refusal(std::string_view line) {
  if (!line.empty() && line[0] == '-') line.remove_prefix(1);
  while (!line.empty() && (line.back() == '\r' || line.back() == '\n')) line.remove_suffix(1);
  if (!invites_retry(line)) return {};
  if (!has_error_code(line, {"MOVED", "ASK"})) return {RefusalKind::kLater, 0, {}};
  const std::optional<Redirect> to = parse_redirect(line);
  if (!to) return {};
  return {to->asks ? RefusalKind::kAsk : RefusalKind::kMoved, to->slot,
          to->address.port == 0 ? std::string() : to->address.to_string()};
}

std::string without_execabort(std::string_view error) {
  constexpr std::string_view kAborted = "-EXECABORT Transaction discarded because of: ";
  if (!error.starts_with(kAborted)) return std::string(error);
  const std::string_view reason = error.substr(kAborted.size());
  const std::string_view code = reason.substr(0, reason.find(' '));
  const bool has_code = std::ranges::all_of(code, [](char c) { return c >= 'A' && c <= 'Z'; });
  return (has_code ? "-" : "-ERR ") + std::string(reason);
}

bool is_refusal_of_redis(std::string_view line) {
  constexpr std::string_view kBeginnings[] = {"MOVED ",
                                              "ASK ",
                                              "TRYAGAIN Multiple keys request",
                                              "CLUSTERDOWN The cluster is down",
                                              errors::kNotServed,
                                              errors::kNoReplicas,
                                              "LOADING Redis is",
                                              "LOADING Valkey is",
                                              "READONLY You can't write",
                                              "READONLY Can not run",
                                              "MASTERDOWN Link with"};
  return std::ranges::any_of(kBeginnings, [line](auto words) { return line.starts_with(words); });
}

}  // namespace holdfast
