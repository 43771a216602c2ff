// What CLUSTER tells clients of a map, in the forms of Redis Cluster: the same from a storage node
// and through a gateway.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "replica/cluster_map.h"
#include "resp/protocol/reply_writer.h"

namespace holdfast {

class FrontClient;
class MetricSheet;
struct Options;
struct ServerHooks;

// 40 hexadecimal digits; another store is another node.
std::string cluster_node_name(const Member& member);
std::string cluster_shard_name(ShardId shard);

// Whether the client can take a node in both roles, as far as its library's name tells. Most keep
// one role for each address, and would leave out the masters that also follow somebody.
bool takes_both_roles(const FrontClient& client);

void reply_cluster_slots(const ClusterMap& map, const FrontClient& client, ReplyWriter& reply);
// `offset`: of a member's copy of a shard; 0 where it is not known.
void reply_cluster_shards(const ClusterMap& map, const FrontClient& client,
                          const std::function<uint64_t(const ClusterShard&, const Member&)>& offset,
                          ReplyWriter& reply);
// A line of CLUSTER NODES, and all of them. `self` is marked.
std::string cluster_node_line(const ClusterMap& map, const NodeRecord& node, const Member& self);
std::string cluster_nodes_text(const ClusterMap& map, const Member& self);
// The figures of CLUSTER INFO, and its text. A shard is served while its primary and a write quorum
// of its members are up. A node asks its own links for that, because the map stands still when the
// coordinators are lost with the storage nodes. A gateway has no such links, and goes by the map.
using IsUp = std::function<bool(const NodeRecord&)>;
inline bool is_up_in_map(const NodeRecord& node) { return node.state != NodeState::kDown; }
IsUp reached_from(const Options& options, const ServerHooks& hooks);
void cluster_info_figures(const ClusterMap& map, const IsUp& is_up, MetricSheet& t);
std::string cluster_info_text(const ClusterMap& map, const IsUp& is_up = is_up_in_map);

}  // namespace holdfast
