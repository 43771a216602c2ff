// See client_listeners.h.
#include "options/client_listeners.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/net/socket_address.h"

namespace holdfast {
namespace {

constexpr std::string_view kTlsOnly =
    "-ERR Only TLS is taken at this port: connect with it, as 'redis-cli --tls' does\r\n";

struct ClientPort {
  uint16_t port;
  bool tls_only;
};

// First the port that others are told of: the one for plain text, if there is one.
std::vector<ClientPort> client_ports(const Options& options) {
  const uint16_t tls_port = options.tls.port;
  const bool only_tls_port = !options.resp_plain && tls_port != 0;
  std::vector<ClientPort> all;
  if (!only_tls_port) all.push_back({options.resp_port, !options.resp_plain});
  if (tls_port != 0 && (only_tls_port || tls_port != options.resp_port))
    all.push_back({tls_port, true});
  return all;
}

// Each with the option that gives its port, which is 0 if that is not fixed or not used.
std::vector<std::pair<std::string, Address>> all_listeners(const Options& options) {
  std::vector<std::pair<std::string, Address>> all;
  const auto add = [&](const char* name, const std::vector<std::string>& hosts, uint16_t port) {
    for (const std::string& host : hosts) all.emplace_back(name, Address::tcp(host, port));
  };
  for (const ClientPort& each : client_ports(options)) {
    add(each.port == options.resp_port ? "resp.port" : "tls.port", options.resp_bind, each.port);
  }
  all.emplace_back(options.mode == Mode::kStorage       ? "cluster.listen"
                   : options.mode == Mode::kCoordinator ? "cluster.coordinators"
                                                        : "cluster.members",
                   link_address(options));
  if (options.mode == Mode::kStandalone || options.mode == Mode::kStorage) {
    add("gateway.port", options.resp_bind, options.gateway_port);
  }
  if (options.mode != Mode::kCoordinator) {
    add("gateway.read_port", options.resp_bind, options.gateway_read_port);
    add("sentinel.port", options.resp_bind, options.sentinel_port);
  }
  if (options.nbd_port != 0) add("nbd.port", options.nbd_bind, options.nbd_port);
  if (options.http_port != 0) add("http.port", options.http_bind, options.http_port);
  return all;
}

}  // namespace

Address link_address(const Options& options) {
  if (options.mode == Mode::kStorage) {
    const Result<Address> listen = Address::parse(options.cluster_listen);
    return listen.ok() ? listen.value() : Address{};
  }
  const bool coordinator = options.mode == Mode::kCoordinator;
  if (!coordinator && options.replication == Replication::kNone) return {};
  const auto& members = coordinator ? options.cluster_coordinators : options.cluster_members;
  const auto self = std::ranges::find(members, options.cluster_node, &GroupMember::node);
  return self == members.end() ? Address{} : Address::tcp(self->host, self->port);
}

std::vector<Address> named_listeners(const Options& options) {
  std::vector<Address> named;
  for (const auto& [option, address] : all_listeners(options)) {
    const std::string_view host = address.host;
    if (!is_host_name(host.substr(host.starts_with('-') ? 1 : 0))) continue;
    if (!std::ranges::contains(named, address.host, &Address::host)) named.push_back(address);
  }
  return named;
}

std::vector<std::string> dialled_hosts(const Options& options) {
  const std::string link = link_address(options).host;
  if (link.empty()) return {};
  if (options.mode != Mode::kStorage) return {link};
  const auto announced_or = [](const std::string& announced, const std::string& otherwise) {
    const Result<Address> address = Address::parse(announced);
    return address.ok() ? address.value().host : otherwise;
  };
  std::vector<std::string> hosts = {announced_or(options.cluster_announce_links, link)};
  // Without cluster.announce, a node announces the number of its first address.
  const std::string first = options.resp_bind.empty() ? "" : options.resp_bind.front();
  const auto bound = resolve(Address::tcp(first.substr(first.starts_with('-') ? 1 : 0), 0), true);
  const std::string host = announced_or(options.cluster_announce,
                                        bound.ok() ? to_address(bound.value().front()).host : "");
  if (!host.empty() && host != hosts.front()) hosts.push_back(host);
  return hosts;
}

Status check_ports_differ(const Options& options) {
  const auto all = all_listeners(options);
  for (size_t i = 0; i < all.size(); ++i) {
    const auto& [name, address] = all[i];
    for (const auto& [other_name, other] : std::span(all).first(i)) {
      if (address.port == 0 || address.port != other.port || name == other_name) continue;
      if (!hosts_overlap(address.host, other.host)) continue;
      return Status::invalid(fmt::format("{}: port {} is already used for {}; choose another", name,
                                         address.port, other_name));
    }
  }
  return {};
}

Result<Listening> listen_for_clients(Net& net, const Options& options,
                                     const Net::OnAccept& on_accept) {
  Listening listening;
  ListenOptions how{options.resp_backlog, options.resp_unix_socket_mode};
  how.for_clients = true;
  Status status;
  for (const auto& [port, tls_only] : client_ports(options)) {
    ListenOptions at_port = how;
    if (tls_only) at_port.tls_only = kTlsOnly;
    if (status.ok()) status = listening.add(net, options.resp_bind, port, at_port, on_accept);
  }
  if (status.ok() && !options.resp_unix_socket.empty()) {
    status = listening.add(net, Address::unix_socket(options.resp_unix_socket), how, on_accept);
  }
  if (!status.ok()) return status;
  if (listening.addresses().empty()) {
    return Status::unavailable("resp.bind: this machine has none of these addresses");
  }
  return listening;
}

Options with_only_port(Options options, uint16_t port) {
  options.resp_port = port;
  options.tls.port = 0;
  options.resp_unix_socket.clear();
  return options;
}

Status can_listen_for_nodes(Net& net, const Options& options) {
  const Address link = link_address(options);
  if (link.host.empty()) return {};
  return net.listen(link, {}, [](std::unique_ptr<Conn>) {}).status();
}

}  // namespace holdfast
