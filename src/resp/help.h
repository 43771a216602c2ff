// Replies that many containers of subcommands share.
#pragma once

#include <initializer_list>
#include <span>
#include <string_view>

#include "resp/call.h"

namespace holdfast {

// The handler of CONTAINER HELP for every container: the name, syntax and summary from the row of
// each subcommand, by name, as Redis lays them out.
void subcommand_help(Call& c);
// HELP for a container that leaves out the subcommands whose handler is `refuses`.
void subcommand_help_without(Call& c, Handler refuses);
// HELP for a command whose rows of subcommands are not in the command table.
void reply_help_of(Call& c, std::span<const CommandSpec> rows);

// HELP that must be Redis's word for word: a headline, the given lines and HELP's own. A line that
// explains begins with four spaces.
void reply_help(Call& c, std::initializer_list<std::string_view> lines);

// For containers that tell their subcommands apart by hand, and for too many arguments.
void fail_subcommand(Call& c);

// A timeout in milliseconds, 0 being "for ever"; replies with the reason and returns false when
// it is none.
bool timeout_argument(Call& c, size_t i, int64_t* milliseconds);
// A timeout in seconds with a fraction, as commands that wait for keys take it; rounded up.
bool timeout_in_seconds(Call& c, size_t i, int64_t* milliseconds);

}  // namespace holdfast
