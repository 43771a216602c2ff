// The trials of ClusterWorld in which a fault lasts: a lost disk, a lost majority, a cut link, and
// another cluster at the same addresses. See cluster_trials.cc.
#include <algorithm>

#include "replica/replica.h"
#include "server/cluster_admin.h"
#include "server/metrics/health.h"
#include "tests/sim/cluster_world.h"

namespace holdfast {
namespace {

constexpr int64_t kNoticeMs = 3000;  // in which a fault must show, or be over

bool has_node(const std::vector<Member>& members, NodeId node) {
  return std::ranges::find(members, node, &Member::node) != members.end();
}

// Compression must not make a large value small.
std::string noise(Random& random, size_t size) {
  std::string bytes(size, 0);
  for (char& byte : bytes) byte = static_cast<char>(random.next());
  return bytes;
}

// Returns members of `stuck` without which it cannot commit while `healthy` can, or none.
std::vector<NodeId> nodes_to_lose(const View& stuck, const View& healthy) {
  std::vector<Member> members = stuck.members;
  std::ranges::stable_partition(
      members, [&healthy](const Member& each) { return !has_node(healthy.members, each.node); });
  std::vector<NodeId> lost;
  size_t left = healthy.members.size();
  for (size_t i = 0; i + stuck.write_quorum <= members.size(); ++i) {
    lost.push_back(members[i].node);
    if (has_node(healthy.members, members[i].node)) --left;
  }
  return left >= healthy.write_quorum ? lost : std::vector<NodeId>();
}

}  // namespace

// C4: values that are larger than a link's queue are moved, and copied to an empty disk.
void ClusterWorld::try_large_values() {
  constexpr size_t kElementBytes = 10'000, kElements = 60;
  const std::string key = "{large}";
  if (members_of(shard_of(key)).size() < 3) return;
  note("a trial writes large values");
  const uint64_t lists = random_.one_in(2) ? 1 : 6;
  Request erase = {"DEL"};
  for (uint64_t i = 0; i < lists; ++i) erase.push_back(key + std::to_string(i));
  const auto client = probe_gateway();
  for (size_t i = 0; i < kElements; ++i) {
    call(*client, {"RPUSH", erase[1 + i % lists], noise(random_, kElementBytes)});
  }
  if (story_.moves) {
    const ShardId before = shard_of(key);
    move_away(slot_of(key));
    settle("a move of large values");
    if (shard_of(key) == before) throw Violation("C4: a move of large values was given up");
    mark("trials: moves of large values");
  }
  // A checkpoint releases the log, so the new copy takes a snapshot. One may be running already.
  client->send({"SAVE"});
  client->next(kNoticeMs);
  const std::vector<Member> members = members_of(shard_of(key));
  ClusterNode& node = *nodes_[members[random_.below(members.size())].node - 1];
  note(node.host() + " gets an empty disk");
  node.lose_power();
  node.replace_disk();
  start_after(node, 1 + up_to(300));
  settle("a disk under large values was replaced");
  mark("trials: copies of large values");
  call(*probe_gateway(), erase);
}

void ClusterWorld::try_stuck_shard() {
  const std::vector<ClusterShard> shards = leading_coordinator()->map().shards;
  for (const ClusterShard& stuck : shards) {
    for (const ClusterShard& healthy : shards) {
      const std::vector<NodeId> lost = nodes_to_lose(stuck.record.active, healthy.record.active);
      if (lost.empty() || key_in(stuck.id).empty() || key_in(healthy.id).empty()) continue;
      // One node leads both if it can, so that they share its log and its connections.
      for (const Member& member : stuck.record.active.members) {
        if (std::ranges::find(lost, member.node) != lost.end()) continue;
        if (!has_node(healthy.record.active.members, member.node)) continue;
        make_primary(stuck.id, member.node);
        make_primary(healthy.id, member.node);
        break;
      }
      return try_healthy_shard(healthy.id, stuck.id, lost);
    }
  }
}

// C19: while `stuck` has uncommitted entries, `healthy` writes more than the log holds.
void ClusterWorld::try_healthy_shard(ShardId healthy, ShardId stuck,
                                     const std::vector<NodeId>& lost) {
  constexpr size_t kValueBytes = 30'000;
  const auto waiter = probe_gateway();
  const auto is_door = [&](NodeId node) {
    return waiter->door().starts_with(cluster_host(node) + ":");
  };
  if (std::ranges::any_of(lost, is_door)) return;
  const auto client = probe(waiter->door());
  const std::string key = key_in(healthy), stuck_key = key_in(stuck);
  call(*waiter, {"SET", stuck_key, "before"});
  note("shard " + std::to_string(stuck) + " loses its majority beside " + std::to_string(healthy));
  for (const NodeId node : lost) nodes_[node - 1]->kill();
  if (random_.one_in(2)) reactor_.run_for(up_to(1000));
  waiter->send({"SET", stuck_key, "meanwhile"});
  const Options& options = nodes_.back()->options();
  const int64_t deadline_ms = now_ms() + 2 * options.gateway_retry_ms;
  const std::string value = noise(random_, kValueBytes);
  const uint64_t bytes = options.engine_wal_bytes <= 1 << 20 ? 2 * options.engine_wal_bytes : 0;
  for (uint64_t i = 0; i <= bytes / kValueBytes; ++i) {
    client->send({"SET", key, value});
    expect(*client, "C19: a healthy shard", kNoticeMs);
  }
  const std::optional<Reply> reply = waiter->next(std::max<int64_t>(deadline_ms - now_ms(), 1));
  if (reply ? !reply->error() : !waiter->closed()) {
    throw Violation("C19: a write without a majority " +
                    std::string(reply ? "is acknowledged" : "does not end"));
  }
  mark("trials: shards without a majority");
  for (const NodeId node : lost) start(*nodes_[node - 1]);
  settle("a majority came back");
  call(*probe_gateway(), {"DEL", key});
}

// C20: the link between a primary and one of its replicas is cut, and nothing else.
void ClusterWorld::try_cut_link() {
  expect_all_is_well();
  const ShardId shard = shard_of("{cut}");
  ClusterNode& leads = *primary(shard);
  std::vector<Member> others = members_of(shard);
  std::erase_if(others, [&leads](const Member& each) { return each.node == leads.number(); });
  if (others.size() < 2) return;
  ClusterNode& replica = *nodes_[others[random_.below(others.size())].node - 1];
  note("a trial cuts " + replica.host() + " from its primary " + leads.host());
  const uint64_t ways = random_.below(3);
  if (ways != 1) net_.cut_one_way(leads.host(), replica.host());
  if (ways != 2) net_.cut_one_way(replica.host(), leads.host());
  reactor_.run_for(kNoticeMs + 500);
  if (primary(shard) == &leads) expect_cut_is_told(shard, leads, replica);
  net_.heal_all();
  settle("a cut link was mended");
  expect_all_is_well();
}

void ClusterWorld::expect_cut_is_told(ShardId shard, const ClusterNode& leads,
                                      const ClusterNode& replica) {
  const std::vector<Member> members = members_of(shard);
  if (!has_node(members, replica.number())) return;
  Server& deciding = primary(0)->server();
  if (find_problems(deciding).empty()) {
    throw Violation("C20: all is said to be well while a replica is cut off");
  }
  mark("trials: cut links");
  if (!coordinated()) return;
  const uint32_t quorum = leading_coordinator()->map().shard(shard)->record.active.write_quorum;
  for (const Member& member : members) {
    const bool needed = member.node != leads.number() && member.node != replica.number() &&
                        members.size() - 2 < quorum;
    if (!needed || !deciding.hooks().admin->can_stop(member.node).ok()) continue;
    throw Violation("C20: CAN-STOP says yes of node " + std::to_string(member.node) +
                    ", without which shard " + std::to_string(shard) + " cannot commit");
  }
}

// C20: a healthy system has no problem, and can do without any storage node that has a stand-in.
void ClusterWorld::expect_all_is_well() {
  const auto complaint = [this]() -> std::string {
    for (const auto& node : keepers()) {
      if (!node->running()) return node->host() + " is down";
      const std::vector<Problem> problems = find_problems(node->server());
      if (!problems.empty()) return node->host() + " says: " + problems[0].text;
      if (node->mode() != Mode::kStorage || node->options().cluster_replicas < 3) continue;
      const Status can = primary(0)->server().hooks().admin->can_stop(node->number());
      if (!can.ok()) return "CAN-STOP says of " + node->host() + ": " + can.message();
    }
    return {};
  };
  for (const int64_t end_ms = now_ms() + 2 * kNoticeMs; !complaint().empty(); settle("a trial")) {
    if (now_ms() > end_ms) throw Violation("C20: all is well, but " + complaint());
  }
}

// C23: a new cluster is made at the same addresses, and gets further than the old one. Then the old
// storage nodes start beside its coordinators.
void ClusterWorld::try_strangers() {
  const auto swap_disk = [this](ClusterNode& node, std::shared_ptr<SimDisk> disk) {
    node.lose_power();
    start_after(node, 1 + up_to(100));
    return node.replace_disk(std::move(disk));
  };
  const std::string key = "{kept}";
  const ShardId shard = shard_of(key);
  call(*probe(primary(shard)->host()), {"SET", key, "old"});
  settle("a write");
  const ClusterMap old_map = leading_coordinator()->map();
  note("a new cluster is made at the same addresses");
  strangers_ = true;
  std::vector<std::shared_ptr<SimDisk>> old_disks;
  for (const auto& node : nodes_) old_disks.push_back(swap_disk(*node, nullptr));
  settle("a new cluster was made");
  const Epoch old_epoch = old_map.shard(shard)->record.active.epoch;
  while (leading_coordinator()->map().revision <= old_map.revision ||
         leading_coordinator()->map().shard(shard)->record.active.epoch <= old_epoch) {
    order({"SHARD", "HANDOVER", std::to_string(shard)});
    settle("a handover");
  }
  note("the old storage nodes start");
  for (size_t i = 0; i < nodes_.size(); ++i) {
    if (nodes_[i]->mode() == Mode::kStorage) swap_disk(*nodes_[i], old_disks[i]);
  }
  reactor_.run_for(kNoticeMs);
  for (const Member& member : old_map.shard(shard)->record.active.members) {
    const Shard* copy = nodes_[member.node - 1]->shard(shard);
    if (copy != nullptr && copy->replica()->core().last().seq > 0) continue;
    throw Violation("C23: node " + std::to_string(member.node) + " gives up its copy of shard " +
                    std::to_string(shard) + " when it meets another cluster");
  }
  note("the old coordinators return");
  for (size_t i = 0; i < nodes_.size(); ++i) {
    if (nodes_[i]->mode() != Mode::kStorage) swap_disk(*nodes_[i], old_disks[i]);
  }
  strangers_ = false;
  settle("the old coordinators returned");
  if (call(*probe(primary(shard)->host()), {"GET", key}).text != "old") {
    throw Violation("C23: a key is lost after a meeting with another cluster");
  }
  mark("trials: strangers");
}

// G10. A group's primary is cut off in the middle of a pipeline that its own gateway runs. Whether
// the later entries last depends on which way the cut goes.
void ClusterWorld::try_direct_requests() {
  constexpr int kRounds = 3, kWrites = 6;
  constexpr int64_t kCutMs = 1500, kPatienceMs = 9000;
  if (story_.shape != Story::Shape::kGroup || members_of(0).size() < 3) return;
  for (int round = 0; round < kRounds && primary(0)->options().gateway_port != 0; ++round) {
    ClusterNode& former = *primary(0);
    const auto client = probe(former.gateway_door());
    const std::string oracle = "G10: a counter at a primary that is cut off";
    const auto expect_count = [&](int count) {
      const std::string text = expect(*client, oracle, kPatienceMs).text;
      if (text != std::to_string(count)) throw Violation(oracle + " is wrong: " + text);
    };
    call(*client, {"SET", "{direct}", "0"});
    const int64_t cut_before = up_to(kWrites - 1);
    for (int i = 0; i < kWrites; ++i) {
      if (i == cut_before) cut_off_from_members(former, kCutMs);
      client->send({"INCR", "{direct}"});
      reactor_.run_for(1 + up_to(2));
    }
    for (int i = 1; i <= kWrites; ++i) expect_count(i);
    client->send({"GETDEL", "{direct}"});
    expect_count(kWrites);
    reactor_.run_for(kCutMs);
    settle("a primary was cut off");
    mark("trials: direct requests");
  }
}

}  // namespace holdfast
