// WAIT and WAITAOF: how many copies have what this client has written, at once or when there are
// enough of them.
#pragma once

#include "server/context.h"

namespace holdfast {

void wait_for_replicas(CommandContext& c);  // WAIT
void wait_for_files(CommandContext& c);     // WAITAOF

}  // namespace holdfast
