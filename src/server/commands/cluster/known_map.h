// What commands about a cluster share: the map that holds, the word where else to ask, arguments,
// and the answer to what was to be decided.
#pragma once

#include "replica/cluster_map.h"
#include "server/cluster_admin.h"
#include "server/context.h"

namespace holdfast {

// The committed map of a coordinator that leads; of a storage node the newest that it has seen.
// Null, and the error is replied: another coordinator leads, or this server knows of no cluster.
const ClusterMap* known_map(CommandContext& c);
// Null, and the error is replied: this is no coordinator, or not the one that leads.
ClusterAdmin* leading_admin(CommandContext& c);
// A node's or shard's number. False, and the error is replied: it is none.
bool id_argument(CommandContext& c, size_t i, uint32_t* id);
// [OFF], which is the last one; likewise.
bool off_argument(CommandContext& c, size_t i, bool* off);
// Of what it was asked to decide: OK, when that is committed, or why not.
void reply_decided(CommandContext& c, const Status& done);

}  // namespace holdfast
