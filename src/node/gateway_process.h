// GatewayProcess: one process of mode gateway: a Gateway, and what tells it the map. It has no
// engine and no data directory.
//
// Stop (SIGTERM, SIGINT): nothing new is read, and what is on its way is answered, for at most a
// few seconds.
#pragma once

#include <memory>
#include <vector>

#include "base/clock.h"
#include "base/status.h"
#include "gateway/gateway.h"
#include "node/cluster/cluster_agent.h"
#include "node/dashboard/dashboard.h"
#include "node/dashboard/http_port.h"
#include "node/nbd/nbd_server.h"
#include "node/node_system.h"
#include "options/options.h"
#include "server/gateways/shared_keeper.h"

namespace holdfast {

class GatewayProcess {
 public:
  GatewayProcess(NodeSystem system, Options& options);
  GatewayProcess(const GatewayProcess&) = delete;
  GatewayProcess& operator=(const GatewayProcess&) = delete;

  // The message of a failure is for the operator.
  Status start();
  // Asks for an orderly stop, whose end NodeSystem::ended tells.
  void stop();
  std::vector<Address> addresses() const { return gateway_->addresses(); }
  const Options& options() const { return options_; }
  // What the coordinators have told it, which is nothing if it asks seeds.
  const ClusterMap* map() const { return &agent_.map(); }

 private:
  static constexpr Duration kDrainTime = 5s;

  ClusterAgent::Hooks agent_hooks();
  Dashboard::Hooks dashboard_hooks();
  Status join();
  void accept(Identity identity);
  void look_for_strangers();
  Status open_http();
  Status open_nbd();
  void drain(MonoTime deadline);

  const NodeSystem system_;
  Options& options_;
  const Options configured_ = options_;  // without the shared settings of its deployment
  ClusterAgent agent_;                   // is not started if seeds are asked
  std::unique_ptr<Gateway> gateway_;
  std::unique_ptr<SharedKeeper> shared_;  // null: seeds are asked
  Dashboard dashboard_;
  std::unique_ptr<HttpServer> http_;  // null: none
  std::unique_ptr<NbdServer> nbd_;    // null: none
  bool stopping_ = false;
};

}  // namespace holdfast
