// ServerFigures: what a server tells of itself each second, for people who look at a cluster.
#pragma once

#include <map>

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
  Server& server_;
  std::map<ShardId, Histogram> commits_;  // up to the last call
};

}  // namespace holdfast
