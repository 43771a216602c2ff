// `holdfast upgrade finish`, and what `holdfast status` says about releases and the way back.
#pragma once

#include <string>
#include <vector>

#include "node/dashboard/cluster_status.h"
#include "node/exit_codes.h"
#include "resp/protocol/resp_client.h"

namespace holdfast {

struct UpgradeCommand {
  ServerChoice server;
};
// kUnhealthy: it was refused, or not confirmed by all nodes. kUnavailable: nobody could be asked.
ExitCode run_upgrade_finish(const UpgradeCommand& command);

std::string format_releases(const std::vector<NodeRelease>& nodes);
std::string releases_json(const std::vector<NodeRelease>& nodes);

}  // namespace holdfast
