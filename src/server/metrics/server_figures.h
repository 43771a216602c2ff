// ServerFigures: what a server tells of itself each second, for people who look at a cluster.
#pragma once

#include <map>
#include <vector>

#include "base/clock.h"
#include "base/metrics.h"
#include "base/types.h"
#include "replica/consensus/message.h"

namespace holdfast {

class Server;

class ServerFigures {
 public:
  // The server outlives it.
  explicit ServerFigures(Server& server) : server_(server) {}

  // Of the time since the last call.
  Figures take();

 private:
  struct Calls {
    uint64_t total = 0;  // up to the last call
    double recent = 0;   // fades within about a minute
  };

  UsageFigures take_usage();

  Server& server_;
  BootTime taken_at_;
  std::vector<Calls> calls_;                                    // by Command::id
  uint64_t hits_ = 0, misses_ = 0, evicted_ = 0, expired_ = 0;  // up to the last call
  std::map<ShardId, Histogram> commits_;                        // up to the last call
};

}  // namespace holdfast
