// PauseKeeper: hands a CLIENT PAUSE on to the primaries and gateways that come while it lasts.
//
// The command itself goes to those that are there. Each gateway that it has reached holds its own
// clients, and keeps the pause for the others, so that it outlives the gateway that began it.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <tuple>

#include "base/lifetime.h"
#include "gateway/nodes/nodes.h"
#include "gateway/other_gateways.h"
#include "resp/front.h"

namespace holdfast {

class PauseKeeper {
 public:
  // All outlive the keeper.
  PauseKeeper(const Front& front, Nodes& nodes, OtherGateways& others)
      : front_(front), nodes_(nodes), others_(others) {}

  // The front has begun a pause, and the present primaries are told by somebody else.
  void begun();
  // Pauses the primaries that are new. Called regularly, and when the map has changed.
  void look();
  // Pauses a gateway that has just started, if a pause lasts.
  void hand_to(uint64_t gateway);
  // Ends the pause where CLIENT UNPAUSE does not go, and where it may have overtaken the pause.
  void take_back();

 private:
  // A node forgets its pause when it restarts, and then leads under another epoch.
  using Term = std::tuple<std::string, ShardId, Epoch>;  // begins with the primary's address

  std::set<Term> present_terms() const;
  std::string ms_left() const;  // empty if the front is not paused
  std::string_view mode() const { return front_.pause().writes_only ? "WRITE" : "ALL"; }
  void forget();

  const Front& front_;
  Nodes& nodes_;
  OtherGateways& others_;
  int64_t until_ms_ = 0;              // 0: no pause is kept
  std::set<Term> paused_;             // by anybody
  std::set<std::string> told_nodes_;  // by this gateway
  std::set<uint64_t> told_gateways_;
  Lifetime lifetime_;
};

}  // namespace holdfast
