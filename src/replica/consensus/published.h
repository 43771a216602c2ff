// Published: what a client of a node published, for the clients of another: one of the messages
// between nodes (message.h), and all that resp/pubsub/relay.h needs to know of them.
#pragma once

#include <cstdint>
#include <string_view>

#include "base/bytes.h"

namespace holdfast {

struct Published {
  uint64_t channel_bytes = 0;  // the channel is the beginning of the text, the message the rest
  Bytes text;

  std::string_view channel() const { return text->substr(0, channel_bytes); }
  std::string_view message() const { return text->substr(channel_bytes); }
};

}  // namespace holdfast
