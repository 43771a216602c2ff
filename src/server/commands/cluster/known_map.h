// What commands about a cluster share: the map that holds, the word where else to ask, arguments,
// and the answer to what was to be decided.
#pragma once

#include <vector>

#include "replica/cluster_map.h"
#include "server/cluster_admin.h"
#include "server/context.h"

namespace holdfast {

// The committed map of a coordinator that leads; of a storage node the newest that it has seen.
// Null, and the error is replied: another coordinator leads, or this server knows of no cluster.
const ClusterMap* known_map(CommandContext& c);
// Null, and the error is replied: this is no coordinator, or not the one that leads.
ClusterAdmin* leading_admin(CommandContext& c);

// The handler for a function that only the leading coordinator runs.
template <void (*kRun)(CommandContext&, ClusterAdmin&)>
void at_leader(CommandContext& c) {
  if (ClusterAdmin* admin = leading_admin(c)) kRun(c, *admin);
}

// A node's or shard's number. False, and the error is replied: it is none.
bool id_argument(CommandContext& c, size_t i, uint32_t* id);
// All arguments from `first` on; likewise.
bool id_arguments(CommandContext& c, size_t first, std::vector<uint32_t>* ids);
// [OFF], which is the last one; likewise.
bool off_argument(CommandContext& c, size_t i, bool* off);
// Lets the command work on the shard that argument `i` names; 0: on the only one. Else replies why
// not and returns false. A server that hosts none: true, and c.has_shard() says so.
bool bind_shard(CommandContext& c, size_t i);
// Of what it was asked to decide: OK, when that is committed, or why not.
void reply_decided(CommandContext& c, const Status& done);

}  // namespace holdfast
