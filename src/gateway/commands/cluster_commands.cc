// CLUSTER, for clients that want to know who serves what: the nodes behind this gateway. A cluster
// client that asks here goes on with the nodes themselves.
#include "gateway/commands/families.h"
#include "gateway/gateway.h"
#include "server/cluster_replies.h"
#include "store/key.h"
#include "store/object.h"

namespace holdfast {
namespace {

Async<> no_cluster(GatewaySession& session, ClientRequest&) {
  co_return session.replies.error("ERR This instance has cluster support disabled");
}

Async<> cluster_info(GatewaySession& session, ClientRequest&) {
  const std::string text =
      "cluster_enabled:1\r\n" + cluster_info_text(session.nodes.topology.map());
  co_return session.replies.answer([&](ReplyWriter& reply) { reply.verbatim("txt", text); });
}

Async<> cluster_slots(GatewaySession& session, ClientRequest&) {
  const ClusterMap& map = session.nodes.topology.map();
  co_return session.replies.answer(
      [&](ReplyWriter& reply) { reply_cluster_slots(map, session, reply); });
}

Async<> cluster_shards(GatewaySession& session, ClientRequest&) {
  const ClusterMap& map = session.nodes.topology.map();
  co_return session.replies.answer([&](ReplyWriter& reply) {
    const auto offset = [](const ClusterShard&, const Member&) { return 0; };
    reply_cluster_shards(map, session, offset, reply);
  });
}

// Who asks a gateway is at none of the nodes; redis-cli wants to know one as itself.
Async<> cluster_nodes(GatewaySession& session, ClientRequest&) {
  const ClusterMap& map = session.nodes.topology.map();
  const Member self = map.shards.empty() ? Member() : map.shards.front().primary();
  const std::string text = cluster_nodes_text(map, self);
  co_return session.replies.answer([&](ReplyWriter& reply) { reply.verbatim("txt", text); });
}

Async<> cluster_keyslot(GatewaySession& session, ClientRequest& request) {
  co_return session.replies.answer([&](ReplyWriter& reply) {
    reply.integer(owning_slot(session.settings.db, slot_of(request.args[2])));
  });
}

Async<> cluster_myid(GatewaySession& session, ClientRequest&) {
  co_return session.replies.answer(
      [&](ReplyWriter& reply) { reply.bulk(session.gateway.run_id()); });
}

// COUNTKEYSINSLOT, GETKEYSINSLOT: the slot's node knows.
Async<> cluster_of_slot(GatewaySession& session, ClientRequest& request) {
  int64_t slot;
  if (!parse_int64(request.args[2], &slot) || slot < 0 || slot >= kSlotCount) {
    co_return session.replies.error("ERR Invalid slot");
  }
  session.forwarder.send_to(static_cast<SlotId>(slot), request);
}

constexpr PlanRow kClusterPlans[] = {
    {"cluster|info", runs_here(cluster_info)},
    {"cluster|slots", runs_here(cluster_slots)},
    {"cluster|shards", runs_here(cluster_shards)},
    {"cluster|nodes", runs_here(cluster_nodes)},
    {"cluster|keyslot", runs_here(cluster_keyslot)},
    {"cluster|myid", runs_here(cluster_myid)},
    {"cluster|countkeysinslot", runs_here(cluster_of_slot)},
    {"cluster|getkeysinslot", runs_here(cluster_of_slot)},
};

}  // namespace

std::span<const PlanRow> cluster_plans() { return kClusterPlans; }

CommandPlan no_cluster_plan() { return or_queued(runs_here(no_cluster)); }

}  // namespace holdfast
