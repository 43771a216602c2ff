// See known_status.h.
#include "node/dashboard/known_status.h"

#include <algorithm>
#include <functional>
#include <map>
#include <optional>

#include "coord/node_reports.h"
#include "replica/replica.h"
#include "resp/notices.h"
#include "server/metrics/health.h"
#include "server/server.h"
#include "server/sync/redis_source.h"

namespace holdfast {
namespace {

constexpr size_t kDecisions = 20;
constexpr size_t kSlow = 10;

class Teller {
 public:
  Teller(Server& server, const FiguresExchange& figures) : server_(server), figures_(figures) {}

  ClusterStatus tell() {
    more_.told_by = server_.options().cluster_node;
    more_.wall_ms = server_.clock().wall_ms();
    more_.load = figures_.load();
    for (const Problem& problem : find_problems(server_)) add_report(more_.told_by, problem);
    if (admin_ != nullptr) {
      tell_cluster(admin_->map());
    } else if (server_.options().mode == Mode::kStorage && server_.hooks().cluster_map) {
      tell_cluster(*server_.hooks().cluster_map());
    } else if (server_.loading() != nullptr || server_.options().mode == Mode::kCoordinator) {
      more_.kind = "server";
      add_problem(&status_.problems, {"loading", "it starts: its store is being loaded"});
    } else {
      tell_group();
    }
    for (const Notice& notice : notices_in(server_.front().access().shared())) {
      if (const auto report = notice.report(more_.wall_ms)) status_.notices.push_back(*report);
      status_.restore_ms = std::max(status_.restore_ms, notice.moment_ms);
    }
    more_.backup_ms = backup_ms();
    more_.processes = server_.options().machine_processes;
    more_.is_standby = server_.source().follows();
    std::ranges::stable_sort(more_.slow, std::greater(),
                             [](const auto& slow) { return slow.second.wall_ms; });
    if (more_.slow.size() > kSlow) more_.slow.resize(kSlow);
    return std::move(status_);
  }

 private:
  void add_report(int64_t node, const Problem& problem) {
    add_problem(&status_.problems, problem);
    status_.reporters.emplace(problem.text, node);
  }

  // A backup is as old as its oldest shard, of which any node may have been the primary.
  int64_t backup_ms() const {
    std::map<int64_t, int64_t> newest;  // by shard
    for (const ClusterStatus::Node& node : status_.nodes) {
      if (!node.figures || !node.figures->more || !node.figures->more->usage) continue;
      for (const auto& [shard, ms] : node.figures->more->usage->backups) {
        newest[shard] = std::max(newest[shard], ms);
      }
    }
    std::optional<int64_t> oldest;
    for (const ClusterStatus::Shard& shard : status_.shards) {
      if (!shard.device.empty() || shard.slots.empty()) continue;
      oldest = std::min(oldest.value_or(INT64_MAX), newest[shard.id]);
    }
    return oldest.value_or(0);
  }

  // A storage node has the map, and not what others report to the coordinators.
  void tell_cluster(const ClusterMap& map) {
    more_.kind = "cluster";
    if (admin_ != nullptr) {
      more_.decisions = admin_->history(kDecisions);
      more_.moves = admin_->slot_work();
    }
    status_.revision = static_cast<int64_t>(map.revision);
    for (const NodeRecord& node : map.nodes) add_node(map, node);
    for (const ClusterShard& shard : map.shards) add_shard(shard);
    add_coordinators(map);
    add_gateways(map);
    // Without a leader, nobody writes into the map that a node is down.
    if (admin_ == nullptr ||
        std::ranges::count(more_.coordinators, "leads", &ClusterStatus::Node::state) > 0)
      return;
    for (ClusterStatus::Node& node : status_.nodes) {
      if (!node.figures) node.state = "down";
    }
  }

  const NodeReport* report_of(NodeId node) const {
    return admin_ == nullptr ? nullptr : admin_->report(node);
  }

