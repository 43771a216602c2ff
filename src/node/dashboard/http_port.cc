// See http_port.h.
#include "node/dashboard/http_port.h"

#include <utility>

#include "base/log.h"
#include "node/first_start.h"
#include "node/machine/machine_node.h"

namespace holdfast {
Result<std::unique_ptr<HttpServer>> open_http(const NodeSystem& system, const Options& options,
                                              HttpPages pages) {
  if (options.http_port == 0) return std::unique_ptr<HttpServer>();
  auto server = std::make_unique<HttpServer>(system.reactor, system.net,
                                             [&options] { return options.dashboard_password(); });
  const auto live = [](const HttpRequest&) { return HttpAnswer{.body = "alive\n"}; };
  const auto ready = [why_not = pages.why_not_ready, machine = system.machine](const HttpRequest&) {
    std::string why = why_not();
    if (why.empty() && machine != nullptr) why = machine->figures->why_not_ready();
    return why.empty() ? HttpAnswer{.body = "ready\n"}
                       : HttpAnswer{.status = 503, .body = "not ready: " + why + "\n"};
  };
  server->on("/live", live, HttpAccess::kOpen);
  server->on("/ready", ready, HttpAccess::kOpen);
  const MachineNode* whole = options.mode == Mode::kCoordinator ? system.machine : nullptr;
  server->on("/metrics", [add_metrics = std::move(pages.add_metrics), whole](const HttpRequest&) {
    MetricSheet sheet(MetricSheet::Form::kPrometheus);
    add_metrics(sheet);
    std::string page = sheet.text();
    if (whole != nullptr) page = whole->figures->whole_metrics(page, whole->common.resp_port);
    return HttpAnswer{.type = MetricSheet::kHttpType, .body = std::move(page)};
  });
  const Status bound = server->listen(options.http_bind, options.http_port);
  if (!bound.ok()) return Status(bound.code(), "http.port: " + bound.message());
  if (server->addresses().empty()) {
    return Status::unavailable("http.bind: this machine has none of these addresses");
  }
  for (const Address& address : server->addresses()) {
    const std::string local = local_address_of({address.host}, address.port).to_string();
    log_info("listening", {{"http", address.to_string()}, {"dashboard", "http://" + local + "/"}});
  }
  return server;
}

}  // namespace holdfast
