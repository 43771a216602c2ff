// The audit trail: lines in the log that say who changed users, settings or the shape of a group or
// cluster, and who flushed data. No line has a password, its hash or another secret.
//
// A request is logged before it runs, so that it cannot hide itself by changing log.level. A
// gateway logs it too, because only the gateway knows the client's address.
#pragma once

#include <span>
#include <string_view>

namespace holdfast {

class FrontClient;

void audit_request(const FrontClient& client, std::span<const std::string_view> args);
// `code` is the first word of the error. The rest may repeat an argument.
void audit_failure(const FrontClient& client, std::span<const std::string_view> args,
                   std::string_view code);

}  // namespace holdfast
