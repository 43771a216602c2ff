// Adds to a whole survey what each node says of itself: its problems, notices and release.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "cli/survey/survey.h"

namespace holdfast {

// Returns the INFO of the server at an address. kDenied: it runs, but does not tell.
using HealthAsker = std::function<Result<std::string>(const std::string& address)>;
HealthAsker health_asker(const Credentials& credentials);

// Makes `survey->all` ready for a verdict. `info` is that of `asked`, where the survey began.
// Returns the INFO of a group's primary, or else an empty text.
std::string add_health(const std::string& asked, std::string_view info, const HealthAsker& ask,
                       Survey* survey);

}  // namespace holdfast
