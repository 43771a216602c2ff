// Subcommands of SHARD and NODE about shards that come and go, and slots and copies that move. Only
// the leading coordinator answers them.
#pragma once

#include "server/context.h"

namespace holdfast {

void shard_join(CommandContext& c);
void shard_leave(CommandContext& c);
void shard_rescue(CommandContext& c);
void shard_move(CommandContext& c);
void shard_split(CommandContext& c);
void shard_merge(CommandContext& c);
void shard_moves(CommandContext& c);
void shard_cancel(CommandContext& c);
void shard_balance(CommandContext& c);
void shard_transactions(CommandContext& c);
void shard_copies(CommandContext& c);
void node_leave(CommandContext& c);

}  // namespace holdfast
