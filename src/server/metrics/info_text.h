// The sections of a server's INFO, as Redis's tools read them.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "server/metrics/metrics.h"

namespace holdfast {

class Front;
class RedisSource;
class Server;
class Shards;
struct Copy;
struct Master;
struct Options;
struct ServerHooks;
struct ServerStats;

// What a server's figures are read from. For the reference `server` is null and the rest is blank.
struct FigureSource {
  Server* server;
  const Options& options;
  const ServerHooks& hooks;
  const Shards& shards;
  const ServerStats& stats;
  int64_t now_ms;                  // wall clock
  const Front* gateway = nullptr;  // whose clients count too, because it is in this process

  static FigureSource of(Server& server);
};

// Each of these adds its sections if they are wanted. The leading ones end with Latencystats.
void leading_sections(const FigureSource& s, MetricSheet& t);
void cluster_section(const FigureSource& s, MetricSheet& t);
void keyspace_section(const FigureSource& s, MetricSheet& t);
void device_sections(const FigureSource& s, MetricSheet& t);

// The parts of Replication for a primary and for a replica. `source` is the Redis that the server
// follows, or null if its master is a member of its group.
void copy_figures(const std::vector<Copy>& copies, MetricSheet& t);
void master_figures(const FigureSource& s, const Master& master, const RedisSource* source,
                    MetricSheet& t);

// `sections`: the arguments of INFO. Unknown names give nothing. A gateway adds the figures of all
// gateways to those of the nodes, so it is given them without.
std::string info_text(Server& server, const std::vector<std::string_view>& sections,
                      bool for_gateway = false);

}  // namespace holdfast
