// A primary whose device is full refuses what adds data, though other members may have room.
// Whether they have, nobody tells it. So it lets another one lead, and that one the next if it is
// full as well, after ever longer pauses: where all are full, little is lost by trying.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "base/reactor/reactor.h"
#include "replica/shard.h"

namespace holdfast {

// From now on, as long as `*alive`. `shards`: all that this node hosts.
void hand_over_when_full(Reactor& reactor, std::function<std::vector<Shard*>()> shards,
                         std::shared_ptr<const bool> alive);

}  // namespace holdfast
