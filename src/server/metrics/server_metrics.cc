// See server_metrics.h.
#include "server/metrics/server_metrics.h"

#include <map>
#include <string>

#include "replica/replica.h"
#include "server/all_commands.h"
#include "server/cluster_admin.h"
#include "server/cluster_replies.h"
#include "server/metrics/health.h"
#include "server/metrics/info_sections.h"
#include "server/metrics/info_text.h"
#include "server/server.h"
#include "server/sync/followers.h"

namespace holdfast {
namespace {

void add_slow(const CommandLog& slowlog, const LatencyMonitor& latency, MetricSheet& t) {
  const auto& slow = slowlog.entries();
  t.gauge("", "redis_slowlog_length", slow.size(), "Entries in SLOWLOG.");
  t.gauge("", "redis_slowlog_last_id", slow.empty() ? 0 : slow.front().id,
          "ID of the newest entry in SLOWLOG.");
  t.gauge("", "redis_last_slow_execution_duration_seconds",
          slow.empty() ? 0 : double(slow.front().amount) / 1e6,
          "Duration of the newest command in SLOWLOG.");
  for (const auto& [event, spikes] : t.each(latency.events())) {
    if (!t.shows(!spikes.samples.empty())) continue;
    const LatencySample last = spikes.samples.empty() ? LatencySample{} : spikes.samples.back();
    t.gauge("", "redis_latency_spike_last", last.wall_seconds,
            "Unix time of the event's latest spike in LATENCY.", {{"event_name", event}});
    t.gauge("", "redis_latency_spike_duration_seconds", double(last.milliseconds) / 1e3,
            "Duration of the event's latest spike in LATENCY.", {{"event_name", event}});
  }
}

void add_commits(const Shards& shards, MetricSheet& t) {
  constexpr std::string_view kName = "holdfast_commit_step_seconds";
  constexpr std::string_view kHelp =
      "Steps of a commit. logged: until the write is handed to the device and the other members. "
      "flushed, committed: from then until it is flushed here, and until it is committed.";
  Histogram all;
  StepTimes steps;
  for (Shard* shard : shards.all()) {
    const WriteTraces& traces = shard->traces();
    all.add(traces.commit_times());
    steps.logged.add(traces.steps().logged);
    steps.flushed.add(traces.steps().flushed);
    steps.committed.add(traces.steps().committed);
  }
  t.histogram(
      "holdfast_commit_seconds", all,
      "Time from the arrival of a write to its commit, for the slowest write of each turn.");
  t.histogram(kName, steps.logged, kHelp, {{"step", "logged"}});
  t.histogram(kName, steps.flushed, kHelp, {{"step", "flushed"}});
  t.histogram(kName, steps.committed, kHelp, {{"step", "committed"}});
}

void add_room(const FigureSource& s, MetricSheet& t) {
  std::map<std::string, uint64_t> log;
  if (!s.shards.all().empty()) {
    for (const EngineFact& fact :
         s.shards.all()[0]->engine().monitor().describe(EnginePart::kLog)) {
      if (const auto* number = std::get_if<uint64_t>(&fact.value)) log[fact.name] = *number;
    }
  }
  if (const uint64_t blocks = log["ring_blocks"];
      t.shows(blocks != 0)) {  // not all engines have one
    const uint64_t block = blocks == 0 ? 0 : log["ring_bytes"] / blocks;
    t.gauge("", "holdfast_log_ring_bytes", log["ring_bytes"], "Size of the log's ring.");
    t.gauge("", "holdfast_log_ring_used_bytes", block * log["used_blocks"],
            "Bytes in use in the log's ring.");
  }
  const DiskRoom room =
      s.hooks.disk == nullptr ? DiskRoom() : s.hooks.disk->room(s.options.data_dir);
  if (!t.shows(room.bytes != 0)) return;
  t.gauge("", "holdfast_device_bytes", room.bytes, "Size of the file system that holds data.dir.");
  t.gauge("", "holdfast_device_free_bytes", room.free_bytes,
          "Free bytes on the file system that holds data.dir.");
}

// `shard` is null for the reference.
void add_shard(const Shard* shard, BootTime now, MetricSheet& t) {
  const ReplicaCore* core = shard == nullptr ? nullptr : &shard->replica()->core();
  const std::string id = shard == nullptr ? "" : std::to_string(shard->id());
  const bool serves = shard != nullptr && shard->serves();
  t.gauge("", "holdfast_shard_serves", serves, "1 if this node is the shard's primary.",
          {{"shard", id}});
  t.gauge("", "holdfast_shard_epoch", core == nullptr ? 0 : core->epoch(),
          "Epoch of the shard's view, as this node knows it.", {{"shard", id}});
  const Seq last = serves ? core->last().seq : 0;
  for (const PeerStatus& peer : t.each(serves ? core->peer_status() : std::vector<PeerStatus>())) {
    const std::string node = std::to_string(peer.member.node);
    const MetricSheet::Labels labels = {{"shard", id}, {"node", node}};
    t.gauge("", "holdfast_copy_lag_entries", last - std::min(last, peer.durable),
            "At a primary: log entries that are not yet on the member's device.", labels);
    if (!t.shows(peer.heard_at > BootTime())) continue;  // not since this node leads
    t.gauge("", "holdfast_copy_silent_seconds", to_seconds(now - peer.heard_at),
            "At a primary: seconds since the member was last heard from.", labels);
  }
}

void add_backups(const FigureSource& s, MetricSheet& t) {
  for (const Shard* shard : t.each(s.shards.all())) {
    const std::string id = shard == nullptr ? "" : std::to_string(shard->id());
    for (const bool continuous : {false, true}) {
      const int64_t ms =
          shard == nullptr ? 0 : s.server->followers().backed_up_ms(shard->id(), continuous);
      if (!t.shows(ms != 0)) continue;
      t.gauge("", "holdfast_backup_age_seconds", double(s.now_ms - ms) / 1e3,
              "Seconds since holdfast backup last got all of the shard from this process. The kind "
              "is single, which counts once it is stored, or continuous for --follow.",
              {{"shard", id}, {"kind", continuous ? "continuous" : "single"}});
    }
  }
}

void add_nodes(const ClusterMap& map, MetricSheet& t) {
  std::map<std::string_view, int> nodes;
  for (const NodeState state :
       {NodeState::kUp, NodeState::kDown, NodeState::kDraining, NodeState::kLeaving}) {
    nodes[node_state_name(state)] = 0;
  }
  for (const NodeRecord& node : map.nodes) ++nodes[node_state_name(node.state)];
  for (const auto& [state, count] : nodes) {
    t.gauge("", "holdfast_nodes", count, "At the leading coordinator: storage nodes by state.",
            {{"state", state}});
  }
}

void add_metrics(const FigureSource& s, MetricSheet& t,
                 const std::function<void()>& gateway_section) {
  const bool leads = s.hooks.admin != nullptr && s.hooks.admin->leads();
  const ClusterMap none;
  const ClusterMap* known = leads                 ? &s.hooks.admin->map()
                            : s.hooks.cluster_map ? s.hooks.cluster_map()
                                                  : nullptr;
  const ClusterMap& map = known == nullptr ? none : *known;
  const bool has_map = t.shows(map.revision != 0);
  Server* server = s.server;
  leading_sections(s, t);
  if (gateway_section) gateway_section();
  cluster_section(s, t);
  if (has_map) cluster_info_figures(map, reached_from(s.options, s.hooks), t);
  device_sections(s, t);
  keyspace_section(s, t);
  instance_metrics(server == nullptr ? 0 : server->start_wall_ms(), t);
  t.gauge("", "redis_config_maxclients", s.options.resp_max_clients,
          "The setting resp.max_clients.");
  t.gauge("", "redis_config_maxmemory", s.options.memory_limit, "The setting memory.limit.");
  if (server == nullptr) {
    add_slow({}, {}, t);
    state_metrics(false, {}, {}, 0, t);
  } else {
    add_slow(server->executor().logs().slow, server->latency(), t);
    state_metrics(why_not_ready(*server).empty(), find_problems(*server), s.hooks.certificate(),
                  s.now_ms, t);
  }
  add_commits(s.shards, t);
  add_room(s, t);
  add_backups(s, t);
  if (server == nullptr) {
    add_shard(nullptr, {}, t);
  } else {
    for (const Shard* shard : server->router().hosted_shards())
      add_shard(shard, server->clock().boot(), t);
  }
  if (has_map) t.gauge("", "holdfast_moves", map.moves.size(), "Moves of slots under way.");
  if (t.shows(s.options.mode == Mode::kCoordinator)) {
    t.gauge("", "holdfast_coordinator_leads", leads, "1 if this coordinator leads the cluster.");
  }
  if (has_map && t.shows(leads)) add_nodes(map, t);
}

}  // namespace

void add_server_metrics(Server* server, MetricSheet& t,
                        const std::function<void()>& gateway_section) {
  if (server != nullptr) return add_metrics(FigureSource::of(*server), t, gateway_section);
  add_metrics({nullptr, Options(), ServerHooks(), Shards(0, false), ServerStats(all_commands()), 0},
              t, gateway_section);
}

}  // namespace holdfast
