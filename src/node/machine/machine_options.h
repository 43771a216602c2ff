// Derives the options of a Machine's processes (machine.h) from the one configuration.
//
// Node N, from 1, listens for cluster clients on the Nth port after resp.port, and has its own
// /metrics on the Nth port after http.port. Ports that the configuration uses are skipped. The
// coordinator has http.port itself, and answers there for the whole server. Its port for operators
// and all links between the processes are on 127.0.0.1, and links need a secret that is chosen at
// each start.
#pragma once

#include <string>
#include <vector>

#include "base/net/reserved_ports.h"
#include "base/status.h"
#include "node/machine/machine_node.h"
#include "options/options.h"

namespace holdfast {

// Refuses options that cannot work with machine.processes above 1. The message begins with the name
// of the option.
Status check_machine(const Options& options);

struct MachineOptions {
  Options coordinator;
  std::vector<Options> nodes;
  std::vector<MachineNode> places;  // one for each node, without figures
};

// The stores go into `directory`, and the nodes' unix sockets into `sockets`. With resp.port 0, all
// ports come from `ports`. REQUIRES: check_machine() passes.
Result<MachineOptions> machine_options(Options options, const std::string& directory,
                                       const std::string& sockets, ReservedPorts& ports);

}  // namespace holdfast
