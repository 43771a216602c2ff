// What the dispatcher asks about the pub/sub commands.
#pragma once

#include "front/command.h"

namespace holdfast {

// A subscribed RESP2 client may send these only, since it could not tell other replies from
// messages.
bool allowed_while_subscribed(const Command& command);

}  // namespace holdfast
