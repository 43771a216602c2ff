// Subcommands of SHARD and NODE about shards that come and go, and slots and copies that move. Only
// the leading coordinator answers them.
#pragma once

#include "server/cluster_admin.h"
#include "server/context.h"

namespace holdfast {

void shard_join(CommandContext& c, ClusterAdmin& admin);
void shard_leave(CommandContext& c, ClusterAdmin& admin);
void shard_rescue(CommandContext& c, ClusterAdmin& admin);
void shard_move(CommandContext& c, ClusterAdmin& admin);
void shard_split(CommandContext& c, ClusterAdmin& admin);
void shard_merge(CommandContext& c, ClusterAdmin& admin);
void shard_moves(CommandContext& c, ClusterAdmin& admin);
void shard_cancel(CommandContext& c, ClusterAdmin& admin);
void shard_balance(CommandContext& c, ClusterAdmin& admin);
void shard_transactions(CommandContext& c, ClusterAdmin& admin);
void shard_copies(CommandContext& c, ClusterAdmin& admin);
void node_leave(CommandContext& c, ClusterAdmin& admin);

}  // namespace holdfast
