// `holdfast check`: what a configuration says, and everything that is wrong with it. Starts nothing
// and makes nothing.
#pragma once

#include <string>
#include <vector>

#include "node/config.h"

namespace holdfast {

struct RunCommand {
  std::string config_path;
  std::vector<std::string> overrides;  // "resp.port=1", in order
  bool empty = false;                  // without the data that a Redis left in its directory
};
struct CheckCommand {
  RunCommand of;
};

// Prints to standard output; returns the exit code: 0, or 78 when a server would not start with it.
int run_check(const RunCommand& command);

// Every option with its value and who said it, as YAML that a server would take, but for secrets:
// instead of one there is what no server takes, so that none is lost unseen.
std::string format_config(const Config& config);

}  // namespace holdfast
