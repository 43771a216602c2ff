// The user "default" can be defined in several places, and a password from any other wins over
// resp.password. These functions find a password that is set in vain, so that its operator can be
// told.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/problem.h"
#include "options/options.h"
#include "resp/shared_state.h"

namespace holdfast {

// A warning if the ACL file, whose text is given, or the users of a redis.conf hide the password.
std::optional<std::string> password_hidden_by_files(const Options& options,
                                                    std::string_view acl_file);
// A problem if the shared user "default" hides it. After a rotation, that is as it should be.
std::optional<Problem> password_hidden_by_shared(const Options& options, const SharedState& shared);

}  // namespace holdfast
