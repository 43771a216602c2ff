// ServerUrl: the address of a server, as redis-cli and client libraries take it.
//
//   redis[s]://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE]
//
// Any bytes are safe to read. No error quotes them, because any part may be a misplaced password.
#pragma once

#include <string>
#include <string_view>

#include "base/net/net.h"
#include "base/status.h"

namespace holdfast {

struct ServerUrl {
  // Whether the text is meant as a URL, and not as a path.
  static bool is_meant(std::string_view text) { return text.find("://") != text.npos; }
  static Result<ServerUrl> parse(std::string_view text);

  Address address;
  std::string user, password;
  bool tls = false;
  int db = -1;  // -1: it names none
};

}  // namespace holdfast
