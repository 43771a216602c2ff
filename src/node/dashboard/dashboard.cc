// See dashboard.h.
#include "node/dashboard/dashboard.h"

#include <algorithm>
#include <array>
#include <memory>
#include <utility>

#include "base/random.h"
#include "base/sha.h"
#include "base/text/parse_number.h"
#include "gateway/gateway.h"
#include "node/dashboard/console.h"
#include "node/dashboard/console_rules.h"
#include "node/dashboard/known_status.h"
#include "node/dashboard/verdict.h"
#include "server/metrics/server_figures.h"
#include "server/server.h"

namespace holdfast {
namespace {

// The page runs no script but its own, which a fresh nonce marks, cannot turn a text into markup,
// and cannot be framed. Of other hosts it may ask only /live, to find a coordinator that answers.
HttpAnswer page() {
  constexpr std::string_view kMark = "NONCE";
  std::array<uint8_t, 16> bytes{};
  secure_bytes(bytes.data(), bytes.size());
  const std::string nonce = to_hex(bytes);
  std::string body(dashboard_page());
  for (size_t at = body.find(kMark); at != std::string::npos; at = body.find(kMark, at)) {
    body.replace(at, kMark.size(), nonce);
  }
  return {.type = "text/html; charset=utf-8",
          .body = std::move(body),
          .headers = "Content-Security-Policy: default-src 'none'; script-src 'nonce-" + nonce +
                     "'; style-src 'nonce-" + nonce +
                     "'; img-src data:; connect-src 'self' http://*:*/live https://*:*/live; "
                     "base-uri 'none'; "
                     "form-action 'none'; frame-ancestors 'none'; "
                     "require-trusted-types-for 'script'; trusted-types 'none'\r\n"
                     "Referrer-Policy: no-referrer\r\n"};
}

Dashboard::Hooks hooks_of(Server& server, Gateway* gateway, std::function<PeerNet*()> net) {
  Dashboard::Hooks hooks;
  hooks.own = [of_server = std::make_shared<ServerFigures>(server), gateway] {
    Figures figures = of_server->take();
    if (gateway != nullptr) add_gateway(*gateway, &figures);
    return figures;
  };
  hooks.net = std::move(net);
  hooks.address = [&server] { return own_address(server); };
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
      return std::ranges::contains(server.options().cluster_coordinators, node,
                                   &GroupMember::node) ||
             (map() != nullptr &&
              std::ranges::contains(map()->coordinators, node, &GroupMember::node));
    };
  }
  hooks.status = [&server](const FiguresExchange& figures) {
    return known_status(server, figures);
  };
  hooks.names_keys = [&server](const HttpRequest& request) {
    return !server.front().access().acl().default_is_open() ||
           may_see_key_names(request, server.options());
  };
  hooks.from_init = is_from_init(server.options().data_dir);
  return hooks;
}

// The text may have been cut short on its way here, so the key's closing quote cannot be relied on.
void end_before_key(std::string* text) {
  const size_t at = std::min(text->find('"'), text->find("key '"));
  if (at == std::string::npos) return;
  text->resize(at);
  *text += "... (to see key names, add this host name to http.hosts, or set http.password)";
}

}  // namespace

void add_gateway(Gateway& gateway, Figures* figures) {
  figures->clients += gateway.front().applications();
}

