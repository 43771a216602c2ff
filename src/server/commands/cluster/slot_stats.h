// CLUSTER SLOT-STATS: the size and the load of the slots that this node serves.
#pragma once

#include "server/context.h"

namespace holdfast {

// REQUIRES: the server is a node of a cluster.
void reply_slot_stats(CommandContext& c);

}  // namespace holdfast
