// COORDINATOR: a command of our own: who decides for the cluster, which can change while it runs.
#include <vector>

#include "base/net/net.h"
#include "base/text/quoted.h"
#include "resp/facts.h"
#include "server/commands/cluster/known_map.h"
#include "server/commands/cluster/operator_rows.h"
#include "server/commands/families.h"
#include "server/metrics/health.h"
#include "server/server.h"

namespace holdfast {
namespace {

// COORDINATOR ADD 4=10.0.0.4:7501/7401
void coordinator_add(CommandContext& c, ClusterAdmin& admin) {
  AddCoordinator order;
  if (!GroupMember::parse(c.args[2], &order.coordinator)) {
    return c.fail("ERR " + quoted(c.args[2], 64) +
                  " names no coordinator; allowed: NODE=HOST:PORT/RESP-PORT, as in "
                  "4=10.0.0.4:7501/7401");
  }
  reply_decided(c, admin.carry_out(order).status());
}

void remove(CommandContext& c, ClusterAdmin& admin) {
  RemoveCoordinator order;
  if (!id_argument(c, 2, &order.node)) return;
  reply_decided(c, admin.carry_out(order).status());
}

void coordinator_list(CommandContext& c) {
  const ClusterMap* map = known_map(c);
  if (map == nullptr) return;
  const std::vector<GroupMember>& all =
      map->coordinators.empty() ? c.options().cluster_coordinators : map->coordinators;
  const bool knows_votes = c.options().mode == Mode::kCoordinator;
  const Facts facts{c.reply};
  c.reply.array(all.size());
  for (const GroupMember& each : all) {
    c.reply.map(knows_votes ? 5 : 4);
    facts.number("node", each.node);
    facts.text("address", Address::tcp(each.host, each.resp_port).to_string());
    facts.text("link", Address::tcp(each.host, each.port).to_string());
    facts.text("state", coordinator_state(c.server, each.node));
    if (knows_votes) facts.text("votes", coordinator_votes(c.server, each.node) ? "yes" : "no");
  }
}

constexpr CommandSpec kCoordinator[] = {
    operator_row("add", 3, kOperatorChange, at_leader<coordinator_add>,
                 "Adds a coordinator. Start it with an empty data.dir.",
                 "node=host:port/resp-port"),
    operator_row("remove", 3, kOperatorChange, at_leader<remove>,
                 "Removes a coordinator, so that it can be stopped for good.", "node"),
    operator_row("list", 2, kOperatorLook, coordinator_list, "Returns all coordinators."),
    operator_help(),
};

constexpr CommandSpec kCoordinatorCommands[] = {
    operator_container("coordinator", "A container for commands about the cluster's coordinators.",
                       kCoordinator),
};

}  // namespace

std::span<const CommandSpec> coordinator_commands() { return kCoordinatorCommands; }

}  // namespace holdfast
