// The part of a command on all shards that concerns this node. A gateway names the slots that it
// expects here (WITHIN), is told which of them are not, and asks for those where they are now. So
// a failover or a move in the middle of such a command leaves nothing out.
//
// For a read of all keys, a ReadCheck may follow the slots (server/cross_shard/checked_read.h).
#pragma once

#include <optional>
#include <vector>

#include "server/context.h"
#include "server/cross_shard/checked_read.h"

namespace holdfast {

struct Within {
  std::vector<SlotId> slots;   // named and served here; empty without WITHIN
  std::vector<Shard*> shards;  // that have those slots; without WITHIN, all that serve here
  HoldBack hold = nullptr;     // see CheckOutcome
};

// Takes the argument of WITHIN, which holds for the session's next command.
void take_slots(Session& session, std::string_view text);

// Replies nothing. `elsewhere` gets the named slots that are not served here.
Within find_within(const CommandContext& c, std::vector<SlotRange>* elsewhere);
// With WITHIN, begins the reply with the slots that are not served here. The handler's own reply
// follows. Nothing: the command is answered, because none is served here or its check has failed.
std::optional<Within> begin_within(CommandContext& c);
// For a command on several databases, which `what` names. False, and the error is replied, unless
// one shard has all.
bool may_span_databases(CommandContext& c, std::string_view what);

}  // namespace holdfast
