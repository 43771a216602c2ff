// The requests of HTTP/1.0 and 1.1 (RFC 9112), as far as a server needs them that takes no bodies.
// Pure: bytes in, one request or a refusal out.
#pragma once

#include <cstddef>
#include <string_view>

#include "base/net/http.h"

namespace holdfast {

// What the bytes of a client begin with.
struct ParsedHttp {
  static constexpr int kPartial = 0;

  int status = kPartial;      // 200: a request; else the refusal, behind which nothing can be read
  std::string_view why = {};  // it is refused
  size_t bytes = 0;           // of the request
  bool keep_alive = false;    // another one may follow
  HttpRequest request = {};   // views into the input
};

// A request that is not whole within `most_bytes` is refused.
ParsedHttp parse_http(std::string_view input, size_t most_bytes);

// Whether `authorization` has that password: "Basic" with any user name, or "Bearer".
bool http_password_is(std::string_view authorization, std::string_view password);

}  // namespace holdfast
