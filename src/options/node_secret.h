// When a node needs cluster.secret. Pure.
#pragma once

#include "base/status.h"
#include "options/options.h"

namespace holdfast {

// Whether any host that reaches this process's port for nodes could join as one.
bool is_open_to_any_node(const Options& options);
// For a process whose clients need a password, wherever that is kept. Refuses settings by which
// anybody could go around it as a node.
Status check_secret(const Options& options);

}  // namespace holdfast
