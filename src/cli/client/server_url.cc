// See server_url.h.
#include "cli/client/server_url.h"

#include <algorithm>
#include <charconv>
#include <string>

#include "base/net/net.h"
#include "base/text/parse_number.h"
#include "base/text/plain_text.h"
#include "resp/command_table.h"

namespace holdfast {
namespace {

// A percent sign that is not followed by two hexadecimal digits stands for itself.
std::string percent_decoded(std::string_view text) {
  std::string bytes;
  for (size_t i = 0; i < text.size(); ++i) {
    uint8_t byte = 0;
    const char* const digits = text.data() + i + 1;
    const bool escaped = text[i] == '%' && i + 2 < text.size() &&
                         std::from_chars(digits, digits + 2, byte, 16).ptr == digits + 2;
    bytes += escaped ? static_cast<char>(byte) : text[i];
    if (escaped) i += 2;
  }
  return bytes;
}

}  // namespace

Status apply_server_url(std::string_view url, ServerChoice* server, uint32_t* db) {
  constexpr std::string_view kSchemeEnd = "://";
  url = trimmed(url.substr(0, url.find_last_not_of("\r\n") + 1));
  const size_t scheme_size = url.find(kSchemeEnd);
  const std::string scheme = lower_case(url.substr(0, scheme_size));
  const bool secure = scheme == "rediss" || scheme == "valkeys";
  if (scheme_size == url.npos || (!secure && scheme != "redis" && scheme != "valkey")) {
    return Status::invalid("it must begin with redis:// or rediss://");
  }
  url.remove_prefix(scheme_size + kSchemeEnd.size());
  if (secure) server->check_names = true;
  if (const size_t at = url.rfind('@'); at != url.npos) {
    const std::string_view login = url.substr(0, at);
    const size_t colon = login.find(':');
    if (colon != login.npos) server->user = percent_decoded(login.substr(0, colon));
    server->password = percent_decoded(colon == login.npos ? login : login.substr(colon + 1));
    url.remove_prefix(at + 1);
  }
  if (url.find_first_of("?#") != url.npos) {
    return Status::invalid("it cannot have parameters; give them as options");
  }
  const size_t slash = std::min(url.find('/'), url.size());
  if (slash + 1 < url.size() && parse_number(url.substr(slash + 1), db) != std::errc()) {
    return Status::invalid("its path must be the number of a database");
  }
  std::string endpoint(url.substr(0, slash));
  if (endpoint.empty() || endpoint.starts_with(':')) endpoint.insert(0, server->host);
  if (endpoint.ends_with(']') || endpoint.find(':') == endpoint.npos) endpoint += ":6379";
  const Result<Address> address = Address::parse(endpoint);
  if (!address.ok()) {
    return Status::invalid("its host or port is wrong; put an IPv6 address in brackets");
  }
  server->host = address.value().host;
  server->port = address.value().port;
  return {};
}

}  // namespace holdfast
