// See server_metrics.h.
#include "resp/server_metrics.h"

#include <map>
#include <string>

#include "replica/replica.h"
#include "resp/cluster_admin.h"
#include "resp/cluster_replies.h"
#include "resp/health.h"
#include "resp/info_text.h"
#include "resp/server.h"

namespace holdfast {
namespace {

void add_commits(const Shards& shards, MetricsText* text) {
  Histogram all;
  StepTimes steps;
  for (Shard* shard : shards.all()) {
    const WriteTraces& traces = shard->traces();
    all.add(traces.commit_ns());
    steps.logged.add(traces.steps().logged);
    steps.flushed.add(traces.steps().flushed);
    steps.committed.add(traces.steps().committed);
  }
  text->add("holdfast_commit_seconds", all);
  text->add("holdfast_commit_step_seconds", steps.logged, {{"step", "logged"}});
  text->add("holdfast_commit_step_seconds", steps.flushed, {{"step", "flushed"}});
  text->add("holdfast_commit_step_seconds", steps.committed, {{"step", "committed"}});
}

void add_shard(const Shard& shard, int64_t now_ns, MetricsText* text) {
  const std::string id = std::to_string(shard.id());
  const ReplicaCore& core = shard.replica()->core();
  text->add("holdfast_shard_serves", shard.serves() ? 1 : 0, {{"shard", id}});
  text->add("holdfast_shard_epoch", double(core.epoch()), {{"shard", id}});
  if (!shard.serves()) return;
  for (const PeerStatus& peer : core.peer_status()) {
    const std::string node = std::to_string(peer.member.node);
    const MetricsText::Labels labels = {{"shard", id}, {"node", node}};
    const Seq last = core.last().seq;
    text->add("holdfast_copy_lag_entries", double(last - std::min(last, peer.durable)), labels);
    if (peer.heard_ns <= 0) continue;  // not since this node leads
    text->add("holdfast_copy_silent_seconds", double(now_ns - peer.heard_ns) / 1e9, labels);
  }
}

void add_device(Server& server, MetricsText* text) {
  if (server.hooks().disk == nullptr) return;
  const DiskRoom room = server.hooks().disk->room(server.options().data_dir);
  if (room.bytes == 0) return;
  text->add("holdfast_device_bytes", double(room.bytes));
  text->add("holdfast_device_free_bytes", double(room.free_bytes));
}

void add_log(const Shards& shards, MetricsText* text) {
  if (shards.all().empty()) return;
  std::map<std::string, uint64_t> log;
  for (const EngineFact& fact : shards.all()[0]->engine().describe(EnginePart::kLog)) {
    if (const auto* number = std::get_if<uint64_t>(&fact.value)) log[fact.name] = *number;
  }
  if (log["ring_blocks"] == 0) return;  // this engine has none
  text->add("holdfast_log_ring_bytes", double(log["ring_bytes"]));
  const uint64_t block = log["ring_bytes"] / log["ring_blocks"];
  text->add("holdfast_log_ring_used_bytes", double(block * log["used_blocks"]));
}

void add_cluster(Server& server, MetricsText* text) {
  const ClusterAdmin* admin = server.hooks().admin;
  if (server.options().mode == Mode::kCoordinator) {
    text->add("holdfast_coordinator_leads", admin != nullptr && admin->leads() ? 1 : 0);
  }
  const bool leads = admin != nullptr && admin->leads();
  const ClusterMap* map = leads                        ? &admin->map()
                          : server.hooks().cluster_map ? server.hooks().cluster_map()
                                                       : nullptr;
  if (map == nullptr || map->revision == 0) return;
  text->add_info(cluster_info_text(*map));
  text->add("holdfast_moves", double(map->moves.size()));
  if (!leads) return;
  std::map<std::string_view, int> nodes;
  for (const NodeState state :
       {NodeState::kUp, NodeState::kDown, NodeState::kDraining, NodeState::kLeaving}) {
    nodes[node_state_name(state)] = 0;
  }
  for (const NodeRecord& node : map->nodes) ++nodes[node_state_name(node.state)];
  for (const auto& [state, count] : nodes) text->add("holdfast_nodes", count, {{"state", state}});
}

void add_slow(Server& server, MetricsText* text) {
  const auto& slow = server.slowlog().entries();
  text->add("redis_slowlog_length", double(slow.size()));
  text->add("redis_slowlog_last_id", slow.empty() ? 0 : double(slow.front().id));
  text->add("redis_last_slow_execution_duration_seconds",
            slow.empty() ? 0 : double(slow.front().microseconds) / 1e6);
  for (const auto& [event, spikes] : server.latency().events()) {
    if (spikes.samples.empty()) continue;
    const LatencySample& last = spikes.samples.back();
    text->add("redis_latency_spike_last", double(last.wall_seconds), {{"event_name", event}});
    text->add("redis_latency_spike_duration_seconds", double(last.milliseconds) / 1e3,
              {{"event_name", event}});
  }
}

}  // namespace

void add_server_metrics(Server& server, MetricsText* text) {
  text->add_info(info_text(server, {"server", "clients", "memory", "persistence", "stats",
                                    "replication", "cpu", "commandstats", "errorstats",
                                    "latencystats", "cluster", "keyspace", "wal", "volumes"}));
  const std::vector<Problem> problems = find_problems(server);
  text->add("holdfast_problems", double(problems.size()));
  for (const Problem& problem : problems) {
    text->add("holdfast_problem", 1, {{"name", problem.name}});
  }
  text->add("redis_up", 1);
  text->add("redis_start_time_seconds", double(server.start_wall_ms()) / 1e3);
  text->add("redis_config_maxclients", double(server.options().resp_max_clients));
  text->add("redis_config_maxmemory", double(server.options().memory_limit));
  add_commits(server.shards(), text);
  add_device(server, text);
  add_log(server.shards(), text);
  const int64_t now_ns = server.clock().boot_ns();
  for (const Shard* shard : server.router().hosted_shards()) add_shard(*shard, now_ns, text);
  add_cluster(server, text);
  add_slow(server, text);
}

}  // namespace holdfast
