// A ClusterStatus as this process knows it by itself, for the dashboard: a coordinator that of its
// cluster, whether it leads or not; a member that of its group; a single server its own.
#pragma once

#include "node/dashboard/cluster_status.h"
#include "node/dashboard/figures_exchange.h"

namespace holdfast {

class Server;

// "HOST:PORT" at which this server serves clients; empty if it does not listen yet.
std::string own_address(const Server& server);

ClusterStatus known_status(Server& server, const FiguresExchange& figures);

}  // namespace holdfast
