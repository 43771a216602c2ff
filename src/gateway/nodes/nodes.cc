// See nodes.h.
#include "gateway/nodes/nodes.h"

#include <algorithm>
#include <utility>

#include "base/log.h"

namespace holdfast {

Nodes::Nodes(Reactor& reactor, Net& net, const Options& options, const CommandTable& commands,
             std::string name, Hooks hooks)
    : context(reactor, net, options),
      tag_name(std::move(name)),
      hooks_(std::move(hooks)),
      poller_(context, options.gateway_seeds,
              [this](MapPoller::Learned map) { learned(std::move(map)); }),
      held_nodes_(context, commands, hooks_.process_usage),
      ticked_at_(clock().mono()) {
  topology.unsharded = options.mode != Mode::kGateway && options.cluster_coordinators.empty();
  topology.coordinators = options.cluster_coordinators;
  context.holdfast = options.gateway_seeds.empty();
  context.queue_limit = options.gateway_queue_bytes;
  context.silence = from_ms(std::max<int64_t>(1000, options.cluster_failure_timeout_ms));
  context.on_trouble = [this](const std::string& address) { trouble(address); };
  context.on_break = [this] { held_nodes_.look_at_own_node(clock().mono()); };
}

void Nodes::flush() {
  // By index: what is written can fail, and so put something in here again.
  for (size_t i = 0; i < context.unflushed.size(); ++i) context.unflushed[i]->flush();
  context.unflushed.clear();
  for (auto& [address, link] : context.links) link->flush();
}

void Nodes::every_100ms() {
  const MonoTime now = clock().mono();
  // Coordinators tell of nodes that compute; else nobody knows a cut from a long command.
  const bool busy_is_told = map_is_told_ && !topology.unsharded;
  held_nodes_.look(now, busy_is_told);
  // A check may close one, whose owner may make another.
  const std::vector<Backend*> backends(context.backends.begin(), context.backends.end());
  const Duration late = now - std::exchange(ticked_at_, now) - kTick;
  for (Backend* backend : backends) {
    if (late > kTick) backend->stood_still(late, now);
    backend->check(now);
  }
  for (auto& [address, link] : context.links) {
    const auto node = topology.nodes().find(address);
    if (late > kTick) link->excuse(late, now);
    link->check(now, node != topology.nodes().end() && node->second->retired_at == MonoTime());
  }
  retire_nodes(now);
  nearest.every_100ms(now);
  std::erase_if(finishing_, [](const auto& backend) { return backend->unanswered() == 0; });
  if (busy_is_told) cut_nodes_.look(now);
}

std::string Nodes::why_not_ready() {
  if (topology.primaries().empty()) return "it does not know yet which nodes there are";
  if (!topology.complete()) return "some slots have no primary";
  for (GatewayNode* node : topology.primaries()) {
    const NodeLink& link = context.link_to(node->address);
    const auto is_admitted = [&link](const Backend* each) {
      return &each->link() == &link && each->is_admitted();
    };
    if ((link.is_open() && link.has_admitted) ||
        std::ranges::any_of(context.backends, is_admitted)) {
      continue;
    }
    if (node->trial == nullptr) {
      BackendOptions how;
      how.takes_probes = true;
      node->trial = std::make_unique<Backend>(context, node->address, std::move(how));
    }
    node->trial->open(clock().mono());
    return "it is not connected to " + node->address;
  }
  return {};
}

// --- connections ---

Backend& Nodes::own_link(GatewayNode& node) {
  if (node.own == nullptr) {
    BackendOptions how;
    how.login = BackendOptions::Login::kItself;
    how.takes_probes = true;
    node.own = std::make_unique<Backend>(context, node.address, std::move(how));
  }
  return *node.own;
}

void Nodes::finish_writes(std::unique_ptr<Backend> backend) {
  bool writes = false;
  for (const NodeCall* call = backend->first_call(); call; call = call->next_of_backend) {
    if (call->blocks()) return;  // It must not take anything for a client that has left.
    writes = writes || (call->sequence != 0 && !call->read_only());
  }
  if (!writes) return;
  backend->mute();
  backend->want_read(true);
  finishing_.push_back(std::move(backend));
}

// A node that serves nothing any more answers what it has; what it never answers is given up. With
// numbered writes little is lost when a node is given up that would have answered. Idle connections
// are probed once: if its machine has vanished, they must be gone before it serves again elsewhere.
void Nodes::retire_nodes(MonoTime now) {
  const Duration patience = map_is_told_ ? 100ms : 1s;
  for (const auto& [address, node] : topology.nodes()) {
    if (node->primary || node->leads || node->coordinates) {
      node->retired_at = {};
      continue;
    }
    const bool is_news = node->retired_at == MonoTime();
    if (is_news) node->retired_at = now;
    const bool is_due = now - node->retired_at >= patience;
    const std::vector<Backend*> backends(context.backends.begin(), context.backends.end());
    for (Backend* backend : backends) {
      if (backend->address() != address) continue;
      if (is_news) backend->probe();
      if (is_due && backend->silent_for(backend->reads_replicas() ? 1s : patience, now)) {
        backend->close("it is silent, and serves no slot any more");
      }
    }
  }
}

void Nodes::trouble(const std::string& address) {
  refresh_map();
  if (topology.hub() != nullptr && topology.hub()->address == address) hooks_.on_doubt();
  if (!hooks_.on_suspect) return;
  MonoTime& last = last_report_at_[address];
  const MonoTime now = clock().mono();
  if (last != MonoTime() && now - last < kTick) return;
  const bool is_news = last == MonoTime() || now - last > 1s;
  last = now;
  const ClusterMap& map = topology.map();
  for (const ClusterShard& shard : map.shards) {
    const NodeRecord* primary = map.node(shard.primary().node);
    if (primary == nullptr || primary->resp_address != address) continue;
    ++context.stats.suspects;
    if (is_news) {
      log_info("a primary is suspected", {{"shard", uint64_t{shard.id}}, {"node", address}});
    }
    hooks_.on_suspect(shard.id, primary->id);
  }
}

void Nodes::is_busy(const std::string& address) {
  held_nodes_.is_busy(address);
  context.link_to(address).excuse(NodeLink::kConnectTime, clock().mono());
  for (Backend* backend : context.backends) {
    if (backend->address() == address) backend->is_busy(clock().mono());
  }
}

// --- who serves what ---

void Nodes::set_map(ClusterMap map, bool unsharded) {
  if (!map_is_told_) {
    map_is_told_ = context.holdfast = true;
    poller_.stop();
    topology.forget_revision();
  }
  const uint64_t before = topology.generation();
  topology.unsharded = unsharded;
  topology.spans_shards = !unsharded;
  const uint64_t revision = map.revision;
  if (!topology.set_map(std::move(map))) return;
  log_debug("a map came", {{"revision", revision}});
  map_came(before);
}

void Nodes::learned(MapPoller::Learned learned) {
  if (map_is_told_) return;
  hooks_.on_doubt();  // The hub is this gateway's only source of shared users.
  const uint64_t before = topology.generation();
  topology.unsharded = learned.unsharded;
  topology.spans_shards = learned.holdfast && !learned.unsharded;
  context.holdfast = learned.holdfast;
  learned.map.revision = ++learned_revision_;
  topology.set_map(std::move(learned.map));
  map_came(before);
}

void Nodes::map_came(uint64_t generation_before) {
  nearest.map_changed();
  if (topology.generation() == generation_before) return;
  log_info("slots are served by others now",
           {{"nodes", topology.primaries().size()}, {"all_slots", topology.complete()}});
  hooks_.on_change();
  hooks_.on_map();
}

void Nodes::moved(SlotId slot, std::string_view address) {
  // A member of a group is told of each new primary just once. A late redirect must not undo that.
  if (map_is_told_ && topology.unsharded) return;
  if (!address.empty()) {
    const uint64_t before = topology.generation();
    topology.learn(topology.moved_with(slot), topology.node(address));
    if (topology.generation() != before) hooks_.on_change();
  }
  refresh_map();
}

void Nodes::refresh_map() {
  if (!map_is_told_) poller_.poll_now();
}

}  // namespace holdfast
