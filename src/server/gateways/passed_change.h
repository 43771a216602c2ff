// A change of users or settings that was sent to a node's own port, but must hold at all ports. The
// node passes it on as SHARE, as a gateway would: first to itself, and then to the primary that
// this names.
//
// Threads: the reactor's only.
#pragma once

#include <functional>
#include <span>
#include <string_view>

#include "server/context.h"

namespace holdfast {

// In a group or cluster, all changes are passed on, except those of what belongs to one machine.
// What is shared already wins at the next start, so even a single server passes its changes on.
bool passes_on_user(const CommandContext& c, std::string_view user);
// `name` is as in SharedState::settings.
bool passes_on_setting(const CommandContext& c, std::string_view name);

// Sends SHARE with the words of the command. Its client gets the reply to that when all connected
// nodes have the change. `on_shared` is called before, unless the reply is an error.
void pass_on(CommandContext& c, std::span<const std::string_view> command,
             std::function<void()> on_shared = {});

}  // namespace holdfast
