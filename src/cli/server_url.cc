// See server_url.h.
#include "cli/server_url.h"

#include <algorithm>
#include <cctype>

#include "base/text/parse_number.h"
#include "base/text/plain_text.h"

namespace holdfast {
namespace {

bool decode_url_part(std::string_view text, std::string* out) {
  while (!text.empty()) {
    auto byte = static_cast<unsigned char>(text.front());
    const size_t size = byte == '%' ? 3 : 1;
    if (text.size() < size) return false;
    if (size > 1 && parse_number(text.substr(1, 2), &byte, 16) != std::errc()) return false;
    out->push_back(static_cast<char>(byte));
    text.remove_prefix(size);
  }
  return true;
}

// As with redis-cli, a login without a colon is a password.
bool read_url_login(std::string_view login, ServerUrl* url) {
  const size_t colon = login.find(':');
  if (colon == login.npos) return decode_url_part(login, &url->password);
  return decode_url_part(login.substr(0, colon), &url->user) &&
         decode_url_part(login.substr(colon + 1), &url->password);
}

bool read_url_address(std::string text, Address* address) {
  const auto fits = [](unsigned char c) {
    return std::isalnum(c) != 0 ||
           std::string_view("-._:[]").find(static_cast<char>(c)) != std::string_view::npos;
  };
  if (!std::ranges::all_of(text, fits)) return false;
  if (!text.starts_with('[') && std::ranges::count(text, ':') > 1) return false;
  if (text.ends_with(']') || text.find(':') == text.npos) text += ":6379";
  const Result<Address> parsed = Address::parse(text);
  if (parsed.ok()) *address = parsed.value();
  return address->port != 0;
}

}  // namespace

Result<ServerUrl> ServerUrl::parse(std::string_view text) {
  constexpr std::string_view kSlashes = "://";
  text = trimmed(text.substr(0, text.find_last_not_of("\r\n") + 1));
  const std::string_view scheme = text.substr(0, text.find(kSlashes));
  const auto is = [scheme](std::string_view name) { return equals_ignoring_case(scheme, name); };
  ServerUrl url;
  url.tls = is("rediss") || is("valkeys");
  if (!is_meant(text) || !(url.tls || is("redis") || is("valkey"))) {
    return Status::invalid("the URL must begin with redis://, or with rediss:// for TLS");
  }
  text.remove_prefix(scheme.size() + kSlashes.size());
  if (const size_t at = text.rfind('@'); at != text.npos) {
    if (!read_url_login(text.substr(0, at), &url)) {
      return Status::invalid("the URL's login has a % without two hex digits; write it as %25");
    }
    text.remove_prefix(at + 1);
  }
  if (text.find_first_of("?#") != text.npos) {
    return Status::invalid("the URL takes nothing after ? or #; use options instead");
  }
  const size_t slash = std::min(text.find('/'), text.size());
  if (!read_url_address(std::string(text.substr(0, slash)), &url.address)) {
    return Status::invalid(
        "the URL must name one HOST or HOST:PORT; write an IPv6 address in brackets");
  }
  const std::string_view db = text.substr(std::min(slash + 1, text.size()));
  if (!db.empty() && (parse_number(db, &url.db) != std::errc() || url.db < 0)) {
    return Status::invalid("the URL's path must be the number of a database, as in /0");
  }
  return url;
}

}  // namespace holdfast
