// See dashboard.h.
#include "node/dashboard.h"

#include <algorithm>
#include <array>
#include <memory>
#include <utility>

#include "base/random.h"
#include "base/sha.h"
#include "gateway/gateway.h"
#include "node/known_status.h"
#include "resp/server.h"
#include "resp/server_figures.h"

namespace holdfast {
namespace {

// Stands in the page where scripts and styles have to show that they are its own.
constexpr std::string_view kNonce = "NONCE";

std::string fresh_nonce() {
  std::array<uint8_t, 16> bytes{};
  secure_bytes(bytes.data(), bytes.size());
  return to_hex(bytes);
}

std::string replaced(std::string_view text, std::string_view what, std::string_view by) {
  std::string out;
  for (size_t at = text.find(what); at != std::string_view::npos; at = text.find(what)) {
    out.append(text.substr(0, at)).append(by);
    text.remove_prefix(at + what.size());
  }
  return out.append(text);
}

std::string address_of(const Server& server) {
  std::string known;
  if (server.hooks().client_address) {
    known = server.hooks().client_address(server.options().cluster_node);
  }
  const std::vector<Address> own = server.addresses();
  return known.empty() && !own.empty() ? own[0].to_string() : known;
}

Dashboard::Hooks hooks_of(Server& server, Gateway* gateway, std::function<PeerNet*()> net) {
  Dashboard::Hooks hooks;
  hooks.own = [of_server = std::make_shared<ServerFigures>(server), gateway] {
    Figures figures = of_server->take();
    if (gateway != nullptr) add_gateway(*gateway, &figures);
    return figures;
  };
  hooks.net = std::move(net);
  hooks.address = [&server] { return address_of(server); };
  const auto map = [&server]() -> const ClusterMap* {
    const ServerHooks& known = server.hooks();
    if (known.admin != nullptr) return &known.admin->map();
    return known.cluster_map ? known.cluster_map() : nullptr;
  };
  const Mode mode = server.options().mode;
  hooks.serves_data = [mode, map](NodeId node) {
    if (mode == Mode::kStandalone) return true;
    return map() != nullptr && map()->node(node) != nullptr;
  };
  if (mode == Mode::kStorage) {
    hooks.is_coordinator = [&server, map](NodeId node) {
      const auto has = [node](const std::vector<GroupMember>& all) {
        return std::ranges::find(all, node, &GroupMember::node) != all.end();
      };
      return has(server.options().cluster_coordinators) ||
             (map() != nullptr && has(map()->coordinators));
    };
  }
  hooks.status = [&server](const FiguresExchange& figures) {
    return known_status(server, figures);
  };
  return hooks;
}

}  // namespace

void add_gateway(Gateway& gateway, Figures* figures) {
  figures->clients += gateway.clients().all().size();
  if (!figures->more) figures->more = MoreFigures{};
  auto& links = figures->more->links;
  for (const Backend* link : gateway.context().backends) {
    if (link->connected() && links.size() < MoreFigures::kMaxLinks) ++links[link->address()];
  }
}

std::string dashboard_url(const Address& http, const std::string& address) {
  const Result<Address> own = Address::parse(address);
  if (!own.ok()) return {};
  const bool near = own.value().is_loopback() || own.value().host == "localhost";
  if (http.is_loopback() && !near) return {};
  const std::string& host = listens_everywhere(http.host) ? own.value().host : http.host;
  return "http://" + Address::tcp(host, http.port).to_string();
}

Dashboard::Dashboard(Reactor& reactor, NodeId self, Hooks hooks)
    : hooks_(std::move(hooks)),
      exchange_(reactor, self, {[this] { return own(); }, hooks_.net, hooks_.serves_data}) {}

Dashboard::Dashboard(Server& server, Gateway* gateway, std::function<PeerNet*()> net)
    : Dashboard(server.reactor(), server.options().cluster_node,
                hooks_of(server, gateway, std::move(net))) {}

Figures Dashboard::own() const {
  Figures figures = hooks_.own();
  for (const Address& http : http_) {
    if (figures.url.empty()) figures.url = dashboard_url(http, hooks_.address());
  }
  return figures;
}

void Dashboard::open(HttpServer& http) {
  http_ = http.addresses();
  for (const std::string path : {"/", "/api/cluster"}) {
    http.on(path, [this, path](const HttpRequest&) { return answer(path); });
  }
  if (hooks_.status && !hooks_.is_coordinator) exchange_.show();
}

// Who has coordinators shows what it knows itself only while it reaches none.
HttpAnswer Dashboard::answer(std::string_view path) {
  if (!hooks_.status || reaches_coordinator()) {
    if (const std::string url = elsewhere(); !url.empty()) {
      return {.status = 302,
              .body = "The coordinators show the cluster: " + url + std::string(path) + "\n",
              .headers = "Location: " + url + std::string(path) + "\r\n"};
    }
    return {.status = 503,
            .body =
                "The coordinators show the cluster, and none tells where: set http.port there. "
                "holdfast status shows the same.\n"};
  }
  if (hooks_.is_coordinator) exchange_.show();
  if (path == "/") return page();
  return {.type = "application/json", .body = cluster_json(hooks_.status(exchange_))};
}

// Nothing runs in it but its own script, and nobody can frame it. It may look anywhere whether
// another coordinator is there.
HttpAnswer Dashboard::page() const {
  const std::string nonce = fresh_nonce();
  return {.type = "text/html; charset=utf-8",
          .body = replaced(dashboard_page(), kNonce, nonce),
          .headers = "Content-Security-Policy: default-src 'none'; script-src 'nonce-" + nonce +
                     "'; style-src 'nonce-" + nonce +
                     "'; img-src data:; connect-src 'self' http: https:; base-uri 'none'; "
                     "form-action 'none'; frame-ancestors 'none'\r\n"
                     "Referrer-Policy: no-referrer\r\n"};
}

bool Dashboard::reaches_coordinator() const {
  const PeerNet* net = hooks_.is_coordinator ? hooks_.net() : nullptr;
  if (net == nullptr) return false;
  return std::ranges::any_of(net->nodes(), [&](NodeId node) {
    return hooks_.is_coordinator(node) && net->link(node)->up();
  });
}

// Of a coordinator that shows the cluster; empty: none is known.
std::string Dashboard::elsewhere() const {
  for (const NodeId node : exchange_.nodes()) {
    const std::string& url = exchange_.of(node)->url;
    if (url.empty() || hooks_.net()->link(node) == nullptr) continue;
    if (!hooks_.is_coordinator || hooks_.is_coordinator(node)) return url;
  }
  return {};
}

}  // namespace holdfast