  void add_node(const ClusterMap& map, const NodeRecord& record) {
    ClusterStatus::Node& node = status_.nodes.emplace_back();
    node.id = record.id;
    node.state = admin_ != nullptr || reaches(record.id) ? map.state_of(record) : "down";
    node.address = record.resp_address;
    node.primaries = static_cast<int64_t>(map.primaries_on(record));
    node.copies = static_cast<int64_t>(map.copies_on(record));
    const NodeReport* report = report_of(record.id);
    if (report != nullptr) {
      node.silent_ms = admin_->silent_ms(record.id);
      node.zone = report->zone;  // An older map has it only once slots may move.
    }
    add_figures(&node, "node");
  }

  void add_shard(const ClusterShard& of) {
    const View& view = of.record.active;
    ClusterStatus::Shard& shard = status_.shards.emplace_back();
    shard.id = of.id;
    shard.slots = slots_text(of.slots);
    shard.device = device_text(of.device);
    shard.device_bytes = static_cast<int64_t>(of.device.bytes);
    shard.phase = phase_name(of.record);
    shard.epoch = static_cast<int64_t>(view.epoch);
    shard.primary = view.primary.node;
    shard.write_quorum = view.write_quorum;
    add_copies(view.members, &shard);
  }

  // Adds the shard's copies and its number of keys. REQUIRES: it has its id and its primary.
  void add_copies(const std::vector<Member>& members, ClusterStatus::Shard* shard) const {
    const auto id = static_cast<ShardId>(shard->id);
    const auto primary = static_cast<NodeId>(shard->primary);
    const std::optional<Seq> newest = last_of(primary, id);
    for (const Member& member : members) {
      ClusterStatus::Copy& copy = shard->copies.emplace_back();
      copy.node = member.node;
      const ReplicaReport* replica = replica_of(member.node, id);
      copy.stalled = replica != nullptr && replica->stalled;
      const std::optional<Seq> last = last_of(member.node, id);
      if (newest && last) copy.behind = static_cast<int64_t>(*newest - std::min(*newest, *last));
    }
    if (const ShardFigures* told = shard_figures(primary, id)) shard->keys = int64_t(told->keys);
  }

  // What a node has of a shard's log, as it reported to this coordinator, or told this node.
  std::optional<Seq> last_of(NodeId node, ShardId shard) const {
    if (admin_ == nullptr) {
      const ShardFigures* told = shard_figures(node, shard);
      return told == nullptr ? std::nullopt : std::optional(told->last);
    }
    const ReplicaReport* replica = replica_of(node, shard);
    return replica == nullptr ? std::nullopt : std::optional(replica->last);
  }

  const ReplicaReport* replica_of(NodeId node, ShardId shard) const {
    const NodeReport* report = report_of(node);
    if (report == nullptr) return nullptr;
    const auto found = std::ranges::find(report->replicas, shard, &ReplicaReport::shard);
    return found == report->replicas.end() ? nullptr : &*found;
  }

  void add_coordinators(const ClusterMap& map) {
    const std::vector<GroupMember>& all =
        map.coordinators.empty() ? server_.options().cluster_coordinators : map.coordinators;
    for (const GroupMember& member : all) {
      ClusterStatus::Node& node = more_.coordinators.emplace_back();
      node.id = member.node;
      node.address = Address::tcp(member.host, member.resp_port).to_string();
      node.state = coordinator_state(server_, member.node);
      // What the leader says of the cluster is nobody's own trouble.
      add_figures(&node, node.state == "leads" ? "" : "coordinator");
    }
  }

  // The map has no gateways until the upgrade is finished. Only coordinators hear from them.
  void add_gateways(const ClusterMap& map) {
    if (admin_ == nullptr) return;
    std::map<NodeId, std::string> addresses;
    for (const GatewayRecord& gateway : map.gateways) addresses[gateway.id] = gateway.resp_address;
    for (const NodeId id : figures_.nodes()) {
      const NodeReport* report = report_of(id);
      if (report != nullptr && report->address.empty()) addresses[id] = report->resp_address;
    }
    for (const auto& [id, address] : addresses) {
      ClusterStatus::Node& node = more_.gateways.emplace_back();
      node.id = id;
      node.state = from_ms(admin_->silent_ms(id)) < SilenceLimits().down_after ? "up" : "down";
      node.address = address;
      add_figures(&node, "gateway");
    }
  }

