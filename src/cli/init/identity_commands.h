// The commands that give a deployment its identity: `holdfast found` and `holdfast relabel`.
#pragma once

#include <string>

#include "cli/tools.h"
#include "node/exit_codes.h"
#include "resp/protocol/resp_client.h"

namespace holdfast {

// `holdfast found`: lets nodes that are all empty begin a group or cluster.
struct FoundCommand {
  ServerChoice server;
  int seconds = 30;
};
// kUnhealthy: the node belongs to no deployment yet.
ExitCode run_found(const FoundCommand& command);

// `holdfast relabel NAME`: gives the cloned disk of a stopped node a new identity.
struct RelabelCommand {
  std::string name;
  RunCommand of;
};
ExitCode run_relabel(const RelabelCommand& command);

}  // namespace holdfast
