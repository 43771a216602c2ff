// See http_port.h.
#include "node/dashboard/http_port.h"

#include <functional>
#include <optional>
#include <utility>

#include "base/log.h"
#include "base/net/http_parser.h"
#include "node/first_start.h"
#include "node/machine/machine_node.h"

namespace holdfast {
namespace {

std::optional<HttpRefusal> guard_http(const NodeSystem& system, const Front& front,
                                      const HttpRequest& request, const Conn& conn) {
  const Options& options = front.clients().options();
  if (!options.http_password.empty()) {
    if (http_password_is(request.authorization, options.http_password)) return std::nullopt;
    return HttpRefusal{401, "http.password is asked for, with any user name"};
  }
  if (request.post) return std::nullopt;  // The console's requests carry a login of their own.
  std::string closed = why_overview_closed({conn.peer(), conn.local(), conn.encrypted()}, options,
                                           client_door(system, front));
  if (!closed.empty()) return HttpRefusal{403, std::move(closed)};
  if (front.access().opens_dashboard(http_password_in(request.authorization).value_or(""))) {
    return std::nullopt;
  }
  return HttpRefusal{401,
                     "the password of the user default is asked for, with any user name. If that "
                     "user is off or may not run SLOWLOG GET, set http.password"};
}

}  // namespace

ClientDoor client_door(const NodeSystem& system, const Front& front) {
  ClientDoor door{{}, !front.access().acl().default_user().no_password(), false};
  if (system.machine != nullptr) {
    door.hosts = system.machine->common.resp_bind;  // Its coordinator listens on loopback only.
    return door;
  }
  for (const Address& address : front.clients().addresses()) {
    if (!address.is_unix()) door.hosts.push_back(address.host);
  }
  return door;
}

Result<std::unique_ptr<HttpServer>> open_http(const NodeSystem& system, const Front& front,
                                              HttpPages pages) {
  const Options& options = front.clients().options();
  if (options.http_port == 0) return std::unique_ptr<HttpServer>();
  auto server = std::make_unique<HttpServer>(
      system.reactor, system.net, std::bind_front(guard_http, std::cref(system), std::cref(front)));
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