void hide_key_names(ClusterStatus* cluster) {
  const auto hide_in_notes = [](std::vector<ClusterStatus::Node>& nodes) {
    for (ClusterStatus::Node& node : nodes) {
      if (!node.figures || !node.figures->more || !node.figures->more->usage) continue;
      end_before_key(&node.figures->more->usage->note);
    }
  };
  for (Problem& problem : cluster->problems) end_before_key(&problem.text);
  for (const auto& [text, node] : std::exchange(cluster->reporters, {})) {
    std::string shown = text;
    end_before_key(&shown);
    cluster->reporters.emplace(std::move(shown), node);
  }
  hide_in_notes(cluster->nodes);
  if (!cluster->more) return;
  hide_in_notes(cluster->more->coordinators);
  hide_in_notes(cluster->more->gateways);
  for (auto& [node, slow] : cluster->more->slow)
    slow.text = slow.text.substr(0, slow.text.find(' '));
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

Dashboard::Dashboard(const NodeSystem& system, Server& server, std::function<PeerNet*()> net)
    : Dashboard(server.reactor(), server.options().cluster_node,
                hooks_of(server, system.gateway, std::move(net))) {
  console_ = std::make_unique<Console>(system, server);
}

Dashboard::~Dashboard() = default;

Figures Dashboard::own() const {
  Figures figures = hooks_.own();
  if (console_ != nullptr && console_->own_gateway() != nullptr) {
    add_gateway(*console_->own_gateway(), &figures);
  }
  for (const Address& http : http_) {
    if (figures.url.empty()) figures.url = dashboard_url(http, hooks_.address());
  }
  return figures;
}

void Dashboard::open(HttpServer& http) {
  http_ = http.addresses();
  for (const char* path : {"/", "/api/cluster", "/api/history"}) {
    http.on(path, [this](const HttpRequest& request) { return answer(request); });
  }
  if (console_ != nullptr) console_->open(http);
  if (hooks_.status && !hooks_.is_coordinator) exchange_.show();
}

// A storage node shows what it knows itself only while it reaches no coordinator.
HttpAnswer Dashboard::answer(const HttpRequest& request) {
  if (!hooks_.status || reaches_coordinator()) {
    if (std::string url = elsewhere(); !url.empty()) {
      // The same port takes TLS, and the browser is about to send a password there.
      if (request.encrypted && url.starts_with("http:")) url.insert(url.find(':'), "s");
      const std::string there = url + std::string(request.path) +
                                (request.query.empty() ? "" : "?") + std::string(request.query);
      return {.status = 302,
              .body = "The coordinators show the cluster: " + there + "\n",
              .headers = "Location: " + there + "\r\n"};
    }
    return {.status = 503,
            .body =
                "The coordinators show the cluster, and none tells where: set http.port there. "
                "holdfast status shows the same.\n"};
  }
  if (hooks_.is_coordinator) exchange_.show();
  if (request.path == "/") return page();
  if (request.path == "/api/history") return history(request.query);
  ClusterStatus cluster = hooks_.status(exchange_);
  if (!hooks_.names_keys(request)) hide_key_names(&cluster);
  const StatusVerdict verdict = judge(cluster, {.from_init = hooks_.from_init});
  return {.type = "application/json", .body = cluster_json(cluster, &verdict)};
}

HttpAnswer Dashboard::history(std::string_view query) const {
  constexpr std::string_view kName = "range_s=";
  int64_t range_s = 0;
  if (query.starts_with(kName) &&
      parse_number(query.substr(kName.size()), &range_s) == std::errc()) {
    std::optional<std::string> json = exchange_.history().json(range_s, exchange_.now_s());
    if (json) return {.type = "application/json", .body = std::move(*json)};
  }
  return {.status = 400, .body = "range_s must be 300, 3600 or 86400\n"};
}

bool Dashboard::reaches_coordinator() const {
  const PeerNet* net = hooks_.is_coordinator ? hooks_.net() : nullptr;
  if (net == nullptr) return false;
  return std::ranges::any_of(net->nodes(), [&](NodeId node) {
    return hooks_.is_coordinator(node) && net->link(node)->up();
  });
}

// Returns the URL of a coordinator that shows the cluster, or "" if none is known.
std::string Dashboard::elsewhere() const {
  for (const NodeId node : exchange_.nodes()) {
    const std::string& url = exchange_.of(node)->url;
    if (url.empty() || hooks_.net()->link(node) == nullptr) continue;
    if (!hooks_.is_coordinator || hooks_.is_coordinator(node)) return url;
  }
  return {};
}

}  // namespace holdfast
