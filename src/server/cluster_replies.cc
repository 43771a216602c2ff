// See cluster_replies.h.
#include "server/cluster_replies.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/net/net.h"
#include "options/options.h"
#include "resp/facts.h"
#include "resp/front_client.h"
#include "server/metrics/metrics.h"
#include "server/server_hooks.h"
#include "store/key.h"

namespace holdfast {
namespace {

Address client_address(const ClusterMap& map, NodeId node) {
  const NodeRecord* known = map.node(node);
  const Result<Address> address =
      Address::parse(known == nullptr ? std::string_view() : known->resp_address);
  return address.ok() ? address.value() : Address{};
}

bool is_down(const ClusterMap& map, NodeId node) {
  const NodeRecord* known = map.node(node);
  return known == nullptr || known->state == NodeState::kDown;
}

std::string_view zone_of(const ClusterMap& map, NodeId node) {
  const NodeRecord* known = map.node(node);
  return known == nullptr ? std::string_view() : known->zone;
}

// The nodes of a shard as a client sees them, its primary first. A client cannot tell from CLUSTER
// SLOTS that a node is down, so those in both roles are listed only while they are up.
std::vector<Member> members_of(const ClusterMap& map, const ClusterShard& shard,
                               const FrontClient& client) {
  std::vector<Member> members;
  if (shard.primary().valid()) members.push_back(shard.primary());
  for (const Member& member : shard.record.active.members) {
    const bool in_both_roles =
        member != shard.primary() && takes_both_roles(client) && !is_down(map, member.node);
    if (in_both_roles || !map.leads_any_shard(member)) members.push_back(member);
  }
  return members;
}

void reply_shard_node(const ClusterMap& map, const ClusterShard& shard, const Member& member,
                      uint64_t offset, const FrontClient& client, ReplyWriter& reply) {
  const Address address = client_address(map, member.node);
  // go-redis fails at a field of this reply that it does not know.
  const std::string_view zone =
      client.library_name.starts_with("go-redis") ? "" : zone_of(map, member.node);
  const Facts facts{reply};
  reply.map(zone.empty() ? 7 : 8);
  facts.text("id", cluster_node_name(member));
  facts.number("port", address.port);
  facts.text("ip", address.host);
  facts.text("endpoint", address.host);
  facts.text("role", member == shard.primary() ? "master" : "replica");
  facts.number("replication-offset", offset);
  facts.text("health", is_down(map, member.node) ? "fail" : "online");
  if (!zone.empty()) facts.text("availability-zone", zone);
}

}  // namespace

std::string cluster_node_name(const Member& member) {
  return fmt::format("{:08x}{:016x}{:016x}", member.node, member.store, member.store ^ member.node);
}

std::string cluster_shard_name(ShardId shard) { return fmt::format("{:040x}", shard); }

// The name "valkey" is that of valkey-go. Given such nodes, redis-py and node-redis leave primaries
// out of their scans, and Valkey Glide sends all slots to one primary. ioredis answers MOVED by
// asking a replica again. A client that tracks keys has to read at primaries.
bool takes_both_roles(const FrontClient& client) {
  constexpr std::string_view kLibraries[] = {"go-redis", "jedis", "rueidis", "valkey"};
  const std::string_view library = client.library_name;
  return client.tracking == nullptr &&
         std::ranges::count(kLibraries, library.substr(0, library.find('('))) > 0;
}

void reply_cluster_slots(const ClusterMap& map, const FrontClient& client, ReplyWriter& reply) {
  const auto late = reply.late();
  uint64_t count = 0;
  for (const ClusterShard& shard : map.shards) {
    if (!shard.primary().valid()) continue;
    const std::vector<Member> members = members_of(map, shard, client);
    for (const SlotRange& range : shard.slots) {
      ++count;
      reply.array(2 + members.size());
      reply.integer(range.first);
      reply.integer(range.last);
      for (const Member& member : members) {
        const Address address = client_address(map, member.node);
        reply.array(4);
        reply.bulk(address.host);
        reply.integer(address.port);
        reply.bulk(cluster_node_name(member));
        const std::string_view zone = zone_of(map, member.node);
        if (zone.empty()) {
          reply.array(0);
        } else {
          reply.map(1);
          Facts{reply}.text("availability-zone", zone);
        }
      }
    }
  }
  reply.array_was(late, count);
}

void reply_cluster_shards(const ClusterMap& map, const FrontClient& client,
                          const std::function<uint64_t(const ClusterShard&, const Member&)>& offset,
                          ReplyWriter& reply) {
  reply.array(map.shards.size());
  for (const ClusterShard& shard : map.shards) {
    const std::vector<Member> members = members_of(map, shard, client);
    reply.map(2);
    reply.bulk("slots");
    reply.array(2 * shard.slots.size());
    for (const SlotRange& range : shard.slots) {
      reply.integer(range.first);
      reply.integer(range.last);
    }
    reply.bulk("nodes");
    reply.array(members.size());
    for (const Member& member : members) {
      reply_shard_node(map, shard, member, offset(shard, member), client, reply);
    }
  }
}

std::string cluster_node_line(const ClusterMap& map, const NodeRecord& node, const Member& self) {
  const Member member{node.id, node.store};
  const Address address = client_address(map, node.id);
  const ClusterShard* followed = map.shard_followed(member);
  const Member follows = followed == nullptr ? Member() : followed->primary();
  Epoch epoch = followed == nullptr ? 0 : followed->record.active.epoch;
  std::string owned;
  for (const ClusterShard& shard : map.shards) {
    const View& view = shard.record.active;
    if (view.primary == member) {
      epoch = std::max(epoch, view.epoch);
      for (const SlotRange& range : shard.slots) {
        owned += ' ' + std::to_string(range.first);
        if (range.last != range.first) owned += '-' + std::to_string(range.last);
      }
    }
  }
  const Result<Address> link = Address::parse(node.address);
  const bool down = node.state == NodeState::kDown;
  return fmt::format("{} {}@{} {}{}{} {} 0 0 {} {}{}\n", cluster_node_name(member),
                     address.to_redis(), link.ok() ? link.value().port : 0,
                     member == self ? "myself," : "", follows.valid() ? "slave" : "master",
                     down ? ",fail" : "", follows.valid() ? cluster_node_name(follows) : "-", epoch,
                     down ? "disconnected" : "connected", owned);
}

std::string cluster_nodes_text(const ClusterMap& map, const Member& self) {
  std::string text;
  for (const NodeRecord& node : map.nodes) text += cluster_node_line(map, node, self);
  return text;
}

IsUp reached_from(const Options& options, const ServerHooks& hooks) {
  return [self = options.cluster_node, &hooks](const NodeRecord& node) {
    return node.id == self || hooks.group_peer(node.id).up;
  };
}

void cluster_info_figures(const ClusterMap& map, const IsUp& is_up, MetricSheet& t) {
  const auto counts = [&](const Member& member) {
    const NodeRecord* node = map.node(member.node);
    return node != nullptr && node->store == member.store && is_up(*node);
  };
  constexpr std::string_view kEpoch = "Highest epoch of any shard.";
  uint64_t assigned = 0, ok = 0, masters = 0;
  Epoch newest = 0;
  for (const ClusterShard& shard : map.shards) {
    uint64_t here = 0;
    for (const SlotRange& range : shard.slots) here += uint64_t{range.last} - range.first + 1;
    assigned += here;
    const View& view = shard.record.active;
    const auto copies = std::ranges::count_if(view.members, counts);
    if (counts(view.primary) && std::cmp_greater_equal(copies, view.write_quorum)) ok += here;
    newest = std::max(newest, shard.record.active.epoch);
  }
  for (const NodeRecord& node : map.nodes) {
    if (map.leads_any_shard({node.id, node.store})) ++masters;
  }
  t.gauge("cluster_state", "redis_cluster_state", MetricValue::word(ok == kSlotCount, "ok", "fail"),
          "1 (ok) if all slots are served.");
  t.gauge("cluster_slots_assigned", "redis_cluster_slots_assigned", assigned,
          "Slots that belong to a shard.");
  t.gauge("cluster_slots_ok", "redis_cluster_slots_ok", ok, "Slots that are served.");
  t.zero("cluster_slots_pfail", "redis_cluster_slots_pfail");
  t.gauge("cluster_slots_fail", "redis_cluster_slots_fail", assigned - ok,
          "Slots whose shard lacks its primary, or too many copies to commit.");
  t.gauge("cluster_known_nodes", "redis_cluster_known_nodes", map.nodes.size(), "Storage nodes.");
  t.gauge("cluster_size", "redis_cluster_size", masters, "Storage nodes that lead a shard.");
  t.gauge("cluster_current_epoch", "redis_cluster_current_epoch", newest, kEpoch);
  t.gauge("cluster_my_epoch", "redis_cluster_my_epoch", newest, kEpoch);
  t.gauge("cluster_map_revision", "holdfast_cluster_map_revision", map.revision,
          "Revision of the cluster map that this node has.");
  t.gauge("cluster_transactions", "holdfast_cluster_transactions",
          MetricValue::word(true, "on", "off"),
          "Always 1 (on): a request may use keys of several shards.");
  t.gauge("cluster_store_format", "holdfast_cluster_store_format",
          static_cast<uint64_t>(map.format),
          "Lowest format of the cluster's stores; 6 once the upgrade to 0.4.0 is finished.");
}

std::string cluster_info_text(const ClusterMap& map, const IsUp& is_up) {
  MetricSheet sheet(MetricSheet::Form::kInfo);
  cluster_info_figures(map, is_up, sheet);
  return sheet.text();
}

}  // namespace holdfast
