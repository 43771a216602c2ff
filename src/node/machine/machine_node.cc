// See machine_node.h.
#include "node/machine/machine_node.h"

#include <fmt/format.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdlib>
#include <memory>

#include "base/net/libevent_net.h"
#include "gateway/gateway.h"
#include "node/info_reply.h"
#include "server/metrics/info_text.h"
#include "server/server.h"

namespace holdfast {
namespace {

struct SummedFigure {
  std::string_view name;
  int decimals = 0;
};
constexpr auto kSummedFigures = std::to_array<SummedFigure>({
    {"connected_clients"},
    {"rejected_connections"},
    {"total_connections_received"},
    {"blocked_clients"},
    {"total_commands_processed"},
    {"instantaneous_ops_per_sec"},
    {"total_net_input_bytes"},
    {"total_net_output_bytes"},
    {"expired_keys"},
    {"evicted_keys"},
    {"keyspace_hits"},
    {"keyspace_misses"},
    {"used_cpu_sys", 6},
    {"used_cpu_user", 6},
});

double figure_in(std::string_view info, std::string_view name) {
  return std::strtod(std::string(info_field(info, name)).c_str(), nullptr);
}

void* map_shared(size_t bytes) {
  void* memory = ::mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  HF_ASSERT(memory != MAP_FAILED);
  return memory;
}

}  // namespace

// Without locks, since a process can be killed at any instruction.
struct MachineFigures::Row {
  static_assert(std::atomic<double>::is_always_lock_free);
  std::array<std::atomic<double>, kSummedFigures.size()> values;
  std::atomic<bool> ready;
};

MachineFigures::MachineFigures(size_t nodes)
    : nodes_(nodes), rows_(static_cast<Row*>(map_shared(nodes * sizeof(Row)))) {
  std::uninitialized_value_construct_n(rows_, nodes_);
}

MachineFigures::~MachineFigures() { ::munmap(rows_, nodes_ * sizeof(Row)); }

void MachineFigures::publish(size_t node, Server& server, Gateway& gateway) {
  const std::string of_node = info_text(server, {"clients", "stats", "cpu"});
  // The gateway's clients are added, and the gateways' links, on the node's unix socket, left out.
  const auto links = std::ranges::count_if(server.front().clients().all(), [](const auto& client) {
    return client.second->conn().peer().is_unix();
  });
  const Clients& plain = gateway.clients();
  const std::map<std::string_view, double> corrections = {
      {"connected_clients", static_cast<double>(std::ssize(plain.all()) - links)},
      {"rejected_connections", static_cast<double>(plain.stats.connections_rejected)},
      {"total_connections_received", static_cast<double>(plain.stats.connections_received)}};
  for (size_t i = 0; i < kSummedFigures.size(); ++i) {
    const std::string_view name = kSummedFigures[i].name;
    const double correction = corrections.contains(name) ? corrections.at(name) : 0;
    rows_[node].values[i] = figure_in(of_node, name) + correction;
  }
}

std::string MachineFigures::with_sums(std::string_view info) const {
  std::string text(info);
  const auto replace = [&text](std::string_view name, const std::string& value) {
    const std::string_view own = info_field(text, name);
    if (!own.empty()) text.replace(own.data() - text.data(), own.size(), value);
  };
  for (size_t i = 0; i < kSummedFigures.size(); ++i) {
    double sum = 0;
    for (size_t node = 0; node < nodes_; ++node) sum += rows_[node].values[i];
    replace(kSummedFigures[i].name, fmt::format("{:.{}f}", sum, kSummedFigures[i].decimals));
  }
  replace("process_id", std::to_string(::getppid()));  // the one to send signals to
  if (const std::string why = why_not_ready(); !why.empty()) {
    replace("readiness", "not ready: " + why);
  }
  return text;
}

void MachineFigures::set_ready(size_t node, bool ready) { rows_[node].ready = ready; }

std::string MachineFigures::why_not_ready() const {
  for (size_t node = 0; node < nodes_; ++node) {
    if (!rows_[node].ready) return fmt::format("process node-{} is not serving its keys", node + 1);
  }
  return {};
}

void MachineNode::prepare(LibeventNet& net) const {
  net.share_port(common.resp_port);
  net.share_port(common.tls.port);
  for (const auto& [address, path] : sockets) net.add_shortcut(address, path);
}

void MachineNode::share_figures(Server& server, Gateway& gateway, const Lifetime& lifetime) const {
  constexpr int64_t kPublishMs = 250;
  figures->publish(index, server, gateway);
  gateway.edit_info = lifetime.guard([&, this](std::string* info) {
    figures->publish(index, server, gateway);
    *info = figures->with_sums(*info);
  });
  gateway.run_after(kPublishMs,
                    lifetime.guard([&, this] { share_figures(server, gateway, lifetime); }));
}

bool MachineNode::is_ready(Server& server, Gateway& gateway) {
  if (!gateway.why_not_ready().empty()) return false;
  const NodeId self = server.hooks().cluster_self().node;
  return std::ranges::all_of(server.hooks().cluster_map()->shards, [&](const ClusterShard& shard) {
    const Shard* here = server.router().find_hosted(shard.id);
    return shard.primary().node != self || (here != nullptr && here->accepts_writes());
  });
}

}  // namespace holdfast
