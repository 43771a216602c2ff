// What a server shows at /metrics: the figures of INFO and CLUSTER INFO, and those that have more
// than one dimension: by shard, by member, by step.
#pragma once

#include <functional>

#include "server/metrics/metrics.h"

namespace holdfast {

class Server;

// `server` is null for the reference. `gateway_section` adds that of a gateway in its process.
void add_server_metrics(Server* server, MetricSheet& t,
                        const std::function<void()>& gateway_section = {});

}  // namespace holdfast
