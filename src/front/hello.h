// HELLO, for servers and gateways: what it asks for, and what is answered. Who a client is then,
// each of them finds out in its own way.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "front/caller.h"

namespace holdfast {

// The name that a gateway gives its connection before it sends a script over it. The node then
// knows that the client means the whole cluster by FLUSHALL, KEYS and the like.
constexpr std::string_view kGatewayName = "holdfast-gateway";

struct Hello {
  int64_t protocol = 0;  // 0: as it is
  std::optional<std::string_view> user;
  std::string_view password;
  std::optional<std::string_view> name;
};

// Nothing is done before all of it is known to be well-formed: else replies why not, and gives
// false.
bool parse_hello(Caller& c, Hello* hello);
// `mode`: "standalone" or "cluster"; `role`: "master" or "replica".
void reply_greeting(Caller& c, std::string_view mode, std::string_view role);

}  // namespace holdfast
