// NodeRefusal: what an error of a storage node means for a gateway: whether the command was
// certainly not carried out, and what to do about it.
//
// R1 A command whose outcome is not known is sent again only if it changes nothing. R2 One that was
// refused for certain is sent again until its time is over. Everything else is the client's to see.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/types.h"
#include "resp/protocol/refusals.h"

namespace holdfast {

enum class RefusalKind : uint8_t {
  kNone,   // an answer like any other
  kMoved,  // another node serves the slot from now on
  kAsk,    // another node has this key, this once
  kLater,  // nobody serves it now
};

struct NodeRefusal {
  RefusalKind kind = RefusalKind::kNone;
  SlotId slot = 0;      // of kMoved and kAsk
  std::string address;  // the same, as Address::to_string() has it; empty: the node does not know
};

// `line`: an error reply with or without "-" and its line end.
NodeRefusal classify_refusal(std::string_view line);
// A Redis does not mark the errors of scripts, so only its own wording shows a refusal.
bool is_refusal_of_redis(std::string_view line);

// For a client that has sent no MULTI: of an error reply to EXEC, the reason alone.
std::string without_execabort(std::string_view error);

}  // namespace holdfast
