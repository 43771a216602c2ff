// The settings and users that nodes have each for itself, and that clients would notice when
// another node takes over.
#pragma once

#include "node/dashboard/cluster_status.h"
#include "resp/protocol/resp_client.h"

namespace holdfast {

// Adds a note for each one in which the nodes differ. They are no problems, because files are
// changed one machine at a time. REQUIRES: add_health() has asked the nodes.
void note_differences(const Credentials& credentials, ClusterStatus* all);

}  // namespace holdfast
