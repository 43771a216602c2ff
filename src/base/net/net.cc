// See net.h: what an Address can say about itself without asking the kernel.
#include "base/net/net.h"

#include <arpa/inet.h>

#include <algorithm>

#include "base/text/parse_number.h"

namespace holdfast {

std::string Address::to_string() const {
  if (is_unix()) return path + ":0";
  if (host.find(':') != std::string::npos) return "[" + host + "]:" + std::to_string(port);
  return host + ":" + std::to_string(port);
}

std::string Address::to_redis() const { return host + ":" + std::to_string(port); }

std::string_view without_brackets(std::string_view host) {
  const bool has = host.size() > 2 && host.front() == '[' && host.back() == ']';
  return has ? host.substr(1, host.size() - 2) : host;
}

bool listens_everywhere(std::string_view host) {
  if (host.starts_with('-')) host.remove_prefix(1);
  return host == "0.0.0.0" || host == "::" || host == "*" || host == "::*";
}

bool is_ipv6(std::string_view host) {
  in6_addr v6{};
  const std::string address(host.substr(0, host.find('%')));  // behind it: the interface
  return inet_pton(AF_INET6, address.c_str(), &v6) == 1;
}

Result<Address> Address::parse(std::string_view text) {
  const size_t colon = std::min(text.rfind(':'), text.size());
  std::string host(without_brackets(text.substr(0, colon)));
  const std::string_view digits = text.substr(std::min(colon + 1, text.size()));
  uint16_t port = 0;
  const bool numbered = parse_number(digits, &port) == std::errc();
  // What is left of an IPv6 address without a port is none.
  const bool is_host = host.find(':') == std::string::npos || is_ipv6(host);
  if (host.empty() || !numbered || !is_host) {
    return Status::invalid("not HOST:PORT: " + std::string(text));
  }
  return tcp(std::move(host), port);
}

bool Address::is_loopback() const {
  if (is_unix()) return true;
  in_addr v4{};
  if (inet_pton(AF_INET, host.c_str(), &v4) == 1) return (ntohl(v4.s_addr) >> 24) == 127;
  in6_addr v6{};
  if (inet_pton(AF_INET6, host.c_str(), &v6) != 1) return false;
  if (IN6_IS_ADDR_V4MAPPED(&v6)) return v6.s6_addr[12] == 127;
  return IN6_IS_ADDR_LOOPBACK(&v6);
}

}  // namespace holdfast
