// VIEW, NODE, EPOCH: commands of our own, for operators of a cluster with coordinators. What is
// decided, any node of the cluster tells as far as it knows (`revision` says how far); what is
// going on, and what changes something, only the leading coordinator.
#include <string>

#include "base/text/quoted.h"
#include "replica/replica.h"
#include "resp/facts.h"
#include "resp/help.h"
#include "server/commands/cluster/known_map.h"
#include "server/commands/cluster/operator_rows.h"
#include "server/commands/cluster/shard_moves.h"
#include "server/commands/families.h"
#include "server/context.h"
#include "server/metrics/health.h"
#include "server/server.h"
#include "server/session.h"

namespace holdfast {
namespace {

std::string address_of(const ClusterMap& map, NodeId node) {
  const NodeRecord* known = map.node(node);
  return known == nullptr ? std::string() : known->resp_address;
}

// --- VIEW ---

// Of what was wished for, and is no problem of its own.
std::string_view warning(const View& view) {
  if (view.members.size() == 1) return "one copy: its node's loss is the loss of the data";
  return view.members.size() == 2 ? "two copies: the loss of either node stops writes" : "";
}

// New fields come last, here and in reply_node(): for RESP2 this is a list, and some go by places.
void reply_view(ReplyWriter& reply, const ClusterMap& map, const ClusterShard& shard) {
  const ShardRecord& record = shard.record;
  const Facts facts{reply};
  reply.map(11);
  facts.number("shard", shard.id);
  facts.text("slots", slots_text(shard.slots));
  facts.number("epoch", record.active.epoch);
  facts.text("phase", phase_name(record));
  facts.number("allocated", record.allocated);
  facts.number("primary", record.active.primary.node);
  facts.text("address", address_of(map, record.active.primary.node));
  facts.number("write_quorum", record.active.write_quorum);
  reply.bulk("members");
  reply.array(record.active.members.size());
  for (const Member& member : record.active.members) {
    reply.map(3);
    facts.number("node", member.node);
    facts.text("store", hex16(member.store));
    facts.text("address", address_of(map, member.node));
  }
  facts.text("warning", warning(record.active));
  facts.text("device", device_text(shard.device));
}

// `reply`: a command that has waited answers after its context has gone.
void reply_views(ReplyWriter& reply, const ClusterMap& map, Server& server) {
  const Facts facts{reply};
  const ClusterAdmin* admin = server.hooks().admin;
  reply.map(admin != nullptr ? 5 : 3);
  facts.number("revision", map.revision);
  if (admin != nullptr) {
    facts.text("waits_for", admin->waits_for());
    const std::vector<Problem> problems = find_problems(server);
    reply.bulk("problems");
    reply.array(problems.size());
    for (const Problem& problem : problems) reply.bulk(problem.text);
  }
  reply.bulk("views");
  reply.array(map.shards.size());
  for (const ClusterShard& shard : map.shards) reply_view(reply, map, shard);
  facts.text("identity", map.identity == 0 ? "" : hex16(map.identity));
}

void view_list(CommandContext& c) {
  const ClusterMap* map = known_map(c);
  if (map != nullptr) reply_views(c.reply, *map, c.server);
}

void view_get(CommandContext& c) {
  const ClusterMap* map = known_map(c);
  ShardId id = 0;
  if (map == nullptr || !id_argument(c, 2, &id)) return;
  const ClusterShard* shard = map->shard(id);
  if (shard == nullptr) return c.fail("ERR no such shard");
  reply_view(c.reply, *map, *shard);
}

void view_history(CommandContext& c) {
  if (c.argc() > 3) return c.fail();
  int64_t most = 20;
  if (c.argc() == 3 && !c.integer_between(2, 1, 1000, &most)) return;
  ClusterAdmin* admin = leading_admin(c);
  if (admin == nullptr) return;
  const auto changes = admin->history(static_cast<size_t>(most));
  const Facts facts{c.reply};
  c.reply.array(changes.size());
  for (const Decision& decision : changes) {
    c.reply.map(3);
    facts.number("revision", decision.revision);
    facts.text("change", decision.change);
    facts.number("time_ms", static_cast<uint64_t>(decision.wall_ms));  // 0: before it started
  }
}

// VIEW WATCH [revision [timeout-ms]]: without a revision, the next change of all.
void view_watch(CommandContext& c) {
  if (c.argc() > 4) return c.fail();
  const ClusterMap* map = known_map(c);
  if (map == nullptr) return;
  uint64_t seen = map->revision;
  int64_t timeout_ms = 0;
  if (c.argc() > 2 && !c.number_from(2, 0, errors::kNotPositive, &seen)) return;
  if (c.argc() > 3 && !timeout_argument(c, 3, &timeout_ms)) return;
  if (map->revision > seen) return reply_views(c.reply, *map, c.server);
  if (!c.may_block()) return c.reply.null_array();
  const auto look = [&server = c.server, seen](ReplyWriter& reply) {
    const ServerHooks& hooks = server.hooks();
    if (hooks.admin != nullptr && !hooks.admin->leads()) {  // it would hear of nothing any more
      reply.error("CLUSTERDOWN This coordinator does not lead any more");
      return true;
    }
    const ClusterMap& now = hooks.admin != nullptr ? hooks.admin->map() : *hooks.cluster_map();
    const bool changed = now.revision > seen;
    if (changed) reply_views(reply, now, server);
    return changed;
  };
  session_of(c).wait_until(BlockReason::kMap, look, timeout_ms,
                           [](ReplyWriter& reply) { reply.null_array(); });
}

// VIEW CAS shard expected-epoch primary-node
void view_cas(CommandContext& c, ClusterAdmin& admin) {
  ShardId shard = 0;
  NodeId node = 0;
  uint64_t expected = 0;
  if (!id_argument(c, 2, &shard)) return;
  if (!c.number_from(3, 0, errors::kNotPositive, &expected) || !id_argument(c, 4, &node)) return;
  reply_decided(c, admin.compare_and_set(shard, expected, node));
}

// VIEW RECOVER [gone-node ...]
void view_recover(CommandContext& c, ClusterAdmin& admin) {
  std::vector<NodeId> gone;
  if (!id_arguments(c, 2, &gone)) return;
  reply_decided(c, admin.recover(gone));
}

// --- NODE ---

void reply_node(CommandContext& c, const ClusterMap& map, const NodeRecord& node) {
  const Facts facts{c.reply};
  const ClusterAdmin* admin = c.server.hooks().admin;
  c.reply.map(admin != nullptr ? 9 : 8);
  facts.number("node", node.id);
  facts.text("state", map.state_of(node));
  facts.text("store", hex16(node.store));
  facts.text("address", node.resp_address);
  facts.text("link", node.address);
  facts.number("primaries", map.primaries_on(node));
  facts.number("copies", map.copies_on(node));
  if (admin != nullptr) {
    facts.number("silent_ms", static_cast<uint64_t>(admin->silent_ms(node.id)));
  }
  facts.text("zone", node.zone);
}

void node_list(CommandContext& c) {
  const ClusterMap* map = known_map(c);
  if (map == nullptr) return;
  c.reply.array(map->nodes.size());
  for (const NodeRecord& node : map->nodes) reply_node(c, *map, node);
}

// What the node itself reported of its replicas.
void node_info(CommandContext& c, ClusterAdmin& admin) {
  NodeId id = 0;
  if (!id_argument(c, 2, &id)) return;
  const NodeRecord* node = admin.map().node(id);
  if (node == nullptr) return c.fail("ERR no such node");
  const NodeReport* report = admin.report(id);
  const Facts facts{c.reply};
  c.reply.map(3);
  c.reply.bulk("node");
  reply_node(c, admin.map(), *node);
  facts.number("revision", report == nullptr ? 0 : report->revision);
  c.reply.bulk("replicas");
  c.reply.array(report == nullptr ? 0 : report->replicas.size());
  if (report == nullptr) return;
  for (const ReplicaReport& replica : report->replicas) {
    c.reply.map(8);
    facts.number("shard", replica.shard);
    facts.text("role", role_name(replica.role));
    facts.number("epoch", replica.epoch);
    facts.number("last", replica.last);
    facts.number("commit", replica.committed);
    facts.number("accepting", replica.accepting ? 1 : 0);
    facts.number("stalled", replica.stalled ? 1 : 0);
    facts.number("hears_leader", replica.hears_leader ? 1 : 0);
  }
}

void node_can_stop(CommandContext& c, ClusterAdmin& admin) {
  NodeId id = 0;
  if (!id_argument(c, 2, &id)) return;
  const Status can = admin.can_stop(id);
  const Facts facts{c.reply};
  c.reply.map(2);
  facts.text("can_stop", can.ok() ? "yes" : "no");
  facts.text("reason", can.message());
}

void node_drain(CommandContext& c, ClusterAdmin& admin) {
  NodeId id = 0;
  bool off = false;
  if (!id_argument(c, 2, &id) || !off_argument(c, 3, &off)) return;
  reply_decided(c, admin.drain(id, !off));
}

void node_forget(CommandContext& c, ClusterAdmin& admin) {
  NodeId id = 0;
  if (!id_argument(c, 2, &id)) return;
  reply_decided(c, admin.forget(id));
}

// --- EPOCH ---

void reply_epoch(CommandContext& c, const Shard& shard) {
  const Replica* replica = shard.replica();
  const ReplicaCore& core = replica->core();
  const Facts facts{c.reply};
  c.reply.map(6);
  facts.number("shard", shard.id());
  facts.text("role", role_name(core.role()));
  facts.number("promised", core.epoch());
  facts.number("leader", core.leader().node);
  facts.number("lease", replica->holds_lease() ? 1 : 0);
  facts.number("commit", shard.commit_seq());
}

// Of each replica on this node.
void epoch(CommandContext& c) {
  const std::vector<Shard*> all = c.server.router().hosted_shards();
  c.reply.array(all.size());
  for (const Shard* shard : all) reply_epoch(c, *shard);
}

constexpr CommandSpec kView[] = {
    operator_row("list", 2, kOperatorLook, view_list, "Returns the views of all shards."),
    operator_row("get", 3, kOperatorLook, view_get, "Returns the view of a shard.", "shard"),
    operator_row("cas", 5, kOperatorChange, at_leader<view_cas>,
                 "Makes a new view of a shard if its epoch is still the expected one.",
                 "shard expected-epoch primary-node"),
    operator_row("history", -2, kOperatorLook, view_history,
                 "Returns what the coordinators decided last.", "[count]"),
    operator_row("watch", -2, kOperatorChange | kBlocking, view_watch,
                 "Returns the views of all shards when they are newer than a revision.",
                 "[revision [timeout-ms]]"),
    operator_row("recover", -2, kOperatorChange, at_leader<view_recover>,
                 "Rebuilds the map from what the storage nodes know, after the coordinators have "
                 "lost their data.",
                 "[gone-node [gone-node ...]]"),
    operator_help(),
};

constexpr CommandSpec kNode[] = {
    operator_row("list", 2, kOperatorLook, node_list, "Returns the storage nodes."),
    operator_row("info", 3, kOperatorLook, at_leader<node_info>,
                 "Returns what a node reported last.", "node"),
    operator_row("can-stop", 3, kOperatorLook, at_leader<node_can_stop>,
                 "Returns whether every shard keeps enough copies without a node, or why not.",
                 "node"),
    operator_row(
        "drain", -3, kOperatorChange, at_leader<node_drain>,
        "Moves a node's primaries to other nodes, and gives it no new ones. OFF ends that.",
        "node [OFF]"),
    operator_row("leave", -3, kOperatorChange, at_leader<node_leave>,
                 "Moves a node's copies to other nodes, so that it can be stopped for good. With "
                 "OFF it stays.",
                 "node [OFF]"),
    operator_row("forget", 3, kOperatorChange, at_leader<node_forget>,
                 "Takes a node that is gone for good out of the map.", "node"),
    operator_help(),
};

constexpr CommandSpec kViewCommands[] = {
    operator_container("view", "A container for commands about who serves which shard.", kView),
    operator_container("node", "A container for commands about the nodes of a cluster.", kNode),
    operator_row("epoch", 1, kOperatorLook, epoch,
                 "Returns the epochs that this node's replicas have promised."),
};

}  // namespace

std::span<const CommandSpec> cluster_view_commands() { return kViewCommands; }

}  // namespace holdfast
