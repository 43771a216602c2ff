// What a ClusterCore has to do with, for its tests: nodes that do what they are told at once, a
// coordinators' group that commits when the test says so, and a clock.
#pragma once

#include <doctest/doctest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "coord/cluster_core.h"

namespace holdfast::told_nodes {

class World {
 public:
  explicit World(ClusterCore::Options options = {}) : core(options) {}

  struct Node {
    Member member;
    ClusterMap map;  // that it knows
    bool up = true;
    bool takes_writes = true;
    bool hears_primaries = true;
    std::map<ShardId, ReplicaReport> replicas;
    std::vector<NodeId> suspects, unheard;
    std::string zone;
  };

  Node& add(NodeId id) {
    nodes[id].member = {id, 0x50 + uint64_t{id}};
    return nodes[id];
  }
  void lead() {
    ClusterCore::Actions actions;
    core.lead({}, now, &actions);
    take(actions);
  }
  // Time passes, nodes report, proposals are committed.
  void run(int64_t ms) {
    for (const BootTime until = now + from_ms(ms); now < until; now += 10ms) {
      for (auto& [id, node] : nodes) {
        if (!node.up || (now.time_since_epoch() / 1ms) % 50 != 0) continue;
        learn(node);
        report(node);
      }
      ClusterCore::Actions actions;
      core.tick(now, &actions);
      take(actions);
      if (commits) commit();
    }
  }
  // Learners have everything at once, but for those who are behind.
  void learn(Node& node) {
    for (const ClusterShard& shard : committed.shards) {
      if (shard.learner != node.member || behind.contains(node.member.node)) continue;
      ReplicaReport& replica = node.replicas[shard.id];
      replica.shard = shard.id;
      replica.role = Role::kBackup;
      replica.epoch = shard.record.active.epoch;
      replica.committed = nodes[shard.primary().node].replicas[shard.id].committed;
    }
  }
  void report(const Node& node) {
    NodeReport report;
    report.revision = node.map.revision;
    report.address = "h:" + std::to_string(100 + node.member.node);
    report.resp_address = "h:" + std::to_string(node.member.node);
    for (const auto& [id, replica] : node.replicas) report.replicas.push_back(replica);
    for (ReplicaReport& replica : report.replicas) replica.hears_leader &= node.hears_primaries;
    report.suspects = node.suspects;
    report.unheard = node.unheard;
    report.zone = node.zone;
    ClusterCore::Actions actions;
    core.report(node.member, report, now, &actions);
    take(actions);
  }
  void commit() {
    while (proposal) {
      committed = proposal->map;
      history.push_back(proposal->why);
      proposal.reset();
      ClusterCore::Actions actions;
      core.decided(now, &actions);
      take(actions);
    }
  }
  void take(const ClusterCore::Actions& actions) {
    for (const ClusterCore::Action& action : actions) {
      if (const auto* send = std::get_if<Send>(&action)) {
        answer(send->message);
      } else if (const auto* propose = std::get_if<ClusterCore::Propose>(&action)) {
        CHECK(!proposal);
        const bool recovers = propose->why.find("recovered from revision") != std::string::npos;
        CHECK((recovers || propose->map.revision == committed.revision + 1));
        proposal = *propose;
      }
    }
  }
  void answer(const Message& message) {
    const auto found = nodes.find(message.to.node);
    if (found == nodes.end() || !found->second.up) return;
    if (message.to.store != 0 && found->second.member != message.to) return;
    if (std::holds_alternative<MapIs>(message.body)) return tell_map(found->second);
    ReplicaReport& replica = found->second.replicas[message.shard];
    replica.shard = message.shard;
    sent.push_back(message);
    if (message.epoch < replica.epoch) return;
    std::optional<MessageBody> back;
    if (std::holds_alternative<Fence>(message.body)) {
      replica.epoch = message.epoch;
      replica.role = Role::kFenced;
      back = FenceOk{{0, replica.last, 0}, 0, true, 0};
    } else if (std::holds_alternative<Form>(message.body)) {
      replica.role = Role::kCandidate;
      back = Ready{};
    } else if (const auto* active = std::get_if<Activate>(&message.body)) {
      replica.role = Role::kPrimary;
      replica.accepting = found->second.takes_writes;
      for (auto& [id, node] : nodes) {
        if (node.up && active->view.has(node.member))
          node.replicas[message.shard].hears_leader = true;
        if (node.up && active->view.has(node.member)) {
          node.replicas[message.shard].shard = message.shard;
          node.replicas[message.shard].epoch = message.epoch;
        }
      }
    } else if (const auto* to = std::get_if<HandOverTo>(&message.body)) {
      if (!behind.contains(to->to.node)) back = HandedOver{to->to};
    }
    if (!back) return;
    ClusterCore::Actions actions;
    core.receive({message.shard, message.epoch, message.to, kCoordinatorMember, *back}, now,
                 &actions);
    take(actions);
  }
  void tell_map(const Node& node) {
    ClusterCore::Actions actions;
    const MapIs told{node.map.revision,
                     std::make_shared<const std::string>(encode_cluster_map(node.map))};
    core.receive({0, 0, node.member, kCoordinatorMember, told}, now, &actions);
    take(actions);
  }
  const ShardRecord& record(ShardId shard) { return committed.shard(shard)->record; }
  NodeId primary(ShardId shard) { return record(shard).active.primary.node; }

  ClusterCore core;
  BootTime now{1s};
  bool commits = true;
  std::map<NodeId, Node> nodes;
  std::optional<ClusterCore::Propose> proposal;
  ClusterMap committed;
  std::vector<std::string> history;
  std::vector<Message> sent;
  std::set<NodeId> behind;  // nobody hands over to them
};

inline World placed(uint32_t shards, uint32_t nodes, ClusterCore::Options options = {}) {
  options.shards = shards;
  World world(options);
  for (NodeId id = 11; id < 11 + nodes; ++id) world.add(id);
  world.lead();
  world.run(500);
  return world;
}

}  // namespace holdfast::told_nodes
