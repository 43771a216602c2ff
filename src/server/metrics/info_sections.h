// The figures that servers and gateways have in common. A value-initialized argument stands for
// "no process", which is how the reference is made.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/net/tls_options.h"
#include "base/problem.h"
#include "base/process.h"
#include "resp/front_client.h"
#include "resp/server_stats.h"
#include "server/metrics/metrics.h"

namespace holdfast {

struct InfoProcess {
  const Clients* clients = nullptr;
  ProcessFacts facts;
  std::string_view run_id;
  int64_t start_wall_ms = 0;
  bool cluster = false;
  std::string_view role;  // "storage", "gateway"
  bool is_sentinel = false;
  uint16_t port = 0;  // at which the client has come, unless that is one of the usual ports
};
void server_section(const InfoProcess& process, MetricSheet& t);
void problem_figures(const std::vector<Problem>& problems, MetricSheet& t);
// Reads those figures in the INFO text of another process.
std::vector<Problem> info_problems(std::string_view info);

struct InfoClients {
  uint64_t limit = 0, connected = 0, blocked = 0, with_timeout = 0, tracking = 0, listening = 0;
  uint64_t blocking_keys = 0, blocking_keys_or_gone = 0;
  size_t largest_input = 0, largest_output = 0;  // buffers of one client

  void add(const FrontClient& client);
};
void clients_section(const InfoClients& counts, MetricSheet& t);
void used_memory_figure(uint64_t bytes, MetricSheet& t);

struct InfoStats {
  ClientStats clients;
  uint64_t errors = 0, unexpected_errors = 0;
  uint64_t kept_targets = 0;  // connections for the next MIGRATE
  uint64_t channels = 0, patterns = 0, shard_channels = 0;
  uint64_t tracked_keys = 0, tracked_items = 0, tracked_prefixes = 0;
  const ServerStats* gateway = nullptr;  // in this process; its denials count too
};
void stats_section(const ServerStats& stats, const InfoStats& more, MetricSheet& t);

// Adds the sections from CPU to Latencystats, as far as they are wanted.
void usage_sections(const std::function<ProcessUsage()>& usage, const CallStats& calls,
                    MetricSheet& t);
void database_row(std::string_view number, uint64_t keys, uint64_t expires, int64_t average_ttl_ms,
                  MetricSheet& t);

// Only /metrics has the figures below. Their labels repeat fields that the sheet must have already.
void instance_metrics(int64_t start_wall_ms, MetricSheet& t);
void state_metrics(bool ready, const std::vector<Problem>& problems,
                   const CertificateLife& certificate, int64_t now_ms, MetricSheet& t);

}  // namespace holdfast
