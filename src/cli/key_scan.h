// How a tool lists the keys of a running server.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "resp/protocol/resp_client.h"

namespace holdfast {

// The number that follows `name` in a text of INFO, or 0.
uint64_t number_after(std::string_view name, std::string_view text);
// The number of keys in each database that a text of INFO lists.
std::map<int, uint64_t> keys_by_database(std::string_view info);

// A gateway's totals leave out the nodes that are down, so this fails for such a gateway.
Result<std::string> ask_whole_info(RespClient& server);

// The databases that have keys, with about how many. No database is left out on the word of INFO
// alone. It fails if a shard behind a gateway does not serve. The database `selected` is selected
// before and afterwards.
Result<std::map<int, uint64_t>> ask_databases(RespClient& server, int selected);

Status select_database(RespClient& server, int db);

// Gives `take` the keys of the selected database, about `count` at a time, until it fails. A key
// may come twice. `take` may use the connection. With a `type`, only the keys of that type come.
using TakeKeys = std::function<Status(std::vector<std::string> keys)>;
Status scan_keys(RespClient& server, size_t count, const TakeKeys& take,
                 const std::string& type = {});

}  // namespace holdfast
