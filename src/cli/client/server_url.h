// The URL by which redis-cli and client libraries name a server. Pure.
#pragma once

#include <cstdint>
#include <string_view>

#include "base/status.h"
#include "resp/protocol/resp_client.h"

namespace holdfast {

// Takes what "redis[s]://[[USER:]PASSWORD@][HOST][:PORT][/DB]" says. Without a port it means 6379,
// as it does to every other client. A refusal never repeats the URL, which may have a password.
Status apply_server_url(std::string_view url, ServerChoice* server, uint32_t* db);

}  // namespace holdfast
