// A change of users that was sent to a node's own port, but must hold at all ports. The node passes
// it on as SHARE, as a gateway would: first to itself, and then to the primary that this names.
//
// Threads: the reactor's only.
#pragma once

#include <functional>
#include <span>
#include <string_view>

#include "server/context.h"

namespace holdfast {

// Whether a change of that user at this node is passed on. `shuts_out`: the user is deleted or
// turned off. Other changes of a user that is not shared stay here, because tools make them at each
// node in turn, and would be locked out of the second by a password that the first has spread.
bool is_passed_on(CommandContext& c, std::string_view user, bool shuts_out);

// Sends SHARE with the words of the command, whose client waits until all connected nodes have the
// change. Then `finish` replies; a refusal is replied without it. While the deployment replicates
// another server nothing can be shared, so `finish` is told to make the change at this node.
using FinishChange = std::function<void(ReplyWriter&, bool is_shared)>;
void pass_on(CommandContext& c, std::span<const std::string_view> command, FinishChange finish);

}  // namespace holdfast
