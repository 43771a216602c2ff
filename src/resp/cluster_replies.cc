// See cluster_replies.h.
#include "resp/cluster_replies.h"

#include <algorithm>
#include <cstdio>
#include <vector>

#include "base/net.h"
#include "front/facts.h"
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

// The nodes of a shard as clients see them, its primary first.
std::vector<Member> members_of(const ClusterMap& map, const ClusterShard& shard) {
  std::vector<Member> members;
  if (shard.primary().valid()) members.push_back(shard.primary());
  for (const Member& member : shard.record.active.members) {
    if (!leads_any_shard(map, member)) members.push_back(member);
  }
  return members;
}

void reply_shard_node(const ClusterMap& map, const ClusterShard& shard, const Member& member,
                      uint64_t offset, ReplyWriter& reply) {
  const Address address = client_address(map, member.node);
  const Facts facts{reply};
  reply.map(7);
  facts.text("id", cluster_node_name(member));
  facts.number("port", address.port);
  facts.text("ip", address.host);
  facts.text("endpoint", address.host);
  facts.text("role", member == shard.primary() ? "master" : "replica");
  facts.number("replication-offset", offset);
  facts.text("health", is_down(map, member.node) ? "fail" : "online");
}

}  // namespace

std::string cluster_node_name(const Member& member) {
  char name[41];
  std::snprintf(name, sizeof name, "%08x%016llx%016llx", member.node,
                static_cast<unsigned long long>(member.store),
                static_cast<unsigned long long>(member.store ^ member.node));
  return name;
}

std::string cluster_shard_name(ShardId shard) {
  char name[41];
  std::snprintf(name, sizeof name, "%040x", shard);
  return name;
}

bool leads_any_shard(const ClusterMap& map, const Member& member) {
  return std::ranges::any_of(map.shards,
                             [&](const ClusterShard& shard) { return shard.primary() == member; });
}

void reply_cluster_slots(const ClusterMap& map, ReplyWriter& reply) {
  const auto late = reply.late();
  uint64_t count = 0;
  for (const ClusterShard& shard : map.shards) {
    if (!shard.primary().valid()) continue;
    const std::vector<Member> members = members_of(map, shard);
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
        reply.array(0);
      }
    }
  }
  reply.array_was(late, count);
}

void reply_cluster_shards(const ClusterMap& map,
                          const std::function<uint64_t(const ClusterShard&, const Member&)>& offset,
                          ReplyWriter& reply) {
  reply.array(map.shards.size());
  for (const ClusterShard& shard : map.shards) {
    const std::vector<Member> members = members_of(map, shard);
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
      reply_shard_node(map, shard, member, offset(shard, member), reply);
    }
  }
}

// A node that leads nothing follows the primary of a shard that it has.
std::string cluster_node_line(const ClusterMap& map, const NodeRecord& node, const Member& self) {
  const Member member{node.id, node.store};
  const Address address = client_address(map, node.id);
  const bool master = leads_any_shard(map, member);
  Member follows;
  Epoch epoch = 0;
  std::string owned;
  for (const ClusterShard& shard : map.shards) {
    const View& view = shard.record.active;
    if (view.primary == member) {
      epoch = std::max(epoch, view.epoch);
      for (const SlotRange& range : shard.slots) {
        owned += ' ' + std::to_string(range.first);
        if (range.last != range.first) owned += '-' + std::to_string(range.last);
      }
    } else if (!master && !follows.valid() && view.has(member)) {
      follows = view.primary;
      epoch = view.epoch;
    }
  }
  std::string line = cluster_node_name(member) + ' ' + address.to_redis();
  const Result<Address> link = Address::parse(node.address);
  line += '@' + std::to_string(link.ok() ? link.value().port : 0) + ' ';
  if (member == self) line += "myself,";
  line += follows.valid() ? "slave" : "master";
  if (node.state == NodeState::kDown) line += ",fail";
  line += ' ' + (follows.valid() ? cluster_node_name(follows) : std::string("-"));
  line += " 0 0 " + std::to_string(epoch);
  line += node.state == NodeState::kDown ? " disconnected" : " connected";
  return line + owned + '\n';
}

std::string cluster_nodes_text(const ClusterMap& map, const Member& self) {
  std::string text;
  for (const NodeRecord& node : map.nodes) text += cluster_node_line(map, node, self);
  return text;
}

std::string cluster_info_text(const ClusterMap& map) {
  uint64_t assigned = 0, ok = 0, masters = 0;
  Epoch newest = 0;
  for (const ClusterShard& shard : map.shards) {
    uint64_t here = 0;
    for (const SlotRange& range : shard.slots) here += uint64_t{range.last} - range.first + 1;
    assigned += here;
    if (shard.primary().valid()) ok += here;
    newest = std::max(newest, shard.record.active.epoch);
  }
  for (const NodeRecord& node : map.nodes) {
    if (leads_any_shard(map, {node.id, node.store})) ++masters;
  }
  std::string text;
  const auto line = [&text](std::string_view name, const std::string& value) {
    text.append(name).append(":").append(value).append("\r\n");
  };
  line("cluster_state", ok == kSlotCount ? "ok" : "fail");
  line("cluster_slots_assigned", std::to_string(assigned));
  line("cluster_slots_ok", std::to_string(ok));
  line("cluster_slots_pfail", "0");
  line("cluster_slots_fail", std::to_string(assigned - ok));
  line("cluster_known_nodes", std::to_string(map.nodes.size()));
  line("cluster_size", std::to_string(masters));
  line("cluster_current_epoch", std::to_string(newest));
  line("cluster_my_epoch", std::to_string(newest));
  line("cluster_map_revision", std::to_string(map.revision));
  return text;
}

}  // namespace holdfast
