// Introduction: a node's reply to GATEWAY MEET, by which a gateway learns whose data it has before
// it. docs/internals/BELONGING.md has the rules.
//
// The gateway proves its secrets first, and the node answers only a proof that fits. So a client
// gets nothing from a node on which it could try guesses of cluster.secret.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "base/identity.h"
#include "options/options.h"

namespace holdfast {

struct Introduction {
  Identity identity = 0;
  uint64_t cluster = 0;      // cluster.id
  bool labelled = false;     // The upgrade is finished, so every node with data has the identity.
  bool coordinates = false;  // The node is a coordinator.
  bool has_secret = false;
  std::string proof = {};           // empty if the node has none of the gateway's secrets
  bool default_may_accept = false;  // The user "default" has the right to GATEWAY ACCEPT.

  // The answer of a process with these options to the words of GATEWAY MEET.
  static Introduction of(const Options& options, Identity identity, bool labelled,
                         std::span<const std::string_view> words);
  std::string encode() const;
  static std::optional<Introduction> decode(std::string_view text);

  static std::string proof_of_gateway(std::string_view secret, std::string_view nonce);
  std::string proof_of_node(std::string_view secret, std::string_view nonce) const;
  bool operator==(const Introduction&) const = default;
};

}  // namespace holdfast
