// Overtaking: the rules for which calls of one client must keep their order (G2 in delivery.h).
#pragma once

#include <vector>

#include "gateway/nodes/node_call.h"

namespace holdfast {

// True if they do, or if that cannot be told.
bool share_a_key(const NodeCall& a, const NodeCall& b);
// Finds for each read the first later write on its keys that may have run already. `calls` are in
// the order of the client's requests.
void guard_reads(const std::vector<NodeCall*>& calls);

}  // namespace holdfast
