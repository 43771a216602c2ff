// Replies that many containers of subcommands share.
#pragma once

#include <initializer_list>
#include <string_view>

#include "resp/call.h"

namespace holdfast {

// The handler of CONTAINER HELP for every container: the name, syntax and summary from the row of
// each subcommand, by name, as Redis lays them out.
void subcommand_help(Call& c);

// HELP for a command whose subcommands have no rows: a headline, the given lines and HELP's own. A
// line that explains begins with four spaces.
void reply_help(Call& c, std::initializer_list<std::string_view> lines);

// For containers that tell their subcommands apart by hand, and for too many arguments.
void fail_subcommand(Call& c);

// A timeout in milliseconds, 0 being "for ever"; replies with the reason and returns false when
// it is none.
bool timeout_argument(Call& c, size_t i, int64_t* milliseconds);
// A timeout in seconds with a fraction, as commands that wait for keys take it; rounded up.
bool timeout_in_seconds(Call& c, size_t i, int64_t* milliseconds);

}  // namespace holdfast
