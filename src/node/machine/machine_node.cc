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

#include "base/clock.h"
#include "base/net/libevent_net.h"
#include "gateway/gateway.h"
#include "node/info_reply.h"
#include "node/machine/summed_metrics.h"
#include "server/metrics/health.h"
#include "server/metrics/info_text.h"
#include "server/metrics/server_metrics.h"
#include "server/server.h"
#include "server/session.h"

namespace holdfast {
namespace {

struct SummedFigure {
  std::string_view name;
  std::string_view metric = {};  // at /metrics, if the nodes' pages do not add up to it
  int decimals = 0;
};
constexpr auto kSummedFigures = std::to_array<SummedFigure>({
    {"connected_clients", "redis_connected_clients"},
    {"rejected_connections", "redis_rejected_connections_total"},
    {"total_connections_received", "redis_connections_received_total"},
    {"total_commands_processed"},
    {"instantaneous_ops_per_sec"},
    {"total_net_input_bytes"},
    {"total_net_output_bytes"},
    {"used_cpu_sys", {}, 6},
    {"used_cpu_user", {}, 6},
});

double figure_in(std::string_view info, std::string_view name) {
  return std::strtod(std::string(info_field(info, name)).c_str(), nullptr);
}

// Changes a label of redis_instance_info, which one of the nodes has written.
void relabel(std::string* page, const std::string& label, int value) {
  const size_t at = page->find("," + label + "=\"", page->find("\nredis_instance_info{"));
  if (at == std::string::npos) return;
  const size_t begin = at + label.size() + 3;
  page->replace(begin, page->find('"', begin) - begin, std::to_string(value));
}

// Runs `task` now and after each period, until `lifetime` ends.
void repeat(Gateway& gateway, const Lifetime& lifetime, int64_t period_ms,
            const std::function<void()>& task) {
  task();
  gateway.run_after(from_ms(period_ms), lifetime.guard([&gateway, &lifetime, period_ms, task] {
    repeat(gateway, lifetime, period_ms, task);
  }));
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
  std::atomic<bool> ready;          // The parent has seen the process start, and not end.
  std::atomic<MonoTime> served_at;  // when the process last said that it serves, or still starts
  std::atomic<Phase> phase;         // only in the first row

  // Readers take pages[published % 2], while the node writes the other one.
  struct Page {
    size_t size;
    std::array<char, 1 << 20> bytes;  // only what is written takes memory
  };
  std::atomic<uint64_t> published;
  std::array<Page, 2> pages;
};

MachineFigures::MachineFigures(size_t nodes)
    : nodes_(nodes), rows_(static_cast<Row*>(map_shared(nodes * sizeof(Row)))) {
  std::uninitialized_default_construct_n(rows_, nodes_);  // the mapping is full of zeros
}

MachineFigures::~MachineFigures() { ::munmap(rows_, nodes_ * sizeof(Row)); }

void MachineFigures::set_phase(Phase phase) { rows_[0].phase = phase; }

bool MachineFigures::is_routine(LogLevel level, std::string_view message) const {
  const Phase phase = rows_[0].phase;
  if (phase == Phase::kFirstStart) return level == LogLevel::kInfo;
  return phase == Phase::kStopping && message == "peer down";
}

void MachineFigures::publish(size_t node, Server& server) {
  if (!rows_[node].ready || holdfast::why_not_ready(server).empty()) {
    rows_[node].served_at = RealClock().mono();
  }
  const std::string of_node = info_text(server, {"clients", "stats", "cpu"});
  for (size_t i = 0; i < kSummedFigures.size(); ++i) {
    rows_[node].values[i] = figure_in(of_node, kSummedFigures[i].name);
  }
}

double MachineFigures::sum_of(size_t figure) const {
  double sum = 0;
  for (size_t node = 0; node < nodes_; ++node) sum += rows_[node].values[figure];
  return sum;
}

std::string MachineFigures::with_sums(std::string_view info, uint64_t memory_limit) const {
  std::string text(info);
  const auto replace = [&text](std::string_view name, const std::string& value) {
    const std::string_view own = info_field(text, name);
    if (!own.empty()) text.replace(own.data() - text.data(), own.size(), value);
  };
  for (size_t i = 0; i < kSummedFigures.size(); ++i) {
    replace(kSummedFigures[i].name, fmt::format("{:.{}f}", sum_of(i), kSummedFigures[i].decimals));
  }
  replace("maxmemory", std::to_string(memory_limit));  // the shares of the nodes are rounded
  replace("process_id", std::to_string(::getppid()));  // the one to send signals to
  if (const std::string why = why_not_ready(); !why.empty()) {
    replace("readiness", "not ready: " + why);
  }
  return text;
}

void MachineFigures::publish_metrics(size_t node, std::string_view page) {
  Row& row = rows_[node];
  Row::Page& next = row.pages[(row.published + 1) % 2];
  if (page.size() > next.bytes.size())
    page = page.substr(0, page.rfind("# HELP ", next.bytes.size()));
  next.size = page.copy(next.bytes.data(), next.bytes.size());
  ++row.published;
}

std::string MachineFigures::metrics_of(size_t node) const {
  Row& row = rows_[node];
  while (true) {
    const uint64_t published = row.published;
    const Row::Page& page = row.pages[published % 2];
    std::string text(page.bytes.data(), page.size);
    if (row.published.fetch_add(0) == published) return text;  // unlike a load, it follows the copy
  }
}

// A node that is down counts with its last page, so that sums do not dip until it is back.
std::string MachineFigures::whole_metrics(std::string_view own, uint16_t port) const {
  std::vector<std::string> pages;
  for (size_t node = 0; node < nodes_; ++node) pages.push_back(metrics_of(node));
  std::map<std::string_view, double> given = {{"holdfast_ready", why_not_ready().empty() ? 1 : 0},
                                              {"redis_process_id", ::getppid()}};
  for (size_t i = 0; i < kSummedFigures.size(); ++i) {
    if (!kSummedFigures[i].metric.empty()) given[kSummedFigures[i].metric] = sum_of(i);
  }
  std::string page = summed_metrics(pages, own, given);
  relabel(&page, "tcp_port", port);
  relabel(&page, "process_id", ::getppid());
  return page;
}

void MachineFigures::set_ready(size_t node, bool ready) { rows_[node].ready = ready; }

// A process that is stopped or hangs cannot say so. Therefore each must keep saying that it serves.
std::string MachineFigures::why_not_ready() const {
  constexpr Duration kPatience = 3s;
  const MonoTime now = RealClock().mono();
  for (size_t node = 0; node < nodes_; ++node) {
    if (rows_[node].ready && now - rows_[node].served_at.load() < kPatience) continue;
    return fmt::format("process node-{} is not serving its keys", node + 1);
  }
  return {};
}

void MachineNode::prepare(LibeventNet& net) const {
  net.share_port(common.resp_port);
  net.share_port(common.tls.port);
  for (const auto& [address, path] : sockets) net.add_shortcut(address, path);
}

void MachineNode::share_figures(Server& server, Gateway& gateway, const Lifetime& lifetime) const {
  gateway.edit_info = lifetime.guard([&, this](std::string* info) {
    figures->publish(index, server);
    *info = figures->with_sums(*info, gateway.shown_options().memory_limit);
  });
  repeat(gateway, lifetime, 250, [&, this] { figures->publish(index, server); });
  if (common.http_port == 0) return;
  repeat(gateway, lifetime, 1000, [&, this] {
    MetricSheet sheet(MetricSheet::Form::kPrometheus);
    add_server_metrics(&server, sheet, [&] { gateway.add_own_section(sheet); });
    figures->publish_metrics(index, sheet.text());
  });
}

bool MachineNode::is_ready(Server& server, Gateway& gateway) {
  if (!gateway.why_not_ready().empty() || server.hooks().belonging().is_nobody) return false;
  const NodeId self = server.hooks().cluster_self().node;
  return std::ranges::all_of(server.hooks().cluster_map()->shards, [&](const ClusterShard& shard) {
    const Shard* here = server.router().find_hosted(shard.id);
    return shard.primary().node != self || (here != nullptr && here->accepts_writes());
  });
}

}  // namespace holdfast
