// One client as CLIENT LIST and CLIENT INFO show it, of a server or of a gateway: Redis's fields,
// in Redis's order, since tools match them by position.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/net/net.h"
#include "options/options.h"
#include "resp/protocol/output.h"

namespace holdfast {

// Valid as long as the client is and does nothing.
struct ClientFacts {
  uint64_t id = 0;
  const Conn* conn = nullptr;
  const Address* address = nullptr;
  const Output* output = nullptr;
  ClientClass type = ClientClass::kNormal;
  std::string flags;
  std::string_view name, user, command, library_name, library_version;
  int64_t created_ms = 0;
  int64_t last_active_ms = 0;
  int db = 0;
  int protocol = 2;
  std::string_view capabilities;  // a letter for each
  size_t channels = 0, patterns = 0, shard_channels = 0;
  int64_t queued = -1;  // commands behind MULTI; -1: there was none
  size_t queued_bytes = 0;
  size_t query_buffer_bytes = 0;
  size_t query_buffer_capacity = 0;
  size_t memory = 0;
  int64_t redirect = -1;
};

// Ends with a line break.
std::string client_line(const ClientFacts& client, int64_t now_ms);

// What may be shown as one field: no spaces, line ends or control characters.
bool is_client_text(std::string_view text);
inline constexpr std::string_view kBadClientName =
    "ERR Client names cannot contain spaces, newlines or special characters.";

}  // namespace holdfast
