// What every process answers at http.port: whether it lives, whether it is ready, its figures.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/net/http.h"
#include "node/dashboard/console_rules.h"
#include "node/node_system.h"
#include "resp/front.h"
#include "server/metrics/metrics.h"

namespace holdfast {

struct HttpPages {
  std::function<std::string()> why_not_ready;  // empty: it is
  std::function<void(MetricSheet&)> add_metrics;
};

// Returns what decides whom `front` admits as a client.
ClientDoor client_door(const NodeSystem& system, const Front& front);

// Without http.password, the port admits only those whom `front` would admit as the user "default".
// Null: http.port is 0. Both references outlive the server.
Result<std::unique_ptr<HttpServer>> open_http(const NodeSystem& system, const Front& front,
                                              HttpPages pages);

}  // namespace holdfast
