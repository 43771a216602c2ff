// See console_door.h.
#include "node/dashboard/console_door.h"

#include <utility>

#include "node/dashboard/http_port.h"
#include "node/machine/machine_node.h"
#include "replica/replica.h"
#include "server/cluster_admin.h"
#include "server/server.h"

namespace holdfast {

bool ConsoleDoor::forwards() const {
  const Options& options = server_.options();
  return options.mode != Mode::kStandalone || options.replication != Replication::kNone;
}

ClientDoor ConsoleDoor::facts() const {
  ClientDoor door = client_door(system_, server_.front());
  door.forwards = forwards();
  return door;
}

const AclUser* ConsoleDoor::known_user(std::string_view name) const {
  const Access& access = server_.front().access();
  const bool shared = server_.options().resp_shared_users && access.shared().users.contains(name);
  return shared || !forwards() ? access.acl().find(name) : nullptr;
}

Clients& ConsoleDoor::clients() {
  if (!forwards()) return server_.front().clients();
  if (system_.gateway != nullptr) return system_.gateway->clients();
  if (own_ == nullptr) make_gateway();
  return own_->clients();
}

bool ConsoleDoor::is_current(const LocalClient& link) {
  return link.client() != nullptr && &link.client()->clients() == &clients();
}

Result<std::unique_ptr<LocalClient>> ConsoleDoor::connect(const Visitor& visitor) {
  Clients& all = clients();
  if (all.stopping()) return Status::unavailable("the server is stopping");
  if (all.is_full()) {
    ++all.stats.connections_rejected;
    return Status::unavailable("ERR max number of clients reached");
  }
  auto link = std::make_unique<LocalClient>(system_.reactor, all, visitor.peer, visitor.local);
  link->client()->settings.name = "dashboard";
  if (forwards()) static_cast<GatewaySession*>(link->client())->default_is_named = true;
  return link;
}

void ConsoleDoor::make_gateway() {
  GatewayHooks hooks;
  hooks.certificate = system_.facts.certificate;
  hooks.memory_used = system_.facts.memory_used;
  hooks.process_usage = system_.facts.process_usage;
  hooks.process = system_.facts.process;
  const MachineNode* machine = system_.machine;
  if (machine != nullptr) hooks.whole_server = &machine->common;
  own_ = std::make_unique<Gateway>(system_.reactor, system_.net, system_.random, server_.options(),
                                   std::move(hooks));
  if (machine != nullptr) {
    own_->edit_info = [this, machine](std::string* info) {
      *info = machine->figures->with_sums(*info, own_->shown_options().memory_limit);
    };
  }
  follow_nodes();
}

void ConsoleDoor::follow_nodes() {
  constexpr Duration kFollowTime = 100ms;
  system_.reactor.run_after(kFollowTime, lifetime_.guard([this] { follow_nodes(); }));
  own_->adopt(server_.front().access().shared(), false);
  const ServerHooks& hooks = server_.hooks();
  const uint64_t revision = own_->topology().map().revision;
  if (hooks.admin != nullptr || hooks.cluster_map) {
    const ClusterMap& map = hooks.admin != nullptr ? hooks.admin->map() : *hooks.cluster_map();
    if (map.revision > revision) own_->set_map(map);
    return;
  }
  const Shard* shard = server_.shards().first();
  if (server_.options().mode != Mode::kStandalone || shard == nullptr) return;
  const std::string primary =
      server_.hooks().client_address(shard->replica()->core().leader().node);
  if (primary.empty() || std::exchange(primary_, primary) == primary) return;
  ClusterMap map = map_of_one(primary);
  map.revision = revision + 1;
  own_->set_map(std::move(map), true);
}

}  // namespace holdfast
