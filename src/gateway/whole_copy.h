// `redis-cli --rdb` at the common port of a server of several processes. The gateway fetches the
// RDB file of one shard after the other, and sends them on as one file.
#pragma once

#include "gateway/command_plan.h"

namespace holdfast {

// Runs REPLCONF or SYNC at such a gateway. False: it is another command or another gateway.
bool serve_whole_copy(GatewaySession& session, const Command& command, CommandArgs args);

}  // namespace holdfast
