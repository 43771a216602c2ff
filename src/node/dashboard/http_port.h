// What every process answers at http.port: whether it lives, whether it is ready, its figures.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/net/http.h"
#include "node/node_system.h"
#include "options/options.h"
#include "server/metrics/metrics.h"

namespace holdfast {

struct HttpPages {
  std::function<std::string()> why_not_ready;  // empty: it is
  std::function<void(MetricSheet&)> add_metrics;
};

// Null: http.port is 0. `options` outlive the server.
Result<std::unique_ptr<HttpServer>> open_http(const NodeSystem& system, const Options& options,
                                              HttpPages pages);

}  // namespace holdfast
