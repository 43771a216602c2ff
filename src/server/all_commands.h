// The table of all commands, which servers and gateways share.
#pragma once

#include "resp/command_table.h"

namespace holdfast {

const CommandTable& all_commands();

}  // namespace holdfast
