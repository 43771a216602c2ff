// See first_start.h.
#include "node/first_start.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <filesystem>

#include "base/io/real_disk.h"
#include "base/net/libevent_net.h"
#include "base/net/listening.h"
#include "base/reactor/libevent_reactor.h"

namespace holdfast {
namespace {

struct PortOption {
  std::string_view flag;  // sets it, when the number is appended
  uint16_t port;
  const std::vector<std::string>& hosts;
};

std::array<PortOption, 7> ports_of(const Options& o) {
  return {{{"--port ", o.resp_port, o.resp_bind},
           {"--set tls.port=", o.tls.port, o.resp_bind},
           {"--set gateway.port=", o.gateway_port, o.resp_bind},
           {"--set gateway.read_port=", o.gateway_read_port, o.resp_bind},
           {"--set sentinel.port=", o.sentinel_port, o.resp_bind},
           {"--set http.port=", o.http_port, o.http_bind},
           {"--set nbd.port=", o.nbd_port, o.nbd_bind}}};
}

bool is_taken(const std::vector<std::string>& hosts, uint16_t port) {
  LibeventReactor reactor;
  LibeventNet net(reactor);
  // Each host is tried by itself, because two that overlap would make every port look taken.
  for (const std::string& host : hosts) {
    const Status status = Listening().add(net, {host}, port, {}, [](std::unique_ptr<Conn>) {});
    if (!status.ok()) return status.code() == Code::kExists;
  }
  return false;
}

// The first port above `after` that neither another process nor this server uses; 0: none.
uint16_t next_free_port(const Options& options, const std::vector<std::string>& hosts,
                        uint16_t after) {
  const auto own = ports_of(options);
  for (auto port = static_cast<uint16_t>(after + 1); port != 0; ++port) {
    if (std::ranges::count(own, port, &PortOption::port) == 0 && !is_taken(hosts, port))
      return port;
  }
  return 0;
}

bool store_is_locked(const Options& options) {
  const auto log =
      RealDisk().open(options.data_dir + "/wal", {.read_only = true, .exclusive = true});
  return log.status().code() == Code::kUnavailable;
}

std::string advice_for(std::string_view error, const Options& options) {
  constexpr uint16_t kLastPrivilegedPort = 1023;
  const auto says = [error](std::string_view part) { return error.find(part) != error.npos; };
  for (const auto& [flag, port, hosts] : ports_of(options)) {
    if (port == 0) continue;
    const bool forbidden = says(fmt::format(":{}: Permission denied", port));
    if (!forbidden && !says(fmt::format(":{}: address in use", port))) continue;
    const uint16_t other = next_free_port(options, hosts, std::max(port, kLastPrivilegedPort));
    if (other == 0) return {};
    // A server that is started twice needs both, and should not have to fail twice to learn it.
    return fmt::format("try {}{}{}", flag, other,
                       store_is_locked(options) ? " and another --dir" : "");
  }
  if (says("in use by another process")) return "stop that process, or try another --dir";
  if (!says(options.data_dir) || error.starts_with("listen ")) return {};
  if (says("Permission denied")) {
    return fmt::format("let user {} write to {}, or try another --dir", ::geteuid(),
                       options.data_dir);
  }
  if (says("Read-only file system") || says("Not a directory") || says("File exists")) {
    return "try --dir with a writable directory";
  }
  return {};
}

}  // namespace

void adapt_defaults(Config* config, uint64_t most_clients) {
  Options& options = config->options;
  if (!config->is_set("http.port") && options.http_port != 0) {
    const bool shared =
        std::ranges::count(ports_of(options), options.http_port, &PortOption::port) > 1;
    if (shared || is_taken(options.http_bind, options.http_port)) {
      options.http_port = next_free_port(options, options.http_bind, options.http_port);
    }
  }
  if (!config->is_set("resp.max_clients") && most_clients > 0 &&
      most_clients < options.resp_max_clients) {
    options.resp_max_clients = most_clients;
    config->warnings.push_back(fmt::format(
        "the limit on open files (ulimit -n) leaves room for only {} clients", most_clients));
  }
}

std::string greeting(const Options& options, std::span<const Address> addresses) {
  if (addresses.empty()) return {};
  const Address& first = addresses.front();
  const std::string program = program_invocation_name;
  std::string connect = program + " cli -s " + first.path;
  if (!first.is_unix()) {
    const std::string host = local_address_of({first.host}, first.port).host;
    connect =
        fmt::format("{} cli {}-p {}{}", program, host == "127.0.0.1" ? "" : "-h " + host + " ",
                    first.port, options.resp_plain ? "" : " --tls");
  }
  if (!options.resp_password.empty()) connect += " --askpass";
  std::string text = fmt::format("\nHoldfast is serving on {}.\n  Connect:    {}\n",
                                 first.is_unix() ? first.path : first.to_string(), connect);
  if (options.http_port != 0) {
    text += fmt::format("  Dashboard:  http://{}/{}\n",
                        local_address_of(options.http_bind, options.http_port).to_string(),
                        options.http_password.empty() && options.resp_password.empty()
                            ? ""
                            : " (any user name, with the password)");
  }
  if (options.mode != Mode::kGateway && options.engine_type != EngineType::kMem) {
    std::error_code error;
    const auto directory = std::filesystem::canonical(options.data_dir, error);
    text += "  Data:       " + (error ? options.data_dir : directory.string()) + "\n";
  }
  return text + "Press Ctrl-C to stop. '" + program + " help' lists the commands and options.\n\n";
}

std::string with_advice(const std::string& error, const Options& options) {
  const std::string advice = advice_for(error, options);
  return advice.empty() ? error : error + ": " + advice;
}

Address local_address_of(const std::vector<std::string>& hosts, uint16_t port) {
  // A host with a leading "-" may be missing on this machine.
  const auto sure =
      std::ranges::find_if(hosts, [](const std::string& host) { return !host.starts_with('-'); });
  const std::string host = sure == hosts.end() ? hosts.front().substr(1) : *sure;
  if (!listens_everywhere(host)) return Address::tcp(host, port);
  return Address::tcp(host.find(':') == host.npos ? "127.0.0.1" : "::1", port);
}

}  // namespace holdfast
