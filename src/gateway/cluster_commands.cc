// CLUSTER, for clients that want to know who serves what: the nodes behind this gateway. A cluster
// client that asks here goes on with the nodes themselves.
#include "gateway/gateway.h"
#include "server/cluster_replies.h"
#include "store/key.h"
#include "store/object.h"

namespace holdfast::here {

void no_cluster(GatewaySession& session, CommandArgs) {
  session.answer_error("ERR This instance has cluster support disabled");
}

void cluster_info(GatewaySession& session, CommandArgs) {
  const std::string text =
      "cluster_enabled:1\r\n" + cluster_info_text(session.gateway().topology().map());
  session.answer([&](ReplyWriter& reply) { reply.verbatim("txt", text); });
}

void cluster_slots(GatewaySession& session, CommandArgs) {
  const ClusterMap& map = session.gateway().topology().map();
  session.answer([&](ReplyWriter& reply) { reply_cluster_slots(map, reply); });
}

void cluster_shards(GatewaySession& session, CommandArgs) {
  const ClusterMap& map = session.gateway().topology().map();
  session.answer([&](ReplyWriter& reply) {
    reply_cluster_shards(map, [](const ClusterShard&, const Member&) { return 0; }, reply);
  });
}

// Who asks a gateway is at none of the nodes; redis-cli wants to know one as itself.
void cluster_nodes(GatewaySession& session, CommandArgs) {
  const ClusterMap& map = session.gateway().topology().map();
  const Member self = map.shards.empty() ? Member() : map.shards.front().primary();
  const std::string text = cluster_nodes_text(map, self);
  session.answer([&](ReplyWriter& reply) { reply.verbatim("txt", text); });
}

void cluster_keyslot(GatewaySession& session, CommandArgs args) {
  session.answer([&](ReplyWriter& reply) {
    reply.integer(owning_slot(session.settings.db, slot_of(args[2])));
  });
}

void cluster_myid(GatewaySession& session, CommandArgs) {
  session.answer([&](ReplyWriter& reply) { reply.bulk(session.gateway().run_id()); });
}

// COUNTKEYSINSLOT, GETKEYSINSLOT: the slot's node knows.
void cluster_of_slot(GatewaySession& session, CommandArgs args) {
  int64_t slot;
  if (!parse_int64(args[2], &slot) || slot < 0 || slot >= kSlotCount) {
    return session.answer_error("ERR Invalid slot");
  }
  session.forward(session.take_call(), static_cast<SlotId>(slot), session.raw(), {.writes = false});
}

}  // namespace holdfast::here
