// A ClusterStatus as JSON: for `holdfast status --json` and /api/cluster. See cluster_status.h.
#include "base/text/json_writer.h"
#include "base/version.h"
#include "node/dashboard/cluster_status.h"
#include "node/dashboard/verdict.h"
#include "server/metrics/remedies.h"

namespace holdfast {
namespace {

class ClusterWriter {
  using Node = ClusterStatus::Node;
  using Shard = ClusterStatus::Shard;

 public:
  std::string write(const ClusterStatus& cluster, const StatusVerdict* verdict) {
    json_.object([&] {
      json_.field("revision", cluster.revision);
      json_.at("nodes").list(cluster.nodes, [this](const Node& each) { node(each, true); });
      json_.at("shards").list(cluster.shards, [this](const Shard& each) { shard(each); });
      json_.at("problems").list(cluster.problems, [this](const auto& each) {
        json_.value(each.text);
      });
      if (verdict != nullptr) write_verdict(*verdict, json_.at("verdict"));
      if (!cluster.more) return;
      json_.at("remedies").list(cluster.problems, [this](const auto& each) {
        json_.value(remedy_for(each));
      });
      more(*cluster.more);
    });
    return json_.take();
  }

 private:
  void number(std::string_view name, int64_t value) {
    json_.at(name);
    if (value < 0) return json_.null();
    json_.value(value);
  }

  void node(const Node& node, bool stores = false) {
    json_.object([&] {
      json_.field("node", node.id);
      json_.field("state", node.state);
      json_.field("address", node.address);
      if (stores) {
        json_.field("primaries", node.primaries);
        json_.field("copies", node.copies);
        number("silent_ms", node.silent_ms);
        if (!node.zone.empty()) json_.field("zone", node.zone);
      }
      if (node.figures) figures(*node.figures);
    });
  }

  void figures(const Figures& told) {
    if (!told.url.empty()) json_.field("url", told.url);
    json_.field("commands_per_second", told.commands);
    json_.field("clients", told.clients);
    json_.field("commit_median_us", told.commit_median_us);
    json_.field("commit_p99_us", told.commit_p99_us);
    json_.field("memory_bytes", told.memory_bytes);
    json_.field("disk_bytes", told.disk_bytes);
    if (told.more && told.more->device_bytes > 0) {
      json_.field("disk_free_bytes", told.more->device_free_bytes);
    }
    if (!told.more || !told.more->usage) return;
    const UsageFigures& usage = *told.more->usage;
    json_.field("memory_counted_bytes", usage.memory_counted);
    json_.field("memory_limit_bytes", usage.memory_limit);
    if (usage.resident_bytes) json_.field("memory_resident_bytes", *usage.resident_bytes);
    if (!usage.note.empty()) json_.field("note", usage.note);
    json_.at("recent_calls").object([&] {
      for (const auto& [command, calls] : usage.busiest) json_.field(command, calls);
    });
  }

  void shard(const Shard& shard) {
    json_.object([&] {
      json_.field("shard", shard.id);
      json_.field("slots", shard.slots);
      if (!shard.device.empty()) {
        json_.field("device", shard.device);
        json_.field("size", shard.device_bytes);
      }
      json_.field("view", shard.phase);
      json_.field("epoch", shard.epoch);
      json_.field("primary", shard.primary);
      json_.field("write_quorum", shard.write_quorum);
      if (shard.keys >= 0) json_.field(shard.device.empty() ? "keys" : "used", shard.keys);
      json_.at("copies").list(shard.copies, [this](const ClusterStatus::Copy& copy) {
        json_.object([&] {
          json_.field("node", copy.node);
          number("behind", copy.behind);
          json_.field("stalled", copy.stalled);
        });
      });
    });
  }

  void more(const MoreStatus& more) {
    json_.field("kind", more.kind);
    json_.field("version", kHoldfastVersion);
    json_.field("told_by", more.told_by);
    json_.field("time_ms", more.wall_ms);
    if (more.backup_ms != 0) json_.field("last_backup_ms", more.backup_ms);
    if (more.processes > 1) json_.field("processes", more.processes);
    json_.at("coordinators").list(more.coordinators, [this](const Node& each) { node(each); });
    json_.at("gateways").list(more.gateways, [this](const Node& each) { node(each); });
    json_.at("moves").list(more.moves, [this](const SlotWork& work) {
      json_.object([&] {
        work.tell([this](std::string_view name, const auto& value) { json_.field(name, value); });
      });
    });
    json_.at("decisions").list(more.decisions, [this](const Decision& decision) {
      json_.object([&] {
        json_.field("revision", decision.revision);
        json_.field("change", decision.change);
        if (decision.wall_ms != 0) json_.field("time_ms", decision.wall_ms);
      });
    });
    json_.at("slow_commands").list(more.slow, [this](const auto& slow) {
      json_.object([&] {
        json_.field("node", slow.first);
        json_.field("time_ms", slow.second.wall_ms);
        json_.field("took_us", slow.second.took_us);
        json_.field("command", slow.second.text);
      });
    });
    const auto series = [&](std::string_view name, uint64_t LoadPoint::* what) {
      json_.at(name).list(more.load, [&](const LoadPoint& point) { json_.value(point.*what); });
    };
    json_.at("last_seconds").object([&] {
      series("commands", &LoadPoint::commands);
      series("commit_median_us", &LoadPoint::commit_median_us);
      series("commit_p99_us", &LoadPoint::commit_p99_us);
    });
  }

  JsonWriter json_;
};

}  // namespace

std::string cluster_json(const ClusterStatus& cluster, const StatusVerdict* verdict) {
  return ClusterWriter().write(cluster, verdict);
}

}  // namespace holdfast
