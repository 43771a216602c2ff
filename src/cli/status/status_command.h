// `holdfast status`: asks a running server for INFO and prints the verdict, and then the lines that
// a person wants first; of a group its members too, and of a cluster its nodes and shards.
#pragma once

#include <string>
#include <string_view>

#include "node/dashboard/cluster_status.h"
#include "resp/protocol/resp_client.h"

namespace holdfast {

struct StatusCommand {
  ServerChoice server;
  bool has_host = false;  // the command line has named it
  bool json = false;
  bool strict = false;  // notices count as problems
};

// Prints to standard output; returns the exit code: 0, 69 when the server does not answer, 1 when
// something is wrong with it or its cluster.
int run_status(const StatusCommand& command);

std::string format_cluster(const ClusterStatus& cluster, bool colours);
// INFO's text in short, one line a topic; what the server does not tell is left out.
std::string format_status(std::string_view info);
// All of it, as an object of strings; `typed`: figures are numbers.
std::string info_json(std::string_view info, bool typed = false);

}  // namespace holdfast
