// See group_member.h.
#include "options/group_member.h"

#include "base/net/net.h"
#include "base/text/parse_number.h"

namespace holdfast {
std::string GroupMember::text() const {
  return std::to_string(node) + '=' + Address::tcp(host, port).to_string() + '/' +
         std::to_string(resp_port);
}

bool GroupMember::parse(std::string_view text, GroupMember* member) {
  const size_t equals = text.find('='), slash = text.rfind('/');
  if (equals == std::string_view::npos || slash == std::string_view::npos || equals > slash) {
    return false;
  }
  const Result<Address> link = Address::parse(text.substr(equals + 1, slash - equals - 1));
  if (!link.ok()) return false;
  member->host = link.value().host;
  member->port = link.value().port;
  const auto ok = [](std::errc error) { return error == std::errc(); };
  return ok(parse_number(text.substr(0, equals), &member->node)) && member->node > 0 &&
         ok(parse_number(text.substr(slash + 1), &member->resp_port));
}

}  // namespace holdfast
