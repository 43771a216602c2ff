// CLUSTER and its kin. A storage node of a cluster answers from the map that the coordinators have
// sent it, in the forms of Redis Cluster. A server that is no part of a cluster refuses each, by
// which clients tell that they need no cluster mode.
#include <algorithm>
#include <array>
#include <string>
#include <vector>

#include "resp/facts.h"
#include "resp/help.h"
#include "server/cluster_replies.h"
#include "server/commands/arguments.h"
#include "server/commands/cluster/known_map.h"
#include "server/commands/families.h"
#include "server/context.h"
#include "server/server.h"
#include "server/session.h"
#include "store/key.h"

namespace holdfast {
namespace {

// Null, and the error is replied: this server is no node of a cluster.
const ClusterMap* cluster(CommandContext& c) {
  const ServerHooks& hooks = c.server.hooks();
  const ClusterMap* map = hooks.cluster_map ? hooks.cluster_map() : nullptr;
  if (map == nullptr) c.fail("ERR This instance has cluster support disabled");
  return map;
}

// What Redis's own cluster bus would change: here the coordinators do.
void decided_elsewhere(CommandContext& c) {
  if (cluster(c) != nullptr) {
    c.fail(
        "ERR the coordinators decide this: SHARD MOVE moves slots there; SHARD HELP and NODE HELP "
        "tell more");
  }
}

Member self_of(CommandContext& c) { return c.server.hooks().cluster_self(); }

// --- what clients ask for ---

void slots(CommandContext& c) {
  if (const ClusterMap* map = cluster(c)) reply_cluster_slots(*map, c.client, c.reply);
}

void shards(CommandContext& c) {
  const ClusterMap* map = cluster(c);
  if (map == nullptr) return;
  const auto offset = [&c, self = self_of(c)](const ClusterShard& shard, const Member& member) {
    const Shard* here = member == self ? c.server.shards().find(shard.id) : nullptr;
    return here == nullptr ? 0 : here->commit_seq();
  };
  reply_cluster_shards(*map, c.client, offset, c.reply);
}

void nodes(CommandContext& c) {
  const ClusterMap* map = cluster(c);
  if (map != nullptr) c.reply.verbatim("txt", cluster_nodes_text(*map, self_of(c)));
}

// CLUSTER REPLICAS node-id
void replicas(CommandContext& c) {
  const ClusterMap* map = cluster(c);
  if (map == nullptr) return;
  const NodeRecord* master = nullptr;
  for (const NodeRecord& node : map->nodes) {
    if (cluster_node_name({node.id, node.store}) == c.args[2]) master = &node;
  }
  if (master == nullptr) return c.fail("ERR Unknown node " + std::string(c.args[2]));
  const Member primary{master->id, master->store};
  if (!map->leads_any_shard(primary)) return c.fail("ERR The specified node is not a master");
  std::vector<std::string> lines;
  for (const NodeRecord& node : map->nodes) {
    const Member member{node.id, node.store};
    const bool follows = std::ranges::any_of(map->shards, [&](const ClusterShard& shard) {
      return shard.primary() == primary && shard.record.active.has(member);
    });
    if (follows && !map->leads_any_shard(member))
      lines.push_back(cluster_node_line(*map, node, self_of(c)));
  }
  c.reply.array(lines.size());
  for (std::string& line : lines) {
    line.pop_back();
    c.reply.bulk(line);
  }
}

void cluster_info(CommandContext& c) {
  const ClusterMap* map = cluster(c);
  if (map == nullptr) return;
  std::string text = cluster_info_text(*map, reached_from(c.server.options(), c.server.hooks()));
  const auto count = [&text](std::string_view name, uint64_t value) {
    text.append("cluster_stats_messages_publish_").append(name).append(":");
    text.append(std::to_string(value)).append("\r\n");
  };
  count("sent", c.server.front().relay().sent());
  count("received", c.server.stats().messages_from_nodes);
  count("dropped", c.server.front().relay().dropped());
  c.reply.verbatim("txt", text);
}

void myid(CommandContext& c) {
  if (cluster(c) != nullptr) c.reply.bulk(cluster_node_name(self_of(c)));
}

void myshardid(CommandContext& c) {
  const ClusterMap* map = cluster(c);
  if (map == nullptr) return;
  const Member self = self_of(c);
  const auto mine = std::ranges::find_if(
      map->shards, [&](const ClusterShard& shard) { return shard.record.active.has(self); });
  c.reply.bulk(cluster_shard_name(mine == map->shards.end() ? 0 : mine->id));
}

void keyslot(CommandContext& c) {
  if (cluster(c) != nullptr) c.reply.integer(slot_of(c.args[2]));
}

bool slot_argument(CommandContext& c, size_t i, SlotId* slot) {
  return integer_within(c, i, 0, kSlotCount - 1, "ERR Invalid slot", slot);
}

// Null if this node shows no keys of the slot. Tools take a master's keys for a claim to their
// slot, so a master does not show its copies of other masters' shards. A gateway asks only the node
// that it takes for the primary, and a copy is nearer to the truth than nothing.
Shard* shard_shown_for(CommandContext& c, SlotId slot) {
  Shard* shard = c.server.shards().of_slot(slot);
  if (shard == nullptr || shard->serves() || c.client.is_gateway()) return shard;
  const ClusterMap& map = *c.server.hooks().cluster_map();
  const Member self = self_of(c);
  const auto mapped = std::ranges::find(map.shards, shard->id(), &ClusterShard::id);
  const bool is_own = mapped != map.shards.end() && mapped->primary() == self;
  return is_own || !map.leads_any_shard(self) ? shard : nullptr;
}

void count_keys_in_slot(CommandContext& c) {
  SlotId slot = 0;
  if (cluster(c) == nullptr || !slot_argument(c, 2, &slot)) return;
  Shard* shard = shard_shown_for(c, slot);
  if (shard == nullptr) return c.reply.integer(0);
  c.observe_database(*shard, c.db());
  c.reply.integer(static_cast<int64_t>(shard->keyspace().size_of_slot(c.db(), slot)));
}

void get_keys_in_slot(CommandContext& c) {
  SlotId slot = 0;
  int64_t most = 0;
  if (cluster(c) == nullptr || !slot_argument(c, 2, &slot) || !c.integer(3, &most)) return;
  if (most < 0) return c.fail("ERR Invalid number of keys");
  std::vector<std::string_view> keys;
  if (Shard* shard = shard_shown_for(c, slot)) {
    visit_slot(shard->keyspace(), c.db(), slot, [&](const Object& object) {
      if (keys.size() < static_cast<uint64_t>(most)) keys.push_back(object.key());
    });
    c.observe_database(*shard, c.db());
  }
  c.reply.bulks(keys);
}

void links(CommandContext& c) {
  const ClusterMap* map = cluster(c);
  if (map == nullptr) return;
  const auto late = c.reply.late();
  uint64_t count = 0;
  for (const NodeRecord& node : map->nodes) {
    if (!c.server.hooks().group_peer(node.id).up) continue;
    ++count;
    const Facts facts{c.reply};
    c.reply.map(6);
    facts.text("direction", node.id > self_of(c).node ? "to" : "from");
    facts.text("node", cluster_node_name({node.id, node.store}));
    facts.number("create-time", 0);
    facts.text("events", "rw");
    facts.number("send-buffer-allocated", 0);
    facts.number("send-buffer-used", 0);
  }
  c.reply.array_was(late, count);
}

// CLUSTER COUNT-FAILURE-REPORTS node-id: nobody votes on failures here, the coordinators decide:
// one of them says how many of those who report to it, and whether itself, miss the node. Who only
// has the map knows what was decided.
void count_failure_reports(CommandContext& c) {
  const ClusterAdmin* admin = c.server.hooks().admin;
  const ClusterMap* map = admin != nullptr ? known_map(c) : cluster(c);
  if (map == nullptr) return;
  const auto node = std::ranges::find_if(map->nodes, [&c](const NodeRecord& each) {
    return cluster_node_name({each.id, each.store}) == c.args[2];
  });
  if (node == map->nodes.end()) return c.fail("ERR Unknown node " + std::string(c.args[2]));
  if (admin != nullptr) return c.reply.integer(admin->failure_reports(node->id));
  c.reply.integer(node->state == NodeState::kDown ? 1 : 0);
}

void cluster_help(Call& c) { subcommand_help_without(c, decided_elsewhere); }

void asking(CommandContext& c) {
  if (cluster(c) != nullptr) c.reply.ok();
}

// After READONLY backups answer reads too; see Server::not_served.
void read_mode(CommandContext& c) {
  if (cluster(c) == nullptr) return;
  c.client.settings.reads_backups = c.is(0, "readonly");
  c.reply.ok();
}

// --- SLOT-STATS: the size and the load of the slots that this node serves ---

// The last one is Holdfast's own.
constexpr std::array<std::string_view, 6> kSlotMetrics = {
    "key-count", "memory-bytes", "cpu-usec", "network-bytes-in", "network-bytes-out", "commands"};

struct SlotRow {
  SlotId slot;
  std::array<uint64_t, kSlotMetrics.size()> values;
};

std::vector<SlotRow> slot_rows(CommandContext& c, const SlotRange& range) {
  const SlotStats& stats = c.executor.slot_stats();
  std::vector<SlotRow> rows;
  for (SlotId slot = range.first; slot <= range.last; ++slot) {
    if (c.server.shards().serving(slot) == nullptr) continue;
    const auto& [commands, cost] = stats.use(slot);
    rows.push_back({slot,
                    {stats.keys(slot), stats.bytes(slot), cost.took_ns / 1000, cost.bytes_in,
                     cost.bytes_out, commands}});
  }
  return rows;
}

void reply_slot_rows(CommandContext& c, const std::vector<SlotRow>& rows) {
  for (DbId db = 0; db < kDbCount; ++db) c.observe_database(db);
  c.reply.array(rows.size());
  for (const auto& [slot, values] : rows) {
    c.reply.array(2);
    c.reply.integer(slot);
    CountedFacts facts(c.reply);
    for (size_t i = 0; i < values.size(); ++i) facts.number(kSlotMetrics[i], values[i]);
    const DbId db = database_at(slot);
    if (db != 0 && c.server.shards().of_slot(slot)->keyspace().size(db) > 0) {
      facts.number("database", db);
    }
    facts.end();
  }
}

void slot_stats_of_range(CommandContext& c) {
  constexpr std::string_view kNoSuchSlot = "ERR Invalid or out of range slot";
  SlotId first = 0, last = 0;
  if (!number_within(c, 3, 0, kSlotCount - 1, kNoSuchSlot, &first)) return;
  if (!number_within(c, 4, 0, kSlotCount - 1, kNoSuchSlot, &last)) return;
  if (first > last) {
    return c.fail("ERR Start slot number " + std::to_string(first) +
                  " is greater than end slot number " + std::to_string(last));
  }
  reply_slot_rows(c, slot_rows(c, {first, last}));
}

void slot_stats_in_order(CommandContext& c) {
  constexpr std::string_view kBadLimit =
      "ERR Limit has to lie in between 1 and 16384 (maximum number of slots).";
  size_t metric = 0;
  while (metric < kSlotMetrics.size() && !c.is(3, kSlotMetrics[metric])) ++metric;
  if (metric == kSlotMetrics.size()) return c.fail("ERR Unrecognized sort metric for ORDERBY.");
  uint64_t limit = 16;
  bool ascends = false;
  int limits = 0, orders = 0;
  for (size_t i = 4; i < c.argc(); ++i) {
    if (c.is(i, "limit") && i + 1 < c.argc()) {
      if (!number_within(c, ++i, 1, kSlotCount, kBadLimit, &limit)) return;
      ++limits;
    } else if (c.is(i, "asc") || c.is(i, "desc")) {
      ascends = c.is(i, "asc");
      ++orders;
    } else {
      return c.fail();
    }
    if (limits > 1 || orders > 1) {
      return c.fail("ERR Multiple filters of the same type are disallowed.");
    }
  }
  std::vector<SlotRow> rows = slot_rows(c, kAllSlots);
  std::ranges::stable_sort(rows, [=](const SlotRow& a, const SlotRow& b) {
    return ascends ? a.values[metric] < b.values[metric] : a.values[metric] > b.values[metric];
  });
  rows.resize(std::min<size_t>(rows.size(), limit));
  reply_slot_rows(c, rows);
}

void cluster_slot_stats(CommandContext& c) {
  if (cluster(c) == nullptr) return;
  if (c.is(2, "slotsrange") && c.argc() == 5) return slot_stats_of_range(c);
  if (c.is(2, "orderby")) return slot_stats_in_order(c);
  fail_subcommand(c);
}

constexpr uint32_t kClusterChange = kAdmin | kStale | kNoAsyncLoading;

constexpr CommandSpec kClusterSubcommands[] = {
    kClusterRows.row("addslots", -3, kClusterChange, {}, decided_elsewhere, "3.0.0",
                     "O(N) where N is the total number of hash slot arguments",
                     "Assigns new hash slots to a node.", "slot [slot ...]"),
    kClusterRows.row(
        "addslotsrange", -4, kClusterChange, {}, decided_elsewhere, "7.0.0",
        "O(N) where N is the total number of the slots between the start slot and end slot "
        "arguments.",
        "Assigns new hash slot ranges to a node.", "start-slot end-slot [start-slot end-slot ...]"),
    kClusterRows.row("bumpepoch", 2, kClusterChange, {}, decided_elsewhere, "3.0.0", "O(1)",
                     "Advances the cluster config epoch."),
    kClusterRows.row("count-failure-reports", 3, kAdmin | kStale, {}, count_failure_reports,
                     "3.0.0", "O(N) where N is the number of failure reports",
                     "Returns the number of active failure reports active for a node.", "node-id"),
    kClusterRows.row("countkeysinslot", 3, kStale, {}, count_keys_in_slot, "3.0.0", "O(1)",
                     "Returns the number of keys in a hash slot.", "slot"),
    kClusterRows.row("delslots", -3, kClusterChange, {}, decided_elsewhere, "3.0.0",
                     "O(N) where N is the total number of hash slot arguments",
                     "Sets hash slots as unbound for a node.", "slot [slot ...]"),
    kClusterRows.row(
        "delslotsrange", -4, kClusterChange, {}, decided_elsewhere, "7.0.0",
        "O(N) where N is the total number of the slots between the start slot and end slot "
        "arguments.",
        "Sets hash slot ranges as unbound for a node.",
        "start-slot end-slot [start-slot end-slot ...]"),
    kClusterRows.row("failover", -2, kClusterChange, {}, decided_elsewhere, "3.0.0", "O(1)",
                     "Forces a replica to perform a manual failover of its master.",
                     "[FORCE | TAKEOVER]"),
    kClusterRows.row("flushslots", 2, kClusterChange, {}, decided_elsewhere, "3.0.0", "O(1)",
                     "Deletes all slots information from a node."),
    kClusterRows.row("forget", 3, kClusterChange, {}, decided_elsewhere, "3.0.0", "O(1)",
                     "Removes a node from the nodes table.", "node-id"),
    kClusterRows.row("getkeysinslot", 4, kStale, {}, get_keys_in_slot, "3.0.0",
                     "O(log(N)) where N is the number of requested keys",
                     "Returns the key names in a hash slot.", "slot count"),
    kClusterRows.help(cluster_help, "5.0.0"),
    kClusterRows.row("info", 2, kStale, {}, cluster_info, "3.0.0", "O(1)",
                     "Returns information about the state of a node."),
    kClusterRows.row("keyslot", 3, kLoading | kStale, {}, keyslot, "3.0.0",
                     "O(N) where N is the number of bytes in the key",
                     "Returns the hash slot for a key.", "key"),
    kClusterRows.row("links", 2, kStale, {}, links, "7.0.0",
                     "O(N) where N is the total number of Cluster nodes",
                     "Returns a list of all TCP links to and from peer nodes."),
    kClusterRows.row("meet", -4, kClusterChange, {}, decided_elsewhere, "3.0.0", "O(1)",
                     "Forces a node to handshake with another node.", "ip port [cluster-bus-port]"),
    kClusterRows.row("myid", 2, kStale, {}, myid, "3.0.0", "O(1)", "Returns the ID of a node."),
    kClusterRows.row("myshardid", 2, kStale, {}, myshardid, "7.2.0", "O(1)",
                     "Returns the shard ID of a node."),
    kClusterRows.row("nodes", 2, kStale, {}, nodes, "3.0.0",
                     "O(N) where N is the total number of Cluster nodes",
                     "Returns the cluster configuration for a node."),
    kClusterRows.row("replicas", 3, kAdmin | kStale, {}, replicas, "5.0.0", "O(1)",
                     "Lists the replica nodes of a master node.", "node-id"),
    kClusterRows.row("replicate", 3, kClusterChange, {}, decided_elsewhere, "3.0.0", "O(1)",
                     "Configure a node as replica of a master node.", "node-id"),
    kClusterRows.row(
        "reset", -2, kAdmin | kNoScript | kStale, {}, decided_elsewhere, "3.0.0",
        "O(N) where N is the number of known nodes. The command may execute a FLUSHALL as a side "
        "effect.",
        "Resets a node.", "[HARD | SOFT]"),
    kClusterRows.row("saveconfig", 2, kClusterChange, {}, decided_elsewhere, "3.0.0", "O(1)",
                     "Forces a node to save the cluster configuration to disk."),
    kClusterRows.row("set-config-epoch", 3, kClusterChange, {}, decided_elsewhere, "3.0.0", "O(1)",
                     "Sets the configuration epoch for a new node.", "config-epoch"),
    kClusterRows.row("setslot", -4, kClusterChange, {}, decided_elsewhere, "3.0.0", "O(1)",
                     "Binds a hash slot to a node.",
                     "slot <IMPORTING node-id | MIGRATING node-id | NODE node-id | STABLE>"),
    kClusterRows.row("shards", 2, kStale, {}, shards, "7.0.0",
                     "O(N) where N is the total number of cluster nodes",
                     "Returns the mapping of cluster slots to shards."),
    kClusterRows.row("slaves", 3, kAdmin | kStale, {}, replicas, "3.0.0", "O(1)",
                     "Lists the replica nodes of a master node.", "node-id"),
    kClusterRows.row(
        "slot-stats", -4, kLoading | kStale, {}, cluster_slot_stats, "8.2.0",
        "O(N) where N is the number of slots", "Returns the size and the load of slots.",
        "<SLOTSRANGE start-slot end-slot | ORDERBY metric [LIMIT limit] [ASC | DESC]>"),
    kClusterRows.row("slots", 2, kStale, {}, slots, "3.0.0",
                     "O(N) where N is the total number of Cluster nodes",
                     "Returns the mapping of cluster slots to nodes."),
};

constexpr CommandSpec kClusterCommands[] = {
    kClusterRows.container("cluster", kClusterSubcommands, "3.0.0",
                           "A container for Redis Cluster commands."),
    kClusterRows.in(kCatConnection)
        .row("asking", 1, kFast, {}, asking, "3.0.0", "O(1)",
             "Sent by cluster clients after an -ASK redirect"),
    kClusterRows.in(kCatConnection)
        .row("readonly", 1, kLoading | kStale | kFast, {}, read_mode, "3.0.0", "O(1)",
             "Enables read queries for a connection to a cluster replica node"),
    kClusterRows.in(kCatConnection)
        .row("readwrite", 1, kLoading | kStale | kFast, {}, read_mode, "3.0.0", "O(1)",
             "Disables read queries for a connection to a cluster replica node"),
};

}  // namespace

std::span<const CommandSpec> cluster_commands() { return kClusterCommands; }

}  // namespace holdfast
