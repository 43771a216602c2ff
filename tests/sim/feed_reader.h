// FeedReader: somebody who has a feed of all keys of a ClusterWorld. It is made before anybody
// writes; in the end its streams are read in their order, and a server alone does what they say:
//   C14 that has what the cluster has, wherever its slots went and whoever died
#pragma once

#include <string>
#include <vector>

#include "replica/shard.h"
#include "tests/sim/asker.h"
#include "tests/sim/campaign.h"
#include "tests/support/sim/sim_reactor.h"

namespace holdfast {

class FeedReader {
 public:
  // `servers`: who have the shards. All references outlive it.
  FeedReader(std::vector<std::string> servers, SimReactor& reactor, ConnectTo connect);

  // Asks one server after another to tell the changes of its shards, until stop().
  void start();
  void stop() { stopped_ = true; }

  // `shards`: all of the cluster, where they are served.
  static void check(const std::vector<Shard*>& shards, MarkCounts& marks);

 private:
  const std::vector<std::string> servers_;
  SimReactor& reactor_;
  Asker asker_;
  size_t at_ = 0;
  bool stopped_ = false;
};

}  // namespace holdfast