  void tell_group() {
    const Shard* only = server_.shards().first();
    const ReplicaCore& core = only->replica()->core();
    const bool single = core.alone();
    more_.kind = single ? "server" : "group";
    const Member self{server_.options().cluster_node, core.self().store};
    std::vector<Member> members = core.membership().voters;
    if (single || members.empty()) members = {self};
    ClusterStatus::Shard& shard = status_.shards.emplace_back();
    shard.id = only->id();
    shard.slots = slots_text({{0, kSlotCount - 1}});
    shard.phase = single || core.hears_leader(server_.clock().boot()) ? "active" : "no primary";
    shard.epoch = static_cast<int64_t>(core.epoch());
    shard.primary = single ? self.node : core.leader().node;
    shard.write_quorum = majority(members.size());
    for (const Member& member : members) add_member(member.node, member.node == shard.primary);
    add_copies(members, &shard);
    server_.router().visit_devices(
        [this](DeviceRecord::Kind kind, const std::string& name, const Device& device) {
          ClusterStatus::Shard& own = status_.shards.emplace_back();
          own.phase = "active";
          own.device = device_text({kind, name});
          own.device_bytes = static_cast<int64_t>(device.bytes());
          own.keys = static_cast<int64_t>(device.used_bytes());
        });
  }

  void add_member(NodeId id, bool leads) {
    ClusterStatus::Node& node = status_.nodes.emplace_back();
    node.id = id;
    node.state = reaches(id) ? "up" : "down";
    node.primaries = leads ? 1 : 0;
    node.copies = 1;
    node.address = id == more_.told_by ? own_address(server_) : server_.hooks().client_address(id);
    add_figures(&node, "node");
  }

  bool reaches(NodeId node) const {
    return node == more_.told_by || server_.hooks().group_peer(node).up;
  }

  // `who` is the kind of node, to be named before its problems; empty if they concern the cluster.
  void add_figures(ClusterStatus::Node* node, std::string_view who) {
    const Figures* told = figures_.of(static_cast<NodeId>(node->id));
    if (told == nullptr) return;
    node->figures = *told;
    if (told->more && told->more->usage) node->memory_limit = told->more->usage->memory_limit;
    for (const SlowCommand& slow : told->slow) {
      more_.slow.emplace_back(static_cast<NodeId>(node->id), slow);
    }
    if (node->id == server_.options().cluster_node) return;  // they are told already
    const std::string of =
        who.empty() ? "" : std::string(who) + " " + std::to_string(node->id) + ": ";
    std::vector<std::string> names;
    if (told->more && told->more->usage) names = told->more->usage->problem_names;
    names.resize(told->problems.size());
    for (size_t i = 0; i < names.size(); ++i) {
      add_report(node->id, {names[i], of + told->problems[i]});
    }
  }

  const ShardFigures* shard_figures(NodeId node, ShardId shard) const {
    const Figures* told = figures_.of(node);
    if (told == nullptr) return nullptr;
    const auto found = std::ranges::find(told->shards, shard, &ShardFigures::shard);
    return found == told->shards.end() ? nullptr : &*found;
  }

  Server& server_;
  const ClusterAdmin* const admin_ = server_.hooks().admin;  // null: this is no coordinator
  const FiguresExchange& figures_;
  ClusterStatus status_;
  MoreStatus& more_ = status_.more.emplace();
};

}  // namespace

std::string own_address(const Server& server) {
  const std::string known = server.hooks().client_address(server.options().cluster_node);
  const std::vector<Address> own = server.addresses();
  return known.empty() && !own.empty() ? own[0].to_string() : known;
}

ClusterStatus known_status(Server& server, const FiguresExchange& figures) {
  return Teller(server, figures).tell();
}

}  // namespace holdfast
