// bind_each(): listens at all addresses of an option like http.bind.
#pragma once

#include <string>
#include <vector>

#include "base/net/net.h"
#include "base/status.h"

namespace holdfast {

// `listen` takes an Address and gives a Status. With a - it may be that this machine has no such
// address. `option`: the port's, for messages.
template <typename Listen>
Status bind_each(const std::vector<std::string>& hosts, uint16_t port, const std::string& option,
                 const Listen& listen) {
  for (const std::string& host : hosts) {
    const bool optional = host.starts_with('-');
    const Status status = listen(Address::tcp(host.substr(optional ? 1 : 0), port));
    if (status.ok() || (optional && status.code() != Code::kExists)) continue;
    return {status.code(), option + ": " + status.message()};
  }
  return {};
}

}  // namespace holdfast
